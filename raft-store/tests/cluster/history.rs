//! The history is identical on all nodes, whether they got it from the log or from a snapshot.

use ballast_model::EditAction;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn every_node_has_the_same_history_after_a_change_of_leader_and_a_snapshot() {
    let mut nodes = cluster().await;
    let then = applied(nodes[0].store(), "kept").await;
    let old = wait_for_leader(&nodes).await;
    nodes[old].stop().await;
    let new = wait_for_leader(&nodes).await;
    // Write more entries than the log retains.
    for number in 0..60 {
        applied(nodes[new].store(), &format!("m{number}")).await;
    }
    nodes[old].start().await;
    let newcomer = joined_node(&nodes[new], "d", NodeRole::Traffic).await;
    nodes.push(newcomer);
    let edits = vec![Edit::delete(Kind::Monitor, "kept")];
    nodes[new].store().propose(command(CommandBody::Edit { edits })).await.unwrap();

    let until = nodes[new].store().read_barrier().await.unwrap();
    let heads = |node: &Node| node.store().read_history().heads(until);
    let is_same = || nodes.iter().all(|node| heads(node) == heads(&nodes[new]));
    wait_for("all have the same history", is_same).await;
    assert!(heads(&nodes[new]).index > then);
    for node in &nodes {
        let id = node.store().node_id();
        let finding = nodes[new].store().audit(id, until).await.unwrap();
        assert_eq!(finding.node.fault, None);
        assert_eq!(finding.node.heads, Some(heads(&nodes[new])));
        assert!(finding.hashes.contains_key(&then), "also what was there before the node");
        let now = node.store().snapshot();
        let back = node.store().read_history().edits_back_to(&now, then, None).unwrap();
        let made = back.iter().find(|edit| edit.name == "kept").unwrap();
        assert!(matches!(made.action, EditAction::Put { .. }));
        assert_eq!(back.len(), 61, "the others were made later");
    }
    stop_all(nodes).await;
}
