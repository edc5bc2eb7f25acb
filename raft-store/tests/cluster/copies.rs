//! Copies of a node's state directory that are started beside the node.

use ballast_raft_store::StoreFailure;

use super::*;

/// What a restored machine has: the state directory as it was, and an address of its own.
fn copy_of(node: &Node) -> (TempDir, SocketAddr) {
    let directory = TempDir::new().unwrap();
    let from = node.directory.path().join(".");
    let copied =
        std::process::Command::new("cp").arg("-a").arg(from).arg(directory.path()).status();
    assert!(copied.unwrap().success());
    (directory, listen().1)
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_beside_its_original_does_not_start_and_status_names_it() {
    let mut nodes = cluster().await;
    applied(nodes[0].store(), "before").await;
    let leader = wait_for_leader(&nodes).await;
    for (at, node) in [leader, (leader + 1) % 3].into_iter().enumerate() {
        nodes[node].stop().await;
        let (directory, address) = copy_of(&nodes[node]);
        nodes[node].start().await;
        let refused = open(directory.path(), address).await.err().expect("it is a copy");
        assert!(matches!(refused, OpenError::Copy(_)), "{refused:?}");
        assert!(refused.to_string().contains(&nodes[node].address.to_string()), "{refused}");
        let copies = nodes[node].store().status().copies;
        assert_eq!(copies[0].node_id, nodes[node].store().node_id());
        applied(nodes[node].store(), &format!("after-{at}")).await;
    }
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_in_place_of_its_original_stops_when_that_comes_back() {
    let mut nodes = cluster().await;
    applied(nodes[0].store(), "before").await;
    let away = wait_for_leader(&nodes).await;
    let other = nodes[(away + 1) % 3].store().clone();
    nodes[away].stop().await;
    let (directory, address) = copy_of(&nodes[away]);
    let copy = open(directory.path(), address).await.unwrap();
    nodes[away].start().await;
    let why = timeout(PATIENCE, copy.failed()).await.unwrap();
    assert!(matches!(why, StoreFailure::Copy(_)), "{why:?}");
    let refused = copy.propose(put("two-owners")).await;
    assert_eq!(refused, Err(ProposeError::Stopped));
    // The others hear the node, and refuse its copy.
    applied(nodes[away].store(), "by-the-node").await;
    assert_eq!(echo(&nodes[away], other.node_id()).await, "hello");
    // The copy is reported once it has used up the connections that it opened before the node came back.
    let reported = async {
        loop {
            let call = copy.peers().call::<_, String>(other.node_id(), "echo", &"hello", PATIENCE);
            let called = call.await;
            assert!(matches!(called, Err(PeerError::Refused { status: 403, .. })), "{called:?}");
            if other.status().copies.len() == 1 {
                break;
            }
        }
    };
    timeout(PATIENCE, reported).await.unwrap();
    copy.shutdown().await;
    stop_all(nodes).await;
}

/// What it has may be older than what it acknowledged.
#[tokio::test(flavor = "multi_thread")]
async fn leader_that_starts_again_leads_only_once_it_is_elected_anew() {
    let mut node = first_node().await;
    applied(node.store(), "before").await;
    for _ in 0..2 {
        let term = node.store().status().term;
        node.stop().await;
        node.start().await;
        applied(node.store(), "after").await;
        assert!(node.store().status().term > term);
    }
    node.stop().await;
}
