//! Who takes part: nodes that are removed, that move, and that are left alone.

use std::sync::Arc;

use ballast_model::Snapshot;
use ballast_raft_store::recovery::{RecoveryError, StoppedNode};
use ballast_raft_store::{IdentityError, StoreFailure, TokenError};

use super::*;

async fn removal(nodes: &[Node], name: &str) -> Result<Outcome, ProposeError> {
    let running = nodes.iter().find(|node| node.store.is_some()).expect("a node runs");
    running.store().remove_node(name, origin()).await
}

/// It was removed where the other had died less than three seconds ago, and nothing could ever be decided
/// again.
#[tokio::test(flavor = "multi_thread")]
async fn node_that_is_needed_is_not_removed_right_after_another_has_died() {
    let mut nodes = cluster().await;
    let leader = wait_for_leader(&nodes).await;
    let (dying, needed) = ((leader + 1) % 3, (leader + 2) % 3);
    let name = |at: usize| ["a", "b", "c"][at];
    nodes[dying].stop().await;
    match removal(&nodes, name(needed)).await {
        Err(ProposeError::QuorumAtRisk { why }) => {
            assert!(why.text.contains(&format!("but {} cannot be reached", name(dying))), "{why}");
        }
        other => panic!("{other:?}"),
    }
    let outcome = removal(&nodes, name(dying)).await;
    assert!(matches!(outcome, Ok(Outcome::Applied { .. })), "{outcome:?}");
    wait_for("two voters", || nodes[leader].store().status().voters.len() == 2).await;
    let outcome = removal(&nodes, name(needed)).await;
    assert!(matches!(outcome, Ok(Outcome::Applied { .. })), "{outcome:?}");
    wait_for("one voter", || nodes[leader].store().status().voters.len() == 1).await;
    applied(nodes[leader].store(), "m").await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sole_survivor_goes_on_and_the_lost_can_only_join_anew() {
    let mut nodes = cluster().await;
    applied(nodes[0].store(), "m").await;
    wait_for("b has it", || has(nodes[1].store(), "m")).await;
    let running = StoppedNode::open(nodes[1].directory.path()).await.err();
    assert!(matches!(running, Some(RecoveryError::Storage(_))), "{running:?}");
    for node in &mut nodes {
        node.stop().await;
    }
    let stopped = StoppedNode::open(nodes[1].directory.path()).await.unwrap();
    let index = stopped.snapshot().index;
    assert_eq!(stopped.go_on_alone().unwrap().nodes, ["a", "c"]);

    nodes[1].start().await;
    assert!(applied(nodes[1].store(), "n").await > index);
    assert!(has(nodes[1].store(), "m"));
    assert_eq!(nodes[1].store().status().voters, [nodes[1].store().node_id()]);
    let again = {
        nodes[1].stop().await;
        StoppedNode::open(nodes[1].directory.path()).await.err()
    };
    assert!(matches!(again, Some(RecoveryError::Alone(_))), "{again:?}");
    nodes[1].start().await;

    // Both are back, and would be a majority of the cluster that was.
    nodes[0].start().await;
    nodes[2].start().await;
    for lost in [0, 2] {
        let why = timeout(PATIENCE, nodes[lost].store().failed()).await.unwrap();
        assert_eq!(why, StoreFailure::Dropped);
        nodes[lost].stop().await;
    }
    let a = joined_node(&nodes[1], "a", NodeRole::Traffic).await;
    let c = joined_node(&nodes[1], "c", NodeRole::Witness).await;
    wait_for("three voters", || nodes[1].store().status().voters.len() == 3).await;
    applied(a.store(), "o").await;
    wait_for("all have it", || [&a, &c].iter().all(|node| has(node.store(), "o"))).await;
    assert!(has(c.store(), "m"));
    nodes.extend([a, c]);
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_node_is_out_for_good() {
    let mut nodes = cluster().await;
    let id = nodes[2].store().node_id();
    let outcome = nodes[0].store().remove_node("c", origin()).await.unwrap();
    assert!(matches!(outcome, Outcome::Applied { .. }));
    wait_for("two voters", || nodes[0].store().status().voters.len() == 2).await;
    let why = timeout(PATIENCE, nodes[2].store().failed()).await.unwrap();
    assert_eq!(why, StoreFailure::Removed);
    // Its certificate is refused from now on.
    let refused = nodes[2]
        .store()
        .peers()
        .call::<_, String>(nodes[0].store().node_id(), "echo", &"hello", PATIENCE)
        .await;
    assert!(matches!(refused, Err(PeerError::Refused { status: 403, .. })), "{refused:?}");
    let term = nodes[0].store().status().term;
    nodes[2].stop().await;
    let again = open(nodes[2].directory.path(), nodes[2].address).await.err();
    assert!(matches!(again, Some(OpenError::Removed)), "{again:?}");
    // Even if it comes back without knowing that, its campaigns disturb nobody.
    std::fs::remove_file(nodes[2].directory.path().join("identity/removed.json")).unwrap();
    nodes[2].start().await;
    timeout(PATIENCE, nodes[2].store().failed()).await.unwrap();
    assert_eq!(nodes[0].store().status().term, term);
    applied(nodes[1].store(), "m").await;
    // Another takes its place, under another number.
    let d = joined_node(&nodes[0], "c", NodeRole::Witness).await;
    assert_ne!(d.store().node_id(), id);
    wait_for("three voters", || nodes[0].store().status().voters.len() == 3).await;
    nodes.push(d);
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_can_be_removed() {
    let nodes = cluster().await;
    let old = wait_for_leader(&nodes).await;
    let name = nodes[old].store().node_name().to_owned();
    nodes[old].store().remove_node(&name, origin()).await.unwrap();
    let others: Vec<&Node> =
        nodes.iter().enumerate().filter(|(at, _)| *at != old).map(|(_, node)| node).collect();
    wait_for("the others go on", || {
        others.iter().any(|node| {
            let status = node.store().status();
            status.state == "leader" && status.has_quorum && status.voters.len() == 2
        })
    })
    .await;
    applied(others[0].store(), "m").await;
    stop_all(nodes).await;
}

/// The others went on asking at the old address, and the node that nobody reached took the lead.
#[tokio::test(flavor = "multi_thread")]
async fn node_that_comes_back_with_another_address_is_found_there() {
    let mut nodes = cluster().await;
    let moving = (wait_for_leader(&nodes).await + 1) % 3;
    let node_id = nodes[moving].store().node_id();
    nodes[moving].stop().await;
    let (listener, address) = listen();
    drop(listener);
    nodes[moving].address = address;
    nodes[moving].start().await;
    nodes[moving].store().announce_addresses(&address.to_string(), Vec::new());
    for node in &nodes {
        let knows = |snapshot: &Arc<Snapshot>| {
            let mut nodes = snapshot.state.config.nodes.iter();
            nodes.any(|node| {
                node.spec.node_id == node_id && node.spec.cluster_address == address.to_string()
            })
        };
        timeout(PATIENCE, node.store().watch().wait_for(knows)).await.unwrap().unwrap();
    }
    applied(nodes[moving].store(), "m").await;
    for node in &nodes {
        wait_for("all have it", || has(node.store(), "m")).await;
        if node.store().node_id() != node_id {
            assert_eq!(echo(node, node_id).await, "hello");
        }
    }
    stop_all(nodes).await;
}

/// It wrote to the others over its own connections, and nobody could hand it a change.
#[tokio::test(flavor = "multi_thread")]
async fn node_that_can_not_be_reached_does_not_take_the_lead() {
    let mut nodes = cluster().await;
    let leader = wait_for_leader(&nodes).await;
    let (cut_off, other) = ((leader + 1) % 3, (leader + 2) % 3);
    nodes[cut_off].stop().await;
    let (listener, address) = listen();
    drop(listener);
    // The others go on asking at the old address.
    nodes[cut_off].address = address;
    nodes[cut_off].start().await;
    let campaigns =
        || nodes[cut_off].store().status().term > nodes[leader].store().status().term + 2;
    wait_for("it stands for election", campaigns).await;
    applied(nodes[other].store(), "m").await;
    let leads = nodes[other].store().status().leader_id;
    assert_ne!(leads, Some(nodes[cut_off].store().node_id()));
    stop_all(nodes).await;
}

/// It cost a removal, another name, and edits of everything that named the old one.
#[tokio::test(flavor = "multi_thread")]
async fn new_node_takes_the_place_of_a_dead_one_which_is_barred() {
    let mut nodes = cluster().await;
    let alive = nodes[0].store().create_replacement_token("b", origin(), None).await.err();
    assert!(matches!(alive, Some(TokenError::Alive { .. })), "{alive:?}");
    let dead = nodes[1].store().node_id();
    nodes[1].stop().await;
    wait_for_leader(&nodes).await;

    let token = nodes[0].store().create_replacement_token("b", origin(), None).await.unwrap();
    let directory = TempDir::new().unwrap();
    let (listener, address) = listen();
    let peer = nodes[0].address.to_string();
    let misnamed = join_options("d", address);
    let refused = identity::join(directory.path(), &token.text, &peer, &misnamed).await;
    assert!(matches!(refused, Err(IdentityError::Refused { .. })), "{refused:?}");
    let options = join_options("b", address);
    identity::join(directory.path(), &token.text, &peer, &options).await.unwrap();
    drop(listener);
    let store = open(directory.path(), address).await.unwrap();
    let successor = Node { directory, address, store: Some(store) };
    wait_for("it votes, and the dead one does not", || {
        let voters = nodes[0].store().status().voters;
        voters.len() == 3
            && voters.contains(&successor.store().node_id())
            && !voters.contains(&dead)
    })
    .await;
    applied(successor.store(), "m").await;

    nodes[1].start().await;
    let why = timeout(PATIENCE, nodes[1].store().failed()).await.unwrap();
    assert_eq!(why, StoreFailure::Removed);
    nodes.push(successor);
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_ends_when_its_role_changes_and_knows_it_from_its_next_start_on() {
    let mut nodes = cluster().await;
    let body = CommandBody::SetNodeRole { name: "b".to_owned(), role: NodeRole::Witness };
    let outcome = nodes[0].store().propose(command(body)).await.unwrap();
    assert!(matches!(outcome, Outcome::Applied { .. }), "{outcome:?}");
    let why = timeout(PATIENCE, nodes[1].store().failed()).await.unwrap();
    assert_eq!(why, StoreFailure::Reassigned(NodeRole::Witness));
    nodes[1].stop().await;
    nodes[1].start().await;
    assert_eq!(nodes[1].store().identity().role(), NodeRole::Witness);
    applied(nodes[1].store(), "m").await;
    let again = timeout(Duration::ZERO, nodes[1].store().failed()).await;
    assert!(again.is_err(), "{again:?}");
    stop_all(nodes).await;
}

/// Whoever had stolen a node could read and pretend to be everything for good.
#[tokio::test(flavor = "multi_thread")]
async fn keys_change_while_nodes_restart_and_a_stolen_one_is_left_behind() {
    let mut nodes = cluster().await;
    let stolen = nodes.pop().unwrap();
    nodes[0].store().remove_node("c", origin()).await.unwrap();
    wait_for("two voters", || nodes[0].store().status().voters.len() == 2).await;
    let before = nodes[0].store().keys().seal(b"before");
    nodes[0].store().change_keys(origin()).await.unwrap();
    for _step in ["know", "use", "forget"] {
        for node in &mut nodes {
            let why = timeout(PATIENCE, node.store().failed()).await.unwrap();
            assert_eq!(why, StoreFailure::Rekeyed);
            node.stop().await;
            node.start().await;
        }
    }
    let is_over = |node: &Node| node.store().snapshot().state.cluster.key_change.is_none();
    wait_for("the end of the change", || nodes.iter().all(is_over)).await;
    applied(nodes[1].store(), "m").await;

    let after = nodes[0].store().keys().seal(b"after");
    assert_eq!(nodes[1].store().keys().open(&after).unwrap(), b"after");
    assert_eq!(nodes[1].store().keys().open(&before).unwrap(), b"before", "as in the history");
    assert!(stolen.store().keys().open(&after).is_err());
    let authority = nodes[0].store().snapshot().state.cluster.ca_certificate_pem.clone();
    let on_disk = nodes[0].directory.path().join("identity/ca.pem");
    assert_eq!(std::fs::read_to_string(on_disk).unwrap(), authority, "for programs beside it");
    let pretends = stolen.store().peers();
    let refused =
        pretends.call::<_, String>(nodes[0].store().node_id(), "echo", &"hello", PATIENCE).await;
    assert!(refused.is_err(), "{refused:?}");

    // Who joins now has all keys from the start.
    let joined = joined_node(&nodes[0], "d", NodeRole::Traffic).await;
    assert_eq!(joined.store().keys().open(&after).unwrap(), b"after");
    assert_eq!(joined.store().keys().open(&before).unwrap(), b"before");
    wait_for("three voters", || nodes[0].store().status().voters.len() == 3).await;
    nodes.extend([stolen, joined]);
    stop_all(nodes).await;
}
