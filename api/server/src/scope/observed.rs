//! Filters status, metrics and events for scoped accounts, removing data about other teams' resources.

use std::sync::Arc;

use ballast_model::bgp::BgpStatus;
use ballast_model::diagnostic::{PacketProblem, ServingProblem, Subject};
use ballast_model::event::{Event, EventBody};
use ballast_model::gslb::GslbStatus;
use ballast_model::ha::HaStatus;
use ballast_model::status::{ClusterStatus, KernelStatus, NodeStatus, PlaneStatus, RaftStatus};
use ballast_model::{Config, Diagnostic, Kind, Message, ResourceRef, Scope, message};
use serde_json::{Map, Value};

use super::listeners::ErrorFilter;
use super::warnings::limit_outage;
use crate::status::sentences;

/// Parameters of problems that hold the names of resources.
const NAMING: [(&str, Kind); 17] = [
    ("caller", Kind::MeshService),
    ("certificate", Kind::Certificate),
    ("group", Kind::TrafficGroup),
    ("groups", Kind::TrafficGroup),
    ("mesh", Kind::Mesh),
    ("peer", Kind::BgpPeer),
    ("policy", Kind::Policy),
    ("pool", Kind::Pool),
    ("pools", Kind::Pool),
    ("provider", Kind::JwtProvider),
    ("region", Kind::Region),
    ("script", Kind::Script),
    ("service", Kind::MeshService),
    ("site", Kind::GlobalSite),
    ("virtual_server", Kind::VirtualServer),
    ("virtual_servers", Kind::VirtualServer),
    ("zone", Kind::DnsZone),
];

/// The other parameters that may hold text. A problem that has text in a parameter of neither list loses its details.
const PLAIN: &str = "active actor address admin_state advertising agent answer awaited by cause causes clients date \
    device disk_full error error_key excluded_nodes expected fast_node from gateway heard hook host hosts kind left \
    loss member members missing mode monitor monitors name node nodes operation other output overwritten owner owners \
    path pattern plane program protocol reason received receiver response role root row serving_status slow_node \
    state states status sysctl text tls_version undone_by workload workloads writable_nodes";

/// Whether a resource is visible to an account.
pub(crate) fn sees(scope: &Scope, config: &Config, kind: Kind, name: &str) -> bool {
    scope.is_unlimited()
        || config.resource(kind, name).is_some_and(|resource| scope.sees(resource.labels()))
}

/// Reduces the cluster status to what an account may see.
pub(crate) fn limit_status(scope: &Scope, config: &Config, status: &mut ClusterStatus) {
    if scope.is_unlimited() {
        return;
    }
    for status in status.nodes.iter_mut().filter_map(|node| node.status.as_mut()) {
        limit_node(scope, config, status);
    }
    limit_diagnostics(scope, config, &mut status.diagnostics);
    status.problems = sentences(&status.diagnostics);
}

