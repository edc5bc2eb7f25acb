//! Warnings about allow and deny lists that refuse the probes of global DNS, or a CA's validation, or that miss
//! the clients of a CDN.

use std::net::IpAddr;

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::spec::virtual_server::{ConnectionAction, ConnectionRule};
use ballast_model::{
    ChallengeType, Config, GlobalTarget, Kind, Message, Protocol, VirtualServerSpec, message,
};

/// Every node of every location probes each target, and considers it down if the connection is refused.
pub(super) fn probes(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    if config.global_names.is_empty() {
        return Vec::new();
    }
    let warnings = config.virtual_servers.iter().filter(|it| it.spec.enabled).filter_map(|server| {
        let rules = Some(server.spec.worker_rules()).filter(|it| !it.is_empty())?;
        let are_rules_edited = is_edited(Kind::VirtualServer, &server.name)
            || rules.iter().flat_map(|it| &it.regions).any(|it| is_edited(Kind::Region, it))
            || config.global_sites.iter().any(|it| is_edited(Kind::GlobalSite, &it.name));
        let name = config.global_names.iter().find(|name| {
            name.spec.targets.iter().any(|target| {
                (are_rules_edited || is_edited(Kind::GlobalName, &name.name) || is_edited(Kind::Pool, &target.pool))
                    && is_probed(config, target, &server.name, &server.spec)
            })
        })?;
        let mut hosts = config.global_sites.iter().flat_map(|site| site.spec.hosts.iter().map(move |it| (&site.name, it)));
        let (site, host) = hosts.find(|(_, host)| match host.parse() {
            Ok(address) => refuses(config, &rules, address),
            Err(_) => allows_only_proxies(&server.spec, &rules),
        })?;
        let message = message!(
            "plan.probes_blocked",
            "connections from {host} at {location} are refused, so its probes for {name} will fail; allow the nodes of \
             all locations in connection_rules or packets.allow_regions",
            host,
            location = Message::resource(Kind::GlobalSite, site),
            name = Message::resource(Kind::GlobalName, &name.name)
        );
        let warning = Warning::about("probes_blocked", Kind::VirtualServer, &server.name, message);
        Some(warning.naming(Kind::GlobalSite, site).naming(Kind::GlobalName, &name.name))
    });
    warnings.collect()
}

/// Warns if every virtual server on a challenge's port has an allow list. Public CAs do not publish their addresses.
pub(super) fn challenges(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let warnings = config.acme_accounts.iter().filter_map(|account| {
        let port = match account.spec.challenge {
            ChallengeType::Http01 => 80,
            ChallengeType::TlsAlpn01 => 443,
            ChallengeType::Dns01 => return None,
        };
        let servers = || config.virtual_servers.iter().filter(|it| it.spec.enabled && it.spec.protocol != Protocol::Udp && it.spec.has_port(port));
        let is_closed = |server: &VirtualServerSpec| {
            // A CDN forwards the request of http-01, but terminates TLS itself.
            let is_proxied = !(server.http.trusted_proxy_regions.is_empty() && server.http.trusted_proxies.is_empty());
            denies_by_default(&server.connection_rules) && !(port == 80 && is_proxied)
        };
        if !servers().all(|it| is_closed(&it.spec)) {
            return None;
        }
        let edited = servers().find(|it| is_edited(Kind::VirtualServer, &it.name));
        let server = edited.or_else(|| servers().next())?;
        let certificate = config.certificates.iter().find(|it| {
            it.spec.acme.as_ref().is_some_and(|it| it.account == account.name)
                && (edited.is_some()
                    || is_edited(Kind::AcmeAccount, &account.name)
                    || is_edited(Kind::Certificate, &it.name)
                    || it.name.strip_prefix("site.").is_some_and(|it| is_edited(Kind::Site, it)))
        })?;
        let message = message!(
            "plan.challenge_blocked",
            "connection_rules allow only listed clients on port {port}, so the CA cannot validate {certificate} unless it \
             is among them; use dns-01",
            port,
            certificate = Message::resource(Kind::Certificate, &certificate.name)
        );
        Some(Warning::about("challenge_blocked", Kind::VirtualServer, &server.name, message).naming(Kind::Certificate, &certificate.name))
    });
    warnings.collect()
}

