//! The security report, WAF events and proposals, gathered from all traffic nodes.
//!
//! Invariant: they contain client addresses and request data, so callers get only the virtual servers that they own.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use axum::http::{Method, StatusCode};
use ballast_api::base::blocking::off_runtime;
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_api::peers::reports::reports;
use ballast_api::scope::limit_matches;
use ballast_model::diagnostic::ServingProblem;
use ballast_model::diagnostic::SiteProblem;
use ballast_model::packets::DropReason;
use ballast_model::security::{WafEvent, WafEventList, WafProposalList};
use ballast_model::spec::site;
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic, Role};
use serde_json::json;

use self::peer::Query;

mod bans;
pub(crate) mod overrides;
mod peer;
pub(crate) mod rule_sets;
pub(crate) mod warnings;

pub(crate) use peer::peer_router;

const TOP_COUNT: usize = 10;
const EVENT_MAX_COUNT: usize = 100;
const PROPOSAL_MAX_COUNT: usize = 200;
const LARGE_BODY_MAX_COUNT: usize = 20;
/// From this many blocks, and this share of the requests, the status reports them.
const BLOCKED_MIN_COUNT: u64 = 20;
const BLOCKED_MIN_PERCENT: u64 = 20;

pub(crate) fn routes() -> Vec<Route> {
    let operator = Access::AtLeast(Role::Operator);
    let reads = [
        Route::new(Method::GET, "/api/v1/security/report", operator, async |call| {
            report(&call).await
        })
        .described("read_security_report", "Returns what was blocked within the last hour")
        .with_parameters(&["virtual_server"])
        .answers("200", "The report", schema("SecurityReport")),
        Route::new(Method::GET, "/api/v1/security/waf-events", operator, async |call| {
            events(&call).await
        })
        .described("list_waf_events", "Lists recent requests that matched WAF rules")
        .with_parameters(&["virtual_server", "search"])
        .answers("200", "The events", schema("WafEventList")),
        Route::new(Method::GET, "/api/v1/security/waf-proposals", operator, async |call| {
            proposals(&call).await
        })
        .described("list_waf_proposals", "Proposes WAF exclusions, with their evidence")
        .with_parameters(&["virtual_server"])
        .answers("200", "The proposals", schema("WafProposalList")),
        Route::new(Method::GET, "/api/v1/security/bans", operator, async |call| {
            bans::list(&call).await
        })
        .described("list_bans", "Lists the active bans")
        .with_parameters(&["virtual_server", "search"])
        .answers("200", "The bans", schema("BanList")),
    ];
    let describe = |route: Route| {
        route.for_limited().with_own_parameters(|name| {
            let meaning = if name == "search" {
                "A block ID, IP address or CIDR range"
            } else {
                "Only this virtual server"
            };
            Some((json!({ "type": "string" }), meaning))
        })
    };
    reads.into_iter().map(describe).chain([bans::route()]).collect()
}

/// The caller's virtual servers and sites, or the one called `name`. A site is called `site:NAME`.
fn query(call: &Call, name: Option<&str>) -> Answer<Query> {
    let snapshot = call.snapshot();
    let own = snapshot.state.config.frontends().filter(|it| call.scope().owns(it.labels));
    let own = own.map(|it| (it.uid.to_owned(), it.key()));
    let servers: BTreeMap<_, _> =
        own.filter(|(_, key)| name.is_none_or(|name| key == name)).collect();
    match name.map(site::resolve) {
        Some((kind, name)) if servers.is_empty() => Err(Failure::missing(kind, name)),
        _ => Ok(Query { servers, search: call.parameter("search").map(|it| it.trim().to_owned()) }),
    }
}

async fn report(call: &Call) -> Answer {
    let query = query(call, call.parameter("virtual_server"))?;
    let (parts, unreachable) = peer::REPORT.gather(call, &query).await;
    let mut report = ballast_security::merge_reports(parts.into_iter().map(|it| it.1), TOP_COUNT);
    report.unreachable_nodes = unreachable;
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let is_wanted = |name: &str| {
        config.virtual_servers.get(name).is_some_and(|it| query.servers.contains_key(&it.uid))
    };
    let nodes = reports(&call.app, config).await;
    for kernel in nodes.into_iter().filter_map(|it| it.status?.kernel) {
        let forwarded = kernel
            .virtual_servers
            .into_iter()
            .filter(|it| is_wanted(&it.name))
            .flat_map(|it| it.drops);
        let proxied = kernel.ban_drops.into_iter().filter(|it| is_wanted(&it.0));
        for (reason, count) in
            forwarded.chain(proxied.map(|it| (DropReason::Banned.as_str().to_owned(), it.1)))
        {
            *report.kernel_drops.entry(reason).or_default() += count;
        }
    }
    failure::json(StatusCode::OK, &report)
}

