//! The host names of Ingresses: aliases, `www` redirects, and what a host does with paths that it does not have.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::annotations::{flag, get};
use crate::cluster::Object;
use crate::objects::Ingress;
use crate::rules::{Rule, respond};
use crate::{Id, hosts};

/// The hosts of its rules.
pub(super) fn declared(ingress: &Object<Ingress>) -> BTreeSet<&str> {
    ingress.spec.rules.iter().map(|it| &it.host[..]).collect()
}

/// For each host, the namespace of its oldest Ingress. Only that one can restrict the whole host.
pub(super) fn owners<'a>(ingresses: &[&'a Object<Ingress>]) -> BTreeMap<&'a str, &'a String> {
    ingresses
        .iter()
        .rev()
        .flat_map(|it| declared(it).into_iter().map(|host| (host, &it.id.namespace)))
        .collect()
}

/// The hosts whose owner has an Ingress for them that `is_wanted` selects.
pub(super) fn restricted<'a>(
    ingresses: &[&'a Object<Ingress>],
    is_wanted: impl Fn(&Object<Ingress>) -> bool,
) -> BTreeSet<&'a str> {
    let (owners, selected) = (owners(ingresses), ingresses.iter().filter(|it| is_wanted(it)));
    selected
        .flat_map(|it| declared(it).into_iter().filter(|host| *owners[host] == it.id.namespace))
        .collect()
}

/// The valid names in `server-alias`.
pub(super) fn aliases(ingress: &Object<Ingress>) -> impl Iterator<Item = &str> {
    get(ingress, "server-alias")
        .into_iter()
        .flat_map(|it| it.split([',', ' ']))
        .filter(|it| hosts::is_valid(it))
}

/// Each name that redirects, with its target.
pub(super) fn redirects(ingress: &Object<Ingress>) -> Vec<(String, &str)> {
    let all = (flag(ingress, "from-to-www-redirect") == Some(true)).then(|| declared(ingress));
    let other =
        |host: &str| host.strip_prefix("www.").map_or_else(|| format!("www.{host}"), Into::into);
    all.into_iter()
        .flatten()
        .filter(|it| hosts::is_exact(it))
        .map(|host| (other(host), host))
        .collect()
}

/// Adds the rules that follow from all Ingresses together. A name that has its own rules is never an alias or a redirect.
pub(super) fn complete<'a>(ingresses: &[&'a Object<Ingress>], rules: &mut Vec<Rule<'a>>) {
    let mut owners: BTreeMap<_, _> =
        rules.iter().rev().filter_map(|it| Some((it.host?, it.source))).collect();
    for ingress in ingresses {
        for alias in aliases(ingress) {
            let Some(host) = ingress.spec.rules.first().filter(|_| !owners.contains_key(alias))
            else {
                continue;
            };
            // All rules of the host are copied, or the alias would bypass the restrictions of other Ingresses.
            let copies: Vec<_> = rules
                .iter()
                .filter(|it| it.host == Some(&host.host))
                .map(|it| Rule { host: Some(alias), ..it.clone() })
                .collect();
            rules.extend(copies);
            owners.insert(alias, &ingress.id);
        }
        for (index, (from, to)) in redirects(ingress)
            .into_iter()
            .enumerate()
            .filter(|it| !owners.contains_key(&it.1.0[..]))
        {
            let fields = json!({"action": {"redirect": {"status": 308, "host": to}}});
            rules.push(Rule {
                conditions: vec![json!({"host": [from]})],
                ..Rule::new(&ingress.id, [index, 308], None, fields)
            });
        }
    }
    close(&owners, rules);
}

/// As in nginx, a request stays with its host. It gets the class's default backend or 404, not a wider host's paths.
fn close<'a>(owners: &BTreeMap<&'a str, &'a Id>, rules: &mut Vec<Rule<'a>>) {
    let is_default = |rule: &&Rule<'_>| rule.host == Some("") && rule.rank == [0; 5];
    let default: Vec<_> = rules.iter().filter(is_default).cloned().collect();
    let wide: BTreeSet<_> = rules
        .iter()
        .filter(|it| !is_default(it))
        .filter_map(|it| it.host)
        .filter(|it| !hosts::is_exact(it))
        .collect();
    let closed: BTreeSet<_> = rules
        .iter()
        .filter(|it| it.conditions.is_empty() && it.extra_condition.is_none())
        .map(|it| it.host)
        .collect();
    for (&host, owner) in owners {
        if !closed.contains(&Some(host))
            && wide.iter().any(|it| *it != host && hosts::covers(it, host))
        {
            rules.extend(default.iter().map(|it| Rule { host: Some(host), ..it.clone() }));
            rules.extend(
                default.is_empty().then(|| Rule::new(owner, [0, 404], Some(host), respond(404))),
            );
        }
    }
}
