//! Diagnostics for packets that the kernel forwards: `POST /explain/packet` predicts how a packet would be handled, and
//! `GET /virtual-servers/{name}/packets` captures packets.
//!
//! Invariant: captures are limited in packet count, packet length and duration. Only administrators see payloads.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::http::{Method, StatusCode, header};
use axum::response::IntoResponse;
use ballast_l4_packet::server_name::{NameRules, NameVerdict, Scanner};
use ballast_model::packets::{
    DropReason, FiveTuple, PacketQuestion, PacketReport, PacketSample, PacketVerdict,
};
use ballast_model::{
    Diagnostic, FieldErrors, Kind, Message, Resource, Role, Snapshot, VirtualServerSpec, message,
};
use ballast_raft_store::PeerError;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::{Instant, timeout_at};

use crate::base::constants::TAIL_ROLE;
use crate::base::failure::{self, Answer, Failure, chain};
use crate::base::node::NodeView;
use crate::base::schema::schema;
use crate::context::app::App;
use crate::context::call::Call;
use crate::context::grant::Grant;
use crate::context::route::{Access, ParameterText, Route};
use crate::observation::tail::traffic_nodes;
use crate::peers::delegate;
use crate::peers::protocol::PACKETS;
use crate::peers::reports::reports;
use crate::status;

mod connections;
mod pcap;
pub(crate) mod peer;

/// Maximum size of a request to explain a packet, in bytes.
const BODY_MAX_BYTES: usize = 16 * 1024;
/// Maximum number of packets in a capture.
const SAMPLE_MAX_COUNT: u64 = 10_000;
/// Default number of packets in a capture.
const SAMPLE_DEFAULT_COUNT: u64 = 100;
/// The largest N for sampling one in N packets.
const ONE_OF_MAX: u64 = 1_000_000;
/// Maximum duration of a capture, in ms. Clients time out after a minute.
const WAIT_MAX_MS: u64 = 30_000;
const WAIT_DEFAULT_MS: u64 = 10_000;
/// Time allowed for another node to respond, in addition to the capture duration.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);

/// A capture request to one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CaptureRequest {
    /// The `uid` of the virtual server.
    pub(crate) uid: String,
    pub(crate) count: u64,
    pub(crate) one_of: u32,
    pub(crate) wait_ms: u64,
}

pub(crate) fn routes() -> Vec<Route> {
    let (viewer, watcher) = (Access::AtLeast(Role::Viewer), Access::AtLeast(TAIL_ROLE));
    let path = "/api/v1/virtual-servers/{name}/packets";
    let pcap = Some(("application/vnd.tcpdump.pcap", json!({ "type": "string" })));
    vec![
        Route::new(Method::POST, "/api/v1/explain/packet", viewer, async |call| {
            explain(&call).await
        })
        .described(
            "explain_packet",
            "Explains which member a packet would reach on this node, without affecting counters \
             or creating state",
        )
        .for_limited()
        .without_effect()
        .reads(BODY_MAX_BYTES)
        .takes(schema("PacketQuestion"))
        .answers("200", "The verdict and its explanation", schema("PacketReport")),
        Route::new(Method::GET, path, watcher, async |call| capture(&call).await)
            .with_own_parameters(parameter)
            .described(
                "capture_packets",
                "Captures packets sent to a virtual server on all traffic nodes; payloads are \
                 omitted by default",
            )
            .for_limited()
            .with_parameters(&["content", "count", "node", "one_of", "wait_ms"])
            .answers_with("200", "A pcap file for Wireshark or tcpdump", pcap),
        connections::route(),
    ]
}

fn parameter(name: &str) -> Option<ParameterText> {
    let number = |max: u64, default: u64| json!({ "type": "integer", "minimum": 1, "maximum": max, "default": default });
    Some(match name {
        "content" => (
            json!({ "type": "boolean", "default": false }),
            "Include the payload, up to 256 bytes per packet; requires the admin role",
        ),
        "count" => {
            (number(SAMPLE_MAX_COUNT, SAMPLE_DEFAULT_COUNT), "Maximum number of packets to capture")
        }
        "node" => {
            (json!({ "type": "string" }), "Capture on this node only. Default: all traffic nodes")
        }
        "one_of" => (number(ONE_OF_MAX, 1), "Sample one in this many packets"),
        "wait_ms" => (
            number(WAIT_MAX_MS, WAIT_DEFAULT_MS),
            "Maximum capture duration, in ms; the capture ends earlier if count is reached",
        ),
        _ => return None,
    })
}

