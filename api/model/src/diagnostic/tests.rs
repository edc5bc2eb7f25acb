use std::collections::BTreeSet;

use serde_json::json;

use super::*;

const GUIDE: &str = include_str!("../../../../docs/problems.md");

#[test]
fn each_code_is_declared_once_and_has_a_sample() {
    let declared: Vec<_> =
        AREAS.iter().flat_map(Area::codes).map(|code| code.code.to_owned()).collect();
    let once: BTreeSet<_> = declared.iter().cloned().collect();
    assert_eq!(declared.len(), once.len(), "{declared:?}");
    let samples: BTreeSet<_> = samples::all().into_iter().map(|sample| sample.code).collect();
    assert_eq!(samples, once);
}

#[test]
fn sentences_can_be_made_anew_and_leave_no_parameter_out() {
    for sample in samples::all() {
        let code = &sample.code;
        assert!(!sample.message.contains('{'), "{code} has an unknown placeholder");
        assert_eq!(samples::english(&sample).as_ref(), Some(&sample.message), "{code}");
        assert_eq!(samples::left_out(&sample, samples::english), [""; 0], "{code}");
    }
}

#[test]
fn the_manual_lists_every_code() {
    for code in AREAS.iter().flat_map(Area::codes) {
        let row = format!("| `{}` | {} | ", code.code, code.severity.as_str());
        assert!(GUIDE.contains(&row), "docs/problems.md lacks {row}; `cargo xtask fix` adds it");
    }
}

#[test]
fn programs_read_code_severity_resource_and_parameters() {
    let problem = ClusterProblem::NodeSilent {
        node: "lb2".to_owned(),
        error: "connection refused".to_owned(),
    };
    let expected = json!({
        "code": "node_silent",
        "severity": "warning",
        "resource": { "kind": "node", "name": "lb2" },
        "parameters": { "node": "lb2", "error": "connection refused" },
        "message": "node lb2 is not responding: connection refused",
    });
    assert_eq!(serde_json::to_value(Diagnostic::from(problem)).unwrap(), expected);
}

#[test]
fn problems_of_newer_nodes_are_kept() {
    let sent = json!({
        "code": "disk_full",
        "severity": "catastrophic",
        "resource": { "kind": "disk", "name": "sda", "bay": 3 },
        "parameters": { "free_bytes": 0 },
        "message": "disk sda is full",
    });
    let kept: Diagnostic = serde_json::from_value(sent).unwrap();
    assert_eq!((kept.code.as_str(), kept.severity), ("disk_full", Severity::Warning));
    assert_eq!((&kept.parameters["free_bytes"], &*kept.message), (&json!(0), "disk sda is full"));
    assert_eq!(samples::english(&kept), None);
    // A known code with facts that are not known yet.
    let mut changed = Diagnostic::from(ClusterProblem::NoLeader {});
    changed.parameters.insert("since_ms".to_owned(), json!(5));
    assert_eq!(changed.read(), Some(ClusterProblem::NoLeader {}));
}

#[test]
fn of_older_nodes_the_text_is_known() {
    let known = [Diagnostic::from(Hindrance::NotAnswering {})];
    assert_eq!(Diagnostic::of_text(&known, "the node is not responding"), known[0]);
    let text_only = Diagnostic::of_text(&known, "it is odd");
    assert_eq!((text_only.code.as_str(), text_only.message.as_str()), (TEXT_ONLY, "it is odd"));
}
