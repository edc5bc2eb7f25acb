//! A node that cannot read a source takes newer listings from the other nodes. This needs no quorum.
//!
//! Invariant: a listing replaces only an older one, and only for the same revision of its source.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::routing::post;
use axum::{Json, Router};
use ballast_api::context::app::App;
use ballast_model::NodeRole;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::Watcher;
use crate::feed::{FeedKey, FeedState};
use crate::listing::Listing;

/// Path below `/peer/v1/`.
const PEER_LISTINGS: &str = "discovery/listings";
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_millis(500);

/// A listing that another node has read.
pub(crate) struct Relayed {
    pub(crate) feed: FeedKey,
    pub(crate) revision: u64,
    pub(crate) node: String,
    pub(crate) listing: Arc<Listing>,
    pub(crate) read_at: Instant,
}

/// A feed that fails on the requesting node. Nodes exchange ages, because their clocks may differ.
#[derive(Serialize, Deserialize)]
struct Wanted {
    feed: FeedKey,
    revision: u64,
    /// The age of the listing that the node has.
    age: Option<Duration>,
}

#[derive(Serialize, Deserialize)]
struct Found {
    feed: FeedKey,
    revision: u64,
    age: Duration,
    listing: Listing,
}

/// It sleeps while every feed works.
pub(crate) async fn run(app: &App, watcher: &Watcher) {
    loop {
        let wanted: Vec<_> = watcher.failing_feeds().await.into_iter().map(Wanted::from).collect();
        let (snapshot, asked_at) = (app.snapshot(), Instant::now());
        let others = snapshot.state.config.nodes.iter().filter(|it| {
            it.spec.role == NodeRole::Traffic && it.spec.node_id != app.store.node_id()
        });
        join_all(others.map(async |node| {
            let found =
                app.store.peers().call(node.spec.node_id, PEER_LISTINGS, &wanted, PEER_TIMEOUT);
            let found: Vec<Found> = found.await.unwrap_or_default();
            let relayed = found.into_iter().filter_map(|it| {
                Some(Relayed {
                    feed: it.feed,
                    revision: it.revision,
                    node: node.name.clone(),
                    listing: Arc::new(it.listing),
                    read_at: asked_at.checked_sub(it.age)?,
                })
            });
            watcher.relay(relayed.collect()).await;
        }))
        .await;
        sleep(INTERVAL).await;
    }
}

impl From<FeedState> for Wanted {
    fn from(state: FeedState) -> Self {
        Self { feed: state.key, revision: state.revision, age: state.last.map(|it| it.1.elapsed()) }
    }
}

/// This node's last listing, if it is newer than the other node's, and if its addresses mean the same there.
fn newer(feeds: &[FeedState], wanted: Wanted) -> Option<Found> {
    let Wanted { feed, revision, age: other_age } = wanted;
    let state = feeds.iter().find(|it| it.key == feed && it.revision == revision)?;
    let (listing, read_at) = state.last.as_ref().filter(|it| !it.0.is_local)?;
    let age = read_at.elapsed();
    other_age.is_none_or(|it| age < it).then(|| Found {
        feed,
        revision,
        age,
        listing: Listing::clone(listing),
    })
}

pub(crate) fn peer_router(watcher: Option<Arc<Watcher>>) -> Router {
    let listings = async move |Json(wanted): Json<Vec<Wanted>>| {
        let feeds = watcher.map(|it| it.feeds()).unwrap_or_default();
        Json(wanted.into_iter().filter_map(|it| newer(&feeds, it)).collect::<Vec<_>>())
    };
    Router::new().route(&format!("/{PEER_LISTINGS}"), post(listings))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_newer_listing_of_the_same_source_that_is_not_local_is_passed_on() {
        let is_found = |is_local, revision, age| {
            let (key, own) =
                (("consul".to_owned(), None), Listing { is_local, ..Listing::default() });
            let wanted = Wanted { feed: key.clone(), revision, age };
            let last = Some((Arc::new(own), Instant::now()));
            newer(&[FeedState { key, revision: 7, has_failed: true, last }], wanted).is_some()
        };
        assert!(is_found(false, 7, None) && is_found(false, 7, Some(Duration::MAX)));
        assert!(!is_found(false, 7, Some(Duration::ZERO)));
        assert!(!is_found(false, 6, None) && !is_found(true, 7, None));
    }
}
