//! Ballast's REST API: routes, authentication, problem details, server-sent events and the OpenAPI document.
//!
//! ```text
//!  serve ──► router ──► dispatch: request ID ─ authenticate ─ authorize ─ read the body ─► handler ──► response
//! ```
//!
//! The modules are layers, which README.md describes. Optional features are crates of their own that implement
//! [`Feature`].
//!
//! Invariant: every operation is a [`Route`](context::route::Route), and the role that it requires is checked before its
//! handler runs.

#![forbid(unsafe_code)]

mod accounts;
pub mod base;
pub mod changes;
pub mod configuration;
pub mod context;
pub mod credentials;
pub mod http;
mod observation;
mod operations;
pub mod peers;
pub mod scope;
pub mod status;

pub use crate::status::unassigned::note_unassigned_addresses;
pub use observation::measurements::measured_by;

use std::sync::Arc;
use std::time::Duration;

use ballast_raft_store::Store;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use crate::base::node::{
    Applied, AuditExport, MonitorTest, NodeView, ServerTest, TailFeed, WebAnswer, WebRequest,
};
pub use crate::base::rule_hits::{NodeRuleHits, RuleHitsQuery};
pub use crate::base::tasks::TaskGroup;
pub use crate::base::token_uses::{TokenUse, TokenUses};
use crate::changes::write;
pub use crate::configuration::backup::back_up;
use crate::configuration::regions;
use crate::context::app::App;
pub use crate::context::feature::{Feature, Features};
use crate::context::refusals;
use crate::http::dispatch;
pub use crate::http::peer::peer_router;
pub use crate::http::serve::{ServeError, serve};
use crate::observation::events;
pub use crate::operations::alone::continue_alone;
pub use crate::peers::protocol::peer_status;
pub use crate::peers::wait::until_carried_out;

/// How long writes may take to finish when the API stops.
const WRITES_TIMEOUT: Duration = Duration::from_secs(5);

/// The running API of one node.
pub struct Api {
    /// What its handlers share.
    pub app: Arc<App>,
    tasks: [JoinHandle<()>; 3],
}

impl Api {
    /// Starts the tasks that collect events, record refused requests and expire the networks of regions. Needs a tokio
    /// runtime. The caller starts the tasks of `features`.
    ///
    /// When `shutdown` is cancelled, event streams end, and [`Api::stop`] returns soon.
    pub fn start(
        store: Store,
        node: Arc<dyn NodeView>,
        features: Features,
        shutdown: CancellationToken,
    ) -> Self {
        let app = Arc::new(App::new(store, node, features, shutdown));
        app.writes.spawn(write::pending::report_health(Arc::clone(&app)));
        let tasks = [
            tokio::spawn(events::collect(Arc::clone(&app))),
            tokio::spawn(refusals::report(Arc::clone(&app))),
            tokio::spawn(regions::run_expiry(Arc::clone(&app))),
        ];
        Self { app, tasks }
    }

    /// Everything that is served to clients: the API below `/api/v1`, `/healthz`, `/readyz`,
    /// `/metrics`, and the console at `/`.
    pub fn router(&self) -> axum::Router {
        dispatch::router(&self.app)
    }

    /// Waits for the background tasks, and for writes whose clients have disconnected. First cancel the token of
    /// [`Api::start`], and wait for [`serve`] to return.
    pub async fn stop(self) {
        self.app.writes.close();
        if timeout(WRITES_TIMEOUT, self.app.writes.wait()).await.is_err() {
            self.app.writes_cut.cancel();
            self.app.writes.wait().await;
        }
        // A panic has been printed already.
        let _panicked = futures_util::future::join_all(self.tasks).await;
    }
}
