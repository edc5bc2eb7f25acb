//! Shares the concurrent jobs and orders, so that one team or one unresponsive CA cannot take all of them.

use ballast_model::{CertificateSpec, Config, Resource};

/// Whether `wanted` may take one of `max_count` slots, while the certificates named `holders` have the others. A team
/// gets up to half of them. An ACME account gets up to three quarters, unless it is the only one.
pub(super) fn has_room<'a>(
    config: &Config,
    wanted: &Resource<CertificateSpec>,
    holders: impl Iterator<Item = &'a str>,
    max_count: usize,
) -> bool {
    let holders: Vec<_> = holders.collect();
    if holders.len() >= max_count {
        return false;
    }
    let holders = holders.iter().filter_map(|name| config.certificates.get(name));
    let of_account = holders.clone().filter(|it| account(it) == account(wanted)).count();
    let mut labels =
        config.teams.iter().map(|it| &it.spec.label).filter(|it| it.matches(&wanted.labels));
    (config.acme_accounts.len() == 1 || of_account < max_count * 3 / 4)
        && labels.all(|label| {
            holders.clone().filter(|it| label.matches(&it.labels)).count() < max_count / 2
        })
}

fn account(certificate: &Resource<CertificateSpec>) -> Option<&str> {
    certificate.spec.acme.as_ref().map(|it| it.account.as_str())
}

#[cfg(test)]
mod tests {
    use ballast_model::{Declaration, Edit};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_team_or_an_account_leaves_slots_for_others() {
        let account = |name: &str| {
            let url = format!("https://{name}.test/");
            json!({"name": name, "spec": {"directory_url": url, "terms_of_service_agreed": true}})
        };
        let certificate = |team: &str, account: &str| {
            json!({"name": format!("{team}-{account}"), "labels": {"team": team},
                   "spec": {"acme": {"account": account, "names": ["a.test"]}}})
        };
        let declaration = json!({
            "acme_accounts": [account("slow"), account("fast")],
            "certificates": [certificate("web", "slow"), certificate("web", "fast"), certificate("db", "slow"), certificate("db", "fast")],
            "teams": [{"name": "web", "spec": {"label": "team=web"}}],
        });
        let drafts = serde_json::from_value::<Declaration>(declaration).unwrap().into_drafts();
        let edits: Vec<_> = drafts.into_iter().map(|(uid, draft)| Edit::put(draft, uid)).collect();
        let config = Config::default().edited(&edits, 1, 0).unwrap();
        for (holder, count, wanted, expected) in [
            ("web-slow", 3, "web-fast", true),
            ("web-slow", 4, "web-fast", false),
            ("web-slow", 4, "db-slow", true),
            ("db-slow", 6, "web-slow", false),
            ("db-slow", 6, "web-fast", true),
            ("db-slow", 8, "web-fast", false),
        ] {
            let (certificate, holders) =
                (config.certificates.get(wanted).unwrap(), std::iter::repeat_n(holder, count));
            assert_eq!(
                has_room(&config, certificate, holders, 8),
                expected,
                "{count} of {holder}, then {wanted}"
            );
        }
    }
}
