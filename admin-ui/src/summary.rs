//! What the nodes report, put together: one row per member, one small picture per pool.
//!
//! The operator's wish (configuration) and what nodes see (status) stay apart until here, and every
//! difference between them is shown, never hidden.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::diagnostic::Severity;
use ballast_model::event::{Event, EventBody};
use ballast_model::status::{
    ClusterStatus, Health, KernelStatus, ListenerStatus, MemberStatus, ServedBy,
    VirtualServerStatus,
};
use ballast_model::{AdminState, Diagnostic, Kind, ListenerSpan, MemberSpec, Resource};
use serde_json::Value;

use crate::declared::{PoolView, ServerView};
use crate::ha;
use crate::i18n::translated;
use crate::packets;

/// Width of the picture of a pool, in units of its own.
pub(crate) const BAR_WIDTH: usize = 240;
/// Gap between two parts of it, and the least width of a part.
const BAR_GAP: usize = 2;
/// Up to this many members, each has a part of its own.
const BAR_MEMBER_MAX_COUNT: usize = 24;

/// An address that a virtual server declares, and what the nodes say of it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Listener {
    pub(crate) address: String,
    /// How many nodes say anything.
    pub(crate) node_count: usize,
    /// Nodes that don't listen there, and why.
    pub(crate) faults: Vec<(String, String)>,
}

/// The one word for a virtual server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerState {
    /// The operator turned it off.
    Disabled,
    /// A node can't listen on one of its addresses.
    NotListening,
    /// Each of its addresses is listened on.
    Listening,
    /// Not known yet.
    Starting,
}

/// What nodes report, by whom it is about: of thousands of pools each is looked up once.
#[derive(Debug, Default)]
pub(crate) struct Reports<'a> {
    /// By virtual server: a node, and what it says.
    listeners: BTreeMap<&'a str, Vec<(&'a str, &'a ListenerStatus)>>,
    /// By pool.
    members: BTreeMap<&'a str, Vec<(&'a str, &'a MemberStatus)>>,
    /// The weights that members have from their discovery sources, by pool and member.
    weights: BTreeMap<(&'a str, &'a str), u16>,
    /// The traffic of all nodes together, by virtual server.
    traffic: BTreeMap<&'a str, VirtualServerStatus>,
    /// By virtual server: a node whose kernel should forward its packets, and why it does not where nobody serves it.
    forwarding: BTreeMap<&'a str, Vec<(&'a str, Option<String>)>>,
    /// The problems of pools and members that fail their requests, by pool and member.
    failing: BTreeMap<(&'a str, Option<&'a str>), &'a Diagnostic>,
}

impl<'a> Reports<'a> {
    pub(crate) fn new(status: Option<&'a ClusterStatus>) -> Self {
        let mut reports = Self::default();
        for problem in status.into_iter().flat_map(|status| &status.diagnostics) {
            if let ("member_failing" | "pool_failing", Some(it)) =
                (problem.code.as_str(), &problem.resource)
            {
                reports.failing.insert((&it.name, it.member.as_deref()), problem);
            }
        }
        let nodes = status.into_iter().flat_map(|status| &status.nodes);
        for node in nodes.filter_map(|report| report.status.as_ref()) {
            let name = node.name.as_str();
            for listener in &node.listeners {
                reports
                    .listeners
                    .entry(&listener.virtual_server)
                    .or_default()
                    .push((name, listener));
            }
            for member in &node.members {
                reports.members.entry(&member.pool).or_default().push((name, member));
            }
            for service in node.discovery.iter().flat_map(|it| &it.services) {
                for (member, weight) in &service.weights {
                    reports.weights.insert((&service.pool, member), *weight);
                }
            }
            for server in &node.virtual_servers {
                let sum = reports.traffic.entry(&server.name).or_default();
                sum.connections += server.connections;
                sum.requests_total += server.requests_total;
                sum.http3_requests_total += server.http3_requests_total;
                sum.failures_total += server.failures_total;
            }
            if let Some(kernel) = &node.kernel {
                reports.add_kernel(name, kernel);
            }
        }
        reports
    }

