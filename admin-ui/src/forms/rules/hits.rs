//! The hit counts in a policy's status, as the rule table shows them.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{entries, name};
use crate::format;
use crate::i18n::{say, tr};

/// From this count on, digits no longer fit the column.
const GIGA: u64 = 1_000_000_000;

/// The hit counts of a policy's saved rules.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Hits {
    /// None if the status could not be read.
    by_rule: Option<BTreeMap<String, Option<u64>>>,
    is_complete: bool,
    missing_nodes: Vec<String>,
    uncounted_servers: Vec<String>,
}

impl Hits {
    /// Reads a policy's `status`, which is null if the request failed or the server is older.
    pub(crate) fn read(status: &Value) -> Self {
        let rule = |rule: &Value| (name(rule).to_owned(), rule["hits"].as_u64());
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let missing = entries(&status["nodes"]).iter().filter(|node| !node["error"].is_null());
        let uncounted = entries(&status["uncounted_virtual_servers"]);
        Self {
            by_rule: status["rules"].as_array().map(|rules| rules.iter().map(rule).collect()),
            is_complete: status["complete"] == true,
            missing_nodes: missing.filter_map(|node| text(&node["node"])).collect(),
            uncounted_servers: uncounted.iter().filter_map(text).collect(),
        }
    }

    /// A rule's cell: its count, `+` after a lower bound, `?` if unknown, or a dash if the rule is not saved yet.
    pub(crate) fn text(&self, rule: &str) -> String {
        let hits = match self.by_rule.as_ref().map(|rules| rules.get(rule)) {
            Some(Some(Some(hits))) => *hits,
            Some(None) => return "–".to_owned(),
            Some(Some(None)) | None => return "?".to_owned(),
        };
        let count = match hits {
            ..GIGA => format::count(hits),
            _ => format!("{:.2}G", format::f64_of(hits) / format::f64_of(GIGA)),
        };
        if self.is_complete { count } else { count + "+" }
    }

    /// Why counts are missing; empty if none are.
    pub(crate) fn notes(&self) -> Vec<String> {
        if self.by_rule.is_none() {
            return vec![tr!("Hit counts are unavailable.").to_owned()];
        }
        let list = |names: &[String]| (!names.is_empty()).then(|| names.join(tr!(", ")));
        let nodes = list(&self.missing_nodes).map(|nodes| {
            say!(
                "Hit counts exclude nodes that are unreachable or run an older version: {nodes}.",
                nodes
            )
        });
        let servers = list(&self.uncounted_servers).map(|servers| {
            say!("Hit counts exclude virtual servers that exceed the limit of counted rules: {servers}.", servers)
        });
        nodes.into_iter().chain(servers).collect()
    }
}
