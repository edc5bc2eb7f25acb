//! The status as a scoped account may see it.

use std::collections::BTreeSet;

use ballast_model::ha::HaStatus;
use ballast_model::status::{ClusterStatus, KernelStatus, NodeStatus, PlaneStatus, RaftStatus};
use ballast_model::{Config, Kind};

use crate::context::call::Call;
use crate::scope::listeners::ErrorFilter;
use crate::scope::observed::{limit_diagnostics, sees, sentences};

/// Reduces the cluster status to what an account may see.
pub(crate) fn limit_status(call: &Call, config: &Config, status: &mut ClusterStatus) {
    let scope = call.scope();
    if scope.is_unlimited() {
        return;
    }
    for status in status.nodes.iter_mut().filter_map(|node| node.status.as_mut()) {
        limit_node(call, config, status);
    }
    limit_diagnostics(scope, config, &mut status.diagnostics);
    super::shorten(&mut status.diagnostics);
    status.problems = sentences(&status.diagnostics);
}

/// Reduces a node's status to what an account may see.
pub(crate) fn limit_node(call: &Call, config: &Config, status: &mut NodeStatus) {
    let scope = call.scope();
    if scope.is_unlimited() {
        return;
    }
    // Every field is listed, so that a new one cannot be shown before someone has decided how it is limited.
    let NodeStatus {
        // About the node itself.
        name: _,
        node_id: _,
        role: _,
        version: _,
        started_at_ms: _,
        old_processes: _,
        geoip_databases: _,
        listener_max_count: _,
        // Limited below.
        raft,
        planes,
        listeners: _,
        members: _,
        pool_outages: _,
        pools: _,
        unavailable_roots: _,
        virtual_servers: _,
        sites: _,
        jwt_providers: _,
        certificates: _,
        dns: _,
        persistence_tables: _,
        share_peers: _,
        kernel: _,
        ha: _,
        // Limited by their features.
        adaptive_pools: _,
        bgp: _,
        defenses: _,
        gslb: _,
        discovery: _,
        backup_schedules: _,
        notifiers: _,
        scripts: _,
        waf_rule_sets: _,
    } = status;
    let RaftStatus {
        state: _,
        leader_id: _,
        term: _,
        last_log_index: _,
        applied_index: _,
        voters: _,
        has_quorum: _,
        lagging: _,
        missing_index: _,
        disk: _,
        copies,
        pending_members,
        pending_actions,
    } = raft;
    let sees = |kind, name: &str| sees(scope, config, kind, name);
    copies.clear();
    pending_members.retain(|it| sees(Kind::Pool, &it.pool));
    pending_actions.retain(|it| sees(it.kind, &it.name));
    for PlaneStatus { plane: _, applied_index: _, error } in planes {
        // The error may mention any team's resources.
        *error = None;
    }
    status.listeners.retain(|it| sees(Kind::VirtualServer, &it.virtual_server));
    let filter = ErrorFilter::new(scope, config);
    for listener in status.listeners.iter_mut().filter(|it| it.error.is_some()) {
        if let Some(replacement) = filter.replacement(&listener.virtual_server) {
            listener.error = Some(replacement.to_owned());
            listener.error_key = None;
        }
    }
    status.virtual_servers.retain(|it| sees(Kind::VirtualServer, &it.name));
    status.sites.retain(|it| sees(Kind::Site, &it.name));
    for site in &mut status.sites {
        let hidden = site.error.iter_mut().filter(|_| filter.uses_hidden(Kind::Site, &site.name));
        hidden.for_each(|error| {
            "the error may involve a resource outside your scope".clone_into(error);
        });
    }
    status.members.retain(|it| sees(Kind::Pool, &it.pool));
    status.pool_outages.retain(|it| sees(Kind::Pool, &it.pool));
    status.pools.retain(|it| sees(Kind::Pool, &it.name));
    limit_roots(config, status, sees);
    call.app.features.iter().for_each(|it| it.limit_status(status, &sees));
    status.dns.retain(|it| sees(Kind::Pool, &it.pool));
    status.persistence_tables.retain(|it| sees(Kind::Pool, &it.pool));
    status.jwt_providers.retain(|it| sees(Kind::JwtProvider, &it.name));
    status.certificates.retain(|it| sees(Kind::Certificate, &it.name));
    status.share_peers.clear();
    if let Some(KernelStatus {
        available: _,
        problem: _,
        interfaces: _,
        flow_count: _,
        flow_max_count: _,
        sysctls: _,
        device_errors: _,
        device_error_keys: _,
        attach_phase: _,
        virtual_servers,
        ban_drops,
        tables,
        flow_peers,
    }) = &mut status.kernel
    {
        virtual_servers.retain(|it| sees(Kind::VirtualServer, &it.name));
        ban_drops.retain(|name, _| sees(Kind::VirtualServer, name));
        tables.retain(|it| sees(Kind::Pool, &it.pool));
        flow_peers.clear();
    }
    if let Some(HaStatus {
        has_duplicate_address: _,
        availability: _,
        held_down: _,
        realtime: _,
        memory_locked: _,
        groups,
        heartbeats,
        diagnostics,
        problems,
    }) = &mut status.ha
    {
        groups.retain(|it| sees(Kind::TrafficGroup, &it.group));
        heartbeats.clear();
        limit_diagnostics(scope, config, diagnostics);
        *problems = sentences(diagnostics);
    }
}

/// Keeps the roots of the resources that an account may see.
pub(crate) fn limit_roots(
    config: &Config,
    status: &mut NodeStatus,
    sees: impl Fn(Kind, &str) -> bool,
) {
    if !status.unavailable_roots.is_empty() {
        let uses = config.file_roots().into_iter().filter(|(kind, name, _)| sees(*kind, name));
        let visible: BTreeSet<_> = uses.map(|(_, _, root)| root).collect();
        status.unavailable_roots.retain(|it| visible.contains(it.root.as_str()));
    }
}
