//! Disk usage of a store.

use super::*;

/// Resources per change. Each has a description of almost the maximum length, for a total of about 1 MB.
const LARGE_COUNT: usize = 256;
/// Number of large changes: enough bytes to trigger a snapshot by size, but too few entries to trigger one by count.
const CHANGE_COUNT: usize = 24;

#[tokio::test(flavor = "multi_thread")]
async fn a_few_large_changes_trigger_a_snapshot() {
    let node = first_node().await;
    let snapshots = node.directory.path().join("store/snapshots");
    let snapshot_count = || std::fs::read_dir(&snapshots).unwrap().count();
    assert_eq!(snapshot_count(), 0, "there are few entries yet");
    for number in 0..CHANGE_COUNT {
        let letter = char::from(b'a' + u8::try_from(number).unwrap());
        let edits = (0..LARGE_COUNT).map(|at| {
            let spec: MonitorSpec = serde_json::from_value(json!({"type": "tcp"})).unwrap();
            let draft = Draft::new(format!("m{at}"), spec);
            let draft = draft.described(letter.to_string().repeat(4_000));
            Edit::put(AnyDraft::Monitor(draft), format!("uid-{at}"))
        });
        let body = CommandBody::Edit { edits: edits.collect() };
        let outcome = node.store().propose(command(body)).await.unwrap();
        assert!(matches!(outcome, Outcome::Applied { .. }), "{outcome:?}");
    }
    assert!(node.store().snapshot().index < 40, "the number of entries makes one too");
    wait_for("a snapshot", || snapshot_count() > 0).await;
    stop_all(vec![node]).await;
}
