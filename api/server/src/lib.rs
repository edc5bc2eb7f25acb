//! Ballast's REST API: routes, authentication, problem+json, server-sent events, OpenAPI.
//!
//! ```text
//!  serve ──► router ──► dispatch: request id ─ who? ─ may they? ─ body ─► one operation ──► answer
//!  (TLS)     (console)              auth        route          call        resources, members,
//!                                                                          declaration, status, …
//! ```
//!
//! Invariant: [`route`] is the one list of what exists. An operation that is not in it can't be
//! reached, and what it says about who may call it is checked before the operation sees anything.

#![forbid(unsafe_code)]

mod account;
mod alone;
mod app;
mod auth;
mod backup;
mod cache;
mod call;
mod certificates;
mod cluster;
mod console;
mod contention;
mod controlled;
mod declaration;
mod dispatch;
mod events;
mod explain;
mod failure;
mod file_roots;
mod gslb;
mod ha;
mod history;
mod identity;
mod import;
mod list;
mod measurements;
mod members;
mod mesh;
mod nodes;
pub mod openapi;
mod outlook;
mod packets;
mod peer;
mod prepare;
mod recent;
mod recovery;
mod refusals;
mod regions;
mod released;
mod resources;
mod route;
mod routes;
mod scope;
mod scripts;
mod security;
mod serve;
mod server_test;
mod sessions;
mod status;
mod support;
mod tail;
mod twin;
mod unconfirmed;
mod unread;
mod wait;
mod warnings;
mod write;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::Request;
use ballast_model::backup::KeptBackups;
use ballast_model::cache::{CacheStats, PurgeRequest};
use ballast_model::event::EventBody;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::ha::{HaTransition, MoveReport};
use ballast_model::packets::connections::{Connection, ConnectionFilter};
use ballast_model::packets::{FiveTuple, PacketSample, PacketVerdict};
use ballast_model::server_test::ServerTestReport;
use ballast_model::status::{NodeStatus, PlaneStatus};
use ballast_model::tail::TailFilter;
use ballast_raft_store::Store;
use ballast_timeline::{Ask, Measured};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::{broadcast, mpsc};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use alone::continue_alone;
pub use auth::token_uses::{TokenUse, TokenUses};
pub use backup::back_up;
pub use cache::purge_on_peers;
pub use peer::{Applied, peer_router, peer_status};
pub use scripts::sync_shared_tables;
pub use serve::{ServeError, serve};
pub use status::audit::AuditExport;
pub use status::rule_hits::{NodeRuleHits, RuleHitsQuery};
pub use tail::TailFeed;
pub use twin::Ledger;
pub use wait::until_carried_out;

use app::App;

/// How long writes may take to finish when the API stops.
const WRITES_TIMEOUT: Duration = Duration::from_secs(5);

/// A request to a server outside the cluster, such as an identity provider's.
#[derive(Clone)]
pub struct WebRequest {
    /// With `http` or `https`.
    pub url: String,
    /// The authorities whose certificates are believed, in PEM; none: those of the node's system.
    pub ca_pem: Option<String>,
    /// The value of `Authorization`.
    pub authorization: Option<String>,
    /// What is posted, as `application/x-www-form-urlencoded`. None: the URL is read.
    pub form: Option<String>,
}

/// What such a server answers.
#[derive(Clone, Debug)]
pub struct WebAnswer {
    /// The HTTP status.
    pub status: u16,
    /// The whole body.
    pub body: Bytes,
}

/// A request to a virtual server, to be sent as a client would send it.
#[derive(Debug)]
pub struct ServerTest {
    /// Where the virtual server listens.
    pub address: SocketAddr,
    /// Whether it is sent by TLS.
    pub is_secure: bool,
    /// The host that it asks for, without a port.
    pub host: String,
    /// What is sent, complete.
    pub request: Request<()>,
}

