//! Predicts which virtual servers would reject clients after a change, based on the members' current health.
//!
//! Invariant: health that cannot be known in advance (new members, new monitors) is never reported as an outage.

use std::collections::{BTreeMap, BTreeSet};

use ballast_clock::now_s;
use ballast_model::diagnostic::{CertificateProblem, ServingProblem};
use ballast_model::discovery::{AVAILABLE_MAX_COUNT, DiscoveryStatus};
use ballast_model::plan::Plan;
use ballast_model::status::{
    CertificateState, Health, MemberStatus, NodeReport, NodeStatus, OutageCause, PoolOutage,
};
use ballast_model::{
    AdminState, Config, Diagnostic, DnsMember, Kind, MemberSpec, PoolService, PoolSpec, Resource,
};
use ballast_tls::leaf;

use crate::changes::warnings::{changed, sites::without_certificates};
use crate::context::call::Call;
use crate::peers::reports::reports;
use crate::status::{lists, unserved};

/// Fetches the nodes' reports, but only for a dry run: an unresponsive node must not delay a real write.
pub(crate) async fn observed(call: &Call, config: &Config, is_dry_run: bool) -> Vec<NodeReport> {
    if is_dry_run { reports(&call.app, config).await } else { Vec::new() }
}

/// Adds warnings to `plan` for the problems that it would introduce.
pub(crate) fn add_warnings(plan: &mut Plan, now: &Config, next: &Config, nodes: &[NodeReport]) {
    if plan.is_empty() {
        return;
    }
    let (sites, servers) = (changed(plan, Kind::Site), changed(plan, Kind::VirtualServer));
    let (policies, teams) = (changed(plan, Kind::Policy), changed(plan, Kind::Team));
    let edited_certificates = changed(plan, Kind::Certificate);
    let is_edited = |kind, name: &str| match kind {
        Kind::Certificate => edited_certificates.contains(name),
        Kind::Policy => policies.contains(name),
        Kind::Site => sites.contains(name),
        Kind::Team => teams.contains(name),
        _ => kind == Kind::VirtualServer && servers.contains(name),
    };
    let mut of_sites = ballast_model::plan::site_warnings(now, next, &is_edited);
    of_sites.extend(without_certificates([now, next], &is_edited));
    plan.warn(of_sites);
    plan.warn(outages(now, next, nodes));
    plan.warn(unchecked(now, next));
    plan.warn(crate::changes::warnings::mesh::renamed_sites(now, next));
    plan.warn(crate::changes::warnings::snat::warnings(now, next));
    plan.warn(crate::changes::warnings::outage_rules::warnings(now, next, plan));
    plan.warn(certificates(next, plan));
    plan.warn(revocation_lists(next, plan));
}

/// Returns the outages that the change would introduce.
pub(crate) fn outages(now: &Config, next: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let present = unserved::problems(now, nodes);
    let sources = nodes.iter().flat_map(|it| &it.status).flat_map(|it| &it.discovery);
    let readable = sources.filter(|it| it.is_connected).map(|it| &it.name).collect();
    let expected: Vec<_> = nodes.iter().map(|node| expected(now, next, node, &readable)).collect();
    let mut outages = unserved::problems(next, &expected);
    outages.retain(|outage| !present.contains(outage));
    outages
}

/// Reports existing pools whose health becomes unknown, because their monitors change or all members are replaced.
fn unchecked(now: &Config, next: &Config) -> Vec<Diagnostic> {
    let pools = next.pools.iter().filter(|pool| {
        let Some(before) = now.pools.get(&pool.name) else { return false };
        !pool.spec.monitors.is_empty()
            && (!has_same_monitors(now, next, &pool.name)
                || before.revision != pool.revision && replaces_all(&before.spec, &pool.spec))
    });
    let problem = |pool: &Resource<PoolSpec>| ServingProblem::HealthUnknown {
        pool: pool.name.clone(),
        monitors: pool.spec.all_monitors().into_iter().cloned().collect(),
    };
    pools.map(|pool| problem(pool).into()).collect()
}

/// Whether every member that would serve is at an address that has not been checked, as after a change of all ports.
fn replaces_all(before: &PoolSpec, after: &PoolSpec) -> bool {
    let members = before.members.iter().map(|member| member.endpoint());
    let known: BTreeSet<_> =
        members.chain(before.dns_members.iter().map(DnsMember::name)).collect();
    let members = after.members.iter().filter(|member| takes_clients(member));
    let hosts = after.dns_members.iter().filter(|dns| dns.admin_state == AdminState::Enabled);
    let serving = members.map(|it| it.endpoint()).chain(hosts.map(DnsMember::name));
    let serving: BTreeSet<_> = serving.collect();
    !known.is_empty() && !serving.is_empty() && serving.is_disjoint(&known)
}