/// Reduces a node's status to what an account may see.
pub(crate) fn limit_node(scope: &Scope, config: &Config, status: &mut NodeStatus) {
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
        // Limited below.
        raft,
        planes,
        listeners: _,
        members: _,
        pool_outages: _,
        unavailable_roots: _,
        scripts: _,
        waf_rule_sets: _,
        defenses: _,
        virtual_servers: _,
        jwt_providers: _,
        certificates: _,
        dns: _,
        persistence_tables: _,
        share_peers: _,
        kernel: _,
        ha: _,
        adaptive_pools: _,
        bgp: _,
        gslb: _,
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
    } = raft;
    let sees = |kind, name: &str| sees(scope, config, kind, name);
    copies.clear();
    pending_members.retain(|it| sees(Kind::Pool, &it.pool));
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
    status.members.retain(|it| sees(Kind::Pool, &it.pool));
    status.adaptive_pools.retain(|it| sees(Kind::Pool, &it.pool));
    status.pool_outages.retain(|it| sees(Kind::Pool, &it.pool));
    status.scripts.retain(|it| sees(Kind::Script, &it.name));
    status.waf_rule_sets.retain(|it| sees(Kind::WafRuleSet, &it.name));
    status.defenses.retain(|it| sees(Kind::VirtualServer, &it.virtual_server));
    crate::file_roots::limit(config, status, |kind, name| self::sees(scope, config, kind, name));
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
    if let Some(BgpStatus { routes, sessions }) = &mut status.bgp {
        routes.retain(|it| sees(Kind::TrafficGroup, &it.group));
        sessions.retain(|it| sees(Kind::BgpPeer, &it.peer));
        for session in sessions {
            session.announced.retain(|address| routes.iter().any(|it| it.address == *address));
        }
    }
    if let Some(GslbStatus { zones, sites, names, rejected_total }) = &mut status.gslb {
        zones.retain(|it| sees(Kind::DnsZone, &it.zone));
        sites.retain(|it| sees(Kind::GlobalSite, &it.site));
        names.retain(|it| sees(Kind::GlobalName, &it.name));
        rejected_total.clear();
    }
    if let Some(HaStatus {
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

/// Keeps only the problems of visible resources and the cluster-wide quorum problems.
pub(crate) fn limit_diagnostics(scope: &Scope, config: &Config, all: &mut Vec<Diagnostic>) {
    if scope.is_unlimited() {
        return;
    }
    let sees = |kind: Kind, name: &str| kind.is_declarable() && sees(scope, config, kind, name);
    let filter = ErrorFilter::new(scope, config);
    let limit = |diagnostic: Diagnostic| {
        if let Some(outage @ ServingProblem::Unserved { .. }) = diagnostic.read() {
            return limit_outage(outage, &sees);
        }
        let is_seen = match &diagnostic.resource {
            Some(it) => Kind::from_noun(&it.kind).is_some_and(|kind| sees(kind, &it.name)),
            None => {
                matches!(diagnostic.code.as_str(), "no_leader" | "outside_majority" | "quorum_lost")
            }
        };
        is_seen.then(|| without_hidden(scope, config, &filter, diagnostic))
    };
    *all = std::mem::take(all)
        .into_iter()
        .flat_map(|it| per_server(scope, config, it))
        .filter_map(limit)
        .collect();
}

/// Turns a problem of a node or a hidden traffic group into one for each virtual server that it affects, so that their
/// owners see it.
fn per_server(scope: &Scope, config: &Config, diagnostic: Diagnostic) -> Vec<Diagnostic> {
    let names: Vec<&str> = match diagnostic.code.as_str() {
        "packets_not_forwarded" | "served_by_workers" => {
            let names = diagnostic.parameters.get("virtual_servers").and_then(Value::as_array);
            let one = |name: &Value| {
                let mut single = diagnostic.clone();
                single.parameters.insert("virtual_servers".into(), vec![name.clone()].into());
                single.read::<PacketProblem>().map(Diagnostic::from)
            };
            return names.into_iter().flatten().filter_map(one).collect();
        }
        "group_unowned" | "bgp_address_unannounced" => {
            let only = diagnostic.parameters.get("address").and_then(Value::as_str);
            let group =
                diagnostic.resource.as_ref().and_then(|it| config.traffic_groups.get(&it.name));
            let Some(group) = group.filter(|it| !scope.sees(&it.labels)) else {
                return vec![diagnostic];
            };
            let servers = config.virtual_servers.iter().filter(|server| {
                server.spec.enabled
                    && group
                        .spec
                        .addresses
                        .iter()
                        .filter(|it| only.is_none_or(|only| it.address.to_string() == only))
                        .any(|it| server.spec.addresses.contains(&it.address))
            });
            servers.map(|it| it.name.as_str()).collect()
        }
        _ => return vec![diagnostic],
    };
    let about = |name| Diagnostic {
        resource: Some(Subject::new(Kind::VirtualServer, name)),
        ..diagnostic.clone()
    };
    names.into_iter().map(about).collect()
}

/// Redacts a problem of a visible resource. If it also names a hidden one, the details are removed, but not the code or
/// severity.
fn without_hidden(
    scope: &Scope,
    config: &Config,
    filter: &ErrorFilter<'_>,
    diagnostic: Diagnostic,
) -> Diagnostic {
    let is_hidden = |kind, name: &Value| {
        let resource = name.as_str().and_then(|name| config.resource(kind, name));
        resource.is_some_and(|it| !scope.sees(it.labels()))
    };
    let refers_to_hidden = NAMING.iter().any(|(key, kind)| match diagnostic.parameters.get(*key) {
        Some(Value::Array(names)) => names.iter().any(|name| is_hidden(*kind, name)),
        name => name.is_some_and(|name| is_hidden(*kind, name)),
    });
    let has_unknown_text = diagnostic.parameters.iter().any(|(key, value)| {
        let is_known =
            NAMING.iter().any(|(known, _)| known == key) || PLAIN.split(' ').any(|it| it == key);
        !is_known && matches!(value, Value::String(_) | Value::Array(_) | Value::Object(_))
    });
    let Some(subject) = diagnostic.resource.clone() else { return diagnostic };
    let Some(kind) = Kind::from_noun(&subject.kind) else { return diagnostic };
    let error = Message::from_parts("", diagnostic.error_key().map(Box::new));
    let named = [diagnostic.to_message().resources(), error.resources()].concat();
    let is_hiding = refers_to_hidden
        || has_unknown_text
        || named.iter().any(|it| it.kind != Kind::Node && !sees(scope, config, it.kind, &it.name))
        || (kind == Kind::VirtualServer
            && diagnostic.parameters.contains_key("error")
            && filter.replacement(&subject.name).is_some());
    if !is_hiding {
        return diagnostic;
    }
    let Message { text: message, key: message_key, .. } = message!(
        "scope.hidden_problem",
        "{resource}: problem {code} involves a resource outside your scope; an administrator can \
         see the details",
        resource = Message::resource(kind, &subject.name),
        code = diagnostic.code
    );
    let resource = Some(Subject { member: None, ..subject });
    Diagnostic { resource, parameters: Map::new(), message, message_key, ..diagnostic }
}

/// Keeps only the samples that name at least one resource, and name only resources that the account can see.
pub(crate) fn limit_metrics(scope: &Scope, config: &Config, text: String) -> String {
    if scope.is_unlimited() {
        return text;
    }
    let is_wanted = |line: &&str| {
        let named = [
            ("virtual_server", Kind::VirtualServer),
            ("pool", Kind::Pool),
            ("policy", Kind::Policy),
            ("script", Kind::Script),
            ("service", Kind::MeshService),
        ];
        let mut named =
            named.into_iter().filter_map(|(label, kind)| Some((kind, value_of(line, label)?)));
        let mut is_about_any = false;
        let sees_all = named.all(|(kind, name)| {
            is_about_any = true;
            sees(scope, config, kind, name)
        });
        line.starts_with('#') || (is_about_any && sees_all)
    };
    text.split_inclusive('\n').filter(is_wanted).collect()
}

/// Returns the value of a label whose values never need escaping. Quotes inside other values are escaped, so those
/// cannot be mistaken for this label.
fn value_of<'a>(sample: &'a str, label: &str) -> Option<&'a str> {
    let find = |before: char| sample.split_once(&format!("{before}{label}=\""));
    let (_, rest) = find('{').or_else(|| find(','))?;
    rest.split_once('"').map(|(value, _)| value)
}