/// What the API needs to know of the node that it runs on.
pub trait NodeView: Send + Sync + 'static {
    /// What the node says of itself.
    fn status(&self) -> NodeStatus;

    /// What of that tells whether the node is ready: it may be asked often, and of a node with very many members.
    fn planes(&self) -> Vec<PlaneStatus> {
        self.status().planes
    }

    /// Where this node listens for a virtual server that declares that address: `0.0.0.0` and `::` may mean
    /// one of its addresses only.
    fn listens_at(&self, declared: SocketAddr) -> SocketAddr;

    /// Whether this is a traffic node whose kernel does not deliver packets for `address` locally.
    fn lacks_address(&self, _address: std::net::IpAddr) -> bool {
        false
    }

    /// What this node would respond for a global name; none if it does not serve the name.
    fn explain_dns(
        &self,
        _name: &str,
        _request: &ballast_model::gslb::DnsExplainRequest,
    ) -> Option<ballast_model::gslb::DnsExplanation> {
        None
    }

    /// Those of `roots` that this node cannot serve static files from. Waits only briefly for the disk.
    fn check_roots(
        &self,
        _roots: std::collections::BTreeSet<String>,
    ) -> Vec<ballast_model::status::UnavailableRoot> {
        Vec::new()
    }

    /// Resolves to true as soon as all planes of this node carry out the configuration of `index`,
    /// to false after `timeout`.
    fn wait_applied(&self, index: u64, timeout: Duration) -> BoxFuture<'static, Applied>;

    /// Starts new health checks of a member. Once this resolves, the member's status is not `up` until they have passed.
    fn verify_member(&self, _pool: String, _member: String) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Tells what would become of a described request on this node, with what serves requests.
    ///
    /// Resolves to an error, in a sentence, where this node does not serve its virtual server.
    fn explain(&self, request: ExplainRequest)
    -> BoxFuture<'static, Result<ExplainReport, String>>;

    /// Sends a request to a virtual server and brings what comes back, bounded in time and size.
    ///
    /// Resolves to an error, in a sentence, where this node can't send any.
    fn test_server(
        &self,
        _test: ServerTest,
    ) -> BoxFuture<'static, Result<ServerTestReport, String>> {
        Box::pin(std::future::ready(Err("this node does not serve traffic".to_owned())))
    }

    /// Tells what this node's kernel would do with a packet, by the program that forwards packets. Nothing is counted or
    /// remembered.
    ///
    /// Resolves to an error, in a sentence, where there is no such program.
    fn explain_packet(
        &self,
        _packet: FiveTuple,
    ) -> BoxFuture<'static, Result<PacketVerdict, String>> {
        Box::pin(std::future::ready(Err("kernel modes are not active on this node".to_owned())))
    }

    /// Up to `filter.limit` of the connections that this node's kernel forwards, and how many match in total.
    ///
    /// Resolves to an error, in a sentence, if the flow table can't be read.
    fn connections(
        &self,
        _filter: ConnectionFilter,
    ) -> BoxFuture<'static, Result<(Vec<Connection>, u64), String>> {
        Box::pin(std::future::ready(Ok((Vec::new(), 0))))
    }

    /// Copies one of `one_of` packets to the virtual server of that `uid`, until the receiver is dropped.
    ///
    /// # Errors
    /// Why there can be none, in a sentence.
    fn sample_packets(
        &self,
        _uid: &str,
        _one_of: u32,
    ) -> Result<mpsc::Receiver<PacketSample>, String> {
        Err("kernel modes are not active on this node".to_owned())
    }

    /// Prometheus metrics of the node, in text format 0.0.4.
    fn metrics(&self) -> String;

    /// This node's hit counts of policy rules.
    fn rule_hits(&self, _query: &RuleHitsQuery) -> NodeRuleHits {
        NodeRuleHits::default()
    }

    /// The sidecars that are connected to this node, and their traffic if it is wanted.
    fn mesh_report(&self, _with_traffic: bool) -> ballast_mesh::protocol::NodeReport {
        ballast_mesh::protocol::NodeReport::default()
    }

    /// The node's bans and attack statistics. A witness has none.
    fn security(&self) -> Option<&ballast_security::SecurityStore> {
        None
    }

    /// The node's scripts. A witness has none.
    fn scripts(&self) -> Option<&ballast_script::ScriptStore> {
        None
    }

    /// A pool as this node runs it. A witness has none.
    fn pool(&self, _name: &str) -> Option<Arc<ballast_balance::Pool>> {
        None
    }

    /// The predictions of this node's digital twin.
    fn predictions(&self) -> Option<&Arc<Ledger>> {
        None
    }

    /// The statistics of a virtual server's cache on this node.
    fn cache_stats(&self, _virtual_server: &str) -> CacheStats {
        CacheStats::default()
    }

    /// Removes responses from this node's cache, and returns their number. It blocks while it scans the cache.
    fn purge_cache(&self, _virtual_server: &str, _request: &PurgeRequest) -> u64 {
        0
    }

    /// The latest lines of the node's own log, the newest last; empty where it keeps none.
    fn recent_log(&self) -> String {
        String::new()
    }

    /// The backups that the node has made by itself. None: it makes none.
    fn backups(&self) -> Option<KeptBackups> {
        None
    }

    /// The export of the audit trail to syslog; none if this node is not set up for it.
    fn audit_export(&self) -> Option<AuditExport> {
        None
    }

    /// Records of the requests that this node serves, as they are made.
    ///
    /// # Errors
    /// Why there can be none, in a sentence.
    fn tail(&self, filter: TailFilter) -> Result<Box<dyn TailFeed>, String>;

    /// Follows what this node sees happen: health, and whatever else is no change of the
    /// configuration.
    fn events(&self) -> broadcast::Receiver<EventBody>;

    /// Where this node remembers the last use of each API token. None: nowhere.
    fn token_uses(&self) -> Option<&TokenUses> {
        None
    }

    /// The latest changes of this node's parts in traffic groups, in any order.
    fn ha_timeline(&self) -> Vec<HaTransition>;

    /// What this node has measured.
    ///
    /// Resolves to an error, in a sentence, where it keeps nothing or can't read it.
    fn measured(&self, _ask: Ask) -> BoxFuture<'static, Result<Measured, String>> {
        Box::pin(std::future::ready(Err("this node has no metrics history".to_owned())))
    }

    /// Moves a traffic group to the node `to`. Called on the node that owns the group, or on `to`
    /// itself where nobody owns it. What fails is told in the report.
    fn move_group(&self, group: String, to: String) -> BoxFuture<'static, MoveReport>;

    /// Asks a server outside the cluster. No redirect is followed, and the answer is bounded in time and size.
    ///
    /// Resolves to an error, in a sentence, where there is no answer.
    fn ask(&self, _request: WebRequest) -> BoxFuture<'static, Result<WebAnswer, String>> {
        Box::pin(std::future::ready(Err("this node does not make outbound requests".to_owned())))
    }
}

