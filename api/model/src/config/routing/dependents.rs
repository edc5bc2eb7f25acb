//! Protects what depends on a domain without naming its resource: CNAME records, and certificates with `use_dns_zones`.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::kind::Kind;
use crate::base::limits::DNS_ALIAS_MAX_COUNT;
use crate::base::message::Message;
use crate::base::resource::ResourceRef;
use crate::base::validate::FieldErrors;
use crate::config::Config;
use crate::config::edits::{Edit, EditAction};
use crate::config::rejection::Rejection;
use crate::message;
use crate::spec::dns_zone::ZoneRecord;

/// The domains of all zones, with the same wildcard rules as the DNS responder (RFC 4592).
#[derive(Default)]
struct Domains<'a> {
    /// The resource name of each global name, by domain.
    global_names: BTreeMap<&'a str, &'a str>,
    name_servers: BTreeSet<&'a str>,
    /// One record of each domain.
    records: BTreeMap<&'a str, &'a ZoneRecord>,
    /// Apexes, global names and name servers, with their parents. No wildcard applies to these.
    existing: BTreeSet<&'a str>,
    /// The domains of records, with their parents. They hide wildcard records, but not wildcard global names.
    with_records: BTreeSet<&'a str>,
}

impl Config {
    /// The CNAME records whose target is in a zone of this cluster but has no records, each with the name of its own zone.
    pub fn dangling_aliases(&self) -> Vec<(&str, &ZoneRecord)> {
        let domains = std::cell::LazyCell::new(|| Domains::new(self));
        // The record of a challenge exists only during an order.
        let aliases =
            self.internal_aliases().filter(|it| !it.1.value.starts_with("_acme-challenge."));
        aliases
            .filter(|(_, it)| {
                !domains.has_addresses(&it.value)
                    && domains.record(&it.value).is_none_or(ZoneRecord::is_alias)
            })
            .collect()
    }

    /// Refuses `edits`, which lead from `before` to this configuration, if they remove a domain that is still needed.
    pub(in crate::config) fn check_dns_dependents(
        &self,
        before: &Self,
        edits: &[Edit],
    ) -> Result<(), Rejection> {
        if edits.iter().any(|it| it.kind == Kind::GlobalName) {
            self.check_alias_targets(before, edits)?;
        }
        edits
            .iter()
            .filter(|it| it.kind == Kind::DnsZone)
            .try_for_each(|it| self.check_zone_challenges(before, it))
    }

    fn check_alias_targets(&self, before: &Self, edits: &[Edit]) -> Result<(), Rejection> {
        let (old, new) = (Domains::new(before), Domains::new(self));
        for (zone, alias) in self.internal_aliases().filter(|it| !new.has_addresses(&it.1.value)) {
            let Some(name) = old.global_name(&alias.value) else { continue };
            if let Some(edit) =
                edits.iter().find(|it| it.kind == Kind::GlobalName && it.name == name)
            {
                let why = message!(
                    "dns.alias_target_in_use",
                    "is the target of the CNAME record {alias} in {zone}; change or remove that record first",
                    alias = alias.domain,
                    zone = Message::resource(Kind::DnsZone, zone)
                );
                return Err(refusal(edit, (Kind::DnsZone, zone), "/spec/domain", why));
            }
        }
        Ok(())
    }

    fn check_zone_challenges(&self, before: &Self, edit: &Edit) -> Result<(), Rejection> {
        let Some(old) = before.dns_zones.get(&edit.name) else { return Ok(()) };
        for (certificate, name) in self.names_validated_by_zones() {
            let record = super::challenge_domain(name);
            // An operator must be able to disable a zone, so that gets only a warning.
            let is_kept = || self.dns_zones.iter().any(|it| super::can_hold(&it.spec, &record));
            if !super::can_hold(&old.spec, &record) || is_kept() {
                continue;
            }
            let mut records =
                self.dns_zones.get(&edit.name).into_iter().flat_map(|it| &it.spec.records);
            let pointer = match records.position(|it| it.domain == record) {
                Some(i) => format!("/spec/records/{i}/domain"),
                None => "/spec/domain".to_owned(),
            };
            let why = message!(
                "dns.challenge_in_use",
                "would stop the renewal of {certificate}, which needs a TXT record at {record}; first set dns.hook in \
                 its ACME account, or remove the name from the certificate",
                certificate = Message::resource(Kind::Certificate, certificate),
                record
            );
            return Err(refusal(edit, (Kind::Certificate, certificate), &pointer, why));
        }
        Ok(())
    }

