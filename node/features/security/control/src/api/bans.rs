//! Lists, adds and lifts bans. None of this needs a quorum.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::{Method, StatusCode};
use ballast_api::base::constants::NOTE;
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::context::accesses;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_model::limits::BAN_MAX_S;
use ballast_model::security::{Ban, BanList, BanReport, BanRequest};
use ballast_model::spec::site;
use ballast_model::{Cidr, FieldErrors, Kind, Message, Role, message};
use futures_util::future::join_all;

use super::peer::{self, Query};

pub(super) fn route() -> Route {
    let (path, operator) = ("/api/v1/virtual-servers/{name}/bans", Access::AtLeast(Role::Operator));
    Route::new(Method::POST, path, operator, async |call| write(&call).await)
        .described("ban", "Bans a network from a virtual server on all nodes, or lifts its ban")
        .for_limited()
        .with_parameters(NOTE)
        .reads(4 * 1024)
        .takes(schema("BanRequest"))
        .answers("200", "The result", schema("BanReport"))
}

pub(super) async fn list(call: &Call) -> Answer {
    let mut query = with_sites(call, call.parameter("virtual_server"))?;
    // A block ID stands for its client.
    if query.search.as_ref().is_some_and(|it| it.parse::<Cidr>().is_err()) {
        let event =
            peer::EVENTS.gather(call, &query).await.0.into_iter().flat_map(|it| it.1).next();
        query.search = event.map(|it| it.client).or(query.search);
    }
    failure::json(StatusCode::OK, &read(call, query).await)
}

/// Like [`super::query`], but a virtual server includes the caller's sites on it, because its `auto_ban` bans clients there.
fn with_sites(call: &Call, name: Option<&str>) -> Answer<Query> {
    let snapshot = call.snapshot();
    let sites = name.into_iter().flat_map(|name| snapshot.state.config.sites_on(name));
    let own = sites.filter(|it| call.scope().owns(&it.labels));
    let mut servers: BTreeMap<_, _> = own.map(|it| (it.uid.clone(), site::key(&it.name))).collect();
    match super::query(call, name) {
        Ok(mut query) => servers.append(&mut query.servers),
        Err(failure) if servers.is_empty() => return Err(failure),
        // A team has sites on a virtual server that it does not own.
        Err(_) => {}
    }
    Ok(Query { servers, search: call.parameter("search").map(|it| it.trim().to_owned()) })
}

/// Every traffic node has all bans.
async fn read(call: &Call, query: Query) -> BanList {
    match peer::BANS.here(call, query.clone()).await {
        Some(list) => list,
        None => peer::BANS.gather(call, &query).await.0.pop().map(|it| it.1).unwrap_or_default(),
    }
}

