//! Warnings about zones and their records.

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
