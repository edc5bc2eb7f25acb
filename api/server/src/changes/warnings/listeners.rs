//! Warns when a virtual server on a specific address takes clients from one on a wildcard address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use ballast_model::plan::Warning;
use ballast_model::{Config, Kind, Message, message};

/// Most warnings of this kind in one plan.
const WARNING_MAX_COUNT: usize = 100;

/// One warning for each such pair of which at least one is in `moved`.
pub fn shadowed(
    listens_at: &dyn Fn(SocketAddr) -> SocketAddr,
    config: &Config,
    moved: &BTreeSet<&str>,
) -> Vec<Warning> {
    if moved.is_empty() {
        return Vec::new();
    }
    let spans = || {
        let enabled = config.virtual_servers.iter().filter(|server| server.spec.enabled);
        enabled.flat_map(|server| server.spec.socket_spans().map(move |span| (server, span)))
    };
    // Keyed by the last port. Enabled virtual servers share no port on one address, so the ranges are disjoint.
    let mut wildcards = BTreeMap::new();
    for (server, (transport, span)) in spans().filter(|(_, it)| it.1.address().is_unspecified()) {
        let (first, last) = span.ports().into_inner();
        wildcards
            .insert((transport, span.address().is_ipv4(), last), (first, span.address(), server));
    }
    let mut pairs = BTreeMap::new();
    for (winner, (transport, span)) in spans().filter(|(_, it)| !it.1.address().is_unspecified()) {
        let (address, (first, last)) = (span.address().to_canonical(), span.ports().into_inner());
        let key = |port| (transport, address.is_ipv4(), port);
        let near = wildcards.range(key(first)..=key(u16::MAX)).map(|(_, wildcard)| wildcard);
        for (from, wildcard, loser) in near.take_while(|(from, ..)| *from <= last) {
            let port = first.max(*from);
            let bound = listens_at(SocketAddr::new(*wildcard, port)).ip();
            // With `any_ipv4` the wildcard means one address; two listeners on it are reported as `listener_taken`.
            let is_shadowed =
                bound.is_unspecified() || (bound == address && !winner.spec.is_listened_for());
            let (loser, winner) = (loser.name.as_str(), winner.name.as_str());
            let is_news = moved.contains(loser) || moved.contains(winner);
            if is_shadowed && is_news && loser != winner && pairs.len() < WARNING_MAX_COUNT {
                pairs.entry((loser, winner)).or_insert(SocketAddr::new(address, port));
            }
        }
    }
    let warning = |((loser, winner), address): ((&str, &str), SocketAddr)| {
        let message = message!(
            "warning.listener_shadowed",
            "{loser} loses the clients of {address} to {winner}: a specific address takes \
             precedence over a wildcard",
            loser = Message::resource(Kind::VirtualServer, loser),
            address,
            winner = Message::resource(Kind::VirtualServer, winner)
        );
        Warning::new("listener_shadowed", Kind::VirtualServer, loser, message)
            .naming(Kind::VirtualServer, winner)
    };
    let sites = pairs.iter().filter_map(|(pair, address)| lost_sites(config, *pair, *address));
    sites.collect::<Vec<_>>().into_iter().chain(pairs.into_iter().map(warning)).collect()
}

/// Warns about the sites of `loser` whose domains `winner` does not serve.
fn lost_sites(
    config: &Config,
    (loser, winner): (&str, &str),
    address: SocketAddr,
) -> Option<Warning> {
    let kept: BTreeSet<_> = config.sites_on(winner).flat_map(|it| &it.spec.domains).collect();
    let mut lost = config
        .sites_on(loser)
        .filter(|it| it.spec.enabled && !it.spec.domains.iter().all(|it| kept.contains(it)));
    let site = &lost.next()?.name;
    let message = message!(
        "warning.sites_shadowed",
        "clients of {address} could no longer reach {site} (sites affected: {count}); use the same virtual server for \
         all sites on that port, or add {winner} to these sites",
        address,
        site = Message::resource(Kind::Site, site),
        count = lost.count() + 1,
        winner = Message::resource(Kind::VirtualServer, winner)
    );
    let warning = Warning::new("sites_unreachable", Kind::VirtualServer, loser, message);
    Some(warning.naming(Kind::Site, site).naming(Kind::VirtualServer, winner))
}
