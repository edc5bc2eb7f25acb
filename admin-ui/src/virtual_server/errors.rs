//! Groups recent error responses by their status, and by the rule, filter or member that sent them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::i18n::say;

/// Error responses with the same status and source.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ErrorGroup {
    pub(crate) status: u64,
    pub(crate) source: String,
    pub(crate) count: u64,
}

/// The groups, largest first. Requests with a failure reason are left out, because they are counted by reason.
pub(crate) fn groups(records: &[Map<String, Value>]) -> Vec<ErrorGroup> {
    let mut counts = BTreeMap::new();
    for record in records {
        let text = |field| record.get(field).and_then(Value::as_str).filter(|it| !it.is_empty());
        let status = record.get("status").and_then(Value::as_u64).unwrap_or_default();
        let source = match (text("filter"), text("member").zip(text("pool")), text("rule")) {
            _ if status < 400 || text("reason").is_some() => continue,
            (Some(filter), ..) => say!("Filter {filter}", filter),
            (_, Some((member, pool)), _) => say!("Member {member} of pool {pool}", member, pool),
            (.., Some(rule)) => say!("Rule {rule}", rule),
            _ => continue,
        };
        *counts.entry((status, source)).or_default() += 1;
    }
    let group = |((status, source), count)| ErrorGroup { status, source, count };
    let mut groups: Vec<_> = counts.into_iter().map(group).collect();
    groups.sort_by_key(|group| Reverse(group.count));
    groups
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn errors_are_counted_by_status_and_source() {
        let member = json!({ "status": 503, "pool": "web", "member": "a", "rule": "p/api" });
        let records = [
            json!({ "status": 403, "rule": "p/deny" }),
            member.clone(),
            member,
            json!({ "status": 503, "pool": "web", "reason": "no_member" }),
            json!({ "status": 200, "pool": "web", "member": "a" }),
        ];
        let groups = groups(&records.map(|it| it.as_object().unwrap().clone()));
        let lines: Vec<_> = groups.iter().map(|it| (it.status, &*it.source, it.count)).collect();
        assert_eq!(lines, [(503, "Member a of pool web", 2), (403, "Rule p/deny", 1)]);
    }
}
