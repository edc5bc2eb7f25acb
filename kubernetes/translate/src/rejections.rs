//! The resources and rules that Ballast has refused. The next translation works around them, so that one team's mistake
//! does not fail the whole change. Entries are keyed by content, so a correction takes effect at once.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::net::IpAddr;

use ballast_model::limits::{POLICY_REGEX_TOTAL_MAX_COST, SITE_ROUTE_MAX_COUNT};
use serde_json::Value;

use crate::Id;
use crate::cluster::items;
use crate::shares::{self, regex_cost};

/// A conflict with a wildcard listener follows an object to every address.
const AVOIDED_MAX_COUNT: usize = 16;

/// What the next translation must not repeat.
#[derive(Debug, Default)]
pub struct Rejections {
    /// By the hash of a name and its settings.
    messages: HashMap<u64, String>,
    /// Addresses on which another virtual server has a port that the object needs.
    avoided: HashMap<Id, Vec<IpAddr>>,
}

impl Rejections {
    /// Records an error at a JSON pointer into `declaration`. Returns whether that was news.
    pub fn add(&mut self, declaration: &Value, pointer: &str, message: &str) -> bool {
        let path: Vec<_> = pointer.split('/').collect();
        let at = |depth: usize| declaration.pointer(&path.get(..depth)?.join("/"));
        let Some(resource) = at(3) else { return false };
        let protection = at(6).filter(|_| path[4] == "protections").map(|it| {
            let mut it = it.clone();
            it.as_object_mut()
                .into_iter()
                .for_each(|it| it.retain(|key, _| key != "name" && key != "routes"));
            it
        });
        let field = path.get(4).filter(|_| path[1] == "sites").copied();
        let (culprits, depth) = match (field, at(6)) {
            (Some("routes"), Some(route)) => (vec![(&route["name"], route)], 6),
            (Some("routes"), None) => (over_limit(&resource["spec"]["routes"]), 4),
            (Some("protections"), Some(_)) => {
                (protection.iter().map(|it| (&Value::Null, it)).collect(), 6)
            }
            (Some("client_auth"), _) => (vec![(&Value::Null, &resource["spec"]["client_auth"])], 5),
            _ => (vec![(&resource["name"], &resource["spec"])], 4),
        };
        let (field, count) = (path.get(depth..).unwrap_or_default().join("."), self.messages.len());
        for (name, settings) in culprits {
            let key =
                self.messages.hasher().hash_one((name.as_str().unwrap_or_default(), settings));
            self.messages
                .entry(key)
                .or_insert_with(|| format!("{field} {message}").trim().to_owned());
        }
        self.messages.len() > count
    }

    /// Records that the virtual server at `pointer` conflicts with one that the controller does not own.
    pub fn add_conflict(&mut self, declaration: &Value, pointer: &str) {
        let path: Vec<_> = pointer.split('/').take(3).collect();
        let Some(server) = declaration.pointer(&path.join("/")) else { return };
        let Some(id) = server["description"].as_str().and_then(Id::from_description) else {
            return;
        };
        let avoided = self.avoided.entry(id).or_default();
        avoided.extend(
            items(&server["spec"]["addresses"])
                .filter_map(|it| it.as_str()?.parse::<IpAddr>().ok()),
        );
        avoided.truncate(AVOIDED_MAX_COUNT);
    }

    pub(crate) fn avoids(&self, id: &Id, address: &IpAddr) -> bool {
        self.avoided.get(id).is_some_and(|it| it.contains(address))
    }

    pub(crate) fn find(&self, name: &str, settings: &Value) -> Option<&String> {
        if self.messages.is_empty() {
            None
        } else {
            self.messages.get(&self.messages.hasher().hash_one((name, settings)))
        }
    }
}

/// The rules that must go for a site to fit its limits, all at once: each round trip delays other namespaces.
fn over_limit(rules: &Value) -> Vec<(&Value, &Value)> {
    let is_too_long = items(rules).count() > SITE_ROUTE_MAX_COUNT;
    let parts = items(rules).map(|rule| {
        // Rule names start with the namespace and the object's name.
        let mut names = rule["name"].as_str().unwrap_or_default().split('_');
        let object = [names.next(), names.next()].map(Option::unwrap_or_default);
        (object, if is_too_long { 1 } else { regex_cost(rule) }, (&rule["name"], rule))
    });
    let limit = if is_too_long { SITE_ROUTE_MAX_COUNT } else { POLICY_REGEX_TOTAL_MAX_COST };
    // Ballast has refused the site, so at least one object goes.
    shares::excess(parts, limit, 1)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn one_refusal_finds_all_objects_over_a_limit() {
        let rule =
            |name: String| json!({"name": name, "when": {"path": {"regex": "^/[a-z]{1,800}"}}});
        let names = (0..130).map(|it| format!("large_app{it}_0.0")).chain(["small_app_0.0".into()]);
        let rules: Value = names.map(rule).collect();
        let culprits = over_limit(&rules);
        let fitting_count = POLICY_REGEX_TOTAL_MAX_COST / regex_cost(&rules[0]);
        assert_eq!(culprits.len(), 131 - fitting_count);
        assert!(culprits.iter().all(|it| it.0 != "small_app_0.0"));
    }
}
