//! The resources and rules that Ballast has refused. The next translation works around them, so that one team's mistake
//! does not fail the whole change. Entries are keyed by content, so a correction takes effect at once.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher;
use std::net::IpAddr;

use ballast_model::limits::SITE_ROUTE_MAX_COUNT;
use ballast_model::spec::policy::syntax::Regex;
use serde_json::Value;

use crate::Id;
use crate::cluster::items;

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
            (Some("routes"), None) => (largest_share(&resource["spec"]["routes"]), 4),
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

/// A limit on a whole site is blamed on the largest object of the namespace that uses the most of it.
fn largest_share(rules: &Value) -> Vec<(&Value, &Value)> {
    let is_too_long = items(rules).count() > SITE_ROUTE_MAX_COUNT;
    let mut suspects: Vec<_> =
        items(rules).map(|it| (it, if is_too_long { 1 } else { regex_cost(it) })).collect();
    // Rule names start with the namespace and the object's name.
    for part in 0..2 {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for suspect in suspects {
            groups
                .entry(suspect.0["name"].as_str().and_then(|it| it.split('_').nth(part)))
                .or_default()
                .push(suspect);
        }
        suspects = groups
            .into_values()
            .max_by_key(|group| (group.iter().map(|it| it.1).sum::<usize>(), group.len()))
            .unwrap_or_default();
    }
    suspects.into_iter().map(|(rule, _)| (&rule["name"], rule)).collect()
}

fn regex_cost(value: &Value) -> usize {
    let fields =
        value.as_object().into_iter().flatten().map(|(name, value)| match value.as_str() {
            Some(text) if name == "regex" || name == "pattern" => {
                Regex::parse(text).map_or(0, |it| it.cost)
            }
            _ => regex_cost(value),
        });
    fields.chain(items(value).map(regex_cost)).sum()
}