async fn explain(call: &Call) -> Answer {
    let question: PacketQuestion = call.json()?;
    let known = call.snapshot();
    let packet = packet(call, &known, &question)?;
    let (app, config) = (&call.app, &known.state.config);
    // Only the owner of the address sees handshakes fail, and that may be another node.
    let nodes = reports(app, config).await;
    let answer = if delegate::is_witness(app, config) {
        let owners = (&nodes[..], &[packet.destination.ip()][..]);
        let asked = delegate::ask(app, owners, delegate::EXPLAIN_PACKET, &packet).await;
        asked.map(|(node, verdict)| {
            let index = node.status.as_ref().map_or(known.index, |it| it.raft.applied_index);
            (node.name.clone(), index, verdict)
        })
    } else {
        let verdict = app.node.explain_packet(packet).await;
        verdict
            .map_err(Message::verbatim)
            .map(|verdict| (app.store.node_name().to_owned(), known.index, verdict))
    };
    let (node, index, mut verdict): (_, _, PacketVerdict) =
        answer.map_err(|why| Failure::new(409, "not_able", "Cannot explain the packet", why))?;
    if let Some(reason) =
        refused_name(&known, &question).filter(|_| verdict.drop.is_none() && !verdict.is_known_flow)
    {
        verdict = PacketVerdict::dropped(question.virtual_server.clone(), reason);
    }
    crate::scope::limit_packet(call.scope(), config, &mut verdict);
    let failing = status::packets::failing_handshakes(config, &nodes).into_iter();
    let mut diagnostics: Vec<_> = failing.map(Diagnostic::from).collect();
    diagnostics
        .retain(|it| it.resource.as_ref().is_some_and(|it| it.name == question.virtual_server));
    crate::scope::limit_diagnostics(call.scope(), config, &mut diagnostics);
    let is_unnamed = verdict.drop.as_deref() == Some(DropReason::NoServerName.as_str());
    let why = format!(
        "{verdict}{}",
        if is_unnamed { " To test a name, pass it as server_name (--host)." } else { "" }
    );
    failure::json(StatusCode::OK, &PacketReport { node, index, packet, verdict, why, diagnostics })
}

/// Why `packets.server_names` would reset the connection.
fn refused_name(known: &Snapshot, question: &PacketQuestion) -> Option<DropReason> {
    let server = known.state.config.virtual_servers.get(&question.virtual_server)?;
    let names = server.spec.packet_settings().server_names.as_ref()?;
    let rules = NameRules::new(&names.allow, &names.deny, names.allows_missing());
    match rules.check(&Scanner::of_name(question.server_name.as_deref().unwrap_or_default())) {
        NameVerdict::Allowed => None,
        NameVerdict::Denied => Some(DropReason::ServerName),
        NameVerdict::Missing => Some(DropReason::NoServerName),
    }
}

/// Validates the question and builds the packet's 5-tuple, filling in defaults.
fn packet(call: &Call, known: &Snapshot, question: &PacketQuestion) -> Answer<FiveTuple> {
    let mut errors = FieldErrors::default();
    let server = known.state.config.virtual_servers.get(&question.virtual_server);
    let Some(server) = server.filter(|server| call.scope().owns(&server.labels)) else {
        errors.push(
            "virtual_server",
            "unknown_reference",
            ballast_model::validate::unknown_reference(
                Kind::VirtualServer,
                &question.virtual_server,
            ),
        );
        return Err(Failure::invalid(errors));
    };
    let spec = &server.spec;
    errors.require(spec.mode.forwards_packets(), "virtual_server", "not_allowed", || {
        message!("api.explain_proxy_mode", "must use mode nat, dr or tunnel (got proxy)")
    });
    errors.range("source_port", question.source_port, 1, u16::MAX);
    let source = question.source.to_canonical();
    let address = match question.address {
        Some(address) => spec.addresses.iter().find(|own| **own == address.to_canonical()),
        None => spec.addresses.iter().find(|own| own.is_ipv4() == source.is_ipv4()),
    };
    let is_of_family = |address: &IpAddr| address.is_ipv4() == source.is_ipv4();
    errors.require(address.is_some_and(is_of_family), "address", "invalid_address", || {
        message!(
            "api.address_not_served",
            "must be an address of the virtual server, in the same address family as source"
        )
    });
    let port = question.port.or_else(|| spec.port_numbers().next()).unwrap_or_default();
    errors.require(spec.has_port(port), "port", "out_of_range", || {
        message!("api.port_not_served", "must be a port of the virtual server (got {port})", port)
    });
    match address {
        Some(address) if errors.is_empty() => Ok(FiveTuple {
            transport: spec.protocol.transport(),
            source: SocketAddr::new(source, question.source_port),
            destination: SocketAddr::new(*address, port),
        }),
        _ => Err(Failure::invalid(errors)),
    }
}