    /// Each certificate and name that only a zone of this cluster can validate.
    pub fn names_validated_by_zones(&self) -> impl Iterator<Item = (&str, &str)> {
        self.certificates.iter().flat_map(|certificate| {
            let source = certificate.spec.acme.iter().filter(|source| {
                self.acme_accounts
                    .get(&source.account)
                    .is_some_and(|it| it.spec.use_dns_zones && it.spec.dns.is_none())
            });
            source.flat_map(|it| &it.names).map(|name| (certificate.name.as_str(), name.as_str()))
        })
    }

    fn internal_aliases(&self) -> impl Iterator<Item = (&str, &ZoneRecord)> {
        let records = self
            .dns_zones
            .iter()
            .flat_map(|zone| zone.spec.records.iter().map(|it| (zone.name.as_str(), it)));
        records.filter(|(_, it)| {
            it.is_alias() && self.dns_zones.iter().any(|zone| zone.spec.contains(&it.value))
        })
    }
}

impl<'a> Domains<'a> {
    fn new(config: &'a Config) -> Self {
        let mut domains = Self::default();
        for zone in config.dns_zones.iter().map(|it| &it.spec) {
            domains.existing.insert(&zone.domain);
            let servers = zone.name_servers.iter().filter(|it| !it.addresses.is_empty());
            domains.name_servers.extend(servers.map(|it| it.host.as_str()));
            domains.records.extend(zone.records.iter().map(|it| (it.domain.as_str(), it)));
        }
        domains.global_names.extend(
            config.global_names.iter().map(|it| (it.spec.domain.as_str(), it.name.as_str())),
        );
        domains.existing.extend(
            domains.global_names.keys().chain(&domains.name_servers).copied().flat_map(suffixes),
        );
        domains.with_records.extend(domains.records.keys().copied().flat_map(suffixes));
        domains
    }

    /// A further CNAME record counts, because it has its own check, unless a wildcard makes the chain a loop.
    fn has_addresses(&self, domain: &str) -> bool {
        let alias = |domain: &str| self.record(domain).filter(|it| it.is_alias());
        match alias(domain) {
            None => self.global_name(domain).is_some() || self.name_servers.contains(domain),
            first => std::iter::successors(first, |it| alias(&it.value))
                .nth(DNS_ALIAS_MAX_COUNT)
                .is_none(),
        }
    }

    fn global_name(&self, domain: &str) -> Option<&'a str> {
        find(&self.global_names, domain, |it| self.existing.contains(it))
    }

    fn record(&self, domain: &str) -> Option<&'a ZoneRecord> {
        find(&self.records, domain, |it| {
            self.existing.contains(it) || self.with_records.contains(it)
        })
    }
}

/// The entry of `domain` if that domain exists, and otherwise the wildcard of its closest existing parent.
fn find<T: Copy>(
    entries: &BTreeMap<&str, T>,
    domain: &str,
    exists: impl Fn(&str) -> bool,
) -> Option<T> {
    match suffixes(domain).find(|it| exists(it))? {
        closest if closest == domain => entries.get(domain).copied(),
        closest => entries.get(format!("*.{closest}").as_str()).copied(),
    }
}

fn suffixes(domain: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(domain), |it| Some(it.split_once('.')?.1))
}

/// A deletion is refused as "in use", and an update at the field that has changed.
fn refusal(edit: &Edit, (kind, name): (Kind, &str), pointer: &str, why: Message) -> Rejection {
    if matches!(edit.action, EditAction::Delete) {
        return Rejection::Referenced {
            resource: edit.resource(),
            referrers: vec![ResourceRef { kind, name: name.to_owned() }],
        };
    }
    let mut errors = FieldErrors::default();
    errors.of(edit.resource(), |errors| errors.at(pointer, "not_allowed", || why));
    Rejection::Invalid { errors: errors.into_vec() }
}
