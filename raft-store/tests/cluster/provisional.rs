//! Confirmed commits: changes that are rolled back unless they are confirmed in time.

use ballast_clock::now_ms;

use super::*;

fn provisional(name: &str, at_ms: u64, confirm_within_ms: u64) -> Command {
    let body = CommandBody::ProvisionalEdit {
        edits: vec![edit(name)],
        confirm_within_ms,
        auto_confirm: false,
    };
    Command { at_ms, ..command(body) }
}

async fn proposed(store: &Store, command: Command) -> u64 {
    match store.propose(command).await.unwrap() {
        Outcome::Applied { index, .. } => index,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unconfirmed_change_is_rolled_back_after_the_leader_fails() {
    let mut nodes = cluster().await;
    wait_for("all to know what the others read", || {
        let snapshot = nodes[0].store().snapshot();
        let state = &snapshot.state;
        state.config.nodes.iter().all(|node| state.format_of(node.spec.node_id) == FORMAT)
    })
    .await;
    let leader = wait_for_leader(&nodes).await;
    let other = (leader + 1) % 3;
    let store = nodes[leader].store();
    let kept = proposed(store, provisional("kept", now_ms(), 60_000)).await;
    // The proposer's wall clock does not affect the deadline.
    proposed(store, provisional("gone", 1, 3_000)).await;
    proposed(nodes[other].store(), command(CommandBody::Confirm { change: kept })).await;
    assert!(has(nodes[other].store(), "kept"));
    nodes[leader].stop().await;
    wait_for("the change is undone", || !has(nodes[other].store(), "gone")).await;
    assert!(has(nodes[other].store(), "kept"));
    let state = nodes[other].store().snapshot().state.clone();
    assert!(state.cluster.provisional.is_empty());
    assert!(state.cluster.undone[0].undone_by.starts_with("node/"), "{:?}", state.cluster.undone);
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn change_that_expires_while_all_nodes_are_down_is_rolled_back_at_startup() {
    let mut node = first_node().await;
    let hour_ms = 60 * 60 * 1_000;
    let change = proposed(node.store(), provisional("gone", 1, hour_ms)).await;
    wait_for("the node counts", || node.store().confirmable_for(change).is_some()).await;
    let left = node.store().confirmable_for(change).unwrap();
    assert!(left > Duration::from_secs(30 * 60), "it counts from when it saw the change: {left:?}");
    node.stop().await;
    node.start().await;
    wait_for("the change is back", || node.store().snapshot().index >= change).await;
    wait_for("it is undone", || !has(node.store(), "gone")).await;
    node.stop().await;
}