fn has_same_monitors(now: &Config, next: &Config, pool: &str) -> bool {
    let (Some(before), Some(after)) = (now.pools.get(pool), next.pools.get(pool)) else {
        return false;
    };
    let revision = |config: &Config, name: &str| config.monitors.get(name).map(|it| it.revision);
    let names = after.spec.all_monitors();
    before.spec.all_monitors() == names
        && names.iter().all(|name| revision(now, name) == revision(next, name))
}

/// Reports changed or newly used certificates that clients reject now or will reject soon.
fn certificates(next: &Config, plan: &Plan) -> Vec<Diagnostic> {
    let (now_s, changed_ones) = (now_s(), changed(plan, Kind::Certificate));
    let servers = changed(plan, Kind::VirtualServer);
    let servers = servers.iter().filter_map(|name| next.virtual_servers.get(name));
    let shown = servers.flat_map(|server| &server.spec.certificates).map(String::as_str);
    let names: BTreeSet<&str> = changed_ones.iter().copied().chain(shown).collect();
    let problem = |name: &str| {
        let certificate = next.certificates.get(name)?;
        let facts = leaf::facts_of_pem(&certificate.spec.chain_pem)?;
        let (state, fault) = facts.validity(now_s, certificate.spec.warning_s());
        let is_refused = matches!(state, CertificateState::Expired | CertificateState::NotYetValid);
        let fault = fault.filter(|_| is_refused || changed_ones.contains(name))?;
        let (certificate, nodes) = (name.to_owned(), Vec::new());
        Some(Diagnostic::from(CertificateProblem { certificate, fault: fault.into(), nodes }))
    };
    names.into_iter().filter_map(problem).collect()
}

/// Reports CRLs of changed virtual servers that have expired or expire soon.
fn revocation_lists(next: &Config, plan: &Plan) -> Vec<Diagnostic> {
    let servers = changed(plan, Kind::VirtualServer);
    let servers = servers.iter().filter_map(|name| next.virtual_servers.get(name));
    let ending = lists::problems(servers.map(AsRef::as_ref), now_s()).into_iter().flatten();
    ending.map(Diagnostic::from).collect()
}

/// Predicts a node's report after `next` is applied. `readable` has the discovery sources that any node can read.
fn expected(
    now: &Config,
    next: &Config,
    node: &NodeReport,
    readable: &BTreeSet<&String>,
) -> NodeReport {
    let mut node = node.clone();
    if let Some(status) = &mut node.status {
        for source in status.discovery.iter_mut().filter(|it| !readable.contains(&it.name)) {
            source.relayed_by = None;
        }
        predict_status(now, next, status);
    }
    node
}

/// Updates `status` to what the node would report after the change.
fn predict_status(now: &Config, next: &Config, status: &mut NodeStatus) {
    let revision = |config: &Config, pool: &str| config.pools.get(pool).map(|it| it.revision);
    let stays = |pool: &str| {
        // The members of a mesh service's pool are its workloads, whatever the pool declares.
        match [now, next].map(|config| config.mesh_service_of(pool).is_some()) {
            [false, false] => {
                revision(now, pool) == revision(next, pool) && has_same_monitors(now, next, pool)
            }
            [was_meshed, is_meshed] => was_meshed && is_meshed,
        }
    };
    let changed: Vec<_> = next.pools.iter().filter(|pool| !stays(&pool.name)).collect();
    if changed.is_empty() {
        return;
    }
    let seen = std::mem::take(&mut status.members);
    let outages = std::mem::take(&mut status.pool_outages);
    let known: BTreeMap<_, _> =
        seen.iter().map(|it| ((it.pool.as_str(), it.member.as_str()), it)).collect();
    for pool in &changed {
        let is_alike = has_same_monitors(now, next, &pool.name);
        let members = pool.spec.members.iter().map(|member| {
            let name = member.name().into_owned();
            let known = known.get(&(pool.name.as_str(), name.as_str())).copied();
            expected_member(pool, member, name, known.filter(|_| is_alike))
        });
        let members: Vec<_> = members.collect();
        let before = outages.iter().find(|outage| outage.pool == pool.name);
        let names_stay = now.pools.get(&pool.name).is_some_and(|before| {
            is_alike
                && before.spec.dns_members == pool.spec.dns_members
                && before.spec.services == pool.spec.services
        });
        let before = before.map(|outage| outage.cause).filter(|_| names_stay);
        let before = before.or_else(|| {
            finds_nothing([now, next], pool, &status.discovery).then_some(OutageCause::NoMembers)
        });
        expect_outage(status, pool, &members, before);
        status.members.extend(members);
    }
    let replaced: BTreeSet<&str> = changed.iter().map(|pool| pool.name.as_str()).collect();
    status
        .pool_outages
        .extend(outages.iter().filter(|outage| !replaced.contains(outage.pool.as_str())).cloned());
    status
        .members
        .extend(seen.iter().filter(|member| !replaced.contains(member.pool.as_str())).cloned());
}