/// Warns of deny lists that are checked before a CDN has named the client.
pub(super) fn proxied_clients(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let servers = config.virtual_servers.iter().filter(|server| {
        server.spec.http.is_behind_cdn()
            && is_edited(Kind::VirtualServer, &server.name)
            && server.spec.worker_rules().iter().any(|it| !allows(it) && !it.matches_all())
    });
    let warnings = servers.map(|server| {
        let message = message!(
            "plan.rule_sees_proxy",
            "connection and packet rules see the proxy's address, so they do not block visitors who come through the CDN; \
             deny those in a policy or a site's protection"
        );
        Warning::about("rule_sees_proxy", Kind::VirtualServer, &server.name, message)
    });
    warnings.collect()
}

/// Warns of connection limits that all visitors of a CDN server share.
pub(super) fn limited_proxies(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let servers = config.virtual_servers.iter().filter(|server| {
        let limits = &server.spec.source_limits;
        server.spec.http.is_behind_cdn()
            && is_edited(Kind::VirtualServer, &server.name)
            && limits.connection_max_count.or(limits.connection_rate_per_s).is_some()
            && !server.spec.connection_rules.iter().any(|it| it.skip_source_limits)
    });
    let warnings = servers.map(|server| {
        let message = message!(
            "plan.limits_see_proxy",
            "source_limits count each CDN server as one client, so they can refuse unrelated visitors; add a connection \
             rule that allows the CDN with skip_source_limits"
        );
        Warning::about("rule_sees_proxy", Kind::VirtualServer, &server.name, message)
    });
    warnings.collect()
}

/// Whether the monitors of `target` connect to the virtual server. Behind NAT, only its name shows that.
fn is_probed(
    config: &Config,
    target: &GlobalTarget,
    name: &str,
    server: &VirtualServerSpec,
) -> bool {
    let Some(pool) = config.pools.get(&target.pool).map(|it| &it.spec) else { return false };
    let takes_any_address = target.virtual_server.as_deref() == Some(name)
        || (server.addresses.iter().any(IpAddr::is_unspecified)
            && config.global_sites.get(&target.site).is_some_and(|it| it.spec.is_cluster()));
    let members = pool
        .members
        .iter()
        .filter(|it| takes_any_address || server.addresses.contains(&it.address));
    let named = pool
        .dns_members
        .iter()
        .filter(|_| takes_any_address)
        .filter_map(|it| Some((it.port?, &it.monitors)));
    members.map(|it| (it.port, &it.monitors)).chain(named).any(|(port, own)| {
        let names = if own.is_empty() { &pool.monitors } else { own };
        let mut monitors = names.iter().filter_map(|it| config.monitors.get(it));
        monitors.any(|it| server.has_port(it.spec.port.unwrap_or(port)))
    })
}

/// Whether `rules` certainly refuse `address`. A plan has no GeoIP data, so any such region may allow it.
fn refuses(config: &Config, rules: &[ConnectionRule], address: IpAddr) -> bool {
    let deciding = rules.iter().find(|rule| {
        let mut regions = rule.regions.iter().filter_map(|it| config.regions.get(it));
        rule.matches_all()
            || rule.sources.iter().any(|it| it.contains(address))
            || regions.any(|region| {
                (allows(rule) && region.spec.uses_geoip())
                    || region.spec.networks(0).any(|it| it.contains(address))
            })
    });
    deciding.is_some_and(|it| !allows(it))
}

fn allows_only_proxies(server: &VirtualServerSpec, rules: &[ConnectionRule]) -> bool {
    let proxies = &server.http.trusted_proxy_regions;
    denies_by_default(rules)
        && rules
            .iter()
            .filter(|it| allows(it))
            .all(|it| it.sources.is_empty() && it.regions.iter().all(|it| proxies.contains(it)))
}

fn denies_by_default(rules: &[ConnectionRule]) -> bool {
    rules.iter().find(|it| it.matches_all()).is_some_and(|it| !allows(it))
}

fn allows(rule: &ConnectionRule) -> bool {
    rule.action == ConnectionAction::Allow
}