    /// Flows are what connections are elsewhere.
    fn add_kernel(&mut self, node: &'a str, kernel: &'a KernelStatus) {
        for server in &kernel.virtual_servers {
            let sum = self.traffic.entry(&server.name).or_default();
            sum.connections += server.open_flows;
            sum.requests_total += server.flows;
            sum.failures_total += packets::failures(server);
            let why = server.reason.as_deref().or(kernel.problem.as_deref());
            let fault = (server.served_by == ServedBy::Nobody).then(|| {
                translated(server.reason_key.as_deref())
                    .unwrap_or_else(|| why.unwrap_or_default().to_owned())
            });
            self.forwarding.entry(&server.name).or_default().push((node, fault));
        }
    }

    /// Connections, requests and failures of a virtual server.
    pub(crate) fn traffic(&self, virtual_server: &str) -> VirtualServerStatus {
        self.traffic.get(virtual_server).cloned().unwrap_or_default()
    }

    /// The addresses of a virtual server.
    pub(crate) fn listeners(&self, server: &Resource<ServerView>) -> Vec<Listener> {
        if server.spec.mode.forwards_packets() {
            return self.forwarded(server);
        }
        // A range of ports has thousands.
        let mut told = BTreeMap::<&str, Vec<(&str, &ListenerStatus)>>::new();
        let reported = self.listeners.get(server.name.as_str()).into_iter().flatten();
        for &(node, listener) in reported.filter(|(_, it)| !it.http3) {
            told.entry(declared_by(listener)).or_default().push((node, listener));
        }
        let spans = server.spec.listener_spans().into_iter().map(|span| (span.to_string(), span));
        let listener = |(address, span): (String, ListenerSpan)| {
            let (mut faults, mut node_count) = (Vec::<(String, String)>::new(), usize::MAX);
            for one in span.listeners() {
                let of_it =
                    told.get(one.to_string().as_str()).map(Vec::as_slice).unwrap_or_default();
                node_count = node_count.min(of_it.len());
                for (node, told) in of_it.iter().filter(|(_, told)| !told.listening) {
                    // Of a range the first fault of each node says enough.
                    if faults.iter().all(|(known, _)| known != node) {
                        let why = translated(told.error_key.as_deref())
                            .or_else(|| told.error.clone())
                            .unwrap_or_else(|| "is not listening".to_owned());
                        faults.push(((*node).to_owned(), why));
                    }
                }
            }
            Listener { address, node_count, faults }
        };
        spans.collect::<BTreeMap<_, _>>().into_iter().map(listener).collect()
    }

    /// The first node that cannot serve HTTP/3 for a virtual server, and why.
    pub(crate) fn http3_fault(&self, virtual_server: &str) -> Option<String> {
        let mut reported = self.listeners.get(virtual_server)?.iter();
        let (node, listener) = reported.find(|(_, it)| it.http3 && !it.listening)?;
        let why = translated(listener.error_key.as_deref()).or_else(|| listener.error.clone())?;
        Some(format!("{node}: {why}"))
    }

    /// The same where nobody has to listen: the kernel knows the addresses.
    fn forwarded(&self, server: &Resource<ServerView>) -> Vec<Listener> {
        let told = self.forwarding.get(server.name.as_str()).map(Vec::as_slice).unwrap_or_default();
        let fault =
            |(node, fault): &(&str, Option<String>)| Some(((*node).to_owned(), fault.clone()?));
        let faults: Vec<_> = told.iter().filter_map(fault).collect();
        let listener = |span: ListenerSpan| Listener {
            address: span.to_string(),
            node_count: told.len(),
            faults: faults.clone(),
        };
        server.spec.listener_spans().into_iter().map(listener).collect()
    }

