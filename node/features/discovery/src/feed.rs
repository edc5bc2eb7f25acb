//! One running query to a source, and its latest listing: this node's own, or else another node's.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ballast_raft_store::ClusterKey;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use crate::listing::Listing;
use crate::relay::Relayed;
use crate::sources::{Latest, Outlet, Query, Source};

/// A node that can read a source has a new listing more often than this, even if nothing changes.
const RELAYED_MAX_AGE: Duration = Duration::from_secs(15);

/// The name of a source, and a query to it.
pub(crate) type FeedKey = (String, Query);

/// What this node has from a feed.
#[derive(Clone)]
pub(crate) struct FeedState {
    pub(crate) key: FeedKey,
    /// Of the source.
    pub(crate) revision: u64,
    /// The latest result, if it is a listing.
    pub(crate) own: Option<Arc<Listing>>,
    pub(crate) has_failed: bool,
    /// When the last listing was read, by this node or by another.
    pub(crate) read_at: Option<Instant>,
}

pub(crate) struct Feed {
    pub(crate) source: Source,
    pub(crate) latest: watch::Receiver<Latest>,
    has_failed: bool,
    read_at: Option<Instant>,
    /// While it fails: the latest listing from another node, and whether that has been applied.
    relayed: Option<(Relayed, bool)>,
    /// Dropping it ends the feed.
    _task: JoinSet<Infallible>,
}

impl Feed {
    /// Starts to watch `query`. Each result notifies `wake`.
    pub(crate) fn start(
        source: &Source,
        query: &Query,
        keys: &ClusterKey,
        wake: &Arc<Notify>,
    ) -> Self {
        let ((sender, latest), mut task) = (watch::channel(None), JoinSet::new());
        let outlet = Outlet { latest: sender, wake: Arc::clone(wake) };
        task.spawn(source.clone().feed(query.clone(), keys.clone(), outlet));
        Self {
            source: source.clone(),
            latest,
            has_failed: false,
            read_at: None,
            relayed: None,
            _task: task,
        }
    }

    /// The latest result, and whether it is new. Logs a failure and a recovery once.
    pub(crate) fn take(&mut self, (source, query): &FeedKey) -> (Latest, bool) {
        let latest = self.latest.borrow_and_update();
        let (service, error) =
            (query.as_ref().map(|it| &it.0), latest.as_ref().and_then(|it| it.as_ref().err()));
        match (std::mem::replace(&mut self.has_failed, error.is_some()), error) {
            (false, Some(error)) => tracing::warn!(
                source,
                service,
                error = error.text,
                "cannot read a discovery source"
            ),
            (true, None) => tracing::info!(source, service, "a discovery source has recovered"),
            _ => {}
        }
        if !self.has_failed {
            self.relayed = None;
            if latest.has_changed() {
                self.read_at = Some(Instant::now());
            }
        }
        match &mut self.relayed {
            Some((relayed, is_applied)) => {
                (Some(Ok(Arc::clone(&relayed.listing))), !std::mem::replace(is_applied, true))
            }
            None => (latest.clone(), latest.has_changed()),
        }
    }

    pub(crate) fn accept(&mut self, relayed: Relayed) {
        if self.has_failed
            && relayed.revision == self.source.resource.revision
            && self.read_at < Some(relayed.read_at)
        {
            (self.read_at, self.relayed) = (Some(relayed.read_at), Some((relayed, false)));
        }
    }

    /// The node whose listings it uses, unless that node has stopped sending them.
    pub(crate) fn relaying_node(&self) -> Option<String> {
        let (relayed, _) = self.relayed.as_ref()?;
        (relayed.read_at.elapsed() < RELAYED_MAX_AGE).then(|| relayed.node.clone())
    }

    pub(crate) fn state(&self, key: &FeedKey) -> FeedState {
        FeedState {
            key: key.clone(),
            revision: self.source.resource.revision,
            own: self.latest.borrow().clone().and_then(Result::ok),
            has_failed: self.has_failed,
            read_at: self.read_at,
        }
    }
}
