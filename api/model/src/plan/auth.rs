//! Plan warnings about the authentication filters.

use std::collections::{BTreeMap, BTreeSet};

use super::Warning;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::credential_set::CredentialSetSpec;
use crate::spec::filters::Filters;
use crate::spec::virtual_server::Protocol;

/// Warnings about the virtual servers that `drafts` change, directly or through a policy or credential set.
pub(super) fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let mut sets: BTreeMap<_, _> =
        config.credential_sets.iter().map(|it| (&*it.name, &it.spec)).collect();
    if sets.is_empty() && drafts.iter().all(|draft| draft.kind() != Kind::CredentialSet) {
        return Vec::new();
    }
    let mut policies: BTreeMap<_, _> =
        config.policies.iter().map(|it| (&*it.name, &it.spec)).collect();
    let mut servers: BTreeMap<_, _> =
        config.virtual_servers.iter().map(|it| (&*it.name, &it.spec)).collect();
    for draft in drafts {
        match draft {
            AnyDraft::CredentialSet(it) => _ = sets.insert(&it.name, &it.spec),
            AnyDraft::Policy(it) => _ = policies.insert(&it.name, &it.spec),
            AnyDraft::VirtualServer(it) => _ = servers.insert(&it.name, &it.spec),
            _ => {}
        }
    }
    let drafted: BTreeSet<_> = drafts.iter().map(|draft| (draft.kind(), draft.name())).collect();
    let mut warnings = Vec::new();
    for (name, server) in servers {
        let is_drafted = drafted.contains(&(Kind::VirtualServer, name))
            || server.policies.iter().any(|it| drafted.contains(&(Kind::Policy, it.as_str())));
        let rules = server.policies.iter().filter_map(|it| policies.get(it.as_str()));
        let rules = rules.flat_map(|policy| &policy.rules).map(|rule| &rule.filters);
        let filters = rules.chain([&server.http.filters]);
        let used: BTreeSet<_> = filters.clone().flat_map(lists_used).collect();
        let is_plain = server.protocol == Protocol::Http
            && server.http.force_https.is_none()
            && !server.http.has_trusted_proxies();
        let about = |code, message| Warning::about(code, Kind::VirtualServer, name, message);
        if is_drafted && is_plain && !used.is_empty() {
            let message = message!(
                "plan.credentials_without_tls",
                "clients would send passwords or API keys unencrypted; use protocol https"
            );
            warnings.push(about("credentials_without_tls", message));
        }
        for (set, entry) in filters.flat_map(|it| unknown_names(it, &sets)).collect::<BTreeSet<_>>()
        {
            if is_drafted || drafted.contains(&(Kind::CredentialSet, set)) {
                let message = message!(
                    "plan.unknown_credential",
                    "an authentication filter allows {entry}, which is not in {resource}; correct or remove the name",
                    entry,
                    resource = Message::resource(Kind::CredentialSet, set)
                );
                warnings
                    .push(about("unknown_credential", message).naming(Kind::CredentialSet, set));
            }
        }
        for (set, list) in used {
            let is_empty = sets.get(set).is_some_and(|spec| match list {
                "users" => spec.users.is_empty(),
                _ => spec.api_keys.is_empty(),
            });
            if is_empty && (is_drafted || drafted.contains(&(Kind::CredentialSet, set))) {
                let message = message!(
                    "plan.no_credentials",
                    "every request that needs authentication would get 401, because {list} of {resource} is empty",
                    list,
                    resource = Message::resource(Kind::CredentialSet, set)
                );
                warnings.push(about("no_credentials", message).naming(Kind::CredentialSet, set));
            }
        }
    }
    warnings
}

/// The name of each credential set that `filters` use, with the list in it.
fn lists_used(filters: &Filters) -> impl Iterator<Item = (&str, &'static str)> {
    let users = filters.basic_auth.iter().map(|it| (it.credential_set.as_str(), "users"));
    users.chain(filters.api_key.iter().map(|it| (it.credential_set.as_str(), "api_keys")))
}

/// For each allow list in `filters`, its credential set and the first name that the set lacks.
fn unknown_names<'a>(
    filters: &'a Filters,
    sets: &BTreeMap<&str, &CredentialSetSpec>,
) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
    let first_missing = |allowed: &'a [String], known: BTreeSet<&str>| {
        allowed.iter().map(String::as_str).find(|name| !known.contains(name))
    };
    let user = filters.basic_auth.as_ref().and_then(|it| {
        let (set, allowed) = (it.credential_set.as_str(), it.allowed_users.as_deref()?);
        let known = sets.get(set)?.users.iter().map(|user| user.name.as_str());
        Some((set, first_missing(allowed, known.collect())?))
    });
    let key = filters.api_key.as_ref().and_then(|it| {
        let (set, allowed) = (it.credential_set.as_str(), it.allowed_keys.as_deref()?);
        let known = sets.get(set)?.api_keys.iter().map(|key| key.name.as_str());
        Some((set, first_missing(allowed, known.collect())?))
    });
    user.into_iter().chain(key)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::plan::Plan;

    #[test]
    fn an_allowed_name_that_the_set_lacks_is_reported() {
        let draft = |kind, spec| AnyDraft::from_value(kind, json!({"name": "a", "spec": spec}));
        for (name, count) in [("acme", 0), ("amce", 1)] {
            let filters = json!({"api_key": {"credential_set": "a", "allowed_keys": [name]}});
            let server = json!({
                "protocol": "https", "addresses": ["192.0.2.1"], "ports": [443],
                "http": {"filters": filters},
            });
            let drafts = [
                draft(Kind::CredentialSet, json!({"api_keys": [{"name": "acme"}]})).unwrap(),
                draft(Kind::VirtualServer, server).unwrap(),
            ];
            let mut plan = Plan::default();
            plan.warn(warnings(&Config::default(), &drafts));
            let codes: Vec<_> = plan.diagnostics.iter().map(|it| it.code.as_str()).collect();
            assert_eq!(codes, vec!["unknown_credential"; count]);
        }
    }
}