    /// The members of a pool, in the order of its configuration.
    pub(crate) fn members(&self, pool: &str, spec: &PoolView) -> Vec<MemberRow> {
        let mut seen = BTreeMap::<&str, Vec<Seen>>::new();
        for &(node, member) in self.members.get(pool).into_iter().flatten() {
            let (node, status) = (node.to_owned(), member.clone());
            seen.entry(&member.member).or_default().push(Seen { node, status });
        }
        let row = |spec: &MemberSpec| {
            let name = spec.name().into_owned();
            let seen = seen.remove(name.as_str()).unwrap_or_default();
            let lagging = seen
                .iter()
                // An agent may draw load away on its own.
                .filter(|seen| {
                    seen.status.admin_state != spec.admin_state && seen.status.agent.is_none()
                })
                .map(|seen| seen.node.clone())
                .collect();
            MemberRow {
                condition: condition(spec, &seen),
                lagging,
                seen,
                spec: spec.clone(),
                name,
                is_resolved: false,
                is_workload: false,
            }
        };
        let mut rows: Vec<_> = spec.members.iter().map(row).collect();
        rows.extend(seen.into_iter().filter_map(|(name, seen)| resolved(spec, name, seen)));
        let weights: &BTreeMap<(&str, &str), u16> = &self.weights;
        for row in &mut rows {
            row.spec.weight = weights.get(&(pool, &row.name)).copied().unwrap_or(row.spec.weight);
        }
        for row in rows.iter_mut().filter(|row| row.condition.serves()) {
            if self.failure(pool, &row.name).is_some() {
                row.condition = Condition::Failing;
            }
        }
        rows
    }

    /// The problem that says that a member, or its whole pool, fails its requests.
    pub(crate) fn failure(&self, pool: &str, member: &str) -> Option<&'a Diagnostic> {
        let failing: &BTreeMap<(&str, Option<&str>), &'a Diagnostic> = &self.failing;
        [Some(member), None].into_iter().find_map(|member| failing.get(&(pool, member)).copied())
    }
}

/// What a listener is for: on the node itself `0.0.0.0` may be another address.
fn declared_by(listener: &ListenerStatus) -> &str {
    // Nodes of older versions tell the address alone.
    if listener.declared.is_empty() { &listener.address } else { &listener.declared }
}

/// How a virtual server with these `listeners` is.
pub(crate) fn server_state(spec: &ServerView, listeners: &[Listener]) -> ServerState {
    if !spec.enabled {
        ServerState::Disabled
    } else if listeners.iter().any(|listener| !listener.faults.is_empty()) {
        ServerState::NotListening
    } else if listeners.iter().all(|listener| listener.node_count > 0) {
        ServerState::Listening
    } else {
        ServerState::Starting
    }
}

/// A member, as wished for and as seen.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct MemberRow {
    pub(crate) name: String,
    pub(crate) spec: MemberSpec,
    /// What each node that carries traffic says of it.
    pub(crate) seen: Vec<Seen>,
    pub(crate) condition: Condition,
    /// Nodes that do not yet act on the wished state.
    pub(crate) lagging: Vec<String>,
    /// Whether it is discovered or a workload, and so cannot be edited in the pool.
    pub(crate) is_resolved: bool,
    /// Whether it is a workload of a mesh service.
    pub(crate) is_workload: bool,
}

/// A member as one node sees it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Seen {
    pub(crate) node: String,
    pub(crate) status: MemberStatus,
}

/// The one word for a member; the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Condition {
    /// Answers as it should, everywhere.
    Up,
    /// Gets traffic, but nothing checks it.
    Unmonitored,
    /// Healthy, but without the role that the pool requires.
    Standby,
    /// Answers some nodes and not others.
    Partial,
    /// Not marked down, but the status reports that it fails its requests.
    Failing,
    /// Answers nobody.
    Down,
    /// Not known yet.
    Checking,
    /// The operator draws its load away.
    Draining,
    /// Its drain has reached the deadline, and nothing is in flight.
    Drained,
    /// The operator took it out of new load.
    Disabled,
    /// The operator took it out of all load.
    Offline,
}

impl Condition {
    /// Whether the member gets new clients on every node, and is not known to fail them.
    pub(crate) fn serves(self) -> bool {
        matches!(self, Self::Up | Self::Unmonitored)
    }

    /// Whether it fails, on all nodes or on some.
    pub(crate) fn is_bad(self) -> bool {
        matches!(self, Self::Down | Self::Failing | Self::Partial)
    }
}

/// How many members of a pool are in which condition.
pub(crate) type Counts = BTreeMap<Condition, usize>;

