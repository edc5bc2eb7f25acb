//! Virtual servers that turn clients away for want of a member or of keys: what is gravest of all.
//!
//! What the nodes say of pools and providers counts; the configuration says who depends on them. What nobody
//! depends on is no outage.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::diagnostic::{Clients, MeshProblem, ServingProblem, Shortage, Withheld};
use ballast_model::plan::needs::{self, Need};
use ballast_model::status::{Health, MemberStatus, NodeReport, NodeStatus, OutageCause};
use ballast_model::{AdminState, Config, Diagnostic, INGRESS, Kind, NodeRole, Persistence};

mod sites;
mod standby;

pub(crate) use standby::for_clients;

/// What befalls several virtual servers alike; the gravest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Outage {
    clients: Clients,
    /// The affected host names, if the rules that need the resource match on nothing else.
    hosts: BTreeSet<String>,
    /// Where not all nodes say so: those that do.
    nodes: Vec<String>,
    /// Whether its clients get answers, and not only the end of their connections.
    answers_http: bool,
    shortage: Shortage,
}

/// Virtual servers that turn clients away, with the reason.
pub(crate) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let mut problems = shortages(config, nodes);
    problems.extend(denied_by_mesh(config));
    problems
}

/// Virtual servers that use a pool of a mesh service without a rule for them.
fn denied_by_mesh(config: &Config) -> Vec<Diagnostic> {
    let closed = config.mesh_services.iter().filter(|it| !it.spec.admits(INGRESS));
    let closed: BTreeMap<_, _> = closed
        .flat_map(|it| it.spec.pools.iter().map(|pool| ((Kind::Pool, pool.as_str()), &it.name)))
        .collect();
    let mut problems = sites::denied_by_mesh(config, &closed);
    for server in config.virtual_servers.iter().filter(|it| it.spec.enabled && !closed.is_empty()) {
        for (need, (clients, hosts)) in needs::of_server(config, server) {
            let Some(service) = closed.get(&need) else { continue };
            let cause = MeshProblem::CallsDenied {
                service: (*service).clone(),
                caller: INGRESS.to_owned(),
            };
            let problem = ServingProblem::Unserved {
                virtual_servers: vec![server.name.clone()],
                clients,
                hosts: hosts.into_iter().collect(),
                // The response is 403, not 503.
                answers_http: false,
                nodes: Vec::new(),
                cause: cause.into(),
            };
            problems.push(problem.into());
        }
    }
    problems
}

fn shortages(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let faults = faults(config, nodes);
    if faults.is_empty() {
        return Vec::new();
    }
    let mut outages = BTreeMap::<Outage, Vec<String>>::new();
    for server in config.virtual_servers.iter().filter(|server| server.spec.enabled) {
        for (need, (clients, hosts)) in needs::of_server(config, server) {
            for (fault, nodes) in faults.get(&need).into_iter().flatten() {
                let keeps_sessions = server.spec.persistence != Persistence::None;
                let outage = Outage {
                    clients: match clients {
                        Clients::All if fault.spares_sessions && keeps_sessions => Clients::New,
                        ref clients => clients.clone(),
                    },
                    hosts: hosts.iter().cloned().collect(),
                    nodes: nodes.iter().map(|node| (*node).to_owned()).collect(),
                    answers_http: server.spec.protocol.is_http(),
                    shortage: fault.shortage.clone(),
                };
                outages.entry(outage).or_default().push(server.name.clone());
            }
        }
    }
    let problem = |(outage, virtual_servers)| {
        let Outage { clients, hosts, nodes, answers_http, shortage } = outage;
        let (hosts, cause) = (hosts.into_iter().collect(), shortage.into());
        ServingProblem::Unserved { virtual_servers, clients, hosts, answers_http, nodes, cause }
            .into()
    };
    outages.into_iter().map(problem).chain(sites::problems(config, &faults)).collect()
}

/// Why something can't do its part.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Fault {
    shortage: Shortage,
    /// Whether clients that have a session are served nonetheless.
    spares_sessions: bool,
}

