//! Rules that involve several BGP peers, DNS zones, locations or global names.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Config;
use crate::base::kind::Kind;
use crate::base::limits::{
    BGP_PEER_MAX_COUNT, DNS_RECORD_MAX_COUNT, DNS_ZONE_MAX_COUNT, GLOBAL_NAME_MAX_COUNT,
    GLOBAL_SITE_MAX_COUNT,
};
use crate::base::message::Message;
use crate::base::resource::{Draft, Resource, Spec};
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::bgp_peer::BgpPeerSpec;
use crate::spec::dns_zone::DnsZoneSpec;
use crate::spec::global_name::{GlobalMethod, GlobalNameSpec};
use crate::spec::global_site::GlobalSiteSpec;
use crate::spec::node::NodeSpec;
use crate::spec::traffic_group::TrafficGroupSpec;
use crate::spec::virtual_server::VirtualServerSpec;

mod dependents;

impl Config {
    /// The traffic groups whose owner is elected by VRRP.
    pub fn vrrp_groups(&self) -> impl Iterator<Item = &Arc<Resource<TrafficGroupSpec>>> {
        self.traffic_groups.iter().filter(|group| group.spec.bgp.is_none())
    }

    /// Whether a node is to vote in Raft. If no node has `voter`, as after the last such node is removed, all do.
    pub fn is_voter(&self, node: &NodeSpec) -> bool {
        node.voter || !self.nodes.iter().any(|it| it.spec.voter)
    }

    /// The pools that a virtual server, its policies and its scripts can send clients to.
    pub fn pools_behind(&self, server: &VirtualServerSpec) -> BTreeSet<String> {
        let mut pools = BTreeSet::new();
        let mut pending =
            if server.http.force_https.is_some() { Vec::new() } else { server.references() };
        while let Some(reference) = pending.pop() {
            let target = reference.target;
            match target.kind {
                Kind::Pool => _ = pools.insert(target.name),
                Kind::Policy | Kind::Script => {
                    pending.extend(
                        self.resource(target.kind, &target.name)
                            .iter()
                            .flat_map(|it| it.references()),
                    );
                }
                _ => {}
            }
        }
        pools
    }

    /// Whether an enabled DNS zone can serve the TXT record of the dns-01 challenge for `name`.
    pub fn serves_dns_challenge(&self, name: &str) -> bool {
        let record = challenge_domain(name);
        self.dns_zones.iter().any(|it| it.spec.enabled && can_hold(&it.spec, &record))
    }

    pub(super) fn check_bgp_peer(&self, draft: &Draft<BgpPeerSpec>, errors: &mut FieldErrors) {
        if !check_count(Kind::BgpPeer, self.bgp_peers.len(), BGP_PEER_MAX_COUNT, errors) {
            return;
        }
        let spec = &draft.spec;
        // A router accepts one session per source address.
        let other = self.bgp_peers.iter().find(|other| {
            other.name != draft.name
                && other.spec.address == spec.address
                && self
                    .nodes
                    .iter()
                    .any(|it| spec.is_used_by(&it.name) && other.spec.is_used_by(&it.name))
        });
        if let Some(other) = other {
            conflict("/spec/address", Kind::BgpPeer, &other.name, errors);
        }
    }

    pub(super) fn check_dns_zone(&self, draft: &Draft<DnsZoneSpec>, errors: &mut FieldErrors) {
        if !check_count(Kind::DnsZone, self.dns_zones.len(), DNS_ZONE_MAX_COUNT, errors) {
            return;
        }
        let spec = &draft.spec;
        let overlaps =
            |other: &DnsZoneSpec| spec.contains(&other.domain) || other.contains(&spec.domain);
        if let Some(other) =
            self.dns_zones.iter().find(|it| it.name != draft.name && overlaps(&it.spec))
        {
            conflict("/spec/domain", Kind::DnsZone, &other.name, errors);
        }
        let mut names = self.global_names.iter().filter(|it| it.spec.zone == draft.name);
        if let Some(name) = names.find(|it| !fits(spec, &it.spec.domain)) {
            conflict("/spec/domain", Kind::GlobalName, &name.name, errors);
        }
        let aliases = spec.records.iter().enumerate().filter(|(_, it)| it.is_alias());
        for (i, alias) in aliases.take(DNS_RECORD_MAX_COUNT) {
            if let Some(name) = self.global_names.iter().find(|it| it.spec.domain == alias.domain) {
                conflict(
                    &format!("/spec/records/{i}/domain"),
                    Kind::GlobalName,
                    &name.name,
                    errors,
                );
            }
        }
        let mut servers = self.virtual_servers.iter();
        if let Some(server) = servers.find(|it| shares_listener(spec, &it.spec)) {
            conflict("/spec/port", Kind::VirtualServer, &server.name, errors);
        }
    }