/// The API of one node, running.
pub struct Api {
    app: Arc<App>,
    events: JoinHandle<()>,
    refusals: JoinHandle<()>,
    regions: JoinHandle<()>,
    predictions: JoinHandle<()>,
}

impl Api {
    /// Starts what the API does in the background (collecting events, and refused tries for the audit trail; taking
    /// networks out of regions when their time is over). Needs a tokio runtime.
    ///
    /// When `shutdown` is cancelled, event streams end, and [`Api::stop`] returns soon.
    pub fn start(store: Store, node: Arc<dyn NodeView>, shutdown: CancellationToken) -> Self {
        let app = Arc::new(App::new(store, node, shutdown));
        let events = tokio::spawn(events::collect(Arc::clone(&app)));
        let refusals = tokio::spawn(refusals::report(Arc::clone(&app)));
        app.writes.spawn(write::pending::report_health(Arc::clone(&app)));
        let regions = tokio::spawn(regions::run_expiry(Arc::clone(&app)));
        let predictions = tokio::spawn(twin::follow(Arc::clone(&app)));
        Self { app, events, refusals, regions, predictions }
    }

    /// Everything that is served to clients: the API below `/api/v1`, `/healthz`, `/readyz`,
    /// `/metrics`, and the console at `/`.
    pub fn router(&self) -> axum::Router {
        dispatch::router(&self.app)
    }

    /// Waits for the background work to end, and for writes whose clients hung up; cancel the token of
    /// [`Api::start`] first, and have [`serve`] end.
    pub async fn stop(self) {
        self.app.writes.close();
        if timeout(WRITES_TIMEOUT, self.app.writes.wait()).await.is_err() {
            self.app.writes_cut.cancel();
            self.app.writes.wait().await;
        }
        // It ends by itself and does not panic; if it did, there is nothing left to do about it.
        let _ended =
            (self.events.await, self.refusals.await, self.regions.await, self.predictions.await);
    }
}

#[cfg(test)]
mod tests;
