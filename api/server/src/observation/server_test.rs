//! `POST /virtual-servers/{name}/test`: sends a client request to a virtual server and reports the response.
//!
//! Invariant: the request goes only to an address of that virtual server, and uses a safe method.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;

use axum::http::uri::Authority;
use axum::http::{HeaderName, HeaderValue, Method, Request, StatusCode, Uri, header};
use ballast_model::explain::ExplainRequest;
use ballast_model::server_test::{ServerTestReport, ServerTestRequest};
use ballast_model::spec::site;
use ballast_model::{
    Config, FieldErrors, Kind, Message, Protocol, Resource, Role, VirtualServerSpec, message,
};
use serde::{Deserialize, Serialize};

use crate::base::failure::{self, Answer, Failure};
use crate::base::node::{NodeView, ServerTest};
use crate::base::schema::schema;
use crate::context::call::Call;
use crate::context::route::{Access, Route};
use crate::peers::delegate;
use crate::peers::reports::reports;

/// Maximum size of the API request body, in bytes.
const BODY_MAX_BYTES: usize = 64 * 1024;
/// Maximum length of the path and of the host, in bytes.
const TEXT_MAX_BYTES: usize = 16 * 1024;
/// Maximum number of header fields.
const FIELD_MAX_COUNT: usize = 64;
/// The allowed methods, all of which are safe (RFC 9110 §9.2.1).
const METHODS: [Method; 3] = [Method::GET, Method::HEAD, Method::OPTIONS];
/// Headers that control framing, routing or the connection. The caller cannot set them.
const OWN_FIELDS: [&str; 8] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// A request for a traffic node to send.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DelegatedTest {
    /// The virtual server's socket.
    declared: SocketAddr,
    is_secure: bool,
    wanted: ServerTestRequest,
    /// The name of the virtual server, if the caller owns only a site on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shared_server: Option<String>,
}

pub(crate) fn route() -> Route {
    let path = "/api/v1/virtual-servers/{name}/test";
    Route::new(Method::POST, path, Access::AtLeast(Role::Editor), async |call| test(&call).await)
        .described(
            "test_virtual_server",
            "Sends a test request from this node to a virtual server or `site:NAME`, and returns the response",
        )
        .for_limited()
        .without_effect()
        .reads(BODY_MAX_BYTES)
        .may_take(schema("ServerTestRequest"))
        .answers("200", "The test result", schema("ServerTestReport"))
}

async fn test(call: &Call) -> Answer {
    let mut wanted: ServerTestRequest = call.json_or_default()?;
    let known = call.app.snapshot();
    let server = match site::of_key(call.name()) {
        Some(name) => server_of_site(call, &known.state.config, name, &mut wanted)?,
        None => {
            let server = known.state.config.virtual_servers.get(call.name());
            let server = server.filter(|server| call.scope().owns(&server.labels));
            server.ok_or_else(|| Failure::missing(Kind::VirtualServer, call.name()))?
        }
    };
    let protocol = server.spec.protocol;
    if !protocol.is_http() {
        let protocol = protocol.as_str();
        return Err(not_able(message!(
            "api.test_not_http",
            "only http and https virtual servers can be tested; this one uses {protocol}",
            protocol
        )));
    }
    if let Some(port) = wanted.port.filter(|port| !server.spec.has_port(*port)) {
        let mut errors = FieldErrors::default();
        errors.push("port", "out_of_range", super::explain::port_not_served(port));
        return Err(Failure::invalid(errors));
    }
    let mut sockets = server.spec.sockets().filter(|_| server.spec.enabled);
    let declared = sockets.find(|(_, socket)| wanted.port.is_none_or(|port| socket.port() == port));
    let Some((_, declared)) = declared else {
        return Err(not_able(message!("api.test_disabled", "the virtual server is disabled")));
    };
    let is_secure = protocol == Protocol::Https;
    let (app, config) = (&call.app, &known.state.config);
    // Invalid input is refused here, whichever node sends the request.
    request(&wanted, declared)?;
    let shared_server = (!call.scope().owns(&server.labels)).then(|| server.name.clone());
    // The socket has the port, and older nodes do not know the field.
    wanted.port = None;
    let ask = DelegatedTest { declared, is_secure, wanted, shared_server };
    let sent = if delegate::is_witness(app, config) {
        let nodes = reports(app, config).await;
        let sent = delegate::ask(app, (&nodes, &[declared.ip()]), delegate::TEST, &ask).await;
        sent.map(|(node, report)| (node.name.clone(), report))
    } else {
        let sent = send(&*app.node, &ask).await.map_err(Message::verbatim);
        sent.map(|report| (app.store.node_name().to_owned(), report))
    };
    let (node, report): (_, ServerTestReport) = sent.map_err(not_able)?;
    failure::json(StatusCode::OK, &ServerTestReport { node, ..report })
}

/// Chooses the virtual server and the host for a request to a site, and makes sure that no other site gets it.
fn server_of_site<'a>(
    call: &Call,
    config: &'a Config,
    name: &str,
    wanted: &mut ServerTestRequest,
) -> Answer<&'a Arc<Resource<VirtualServerSpec>>> {
    let mut described = ExplainRequest::new("", wanted.host.trim(), "/");
    described.port = wanted.port;
    super::explain::complete_for_site(call, name, &mut described)?;
    let host = described
        .host
        .parse::<Authority>()
        .map(|it| it.host().trim_end_matches('.').to_ascii_lowercase());
    let serving = host.ok().and_then(|host| config.site_for(&described.virtual_server, &host));
    if serving.is_none_or(|site| site.name != name) {
        let mut errors = FieldErrors::default();
        errors.push(
            "host",
            "invalid_host",
            message!("api.test_host_of_site", "must be a domain of the site"),
        );
        return Err(Failure::invalid(errors));
    }
    wanted.host = described.host;
    config
        .virtual_servers
        .get(&described.virtual_server)
        .ok_or_else(|| Failure::missing(Kind::Site, name))
}

