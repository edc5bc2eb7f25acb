//! The resources and rules that Ballast has refused. The next translation works around them, so that one team's mistake
//! does not fail the whole change. Entries are keyed by content, so a correction takes effect at once.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher;

use serde_json::Value;

use crate::cluster::items;

/// Error messages by the hash of a name and its settings.
#[derive(Debug, Default)]
pub struct Rejections(HashMap<u64, String>);

impl Rejections {
    /// Records an error at a JSON pointer into `declaration`. Returns whether that was news.
    pub fn add(&mut self, declaration: &Value, pointer: &str, message: &str) -> bool {
        let path: Vec<_> = pointer.split('/').collect();
        let at = |depth: usize| declaration.pointer(&path.get(..depth)?.join("/"));
        let Some(resource) = at(3) else { return false };
        let (culprits, depth) = match (path[1], at(6)) {
            ("policies", Some(rule)) => (vec![(&rule["name"], rule)], 6),
            ("policies", None) => (largest_share(&resource["spec"]["rules"]), 4),
            _ => (vec![(&resource["name"], &resource["spec"])], 4),
        };
        let (field, count) = (path.get(depth..).unwrap_or_default().join("."), self.0.len());
        for (name, settings) in culprits {
            let key = self.0.hasher().hash_one((name.as_str().unwrap_or_default(), settings));
            self.0.entry(key).or_insert_with(|| format!("{field} {message}").trim().to_owned());
        }
        self.0.len() > count
    }

    pub(crate) fn find(&self, name: &str, settings: &Value) -> Option<&String> {
        if self.0.is_empty() {
            None
        } else {
            self.0.get(&self.0.hasher().hash_one((name, settings)))
        }
    }
}

/// A limit on a whole policy is blamed on the namespace whose rules take the most room.
fn largest_share(rules: &Value) -> Vec<(&Value, &Value)> {
    let mut shares = BTreeMap::<_, (usize, Vec<_>)>::new();
    for rule in items(rules) {
        let share =
            shares.entry(rule["name"].as_str().and_then(|it| it.split('_').next())).or_default();
        share.0 += rule.to_string().len();
        share.1.push((&rule["name"], rule));
    }
    shares.into_values().max_by_key(|share| share.0).unwrap_or_default().1
}
