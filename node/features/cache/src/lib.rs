//! The HTTP cache across a cluster: purges that reach every node, statistics, and the start and stop of the disk tier.
//! The cache itself is a filter in `ballast-filters`.

#![forbid(unsafe_code)]

use std::future::ready;
use std::path::Path;
use std::sync::Arc;

use axum::Router;
use ballast_api::context::app::App;
use ballast_api::context::feature::Problems;
use ballast_api::context::route::Route;
use ballast_api::{Feature, TaskGroup};
use ballast_filters::{PurgeQueue, Services};
use ballast_model::status::NodeReport;
use ballast_model::{Kind, State};
use ballast_workers::Applied;
use futures_util::future::BoxFuture;
use tokio::sync::watch;

use crate::follower::Follower;
use crate::node::Node;

mod api;
mod follower;
mod journal;
mod node;
mod peers;
mod releases;

/// The feature.
pub struct Cache {
    node: Arc<Node>,
    follower: Arc<Follower>,
    queue: Option<Arc<PurgeQueue>>,
    applied: Option<watch::Receiver<Applied>>,
}

impl Cache {
    /// A witness has no data plane, and only passes purges on.
    pub fn new(
        plane: Option<(&Services, watch::Receiver<Applied>)>,
        state_dir: Option<&Path>,
    ) -> Self {
        let (services, applied) = plane.unzip();
        let path = state_dir.map(|directory| directory.join("cache-purges.jsonl"));
        let node = Arc::new(Node::new(services.map(|it| Arc::clone(&it.cache)), path));
        let follower = Arc::new(Follower::new(Arc::clone(&node)));
        Self { node, follower, queue: services.map(|it| Arc::clone(&it.purges)), applied }
    }
}

impl Feature for Cache {
    fn routes(&self) -> Vec<Route> {
        let of_kind =
            |kind: Kind| api::routes(kind).into_iter().map(move |it| it.tagged(kind.plural()));
        [Kind::VirtualServer, Kind::Site].into_iter().flat_map(of_kind).collect()
    }

    fn peer_routes(&self) -> Router {
        peers::router(self)
    }

    fn spawn(&self, app: &Arc<App>, tasks: &mut TaskGroup) {
        tasks.spawn("cache purge sync", |stop| {
            Arc::clone(&self.follower).run(app.store.clone(), self.applied.clone(), stop)
        });
        let releases = releases::run(Arc::clone(&self.node), app.store.clone());
        tasks.spawn("cache purges after rollbacks", |stop| async move {
            stop.run_until_cancelled(releases).await;
        });
        if let Some(queue) = self.queue.clone() {
            tasks.spawn("cache purge forwarding", |stop| {
                peers::forward(Arc::clone(&self.node), app.store.clone(), queue, stop)
            });
        }
    }

    fn problems<'a>(
        &'a self,
        app: &'a App,
        state: &'a State,
        _nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        let faults =
            self.follower.problems(&state.config, app.store.node_id()).into_iter().map(Into::into);
        Box::pin(ready(Problems { faults: faults.collect(), ..Problems::default() }))
    }
}