/// Sends the request from this node.
pub(crate) async fn send(
    node: &dyn NodeView,
    ask: &DelegatedTest,
) -> Result<ServerTestReport, String> {
    let address = reachable(node.listens_at(ask.declared));
    let (host, request) =
        request(&ask.wanted, address).map_err(|failure| failure.problem.detail)?;
    if let Some(server) = &ask.shared_server
        && favors_node(node, server, ask, address).await?
    {
        return Err("the virtual server's site policies treat the node's address differently from other clients; send the \
                    request from your own machine"
            .to_owned());
    }
    node.test_server(ServerTest { address, is_secure: ask.is_secure, host, request }).await
}

/// Whether the site policies of `server` would handle the request differently because it comes from this node. A team must
/// not use the node to pass an allow list.
async fn favors_node(
    node: &dyn NodeView,
    server: &str,
    ask: &DelegatedTest,
    to: SocketAddr,
) -> Result<bool, String> {
    let stranger: IpAddr =
        if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    // Connecting a UDP socket sends nothing, and makes the kernel select the source address.
    let own = UdpSocket::bind((stranger, 0))
        .and_then(|socket| socket.connect(to).and_then(|()| socket.local_addr()));
    let own = own.map_err(|error| format!("cannot reach {to}: {error}"))?.ip();
    let ServerTestRequest { method, host, path, headers, .. } = &ask.wanted;
    let mut outcomes = Vec::new();
    for source in [own, stranger] {
        let (method, headers, port) = (method.clone(), headers.clone(), Some(ask.declared.port()));
        let request = ExplainRequest {
            method,
            headers,
            source,
            port,
            ..ExplainRequest::new(server, host, path)
        };
        let report = node.explain(request).await?;
        let is_shared = |name: &str| site::of_key(name).is_none();
        let steps = report.steps.into_iter().filter(|it| it.matched && is_shared(&it.policy));
        let matched: Vec<_> = steps.map(|it| (it.policy, it.position)).collect();
        let refusal = report.reason.filter(|_| report.rule.as_deref().is_some_and(is_shared));
        outcomes.push((matched, refusal));
    }
    Ok(outcomes[0] != outcomes[1])
}

fn not_able(why: Message) -> Failure {
    Failure::new(409, "not_able", "Cannot test the virtual server", why)
}

/// Returns the address to connect to. A listener on the wildcard address is reached through loopback.
fn reachable(listener: SocketAddr) -> SocketAddr {
    let ip = match listener.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        other => other,
    };
    SocketAddr::new(ip, listener.port())
}

/// Validates and builds the request. Also returns the host name, which TLS needs.
fn request(wanted: &ServerTestRequest, address: SocketAddr) -> Answer<(String, Request<()>)> {
    let mut errors = FieldErrors::default();
    let mut request = Request::new(());
    match METHODS.into_iter().find(|method| method.as_str() == wanted.method) {
        Some(method) => *request.method_mut() = method,
        None => errors.push(
            "method",
            "not_allowed",
            message!("api.test_method", "must be GET, HEAD or OPTIONS"),
        ),
    }
    errors.range("path", wanted.path.len(), 1, TEXT_MAX_BYTES);
    match wanted.path.parse::<Uri>() {
        Ok(target) if wanted.path.starts_with('/') => *request.uri_mut() = target,
        _ => errors.push(
            "path",
            "invalid_path",
            message!("api.test_path", "must start with '/' and must not contain spaces"),
        ),
    }
    let host = match wanted.host.trim() {
        "" => address.to_string(),
        host => host.to_owned(),
    };
    let authority = host.parse::<Authority>().ok().filter(|_| !host.contains('@'));
    errors.require(
        host.len() <= TEXT_MAX_BYTES && authority.is_some(),
        "host",
        "invalid_host",
        || message!("api.test_host", "must be a host name or an IP address, with an optional port"),
    );
    let fields = request.headers_mut();
    fields.insert(header::USER_AGENT, HeaderValue::from_static("ballast-test"));
    fields.insert(header::ACCEPT, HeaderValue::from_static("*/*"));
    fields.extend(HeaderValue::from_str(&host).ok().map(|host| (header::HOST, host)));
    errors.range("headers", wanted.headers.len(), 0, FIELD_MAX_COUNT);
    errors.within("headers", |errors| {
        for (name, value) in wanted.headers.iter().take(FIELD_MAX_COUNT) {
            let known = name.parse::<HeaderName>().ok();
            let known = known.filter(|name| !OWN_FIELDS.contains(&name.as_str()));
            match known.zip(HeaderValue::from_bytes(value.as_bytes()).ok()) {
                Some((name, value)) => drop(fields.insert(name, value)),
                None => errors.push(
                    name,
                    "not_allowed",
                    message!(
                        "api.test_header",
                        "is not a valid header, or cannot be set in a test request"
                    ),
                ),
            }
        }
    });
    match authority {
        Some(authority) if errors.is_empty() => Ok((authority.host().to_owned(), request)),
        _ => Err(Failure::invalid(errors)),
    }
}

#[cfg(test)]
mod tests;