/// Whether all of the pool's services are new to it, and their sources fail or do not have them. A service that another pool
/// has members from passes those on.
fn finds_nothing(
    [now, next]: [&Config; 2],
    pool: &Resource<PoolSpec>,
    sources: &[DiscoveryStatus],
) -> bool {
    let earlier = now.pools.get(&pool.name).map(|it| &it.spec.services[..]).unwrap_or_default();
    let is_missing = |service: &PoolService| {
        let Some(source) = sources.iter().find(|it| it.name == service.source) else {
            return false;
        };
        let key = service.key();
        let is_known = earlier.iter().any(|it| it.service == service.service)
            || source.services.iter().any(|it| it.service == key && it.member_count > 0);
        let may_be_listed = source.available.len() >= AVAILABLE_MAX_COUNT
            || source.available.iter().any(|it| it.eq_ignore_ascii_case(&service.service));
        let [old, new] =
            [now, next].map(|it| it.discovery_sources.get(&source.name).map(|it| &it.spec));
        let is_current = old == new && (source.is_connected || source.error.is_some());
        !is_known && !may_be_listed && is_current && source.relayed_by.is_none()
    };
    let spec = &pool.spec;
    !spec.services.is_empty() && spec.dns_members.is_empty() && spec.services.iter().all(is_missing)
}

/// Records an outage if the pool would have no member for new clients. Discovered members are not known in advance, so a
/// pool that has enabled ones gets `before`: its current outage cause, if those members are unchanged.
fn expect_outage(
    status: &mut NodeStatus,
    pool: &Resource<PoolSpec>,
    members: &[MemberStatus],
    before: Option<OutageCause>,
) {
    let spec = &pool.spec;
    let mut enabled = spec.members.iter().zip(members).filter(|(member, _)| takes_clients(member));
    let is_any_enabled = enabled.clone().next().is_some();
    if enabled.any(|(_, seen)| seen.health != Health::Down) {
        return;
    }
    let by_name = &spec.dns_members;
    let cause = if !spec.services.is_empty()
        || by_name.iter().any(|dns| dns.admin_state == AdminState::Enabled)
    {
        before
    } else if is_any_enabled {
        Some(OutageCause::AllDown)
    } else if spec.members.is_empty() && by_name.is_empty() {
        Some(OutageCause::NoMembers)
    } else {
        Some(OutageCause::AllDisabled)
    };
    let pool = pool.name.clone();
    status.pool_outages.extend(cause.map(|cause| PoolOutage { pool, cause }));
}

fn takes_clients(member: &MemberSpec) -> bool {
    member.admin_state == AdminState::Enabled && member.weight > 0
}

fn expected_member(
    pool: &Resource<PoolSpec>,
    member: &MemberSpec,
    name: String,
    known: Option<&MemberStatus>,
) -> MemberStatus {
    let address = member.endpoint();
    let known = known.filter(|known| known.address == address);
    let unknown = match !pool.spec.is_monitored(member) {
        true => Health::Unmonitored,
        false => Health::Checking,
    };
    MemberStatus {
        pool: pool.name.clone(),
        member: name,
        address,
        admin_state: member.admin_state,
        health: known.map_or(unknown, |known| known.health),
        reason: String::new(),
        diagnostic: None,
        since_ms: 0,
        last_probe_us: None,
        in_flight: 0,
        requests_total: 0,
        failures_total: 0,
        responses: ballast_model::status::MemberResponses::default(),
        failures_in_row: 0,
        last_error: None,
        agent: known.and_then(|known| known.agent.clone()),
    }
}

#[cfg(test)]
mod tests;