impl MemberRow {
    /// Requests or connections in flight, on all nodes.
    pub(crate) fn in_flight(&self) -> u64 {
        self.seen.iter().map(|seen| seen.status.in_flight).sum()
    }
}

/// The row of a member that the pool does not declare: a discovered one, or a workload of a mesh service.
fn resolved(spec: &PoolView, name: &str, seen: Vec<Seen>) -> Option<MemberRow> {
    let status = &seen.first()?.status;
    let address = status.address.parse().ok()?;
    // A scoped account may see the pool without its service, so the pool alone must decide.
    let is_workload =
        spec.members.is_empty() && spec.dns_members.is_empty() && spec.services.is_empty();
    let member = MemberSpec::new(address);
    let weight = match spec.dns_members.iter().find(|dns| dns.member_name(address) == name) {
        Some(dns) => dns.weight,
        None if is_workload => member.weight,
        None => spec.services.first()?.weight,
    };
    let state = spec.discovered_states.iter().find(|it| it.member == name);
    let spec = MemberSpec {
        name: Some(name.to_owned()),
        weight,
        // What its name says, or that it is leaving.
        admin_state: status.admin_state,
        drain_until_ms: state.and_then(|it| it.drain_until_ms),
        ..member
    };
    Some(MemberRow {
        condition: match condition(&spec, &seen) {
            // Its sidecar checks it.
            Condition::Unmonitored if is_workload => Condition::Up,
            Condition::Disabled if is_workload => Condition::Drained,
            other => other,
        },
        lagging: Vec::new(),
        seen,
        name: name.to_owned(),
        spec,
        is_resolved: true,
        is_workload,
    })
}

/// The host names of a pool, each with what the nodes say of it: a node, and a fault or none.
pub(crate) fn host_names(
    pool: &str,
    spec: &PoolView,
    status: Option<&ClusterStatus>,
) -> Vec<HostName> {
    let nodes = status.into_iter().flat_map(|status| &status.nodes);
    let told: Vec<_> = nodes
        .filter_map(|report| report.status.as_ref())
        .flat_map(|node| node.dns.iter().map(|dns| (node.name.as_str(), dns)))
        .filter(|(_, dns)| dns.pool == pool)
        .collect();
    let names = spec.dns_members.iter().map(|declared| {
        let of_it =
            told.iter().filter(|(_, dns)| dns.host == declared.host && dns.port == declared.port);
        HostName {
            host: declared.host.clone(),
            addresses: of_it.clone().flat_map(|(_, dns)| dns.addresses.clone()).collect(),
            faults: of_it
                .filter_map(|(node, dns)| {
                    let why = translated(dns.error_key.as_deref()).or_else(|| dns.error.clone());
                    Some(((*node).to_owned(), why?))
                })
                .collect(),
        }
    });
    names.collect()
}

/// A host name of a pool.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct HostName {
    pub(crate) host: String,
    /// What any node resolved it to.
    pub(crate) addresses: BTreeSet<String>,
    /// Nodes that can't resolve it now, and why.
    pub(crate) faults: Vec<(String, String)>,
}

/// Marks the members whose drain is finished at `now_ms`.
pub(crate) fn with_finished_drains(mut rows: Vec<MemberRow>, now_ms: u64) -> Vec<MemberRow> {
    for row in rows.iter_mut().filter(|row| row.condition == Condition::Draining) {
        let is_due = row.spec.drain_until_ms.is_some_and(|until_ms| until_ms <= now_ms);
        if is_due && row.lagging.is_empty() && row.in_flight() == 0 {
            row.condition = Condition::Drained;
        }
    }
    rows
}

/// Counts members by condition.
pub(crate) fn counts(rows: &[MemberRow]) -> Counts {
    let mut counts = Counts::new();
    for row in rows {
        *counts.entry(row.condition).or_default() += 1;
    }
    counts
}