async fn events(call: &Call) -> Answer {
    let query = query(call, call.parameter("virtual_server"))?;
    let (lists, unreachable_nodes) = peer::EVENTS.gather(call, &query).await;
    let events = newest_first(call, lists);
    failure::json(StatusCode::OK, &WafEventList { events, unreachable_nodes })
}

fn newest_first(call: &Call, lists: Vec<(String, Vec<WafEvent>)>) -> Vec<WafEvent> {
    let mut events = Vec::new();
    for (node, list) in lists {
        events.extend(list.into_iter().map(|event| WafEvent { node: node.clone(), ..event }));
    }
    events.sort_by_key(|event| Reverse(event.at_ms));
    events.truncate(EVENT_MAX_COUNT);
    let config = &call.snapshot().state.config;
    for event in &mut events {
        limit_matches(call.scope(), config, &event.virtual_server, &mut event.matches);
    }
    events
}

async fn proposals(call: &Call) -> Answer {
    let query = query(call, call.parameter("virtual_server"))?;
    let ((lists, unreachable_nodes), (large, _)) =
        tokio::join!(peer::GROUPS.gather(call, &query), peer::LARGE_BODIES.gather(call, &query));
    let (mut large_bodies, mut paths) = (newest_first(call, large), BTreeSet::new());
    large_bodies.retain(|it| paths.insert((it.virtual_server.clone(), it.path.clone())));
    large_bodies.truncate(LARGE_BODY_MAX_COUNT);
    let (snapshot, mut by_server) = (call.snapshot(), BTreeMap::<String, Vec<_>>::new());
    for (name, group) in lists.into_iter().flat_map(|it| it.1) {
        by_server.entry(name).or_default().push(group);
    }
    let propose = move |(name, groups): (String, _)| {
        let config = &snapshot.state.config;
        let exclusions = match site::of_key(&name) {
            Some(site) => &config.sites.get(site)?.spec.waf_exclusions,
            None => &config.virtual_servers.get(&name)?.spec.security.waf_exclusions,
        };
        Some(ballast_security::propose(&name, groups, exclusions))
    };
    let mut proposals: Vec<_> =
        off_runtime(|| by_server.into_iter().filter_map(propose).flatten().collect()).await;
    proposals.sort_by_key(|it| Reverse((it.client_count, it.success_count, it.request_count)));
    proposals.truncate(PROPOSAL_MAX_COUNT);
    let config = &call.snapshot().state.config;
    for proposal in &mut proposals {
        let examples = proposal.evidence.iter_mut().map(|it| &mut it.example);
        limit_matches(call.scope(), config, &proposal.virtual_server, examples);
    }
    failure::json(StatusCode::OK, &WafProposalList { proposals, large_bodies, unreachable_nodes })
}

/// Reports the virtual servers whose defenses refuse many clients.
pub(crate) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let (mut sums, mut problems) = (BTreeMap::<&str, (u64, u64)>::new(), Vec::new());
    for node in nodes {
        let Some(status) = &node.status else { continue };
        for defense in &status.defenses {
            // Without a WAF, only refused requests are counted there.
            let server = status.virtual_servers.iter().find(|it| it.name == defense.virtual_server);
            let site = site::of_key(&defense.virtual_server);
            let of_site = site.and_then(|name| status.sites.iter().find(|it| it.name == name));
            let hosted = status.sites.iter().filter(|it| {
                config
                    .sites
                    .get(&it.name)
                    .is_some_and(|site| site.spec.virtual_servers.contains(&defense.virtual_server))
            });
            // A site's outcomes do not include the requests that it refused.
            let own =
                server.map_or(0, |it| it.recent_response_count).max(defense.recent_blocked_count);
            let count = own + hosted.chain(of_site).map(|it| it.recent.count).sum::<u64>();
            let sum = sums.entry(&defense.virtual_server).or_default();
            sum.0 += defense.recent_request_count.max(count);
            sum.1 += defense.recent_blocked_count;
            if defense.is_challenging {
                let (virtual_server, node) = (defense.virtual_server.clone(), node.name.clone());
                problems.push(match site {
                    Some(site) => {
                        SiteProblem::ChallengeActive { site: site.to_owned(), node }.into()
                    }
                    None => ServingProblem::ChallengeActive { virtual_server, node }.into(),
                });
            }
        }
    }
    for (name, (request_count, blocked_count)) in sums {
        let percent = (100 * blocked_count / request_count.max(1)).min(100);
        if blocked_count >= BLOCKED_MIN_COUNT && percent >= BLOCKED_MIN_PERCENT {
            problems.push(match site::of_key(name) {
                Some(site) => {
                    SiteProblem::ManyRequestsBlocked { site: site.into(), percent }.into()
                }
                None => {
                    ServingProblem::ManyRequestsBlocked { virtual_server: name.into(), percent }
                        .into()
                }
            });
        }
    }
    problems
}