/// Filters an event for an account. `configs` holds the configurations before and after the event.
pub(crate) fn limit_event(
    scope: &Scope,
    configs: [&Config; 2],
    event: Arc<Event>,
) -> Option<Arc<Event>> {
    if scope.is_unlimited() {
        return Some(event);
    }
    let sees = |kind, name: &str| configs.iter().any(|config| sees(scope, config, kind, name));
    match &event.body {
        EventBody::Config { index, changed, origin } => {
            let is_seen = |it: &&ResourceRef| it.kind.is_declarable() && sees(it.kind, &it.name);
            let changed: Vec<_> = changed.iter().filter(is_seen).cloned().collect();
            if changed.is_empty() {
                return None;
            }
            let body = EventBody::Config { index: *index, changed, origin: origin.clone() };
            let Event { id, at_ms, node, .. } = &*event;
            Some(Arc::new(Event { id: *id, at_ms: *at_ms, node: node.clone(), body }))
        }
        EventBody::Ha { transition } => {
            sees(Kind::TrafficGroup, &transition.group).then_some(event)
        }
        EventBody::Health { pool, .. } => sees(Kind::Pool, pool).then_some(event),
        EventBody::Leader { .. } | EventBody::Lagged => Some(event),
    }
}

#[cfg(test)]
mod tests;
