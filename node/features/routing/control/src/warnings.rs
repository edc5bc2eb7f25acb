//! Plan warnings about the certificates of global names.

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::spec::site::{covers, specificity};
use ballast_model::{ChallengeType, Config, GlobalTarget, Kind, Message, message};

/// Finds the certificates whose validation can reach a third party, which does not get the challenges.
pub(crate) fn unshared_challenges(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    if config.global_sites.iter().all(|it| it.spec.is_cluster()) {
        return Vec::new();
    }
    let is_third_party = |target: &&GlobalTarget| {
        config.global_sites.get(&target.site).is_some_and(|it| !it.spec.is_cluster())
    };
    let warnings = config.certificates.iter().filter_map(|certificate| {
        let source = certificate.spec.acme.as_ref()?;
        config.acme_accounts.get(&source.account).filter(|it| it.spec.challenge != ChallengeType::Dns01)?;
        let mut domains = source.names.iter().filter(|name| config.dns_zones.iter().any(|it| it.spec.contains(name)));
        domains.find_map(|domain| {
            let names = config.global_names.iter().filter(|it| covers(&it.spec.domain, domain));
            let name = names.max_by_key(|it| specificity(&it.spec.domain)).filter(|it| it.spec.targets.len() > 1)?;
            let site = &name.spec.targets.iter().find(is_third_party)?.site;
            let mut involved = [
                (Kind::Certificate, certificate.name.as_str()),
                (Kind::GlobalName, &name.name),
                (Kind::GlobalSite, site),
                (Kind::AcmeAccount, &source.account),
            ].into_iter().chain(certificate.name.strip_prefix("site.").map(|it| (Kind::Site, it)));
            let (kind, edited) = involved.find(|it| is_edited(it.0, it.1))?;
            let message = message!(
                "plan.challenge_unshared",
                "the CA can reach {location} when it validates {certificate}, but a location without \
                 ca_fingerprints cannot respond to the challenge; use dns-01 with use_dns_zones",
                location = Message::resource(Kind::GlobalSite, site),
                certificate = Message::resource(Kind::Certificate, &certificate.name)
            );
            let warning = Warning::about("challenge_unshared", kind, edited, message);
            Some(warning.naming(Kind::GlobalSite, site).naming(Kind::Certificate, &certificate.name))
        })
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use ballast_model::{AnyDraft, Edit, testing};
    use serde_json::json;

    use super::*;

    #[test]
    fn only_dns_challenges_are_safe_with_a_third_party() {
        for (challenge, expected) in [("http-01", 1), ("tls-alpn-01", 1), ("dns-01", 0)] {
            let targets = ["fra", "cloud"].map(|site| json!({ "site": site, "pool": "p" }));
            let resources = [
                (Kind::Pool, "p", json!({})),
                (
                    Kind::GlobalSite,
                    "fra",
                    json!({ "ca_fingerprints": ["ab".repeat(32)], "hosts": ["192.0.2.1"] }),
                ),
                (Kind::GlobalSite, "cloud", json!({})),
                (
                    Kind::DnsZone,
                    "g",
                    json!({ "domain": "g.test", "addresses": ["192.0.2.1"], "name_servers": [{ "host": "ns.test" }] }),
                ),
                (
                    Kind::GlobalName,
                    "all",
                    json!({ "zone": "g", "domain": "*.g.test", "targets": targets }),
                ),
                (
                    Kind::AcmeAccount,
                    "ca",
                    json!({ "directory_url": "https://ca.test/dir", "challenge": challenge, "use_dns_zones": expected == 0 }),
                ),
                (
                    Kind::Certificate,
                    "www",
                    json!({ "acme": { "account": "ca", "names": ["www.g.test"] } }),
                ),
            ];
            let config = testing::config(resources.map(|(kind, name, spec)| {
                Edit::put(
                    AnyDraft::from_value(kind, json!({ "name": name, "spec": spec })).unwrap(),
                    name,
                )
            }));
            assert_eq!(
                unshared_challenges(&config, &|kind, _| kind == Kind::GlobalName).len(),
                expected
            );
            assert!(unshared_challenges(&config, &|kind, _| kind == Kind::Pool).is_empty());
        }
    }
}