async fn capture(call: &Call) -> Answer {
    let (known, name) = (call.snapshot(), call.name());
    let server = known.state.config.virtual_servers.get(name);
    let Some(server) = server.filter(|server| call.scope().owns(&server.labels)) else {
        return Err(Failure::missing(Kind::VirtualServer, name));
    };
    let has_content = call.flag("content")?;
    let role = call.caller.as_ref().map_or(Role::Viewer, |caller| caller.role);
    if has_content && role < Role::Admin {
        return Err(Failure::forbidden(Role::Admin, role));
    }
    let ask = ask(call, server)?;
    let nodes = traffic_nodes(call)?;
    let _permit = Arc::clone(&call.app.event_streams)
        .try_acquire_owned()
        .map_err(|_| Failure::too_many_streams())?;
    let mut grant = Grant::of(call).for_server(Some(name.to_owned()));
    let gathering = call.app.shutdown.run_until_cancelled(gather(&call.app, nodes, &ask));
    let samples = gathering
        .await
        .ok_or_else(|| Failure::busy(message!("api.stopping", "the node is stopping")))??;
    grant.check()?;
    let headers = [
        (header::CONTENT_TYPE, "application/vnd.tcpdump.pcap"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"packets.pcap\""),
    ];
    Ok((StatusCode::OK, headers, pcap::file(&samples, has_content)).into_response())
}

fn ask(call: &Call, server: &Resource<VirtualServerSpec>) -> Answer<CaptureRequest> {
    if !server.spec.mode.forwards_packets() {
        return Err(not_able(proxy_mode()));
    }
    let one_of = call.number("one_of", 1, 1, ONE_OF_MAX)?;
    Ok(CaptureRequest {
        uid: server.uid.clone(),
        count: call.number("count", SAMPLE_DEFAULT_COUNT, 1, SAMPLE_MAX_COUNT)?,
        // Cannot fail: the range was checked above.
        one_of: u32::try_from(one_of).map_err(Failure::internal)?,
        wait_ms: call.number("wait_ms", WAIT_DEFAULT_MS, 1, WAIT_MAX_MS)?,
    })
}

fn proxy_mode() -> Message {
    message!(
        "api.proxy_mode",
        "the virtual server uses mode proxy, not a kernel mode; use `ballastctl tail` to see its \
         traffic"
    )
}

fn not_able(why: Message) -> Failure {
    Failure::new(409, "not_able", "Cannot capture packets", why)
}

/// Captures on all `nodes` concurrently and returns the first packets, sorted by time.
async fn gather(
    app: &App,
    nodes: Vec<(String, u64)>,
    ask: &CaptureRequest,
) -> Answer<Vec<PacketSample>> {
    let asked = nodes.into_iter().map(|(node, id)| async move {
        let samples = match id == app.store.node_id() {
            true => capture_local(&*app.node, ask).await,
            false => capture_on_peer(app, id, ask).await,
        };
        samples.map_err(|why| message!("api.node_error", "node {node}: {why}", node, why))
    });
    let mut asked: FuturesUnordered<_> = asked.collect();
    let (mut samples, mut faults, mut is_any_able) = (Vec::new(), Vec::new(), false);
    while let Some(answer) = asked.next().await {
        match answer {
            Ok(copied) => {
                is_any_able = true;
                samples.extend(copied);
            }
            Err(fault) => faults.push(fault),
        }
        // Do not wait for the other nodes. Only one node owns an address, so they may see no packets.
        if samples.len() as u64 >= ask.count {
            break;
        }
    }
    if !is_any_able {
        return Err(not_able(Message::clauses(faults)));
    }
    samples.sort_by_key(|sample| sample.at_us);
    samples.truncate(usize::try_from(ask.count).unwrap_or(usize::MAX));
    Ok(samples)
}

async fn capture_on_peer(
    app: &App,
    id: u64,
    ask: &CaptureRequest,
) -> Result<Vec<PacketSample>, String> {
    let limit = Duration::from_millis(ask.wait_ms) + PEER_TIMEOUT;
    let answer: Result<Result<Vec<PacketSample>, String>, PeerError> =
        app.store.peers().call(id, PACKETS, ask, limit).await;
    match answer {
        Ok(samples) => samples,
        Err(PeerError::Refused { status: 404, .. }) => {
            Err("its version does not support kernel modes".to_owned())
        }
        Err(error) => Err(chain(&error)),
    }
}

/// Captures packets on this node until the count or the time limit is reached.
pub(crate) async fn capture_local(
    node: &dyn NodeView,
    ask: &CaptureRequest,
) -> Result<Vec<PacketSample>, String> {
    let deadline = Instant::now() + Duration::from_millis(ask.wait_ms.min(WAIT_MAX_MS));
    let mut packets = node.sample_packets(&ask.uid, ask.one_of)?;
    let mut samples = Vec::new();
    while (samples.len() as u64) < ask.count.min(SAMPLE_MAX_COUNT) {
        match timeout_at(deadline, packets.recv()).await {
            Ok(Some(sample)) => samples.push(sample),
            Ok(None) | Err(_) => break,
        }
    }
    Ok(samples)
}
