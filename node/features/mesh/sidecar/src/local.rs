//! Derives a sidecar's virtual servers and its application's pool from what the cluster has sent.
//!
//! Invariant: a sidecar adds no limit that a direct connection would not have, except the header size and the caller's
//! response timeout.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::Arc;

use ballast_model::config::Table;
use ballast_model::mesh::{ApplicationPool, SidecarConfig};
use ballast_model::resource::Labels;
use ballast_model::spec::mesh_service::MeshCall;
use ballast_model::{
    Config, ForwardedFor, MemberSpec, MeshProtocol, MonitorKind, MonitorSpec, PoolSpec, Protocol,
    Resource, Spec, VirtualServerSpec,
};

use super::inbound::{self, APPLICATION, Inbound};
use super::proxy::Phase;
use crate::command::Arguments;

/// A timeout that does not expire in practice. TCP keepalive detects dead peers instead.
pub(super) const NEVER_MS: u64 = 365 * 86_400_000;
/// How long an old process keeps idle connections to the application, where each may occupy a thread.
const OLD_IDLE_MS: u64 = 100;
const KEEP_ALIVE_S: u32 = 5;

/// Whether the call's local port is the application's. Opening it would pass inbound calls on under this identity.
pub(super) fn takes_application_port(arguments: &Arguments, call: &MeshCall) -> bool {
    let is_local =
        |app: SocketAddr| app.ip() == arguments.outbound_address || app.ip().is_unspecified();
    inbound::all(arguments).any(|it| it.application.port() == call.port && is_local(it.application))
}

/// The configuration for the data plane and the prober. `is_old` says whether a new process has taken over.
pub(super) fn config(
    arguments: &Arguments,
    received: &SidecarConfig,
    phase: Phase,
    is_old: bool,
) -> Config {
    let mut config = received.resources.clone();
    // A restore gives a pool a new UID. The data plane would then lose track of its open connections.
    for pool in received.resources.pools.iter() {
        let pool = Resource { uid: pool.name.clone(), ..Resource::clone(pool) };
        config.pools = config.pools.with(Arc::new(pool));
    }
    for call in
        received.service.calls.iter().filter(|call| !takes_application_port(arguments, call))
    {
        let Some(callee) = config.mesh_services.get(&call.service).map(|it| it.spec.clone()) else {
            continue;
        };
        let Some(pool) = callee.pools.first() else { continue };
        let protocol =
            if callee.protocol == MeshProtocol::Http { Protocol::Http } else { Protocol::Tcp };
        let mut spec = VirtualServerSpec {
            policies: callee.policies.clone(),
            ..transparent(protocol, SocketAddr::new(arguments.outbound_address, call.port), pool)
        };
        spec.http.keep_alive = !is_old;
        put(&mut config.virtual_servers, &call.service, spec);
    }
    for port in inbound::all(arguments) {
        let Ok((service, pool)) = port.resolve(received) else { continue };
        add_application(&mut config, port, pool, is_old);
        put(
            &mut config.virtual_servers,
            &port.virtual_server(),
            listener(port, service.protocol, phase),
        );
    }
    config
}

fn add_application(config: &mut Config, port: Inbound<'_>, pool: &ApplicationPool, is_old: bool) {
    let mut monitors = pool.monitors.clone();
    if monitors.is_empty() {
        let monitor = MonitorSpec {
            interval_ms: 1_000,
            timeout_ms: 1_000,
            rise: 1,
            fall: 2,
            ..MonitorSpec::new(MonitorKind::Tcp)
        };
        put(&mut config.monitors, APPLICATION, monitor);
        monitors.push(APPLICATION.to_owned());
    }
    let spec = PoolSpec {
        members: vec![MemberSpec::new(port.application)],
        monitors,
        protocol: pool.protocol,
        idle_connection_timeout_ms: if is_old {
            OLD_IDLE_MS
        } else {
            pool.idle_connection_timeout_ms
        },
        ..PoolSpec::default()
    };
    put(&mut config.pools, &port.local_pool(), spec);
}

fn listener(port: Inbound<'_>, protocol: MeshProtocol, phase: Phase) -> VirtualServerSpec {
    let is_http = protocol == MeshProtocol::Http;
    let mut spec = transparent(
        if is_http { Protocol::Https } else { Protocol::Tls },
        port.listen(),
        &port.local_pool(),
    );
    spec.http.response_timeout_ms = NEVER_MS;
    spec.http.body_idle_timeout_ms = NEVER_MS;
    spec.http.keep_alive = phase < Phase::Refusing;
    // Disabling lets requests finish, but would cut TCP connections.
    spec.enabled = phase < Phase::Closed || !is_http;
    spec
}

fn transparent(protocol: Protocol, address: SocketAddr, pool: &str) -> VirtualServerSpec {
    let mut spec = VirtualServerSpec::new(protocol, address, pool);
    let http = &mut spec.http;
    (http.forwarded_for, http.via) = (ForwardedFor::Off, false);
    (http.body_min_bytes_per_s, http.response_min_bytes_per_s) = (0, 0);
    (http.keep_alive_timeout_ms, http.tunnel_idle_timeout_ms) = (NEVER_MS, NEVER_MS);
    http.tcp_keep_alive_s = Some(KEEP_ALIVE_S);
    // The gate refuses them where a rule depends on the path.
    http.allow_ambiguous_paths = true;
    http.escape_non_ascii = true;
    (http.header_max_count, http.uri_max_bytes) = (1_024, http.header_max_bytes);
    (spec.tcp.idle_timeout_ms, spec.tcp.keep_alive_s) = (NEVER_MS, Some(KEEP_ALIVE_S));
    spec
}

/// The revision is a hash of the spec, so the data plane recompiles only what has changed.
fn put<S: Spec>(table: &mut Table<S>, name: &str, spec: S) {
    let mut hasher = DefaultHasher::new();
    serde_json::to_vec(&spec).unwrap_or_default().hash(&mut hasher);
    let resource = Resource {
        name: name.to_owned(),
        labels: Labels::new(),
        description: String::new(),
        spec,
        uid: name.to_owned(),
        revision: hasher.finish() >> 1,
        created_at_ms: 0,
        updated_at_ms: 0,
    };
    *table = std::mem::take(table).with(Arc::new(resource));
}