/// The parts of the picture of a pool: condition, start, width. Each member has a part of its own
/// where they are few, each condition where they are many.
pub(crate) fn bar(counts: &Counts) -> Vec<(Condition, usize, usize)> {
    let total: usize = counts.values().sum();
    let each_alone = total <= BAR_MEMBER_MAX_COUNT;
    let mut parts = Vec::new();
    let mut before = 0;
    for (condition, count) in counts {
        let sizes = if each_alone { vec![1; *count] } else { vec![*count] };
        for size in sizes {
            let start = before * (BAR_WIDTH + BAR_GAP) / total;
            before += size;
            let end = before * (BAR_WIDTH + BAR_GAP) / total;
            // The smallest part of a long bar still shows.
            parts.push((*condition, start, (end - start).saturating_sub(BAR_GAP).max(BAR_GAP)));
        }
    }
    parts
}

/// Carries an event into the status that is shown, so that it is seen at once and not with
/// the next poll. Returns whether anything changed.
pub(crate) fn apply_event(status: &mut ClusterStatus, event: &Event) -> bool {
    let (pool, member, health, reason, diagnostic) = match &event.body {
        EventBody::Health { pool, member, health, reason, diagnostic } => {
            (pool, member, *health, reason, diagnostic)
        }
        EventBody::Leader { leader } => {
            let changed = status.leader != *leader;
            status.leader.clone_from(leader);
            return changed;
        }
        EventBody::Ha { .. } => return ha::apply_event(status, event),
        EventBody::Config { .. } | EventBody::Lagged => return false,
    };
    let node = status.nodes.iter_mut().find(|report| report.name == event.node);
    let members = node.and_then(|report| report.status.as_mut()).map(|node| &mut node.members);
    let found = members.into_iter().flatten().find(|m| m.pool == *pool && m.member == *member);
    let Some(found) = found else { return false };
    if found.since_ms > event.at_ms || (found.health == health && found.reason == *reason) {
        return false;
    }
    if found.health != health {
        found.since_ms = event.at_ms;
    }
    found.health = health;
    found.reason.clone_from(reason);
    found.diagnostic.clone_from(diagnostic);
    true
}

/// Why each virtual server turns clients away, by its name; those that serve all are not among them.
pub(crate) fn unserved(status: &ClusterStatus) -> BTreeMap<String, Diagnostic> {
    let mut found = BTreeMap::new();
    let critical = status.diagnostics.iter().filter(|it| it.severity == Severity::Critical);
    for diagnostic in critical {
        // A fault of a pool names all that it keeps from serving.
        let listed = diagnostic.parameters.get("virtual_servers").and_then(Value::as_array);
        let listed = listed.into_iter().flatten().filter_map(Value::as_str);
        let subject = diagnostic.resource.as_ref();
        let subject = subject.filter(|it| it.kind == Kind::VirtualServer.singular());
        for name in listed.chain(subject.map(|it| it.name.as_str())) {
            found.entry(name.to_owned()).or_insert_with(|| diagnostic.clone());
        }
    }
    found
}

/// Everything that is wrong. Nodes of older versions send sentences alone.
pub(crate) fn problems(status: &ClusterStatus) -> Vec<Diagnostic> {
    if status.diagnostics.is_empty() {
        return status.problems.iter().map(|text| Diagnostic::text_only(text)).collect();
    }
    status.diagnostics.clone()
}

fn condition(spec: &MemberSpec, seen: &[Seen]) -> Condition {
    match spec.admin_state {
        AdminState::ForcedOffline => return Condition::Offline,
        AdminState::Draining => return Condition::Draining,
        AdminState::Disabled => return Condition::Disabled,
        AdminState::Enabled => {}
    }
    let any = |wanted: &[Health]| seen.iter().any(|seen| wanted.contains(&seen.status.health));
    let (up, down) = (any(&[Health::Up, Health::Unmonitored]), any(&[Health::Down]));
    match (up, down) {
        (true, true) => Condition::Partial,
        (false, true) if seen.iter().all(|seen| seen.status.is_standby()) => Condition::Standby,
        (false, true) => Condition::Down,
        _ if seen.is_empty() || any(&[Health::Checking]) => Condition::Checking,
        _ if !any(&[Health::Up]) => Condition::Unmonitored,
        _ => Condition::Up,
    }
}

#[cfg(test)]
mod tests;
