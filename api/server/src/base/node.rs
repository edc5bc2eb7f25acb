//! What the API needs from the node that it runs on.

use std::net::SocketAddr;
use std::time::Duration;

use axum::http::Request;
use ballast_model::backup::KeptBackups;
use ballast_model::event::EventBody;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::ha::{HaTransition, MoveReport};
use ballast_model::monitor_test::MemberCheck;
use ballast_model::packets::connections::{Connection, ConnectionFilter};
use ballast_model::packets::{FiveTuple, PacketSample, PacketVerdict};
use ballast_model::server_test::ServerTestReport;
use ballast_model::status::{NodeStatus, PlaneStatus};
use ballast_model::tail::TailFilter;
use ballast_model::{MonitorSpec, ResourceRef};
use ballast_telemetry::{FoundRequest, RecentQuery};
use ballast_timeline::{Ask, Measured};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::{broadcast, mpsc};

use super::rule_hits::{NodeRuleHits, RuleHitsQuery};
use super::token_uses::TokenUses;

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

/// A monitor that is not saved, and the pool to try it on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MonitorTest {
    /// The pool's name.
    pub pool: String,
    /// The monitor. It has no password, and runs no program.
    pub monitor: MonitorSpec,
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

    /// Plan warnings about the edited resources in `config` that do not fit this machine's network or kernel. For
    /// a new floating address, it waits briefly for the network.
    fn warnings(
        &self,
        _config: &ballast_model::Config,
        _is_edited: &dyn Fn(ballast_model::Kind, &str) -> bool,
    ) -> Vec<ballast_model::plan::Warning> {
        Vec::new()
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

    /// Searches the failed, denied and slow requests that this node has kept. `None` if it keeps none.
    fn recent_requests(&self, _query: &RecentQuery) -> Option<Vec<FoundRequest>> {
        None
    }

    /// Runs a monitor once against the members of a pool. Resolves to `None` if this node does not serve the pool.
    fn test_monitor(&self, _test: MonitorTest) -> BoxFuture<'static, Option<Vec<MemberCheck>>> {
        Box::pin(std::future::ready(None))
    }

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

/// How far a node has come with a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// Whether all its planes have taken it up.
    pub applied: bool,
    /// What they could not carry out of it, in sentences.
    #[serde(default)]
    pub errors: Vec<String>,
    /// All that is not as declared, since whenever.
    #[serde(default)]
    pub refused: Vec<ResourceRef>,
}

/// Records of one node as they are made.
pub trait TailFeed: Send {
    /// The next record, as a JSON object; none when the node has ended. Safe to cancel.
    fn next(&mut self) -> BoxFuture<'_, Option<String>>;

    /// How many records were left out since this was last asked.
    fn take_left_out(&self) -> u64;
}

/// The export of the audit trail, as seen by a node that has `audit.syslog` set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditExport {
    /// The receiver, as `host:port`.
    pub receiver: String,
    /// Entries that are not known to have been sent.
    pub pending_count: u64,
    /// The age of the oldest of them, in s.
    pub lag_s: u64,
    /// Why sending fails. Only the leader has an error.
    pub error: Option<String>,
    /// The first and last index of entries that were lost within the last day, as this node saw while it was the leader.
    #[serde(default)]
    pub lost: Option<(u64, u64)>,
}