    /// A virtual server must not take the queries of a DNS zone.
    pub(super) fn check_dns_listeners(&self, server: &VirtualServerSpec, errors: &mut FieldErrors) {
        if let Some(zone) = self.dns_zones.iter().find(|it| shares_listener(&it.spec, server)) {
            conflict("/spec/ports", Kind::DnsZone, &zone.name, errors);
        }
    }

    pub(super) fn check_global_site(
        &self,
        draft: &Draft<GlobalSiteSpec>,
        errors: &mut FieldErrors,
    ) {
        if !check_count(Kind::GlobalSite, self.global_sites.len(), GLOBAL_SITE_MAX_COUNT, errors) {
            return;
        }
        let is_same = |it: &GlobalSiteSpec| {
            it.ca_fingerprints.iter().any(|it| draft.spec.ca_fingerprints.contains(it))
        };
        if let Some(other) =
            self.global_sites.iter().find(|it| it.name != draft.name && is_same(&it.spec))
        {
            conflict("/spec/ca_fingerprints", Kind::GlobalSite, &other.name, errors);
        }
    }

    pub(super) fn check_global_name(
        &self,
        draft: &Draft<GlobalNameSpec>,
        errors: &mut FieldErrors,
    ) {
        if !check_count(Kind::GlobalName, self.global_names.len(), GLOBAL_NAME_MAX_COUNT, errors) {
            return;
        }
        let spec = &draft.spec;
        if let Some(zone) =
            self.dns_zones.get(&spec.zone).filter(|it| !fits(&it.spec, &spec.domain))
        {
            errors.at("/spec/domain", "invalid_value", || {
                message!(
                    "dns.outside_zone",
                    "must be {zone} or a name below it, and not one of its name servers",
                    zone = zone.spec.domain
                )
            });
        }
        if self.dns_zones.get(&spec.zone).is_some_and(|it| it.spec.has_alias(&spec.domain)) {
            errors.at("/spec/domain", "duplicate", || {
                message!(
                    "dns.name_is_alias",
                    "already has a CNAME record in the zone; remove that record first"
                )
            });
        }
        let mut names = self.global_names.iter();
        if let Some(other) = names.find(|it| it.name != draft.name && it.spec.domain == spec.domain)
        {
            conflict("/spec/domain", Kind::GlobalName, &other.name, errors);
        }
        for (i, target) in spec.targets.iter().enumerate() {
            let Some(site) = self.global_sites.get(&target.site) else { continue };
            if spec.method == GlobalMethod::Distance && site.spec.location.is_none() {
                errors.at(&format!("/spec/targets/{i}/site"), "required", || {
                    message!(
                        "site.location_required",
                        "needs coordinates (the field location) for the method distance"
                    )
                });
            }
            if target.virtual_server.is_some() && !site.spec.is_cluster() {
                errors.at(&format!("/spec/targets/{i}/virtual_server"), "not_allowed", || {
                    message!(
                        "site.third_party",
                        "is only allowed if the location has ca_fingerprints"
                    )
                });
            }
        }
    }
}

fn challenge_domain(name: &str) -> String {
    format!("_acme-challenge.{}", name.trim_start_matches("*."))
}

/// Whether `zone` can have a TXT record at `domain`.
fn can_hold(zone: &DnsZoneSpec, domain: &str) -> bool {
    zone.contains(domain) && !zone.has_alias(domain)
}

fn fits(zone: &DnsZoneSpec, domain: &str) -> bool {
    zone.contains(domain) && !zone.name_servers.iter().any(|it| it.host == domain)
}

fn shares_listener(zone: &DnsZoneSpec, server: &VirtualServerSpec) -> bool {
    let covers = |own: &std::net::IpAddr| {
        let mut addresses = server.addresses.iter();
        addresses.any(|it| it == own || (it.is_unspecified() && it.is_ipv4() == own.is_ipv4()))
    };
    zone.enabled
        && server.enabled
        && server.has_port(zone.port)
        && zone.addresses.iter().any(covers)
}

pub(super) fn conflict(pointer: &str, kind: Kind, name: &str, errors: &mut FieldErrors) {
    errors.at(pointer, "duplicate", || {
        message!(
            "routing.conflict",
            "conflicts with {other}",
            other = Message::resource(kind, name)
        )
    });
}

/// Returns whether `count` is within the limit. If not, skip the checks that compare each resource with all others.
pub(super) fn check_count(kind: Kind, count: usize, max: usize, errors: &mut FieldErrors) -> bool {
    if count > max {
        errors.at("/name", "too_many", || {
            message!(
                "routing.too_many",
                "exceeds the limit of {max} resources of kind {kind}",
                max,
                kind = Message::kind(kind)
            )
        });
    }
    count <= max
}

#[cfg(test)]
mod tests;
