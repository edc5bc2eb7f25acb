use serde_json::json;

use super::*;
use crate::tracker::tests::{Harness, warning};

fn notifier(scope: &[&str]) -> Resource<NotifierSpec> {
    let spec = json!({ "webhook": {}, "scope": scope });
    let stored = json!({
        "name": "ops", "uid": "u", "revision": 1, "created_at_ms": 0, "updated_at_ms": 0, "spec": spec,
    });
    serde_json::from_value(stored).unwrap()
}

/// Has a node send for two minutes while the status lists problems of `sites`. Returns its messages.
fn send(ledger: &mut Ledger, node_id: u64, sites: &[&str]) -> Vec<String> {
    let mut harness = Harness::new(json!({}));
    harness.run(ledger.clock_ms / 1_000);
    harness.tracker = ledger.tracker(&notifier(&[])).clone();
    harness.seen.problems = sites.iter().copied().map(warning).collect();
    let messages = harness.run(120);
    *ledger.tracker(&notifier(&[])) = harness.tracker;
    ledger.clock_ms += 120_000;
    ledger.mark_changed(node_id, 0);
    messages
}

fn copy(ledger: &Ledger) -> Ledger {
    serde_json::from_slice(&serde_json::to_vec(ledger).unwrap()).unwrap()
}

#[test]
fn a_new_sender_sends_the_recovery_and_repeats_nothing() {
    let (mut first, mut second) = (Ledger::default(), Ledger::default());
    assert_eq!(send(&mut first, 1, &["a", "b"]), ["Problem a, Problem b"]);
    second.merge(copy(&first));
    assert_eq!(send(&mut second, 2, &["b"]), ["Recovery a"]);

    // The first node returns with its old file.
    second.merge(copy(&first));
    first.merge(copy(&second));
    assert_eq!(send(&mut first, 1, &["b"]), [""; 0]);
}

#[test]
fn after_a_partition_the_problems_of_both_sides_get_their_recoveries() {
    let (mut first, mut second) = (Ledger::default(), Ledger::default());
    assert_eq!(send(&mut first, 1, &["a", "both"]), ["Problem a, Problem both"]);
    assert_eq!(send(&mut second, 2, &["b", "both"]), ["Problem b, Problem both"]);
    first.merge(copy(&second));
    assert!(first.version.includes(&second.version));
    assert_eq!(send(&mut first, 1, &["both"]), ["Recovery a, Recovery b"]);
}

#[test]
fn a_notifier_with_a_new_scope_knows_nothing_of_earlier_problems() {
    let mut ledger = Ledger::default();
    send(&mut ledger, 1, &["a"]);
    assert!(ledger.tracker(&notifier(&[])).is_active());
    assert!(!ledger.tracker(&notifier(&["team=web"])).is_active());
}
