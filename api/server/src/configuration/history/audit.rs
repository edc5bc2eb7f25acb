//! The audit trail: lists changes, sign-ins, downloads and refused requests, and verifies its integrity on every node.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use ballast_model::history::{AuditNode, AuditReport};
use ballast_raft_store::AuditFinding;
use futures_util::future::join_all;

use super::Filter;
use crate::base::failure::{self, Answer, chain};
use crate::configuration::history::view::View;
use crate::context::call::Call;

/// `GET /audit`.
pub(crate) async fn audit(call: &Call) -> Answer {
    let filter = Filter::of(call)?;
    let snapshot = call.app.snapshot();
    let history = call.app.store.history().await;
    let view = View::of(call, &snapshot, &history).await?;
    let changes = view.records().filter(|record| {
        filter.is_in_time(record)
            && filter.is_of_resource(record)
            && filter.is_of_actor(&record.origin.actor)
    });
    let mut entries: Vec<_> = changes.flat_map(|record| record.audit_entries()).collect();
    if filter.resource.is_none() {
        let refusals = history.refusals().chain(history.accesses());
        let refusals = refusals.filter(|record| filter.is_in_time(record));
        let refused = refusals.flat_map(|record| record.audit_entries());
        // These name no resource, so a scoped account gets only its own.
        let refused =
            refused.filter(|it| call.scope().is_unlimited() || it.origin.actor == call.actor());
        entries.extend(refused.filter(|entry| filter.is_of_actor(&entry.origin.actor)));
    }
    let by_controllers = super::controller_changes(call, &history).filter(|record| {
        filter.is_in_time(record)
            && filter.is_of_resource(record)
            && filter.is_of_actor(&record.origin.actor)
    });
    entries.extend(by_controllers.flat_map(|record| record.audit_entries()));
    entries.sort_by_key(|entry| std::cmp::Reverse((entry.index, entry.at_ms)));
    failure::page(&filter.page(entries, |entry| entry.index))
}

/// `GET /audit/verify`.
pub(crate) async fn verify(call: &Call) -> Answer {
    let snapshot = call.app.snapshot();
    let (nodes, until) = (snapshot.state.config.nodes.iter(), snapshot.index);
    let asked = nodes.map(|node| async move {
        match call.app.store.audit(node.spec.node_id, until).await {
            Ok(finding) => finding,
            Err(error) => {
                let (node, unreachable) = (node.name.clone(), Some(chain(&error)));
                let node = AuditNode { node, unreachable, ..AuditNode::default() };
                AuditFinding { node, hashes: BTreeMap::new() }
            }
        }
    });
    failure::json(StatusCode::OK, &compare_findings(join_all(asked).await))
}

/// Compares the verification results of the nodes.
fn compare_findings(findings: Vec<AuditFinding>) -> AuditReport {
    let mut faults = Vec::new();
    for AuditFinding { node, .. } in &findings {
        if let Some(fault) = &node.fault {
            faults.push(format!("{}: entry {}: {}", node.node, fault.index, fault.why));
        }
    }
    let mut answered = findings.iter().filter(|finding| finding.node.heads.is_some());
    if let Some(first) = answered.next() {
        for other in answered {
            let differs = |(index, hash): &(&u64, &String)| {
                other.hashes.get(*index).is_some_and(|its| its != *hash)
            };
            let (one, another) = (&first.node.node, &other.node.node);
            if let Some((index, _)) = first.hashes.iter().find(differs) {
                faults.push(format!("{one} and {another} diverge at entry {index}"));
            } else if first.node.heads != other.node.heads {
                faults.push(format!("{one} and {another} have different last entries"));
            }
        }
    }
    let has_answers = findings.iter().any(|finding| finding.node.heads.is_some());
    let nodes = findings.into_iter().map(|finding| finding.node).collect();
    AuditReport { is_intact: has_answers && faults.is_empty(), nodes, faults }
}

#[cfg(test)]
mod tests {
    use ballast_model::history::AuditHeads;

    use super::*;

    fn finding(node: &str, hashes: &[(u64, &str)]) -> AuditFinding {
        let last = hashes.last().map_or("", |(_, hash)| *hash);
        let heads = AuditHeads { sha256: last.to_owned(), ..AuditHeads::default() };
        let node = AuditNode { node: node.to_owned(), heads: Some(heads), ..AuditNode::default() };
        let hashes = hashes.iter().map(|(index, hash)| (*index, (*hash).to_owned())).collect();
        AuditFinding { node, hashes }
    }

    #[test]
    fn report_names_first_entry_where_nodes_diverge() {
        let one = || finding("lb1", &[(3, "a"), (5, "b"), (7, "c")]);
        assert!(compare_findings(vec![one(), finding("lb2", &[(5, "b"), (7, "c")])]).is_intact);
        let report = compare_findings(vec![one(), finding("lb2", &[(3, "a"), (5, "x"), (7, "y")])]);
        assert_eq!(report.faults, ["lb1 and lb2 diverge at entry 5"]);
        let report = compare_findings(vec![one(), finding("lb2", &[(3, "a"), (5, "b")])]);
        assert_eq!(report.faults, ["lb1 and lb2 have different last entries"]);
    }
}
