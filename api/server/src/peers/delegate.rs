//! Lets a witness answer `explain` by asking a traffic node, preferably the owner of the virtual server's address.

use std::net::IpAddr;
use std::time::Duration;

use ballast_model::status::NodeReport;
use ballast_model::{Config, Message, NodeRole, message};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::base::failure::chain;
use crate::context::app::App;

/// The paths on which traffic nodes explain and send test requests, below `/peer/v1/`.
pub(crate) const EXPLAIN: &str = "explain";
pub(crate) const EXPLAIN_PACKET: &str = "explain-packet";
pub(crate) const TEST: &str = "test-server";
/// How long a traffic node may take to respond: longer than a test request.
const PEER_TIMEOUT: Duration = Duration::from_secs(12);

/// Whether this node has no data plane to ask.
pub(crate) fn is_witness(app: &App, config: &Config) -> bool {
    config.nodes.get(app.store.node_name()).is_some_and(|node| node.spec.role == NodeRole::Witness)
}

/// Asks the traffic nodes that are up until one responds, owners of `addresses` first. Returns that node's report and
/// response.
pub(crate) async fn ask<'a, T: DeserializeOwned>(
    app: &App,
    (nodes, addresses): (&'a [NodeReport], &[IpAddr]),
    path: &str,
    question: &impl Serialize,
) -> Result<(&'a NodeReport, T), Message> {
    let traffic = nodes.iter().filter(|node| node.role == NodeRole::Traffic);
    let mut up: Vec<_> = traffic.filter_map(|node| Some((node, node.status.as_ref()?))).collect();
    up.sort_by_key(|(_, status)| {
        let held = status.ha.iter().flat_map(|ha| &ha.groups).flat_map(|group| &group.addresses);
        let mut held = held.filter_map(|text| text.split('/').next()?.parse().ok());
        !held.any(|address| addresses.contains(&address))
    });
    let mut first_error = None;
    for (node, status) in up {
        let response = app.store.peers().call(status.node_id, path, question, PEER_TIMEOUT).await;
        match response.unwrap_or_else(|error| Err(chain(&error))) {
            Ok(response) => return Ok((node, response)),
            Err(why) => {
                _ = first_error.get_or_insert(message!(
                    "api.node_error",
                    "node {node}: {why}",
                    node = node.name,
                    why
                ));
            }
        }
    }
    Err(first_error.unwrap_or_else(|| {
        message!("api.no_traffic_node", "this node is a witness, and no traffic node is responding")
    }))
}
