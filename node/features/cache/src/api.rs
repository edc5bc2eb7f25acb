//! The cache of a virtual server or site on all traffic nodes: statistics and purging.
//!
//! Invariant: a purge succeeds only if every traffic node has completed it. It needs no quorum.

use std::collections::HashSet;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use ballast_api::base::constants::NOTE;
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::context::accesses;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_api::peers::gather::gather;
use ballast_model::cache::{CacheReport, PurgeRequest};
use ballast_model::resource::Labels;
use ballast_model::spec::site;
use ballast_model::{FieldErrors, Kind, Message, Role, message};

use crate::Cache;
use crate::peers::{self, PEER_STATS};

const STATS_TIMEOUT: Duration = Duration::from_secs(2);
/// The largest purge request, in bytes.
const BODY_MAX_BYTES: usize = 256 * 1024;
/// How much of a URL or tag the audit trail keeps, in characters.
const SUBJECT_MAX_CHARS: usize = 160;

/// The routes for virtual servers or for sites.
pub(crate) fn routes(kind: Kind) -> Vec<Route> {
    let (path, noun) =
        (format!("/api/v1/{}/{{name}}/cache", kind.plural()), kind.singular().replace('-', " "));
    let id = |verb: &str| {
        if kind == Kind::Site { format!("{verb}_site_cache") } else { format!("{verb}_cache") }
    };
    let (viewer, operator) = (Access::AtLeast(Role::Viewer), Access::AtLeast(Role::Operator));
    vec![
        Route::new(Method::GET, &path, viewer, move |call| async move { stats(&call, kind).await })
            .described(id("read"), format!("Returns a {noun}'s cache statistics from each node"))
            .for_limited()
            .answers("200", "The statistics", schema("CacheReport")),
        Route::new(Method::POST, &format!("{path}/purge"), operator, move |call| async move {
            purge(&call, kind).await
        })
        .described(
            id("purge"),
            format!(
"Removes responses from a {noun}'s cache on all nodes; fails with purge_incomplete if a node does \
                 not confirm"
            ),
        )
        .for_limited()
        .with_parameters(NOTE)
        .reads(BODY_MAX_BYTES)
        .takes(schema("PurgeRequest"))
        .answers("200", "The number of removed responses", schema("PurgeReport")),
    ]
}

/// The name of the cache of the resource in the path, and whether it has one. Fails unless `may_use` its labels.
fn cache_of(call: &Call, kind: Kind, may_use: impl Fn(&Labels) -> bool) -> Answer<(String, bool)> {
    let (snapshot, name) = (call.app.snapshot(), call.name());
    let config = &snapshot.state.config;
    if !config.resource(kind, name).is_some_and(|it| may_use(it.labels())) {
        return Err(Failure::missing(kind, name));
    }
    let key = if kind == Kind::Site { site::key(name) } else { name.to_owned() };
    Ok((key, config.caching_frontends().any(|it| it.kind == kind && it.name == name)))
}

/// The keys of the caller's sites that have a cache, on the virtual server in the path.
fn caching_sites(call: &Call) -> Vec<String> {
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let hosted: HashSet<_> = config.sites_on(call.name()).map(|it| it.uid.as_str()).collect();
    let own = config
        .caching_frontends()
        .filter(|it| it.kind == Kind::Site && call.scope().owns(it.labels));
    own.filter(|it| hosted.contains(it.uid)).map(|it| it.key()).collect()
}

async fn stats(call: &Call, kind: Kind) -> Answer {
    let (name, is_configured) = cache_of(call, kind, |labels| call.scope().sees(labels))?;
    let (name, mut report) = (name.as_str(), CacheReport::default());
    report.is_configured = is_configured;
    let local = Ok(call.app.features.get::<Cache>().node.stats(name));
    for (node, result) in gather(&call.app.store, (PEER_STATS, &name), STATS_TIMEOUT, local).await {
        match result {
            Ok(stats) => drop(report.nodes.insert(node, stats)),
            Err(why) => drop(report.unreachable.insert(node, why.text)),
        }
    }
    failure::json(StatusCode::OK, &report)
}

async fn purge(call: &Call, kind: Kind) -> Answer {
    let own = cache_of(call, kind, |labels| call.scope().owns(labels));
    let mut sites = if kind == Kind::Site { Vec::new() } else { caching_sites(call) };
    // A team purges its sites on a virtual server, and not that virtual server's own cache.
    let (name, is_configured) =
        own.or_else(|missing| sites.pop().map(|it| (it, true)).ok_or(missing))?;
    let name = name.as_str();
    let request: PurgeRequest = call.json()?;
    let mut errors = FieldErrors::default();
    request.validate(&mut errors);
    if !errors.is_empty() {
        return Err(Failure::invalid(errors));
    }
    if !is_configured && sites.is_empty() {
        let detail = message!(
            "cache.no_filter",
            "{resource} has no cache filter, so there is nothing to purge",
            resource = Message::resource(kind, call.name())
        );
        return Err(Failure::new(409, "cache_not_configured", "No cache", detail));
    }
    // Recorded first, so that a caller cannot avoid the audit trail by disconnecting.
    accesses::purged(call, &accesses::with_note(call, subject(name, &request))?).await;
    sites.push(name.to_owned());
    let node = &call.app.features.get::<Cache>().node;
    let report = peers::purge(node, &call.app.store, sites, request, false).await.map_err(|nodes| {
        let detail = message!(
            "cache.purge_incomplete",
            "some nodes have not confirmed the purge ({nodes}); the others have completed it. \
             A node that is down or cut off applies it when it is back, unless it runs an older version",
            nodes
        );
        Failure::new(409, "purge_incomplete", "Purge incomplete", detail)
    })?;
    failure::json(StatusCode::OK, &report)
}

/// Describes a purge for the audit trail. Queries are left out, because they can contain secrets.
fn subject(virtual_server: &str, request: &PurgeRequest) -> String {
    let virtual_server = [virtual_server, if request.soft { " soft" } else { "" }].concat();
    let lists = [("url", &request.urls), ("prefix", &request.prefixes), ("tag", &request.tags)];
    let mut all = lists.iter().flat_map(|(kind, list)| list.iter().map(move |it| (kind, it)));
    let Some((kind, first)) = all.next() else { return format!("{virtual_server} all") };
    let first: String = first.chars().take_while(|c| *c != '?').take(SUBJECT_MAX_CHARS).collect();
    match all.count() {
        0 => format!("{virtual_server} {kind} {first}"),
        more => format!("{virtual_server} {kind} {first} and {more} more"),
    }
}
