//! Collects the status of every node.

use std::time::Duration;

use ballast_model::status::NodeReport;
use ballast_model::{Config, Message, message};
use ballast_raft_store::PeerError;
use futures_util::future::join_all;

use crate::context::app::App;
use crate::peers::clocks::{Asked, Clocks};
use crate::peers::protocol::{DatedStatus, dated_status};

/// The leader's name, as this node knows it.
pub(crate) fn leader_name(app: &App) -> Option<String> {
    let leader_id = app.store.status().leader_id?;
    let snapshot = app.snapshot();
    let mut nodes = snapshot.state.config.nodes.iter();
    nodes.find(|node| node.spec.node_id == leader_id).map(|node| node.name.clone())
}

/// How long another node may take to answer.
pub(crate) const PEER_TIMEOUT: Duration = Duration::from_millis(1_500);

/// What each node of the configuration says of itself.
pub async fn reports(app: &App, config: &Config) -> Vec<NodeReport> {
    reports_with_clocks(app, config).await.0
}

/// As [`reports`], with how far apart the nodes' clocks are.
pub(crate) async fn reports_with_clocks(app: &App, config: &Config) -> (Vec<NodeReport>, Clocks) {
    let reports = config.nodes.iter().map(|node| async {
        let id = node.spec.node_id;
        let mut ahead_ms = None;
        let (status, error) = if id == app.store.node_id() {
            ahead_ms = Some(0);
            (Some(app.node.status()), None)
        } else {
            let asked = Asked::now();
            match dated_status(&app.store, id, PEER_TIMEOUT).await {
                Ok(DatedStatus { status, clock_ms }) => {
                    ahead_ms = clock_ms.map(|clock_ms| asked.ahead_ms(clock_ms));
                    (Some(status), None)
                }
                // It is told beside the node's name: a number besides would be taken for another one.
                Err(error) => (None, Some(why_unreachable(&error))),
            }
        };
        let error_key = error.as_ref().and_then(|error| error.key.clone());
        let error = error.map(|error| error.text);
        let report =
            NodeReport { name: node.name.clone(), role: node.spec.role, status, error, error_key };
        (report, ahead_ms.map(|ahead_ms| (node.name.clone(), ahead_ms)))
    });
    let (reports, clocks): (_, Vec<_>) = join_all(reports).await.into_iter().unzip();
    (reports, Clocks(clocks.into_iter().flatten().collect()))
}

/// Why a node did not report, without its Raft ID: the report already has its name.
pub(crate) fn why_unreachable(error: &PeerError) -> Message {
    match error {
        PeerError::Unreachable { why, .. } => {
            message!("status.node_unreachable", "cannot connect: {why}", why)
        }
        PeerError::Timeout { timeout, .. } => message!(
            "status.node_timeout",
            "the request timed out after {ms} ms",
            ms = timeout.as_millis()
        ),
        PeerError::Broken { why, .. } => {
            message!("status.node_connection_lost", "lost the connection: {why}", why)
        }
        PeerError::Gone { .. } => message!("status.node_exited", "ballastd has exited"),
        other => other.to_message(),
    }
}