async fn write(call: &Call) -> Answer {
    let (snapshot, name) = (call.snapshot(), call.name());
    let query = with_sites(call, Some(name))?;
    let config = &snapshot.state.config;
    let missing = || Failure::missing(Kind::VirtualServer, name);
    let uid = config.frontend(name).ok_or_else(missing)?.uid.to_owned();
    // A site has the exemptions of its virtual servers.
    let site = site::of_key(name).and_then(|name| config.sites.get(name));
    let hosts = site.into_iter().flat_map(|site| config.servers_of(&site.spec));
    let exempt: Vec<_> = hosts
        .chain(config.virtual_servers.get(name))
        .flat_map(|it| it.spec.never_banned().chain(config.proxy_networks(&it.spec)))
        .collect();
    let request: BanRequest = call.json()?;
    let BanRequest { network, duration_s, .. } = request;
    let is_owned = query.servers.contains_key(&uid);
    // The bans of these virtual servers apply too, and this request does not change them.
    let above = site.into_iter().flat_map(|site| config.servers_of(&site.spec));
    let above = above.chain(config.virtual_servers.get(name).filter(|_| !is_owned));
    let servers = above.map(|it| (it.uid.clone(), it.name.clone())).collect();
    let above = read(call, Query { servers, search: Some(network.to_string()) }).await.bans;
    let mut overlapping =
        read(call, Query { search: Some(network.to_string()), ..query }).await.bans;
    overlapping.retain(|ban| duration_s == 0 || ban.virtual_server == name);
    let banned: Vec<Cidr> = overlapping.iter().filter_map(|ban| ban.network.parse().ok()).collect();
    let mut errors = FieldErrors::default();
    errors.range("duration_s", duration_s, 0, BAN_MAX_S);
    if let Some(why) = objection(&request, &exempt, &banned) {
        errors.push("network", "not_allowed", why);
    }
    if !is_owned && duration_s > 0 {
        let why = message!(
            "security.ban_not_owned",
            "can be banned only from your own sites; use site:NAME"
        );
        errors.push("network", "not_allowed", why);
    }
    if !errors.is_empty() {
        return Err(Failure::invalid(errors));
    }
    accesses::banned(call, &accesses::with_note(call, format!("{name}: {network}"))?, duration_s)
        .await;
    let on_sites = overlapping
        .iter()
        .filter(|ban| duration_s == 0 && ban.network.parse().is_ok_and(|it: Cidr| it == network))
        .filter_map(|ban| config.sites.get(site::of_key(&ban.virtual_server)?));
    let uids: BTreeSet<_> =
        on_sites.map(|it| it.uid.clone()).chain(is_owned.then_some(uid)).collect();
    let changes: Vec<_> = uids.into_iter().map(|uid| (uid, request.clone())).collect();
    let gathered = join_all(changes.iter().map(|it| peer::BAN.gather(call, it))).await;
    let (results, silent): (Vec<_>, Vec<_>) = gathered.into_iter().unzip();
    let (results, mut pending_nodes) = (results.concat(), BTreeSet::from_iter(silent.concat()));
    let failures = results.iter().filter_map(|(node, result)| Some((node, result.as_ref().err()?)));
    if !changes.is_empty() && results.iter().all(|(_, result)| result.is_err()) {
        let silent = pending_nodes.iter().map(|node| format!("{node}: no response"));
        let nodes = failures
            .map(|(node, why)| format!("{node}: {why}"))
            .chain(silent)
            .collect::<Vec<_>>()
            .join("; ");
        let detail =
            message!("security.ban_failed", "no node has stored the change ({nodes})", nodes);
        return Err(Failure::new(409, "ban_failed", "Ban failed", detail));
    }
    let covers = |ban: &&Ban| {
        duration_s == 0 && ban.network.parse().is_ok_and(|it: Cidr| it.covers(network))
    };
    if let Some(ban) = above.iter().find(covers) {
        let detail = message!(
            "security.still_banned",
            "{network} is not banned on the site, but is still banned on {server}; its owner must lift that ban",
            network = network.to_string(),
            server = Message::resource(Kind::VirtualServer, &ban.virtual_server)
        );
        return Err(Failure::new(409, "ban_failed", "Ban failed", detail));
    }
    pending_nodes.extend(failures.map(|(node, _)| node.clone()));
    let was_banned = banned.contains(&network);
    failure::json(
        StatusCode::OK,
        &BanReport { was_banned, pending_nodes: pending_nodes.into_iter().collect() },
    )
}

/// Why the request would not do what it says.
fn objection(request: &BanRequest, exempt: &[Cidr], banned: &[Cidr]) -> Option<Message> {
    let wanted = request.network;
    if request.duration_s == 0 {
        let network =
            banned.iter().find(|it| it.covers(wanted) && !banned.contains(&wanted))?.to_string();
        return Some(message!(
            "security.ban_within",
            "is part of the banned network {network}; lift that ban",
            network
        ));
    }
    if wanted.prefix_length() < if wanted.address().is_ipv4() { 8 } else { 16 } {
        return Some(message!(
            "security.ban_too_wide",
            "is too large; the limit is /8 for IPv4 and /16 for IPv6"
        ));
    }
    let network = exempt.iter().find(|it| it.covers(wanted))?.to_string();
    Some(message!(
        "security.ban_exempt",
        "is in {network}, a trusted proxy or exempt source, which is never banned",
        network
    ))
}
