//! Warnings about zones and their records.

use std::collections::BTreeSet;
use std::iter::successors;
use std::net::IpAddr;

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::spec::dns_zone::{CaaValue, ZoneRecordType};
use ballast_model::{Config, Kind, Message, message};

/// The CAA properties that CAs use.
const CAA_TAGS: [&str; 7] =
    ["issue", "issuewild", "iodef", "issuemail", "issuevmc", "contactemail", "contactphone"];

/// This is not an error, because a zone can be created before the global names that its records point to.
pub(super) fn dangling_aliases(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let zones: Vec<_> =
        config.dns_zones.iter().filter(|it| is_edited(Kind::DnsZone, &it.name)).collect();
    if zones.is_empty() {
        return Vec::new();
    }
    let mut aliases = config.dangling_aliases();
    aliases.retain(|(zone, alias)| {
        zones.iter().any(|it| it.name == *zone || it.spec.contains(&alias.value))
    });
    let warnings = aliases.into_iter().map(|(zone, alias)| {
        let message = message!(
            "plan.cname_target_missing",
            "{alias} will not resolve, because its CNAME target {target} has no global name or record; correct the \
             target, or add that name",
            alias = alias.domain,
            target = alias.value
        );
        Warning::about("cname_target_missing", Kind::DnsZone, zone, message)
    });
    warnings.collect()
}

/// RFC 4592 §2.2: a wildcard does not apply to a name that has a record, or that has another name below it.
pub(super) fn hidden_wildcards(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for zone in config.dns_zones.iter() {
        let aliases = zone.spec.records.iter().filter(|it| it.kind == ZoneRecordType::Cname);
        let mut resolved: BTreeSet<_> = aliases.map(|it| it.domain.as_str()).collect();
        let parents: BTreeSet<_> = resolved.iter().filter_map(|it| it.strip_prefix("*.")).collect();
        if parents.is_empty() {
            continue;
        }
        let names = || config.global_names.iter().filter(|it| it.spec.zone == zone.name);
        resolved.extend(names().map(|it| it.spec.domain.as_str()));
        resolved.extend(zone.spec.name_servers.iter().map(|it| it.host.as_str()));
        let records = zone.spec.records.iter().map(|it| (Kind::DnsZone, &zone.name, &it.domain));
        let all = records.chain(names().map(|it| (Kind::GlobalName, &it.name, &it.spec.domain)));
        for (kind, owner, domain) in
            all.filter(|it| is_edited(Kind::DnsZone, &zone.name) || is_edited(it.0, it.1))
        {
            let ancestors = |name| successors(Some(name), |it: &&str| Some(it.split_once('.')?.1));
            // Names such as _dmarc and those below them are not hosts.
            for name in ancestors(domain.as_str()).filter(|it| !it.contains(['_', '*'])) {
                if let Some(parent) = ancestors(name).skip(1).find(|it| parents.contains(it))
                    && resolved.insert(name)
                {
                    let message = message!(
                        "plan.wildcard_hidden",
                        "{name} will have no address, because {domain} hides the CNAME record of {wildcard} from it; \
                         give {name} its own global name or CNAME record",
                        name,
                        domain,
                        wildcard = format!("*.{parent}")
                    );
                    warnings.push(
                        Warning::about("wildcard_hidden", kind, owner, message)
                            .naming(Kind::DnsZone, &zone.name),
                    );
                }
            }
        }
    }
    warnings
}

/// Finds a likely typo: a name server's address that the zone does not listen on, together with the reverse. Either one
/// alone is normal, and so is NAT from public to private addresses.
pub(super) fn unserved_name_servers(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let is_private = |address: &IpAddr| match address {
        IpAddr::V4(it) => it.is_private() || it.is_loopback(),
        IpAddr::V6(it) => it.is_unique_local() || it.is_loopback(),
    };
    let zones = config.dns_zones.iter().filter(|it| is_edited(Kind::DnsZone, &it.name));
    let warnings = zones.filter_map(|zone| {
        let (servers, listened) = (&zone.spec.name_servers, &zone.spec.addresses);
        let published = || servers.iter().flat_map(|server| server.addresses.iter().map(move |it| (&server.host, it)));
        let (host, address) = published().find(|it| !listened.contains(it.1))?;
        let unused = listened.iter().find(|own| is_private(own) == is_private(address) && published().all(|it| it.1 != *own))?;
        let message = message!(
            "plan.name_server_unserved",
            "addresses lacks {address} of the name server {host}, and has {unused}, which belongs to no name server; unless \
             you use NAT, correct one of them",
            address = address.to_string(),
            host,
            unused = unused.to_string()
        );
        Some(Warning::about("name_server_unserved", Kind::DnsZone, &zone.name, message))
    });
    warnings.collect()
}

/// RFC 8659 §4.1. This is not an error, because a CA can define its own tags.
pub(super) fn unknown_caa_tags(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let zones = config.dns_zones.iter().filter(|it| is_edited(Kind::DnsZone, &it.name));
    let records = zones.flat_map(|zone| zone.spec.records.iter().map(move |it| (zone, it)));
    let warnings = records.filter(|it| it.1.kind == ZoneRecordType::Caa).filter_map(|(zone, record)| {
        let CaaValue { flags, tag, .. } = CaaValue::parse(&record.value)?;
        if CAA_TAGS.iter().any(|it| it.eq_ignore_ascii_case(tag)) {
            return None;
        }
        let domain = &record.domain;
        let message = match flags {
            0 => message!(
                "plan.caa_tag_ignored",
                "CAs ignore the CAA record of {domain}, because its tag {tag} is unknown; use issue, issuewild or iodef",
                domain,
                tag
            ),
            _ => message!(
                "plan.caa_tag_critical",
                "CAs will refuse to issue certificates for {domain}, because its CAA record is critical (128) and has \
                 the unknown tag {tag}; use issue, issuewild or iodef",
                domain,
                tag
            ),
        };
        Some(Warning::about("caa_tag_unknown", Kind::DnsZone, &zone.name, message))
    });
    warnings.collect()
}

pub(super) fn disabled_challenge_zones(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let zones =
        config.dns_zones.iter().filter(|it| !it.spec.enabled && is_edited(Kind::DnsZone, &it.name));
    let warnings = zones.filter_map(|zone| {
        let (certificate, _) = config.names_validated_by_zones().find(|it| zone.spec.contains(it.1))?;
        let message = message!(
            "plan.challenge_zone_disabled",
            "{certificate} cannot be renewed while this zone is disabled, because the zone serves its dns-01 challenge",
            certificate = Message::resource(Kind::Certificate, certificate)
        );
        Some(Warning::about("challenge_blocked", Kind::DnsZone, &zone.name, message).naming(Kind::Certificate, certificate))
    });
    warnings.collect()
}