/// What the nodes say can't do its part, and which of them where not all do.
fn faults<'a>(
    config: &'a Config,
    nodes: &'a [NodeReport],
) -> BTreeMap<Need<'a>, BTreeMap<Fault, Vec<&'a str>>> {
    let mut faults = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
    let observers = nodes.iter().filter(|node| node.role == NodeRole::Traffic);
    let observers: Vec<_> =
        observers.filter_map(|node| Some((node.name.as_str(), node.status.as_ref()?))).collect();
    for (node, status) in &observers {
        let mut note = |need, fault| {
            faults.entry(need).or_default().entry(fault).or_default().push(*node);
        };
        for outage in &status.pool_outages {
            let fault = Fault {
                shortage: shortage(config, status, &outage.pool, outage.cause),
                spares_sessions: outage.cause == OutageCause::AllDisabled
                    && status.members.iter().any(|member| serves_sessions(member, &outage.pool)),
            };
            note((Kind::Pool, outage.pool.as_str()), fault);
        }
        let has_none = |keys: usize, error: &Option<String>| keys == 0 && error.is_some();
        let providers = status.jwt_providers.iter();
        for provider in providers.filter(|it| has_none(it.key_count, &it.error)) {
            let name = provider.name.as_str();
            let shortage = Shortage::JwtKeysMissing { provider: name.to_owned() };
            note((Kind::JwtProvider, name), Fault { shortage, spares_sessions: false });
        }
    }
    for nodes in faults.values_mut().flat_map(BTreeMap::values_mut) {
        if nodes.len() == observers.len() {
            nodes.clear();
        }
    }
    faults
}

/// Whether clients that belong to a member of that pool are still served by it.
fn serves_sessions(member: &MemberStatus, pool: &str) -> bool {
    member.pool == pool
        && member.admin_state != AdminState::ForcedOffline
        && member.health != Health::Down
}

/// Why a pool has no member for new clients.
fn shortage(config: &Config, status: &NodeStatus, pool: &str, cause: OutageCause) -> Shortage {
    let declared = config.pools.get(pool);
    let pool = pool.to_owned();
    match cause {
        _ if config.mesh_service_of(&pool).is_some() => Shortage::PoolWithoutWorkload { pool },
        OutageCause::NoMembers => match declared {
            Some(declared) if !declared.spec.services.is_empty() => {
                Shortage::PoolUndiscovered { pool }
            }
            Some(declared) if !declared.spec.dns_members.is_empty() => {
                Shortage::PoolUnresolved { pool }
            }
            _ => {
                let is_from_kubernetes = declared
                    .is_some_and(|it| it.labels.contains_key(crate::base::controlled::LABEL));
                Shortage::PoolEmpty { pool, is_from_kubernetes }
            }
        },
        OutageCause::AllDown => Shortage::PoolDown { pool },
        // Its members have left their service, for example for maintenance, and cannot be enabled here.
        OutageCause::AllDisabled
            if declared.is_some_and(|it| {
                it.spec.members.is_empty()
                    && it.spec.dns_members.is_empty()
                    && it.spec.discovered_states.is_empty()
                    && !it.spec.services.is_empty()
            }) =>
        {
            Shortage::PoolUndiscovered { pool }
        }
        OutageCause::AllDisabled => {
            let members: Vec<_> = status.members.iter().filter(|it| it.pool == pool).collect();
            let states: BTreeSet<_> = members.iter().map(|member| withheld(member)).collect();
            // The reason must not be blamed for a discovered member that an operator has drained.
            let is_held = declared.is_some_and(|it| !it.spec.discovered_states.is_empty());
            let agent = members.iter().find_map(|member| member.agent.clone());
            let agent = agent.filter(|_| !is_held || members.iter().all(|it| it.agent.is_some()));
            Shortage::PoolDisabled { pool, states: states.into_iter().collect(), agent }
        }
    }
}

/// Why a member of a pool that has none for new clients is none.
fn withheld(member: &MemberStatus) -> Withheld {
    match member.admin_state {
        AdminState::Disabled => Withheld::Disabled,
        AdminState::Draining => Withheld::Draining,
        AdminState::Enabled => Withheld::Weightless,
        AdminState::ForcedOffline => Withheld::ForcedOffline,
    }
}

#[cfg(test)]
mod tests;
