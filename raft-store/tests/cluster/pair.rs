//! Two nodes, and one: member changes without a quorum, continuing alone, rejoining, and damage without a majority.

use ballast_model::{
    AdminState, MemberSpec, MemberState, PoolSpec, Role, TokenSpec, TrafficGroupSpec,
};
use ballast_raft_store::recovery::{RecoveryError, StoppedNode};
use ballast_raft_store::{IdentityError, StoreFailure};

use super::*;

const MEMBERS: [&str; 3] = ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"];

/// Nodes `a` and `b` with a pool, and a traffic group that prefers `b`.
async fn pair() -> Vec<Node> {
    let a = first_node().await;
    let b = joined_node(&a, "b", NodeRole::Traffic).await;
    wait_for("two voters", || [&a, &b].iter().all(|it| it.store().status().voters.len() == 2))
        .await;
    let members = MEMBERS.map(|member| MemberSpec::new(member.parse().unwrap())).to_vec();
    let pool = Draft::new("web", PoolSpec { members, ..PoolSpec::default() });
    let mut group = TrafficGroupSpec::new(51, [[10, 0, 0, 100].into()]);
    group.nodes = vec!["b".to_owned(), "a".to_owned()];
    let mut node = a.store().snapshot().state.config.nodes.get("b").unwrap().to_draft();
    node.spec.capacity = 7;
    let drafts = [
        AnyDraft::Pool(pool),
        AnyDraft::TrafficGroup(Draft::new("blue", group)),
        AnyDraft::Node(node),
    ];
    let edits = drafts.map(|draft| Edit::put(draft, "uid")).to_vec();
    let outcome = a.store().propose(command(CommandBody::Edit { edits })).await.unwrap();
    assert!(matches!(outcome, Outcome::Applied { .. }), "{outcome:?}");
    b.store().read_barrier().await.unwrap();
    vec![a, b]
}

async fn set_locally(store: &Store, member: usize, admin_state: AdminState) {
    assert!(store.changes_members_locally().await.unwrap());
    let state = MemberState { admin_state, drain_until_ms: None };
    let edits = vec![Edit::set_member("web", MEMBERS[member], state)];
    let origin = Origin { actor: format!("operator-{}", store.node_name()), ..Origin::default() };
    store.set_member_locally(&Command::new(origin, 1, CommandBody::Edit { edits })).await.unwrap();
}

fn states(store: &Store) -> Vec<AdminState> {
    let snapshot = store.snapshot();
    let members = snapshot.state.config.pools.get("web").map(|pool| &pool.spec.members);
    members.into_iter().flatten().map(|member| member.admin_state).collect()
}

async fn actors(store: &Store, action: &str) -> Vec<String> {
    let history = store.history().await;
    let records = history.records().filter(|record| record.action == action);
    records.map(|record| record.origin.actor.clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn member_changes_of_both_sides_survive_restarts_and_merge() {
    use AdminState::{Disabled, Draining, Enabled, ForcedOffline};
    let mut nodes = pair().await;
    assert!(!nodes[0].store().changes_members_locally().await.unwrap());
    nodes[1].stop().await;
    set_locally(nodes[0].store(), 0, Disabled).await;
    set_locally(nodes[0].store(), 1, Draining).await;
    set_locally(nodes[0].store(), 2, ForcedOffline).await;
    set_locally(nodes[0].store(), 2, Enabled).await;
    nodes[0].stop().await;
    nodes[0].start().await;
    assert_eq!(states(nodes[0].store()), [Disabled, Draining, Enabled]);
    assert_eq!(nodes[0].store().status().pending_members.len(), 2);
    nodes[0].stop().await;
    nodes[1].start().await;
    set_locally(nodes[1].store(), 0, ForcedOffline).await;

    nodes[0].start().await;
    for node in &nodes {
        wait_for("the merge", || node.store().status().pending_members.is_empty()).await;
    }
    for node in &nodes {
        node.store().read_barrier().await.unwrap();
        assert_eq!(states(node.store()), [ForcedOffline, Draining, Enabled]);
    }
    let actors = actors(nodes[0].store(), "set_member_state").await;
    assert!(
        ["operator-a", "operator-b"].iter().all(|it| actors.contains(&it.to_string())),
        "{actors:?}"
    );
    assert_eq!(actors.len(), 5, "superseded and overruled changes are recorded too");
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_made_after_its_token_was_deleted_is_recorded_but_not_merged() {
    use AdminState::{Disabled, Enabled, ForcedOffline};
    let mut nodes = pair().await;
    nodes.push(joined_node(&nodes[0], "c", NodeRole::Witness).await);
    wait_for("three voters", || nodes.iter().all(|it| it.store().status().voters.len() == 3)).await;
    let commit = async |store: &Store, at_ms: u64, edit| {
        let idempotency = IdempotencyKey { key: at_ms.to_string(), fingerprint: String::new() };
        let mut command = Command::new(origin(), at_ms, CommandBody::Edit { edits: vec![edit] });
        command.idempotency = Some(idempotency);
        let outcome = store.propose(command).await.unwrap();
        assert!(!matches!(outcome, Outcome::Rejected { .. }), "{outcome:?}");
    };
    let secret_hash = Some("ab".repeat(32));
    let token = TokenSpec { role: Role::Operator, secret_hash, ..TokenSpec::default() };
    commit(nodes[1].store(), 1, Edit::put(AnyDraft::Token(Draft::new("ci", token)), "ci")).await;
    nodes[1].stop().await;
    commit(nodes[0].store(), 100, Edit::delete(Kind::Token, "ci")).await;
    nodes[0].stop().await;
    nodes[2].stop().await;

    nodes[1].start().await;
    for (at_ms, member, admin_state) in
        [(50, 0, Disabled), (150, 0, Enabled), (160, 1, ForcedOffline)]
    {
        let state = MemberState { admin_state, drain_until_ms: None };
        let edits = vec![Edit::set_member("web", MEMBERS[member], state)];
        let origin = Origin { actor: "token/ci".to_owned(), ..Origin::default() };
        let command = Command::new(origin, at_ms, CommandBody::Edit { edits });
        nodes[1].store().set_member_locally(&command).await.unwrap();
    }
    nodes[0].start().await;
    nodes[2].start().await;
    wait_for("the merge", || !nodes[1].store().has_pending_changes()).await;
    assert_eq!(states(nodes[1].store()), [Disabled, Enabled, Enabled]);
    let history = nodes[1].store().history().await;
    let notes = history.records().filter_map(|record| record.note.as_ref());
    assert_eq!(notes.filter(|note| note.ends_with("had been revoked")).count(), 2);
    stop_all(nodes).await;
}

async fn continues_alone_and_takes_the_peer_back(is_leader: bool) {
    let mut nodes = pair().await;
    let leader = wait_for_leader(&nodes).await;
    let (survivor, lost) = if is_leader { (leader, 1 - leader) } else { (1 - leader, leader) };
    let (store, name) = (nodes[survivor].store().clone(), ["a", "b"][lost]);
    let refused = store.continue_alone(origin(), None).await;
    assert!(matches!(&refused, Err(RecoveryError::PeerAlive(peer)) if peer == name), "{refused:?}");
    let (state_dir, peer) =
        (nodes[lost].directory.path().to_owned(), nodes[survivor].address.to_string());
    let options = join_options(name, nodes[lost].address);
    nodes[lost].stop().await;
    let early = identity::rejoin(&state_dir, &peer, &options).await;
    assert!(early.is_err() && identity::load(&state_dir).is_ok(), "a member keeps its store");

    set_locally(&store, 0, AdminState::Draining).await;
    let dropped = store.continue_alone(origin(), None).await.unwrap();
    assert_eq!(
        (dropped.nodes, dropped.traffic_groups),
        (vec![name.to_owned()], vec!["blue".to_owned()])
    );
    assert_eq!(store.status().pending_members, []);
    assert_eq!(actors(&store, "go_on_alone").await, ["test"]);
    assert_eq!(actors(&store, "set_member_state").await.len(), 1);
    store.history().await.verify().unwrap();
    applied(&store, "alone").await;
    drop(store);
    nodes[survivor].stop().await;
    nodes[survivor].start().await;
    applied(nodes[survivor].store(), "restarted").await;

    nodes[lost].start().await;
    assert_eq!(
        timeout(PATIENCE, nodes[lost].store().failed()).await.unwrap(),
        StoreFailure::Dropped
    );
    assert!(!nodes[lost].store().confirm_membership().await);
    nodes[lost].stop().await;
    let again = open(&state_dir, nodes[lost].address).await.err();
    assert!(matches!(again, Some(OpenError::Dropped)), "{again:?}");
    assert_eq!(identity::peer_addresses(&state_dir), std::slice::from_ref(&peer));
    let stored = ballast_raft_store::recovery::stored_peer_addresses(&state_dir).await.unwrap();
    assert_eq!(stored, std::slice::from_ref(&peer));
    identity::rejoin(&state_dir, &peer, &options).await.unwrap();
    nodes[lost].start().await;
    let back = nodes[lost].store();
    wait_for("it votes", || back.status().voters.len() == 2 && has(back, "restarted")).await;
    back.read_barrier().await.unwrap();
    let state = &back.snapshot().state;
    assert_eq!(state.config.traffic_groups.get("blue").unwrap().spec.nodes, ["b", "a"]);
    assert_eq!(state.config.nodes.get("b").unwrap().spec.capacity, 7);
    assert_eq!((states(back)[0], state.cluster.dropped.len()), (AdminState::Draining, 0));
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_continues_alone_and_its_peer_gets_its_place_back() {
    continues_alone_and_takes_the_peer_back(true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_continues_alone_and_its_peer_gets_its_place_back() {
    continues_alone_and_takes_the_peer_back(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_in_a_pair_names_steps_that_work() {
    let mut nodes = pair().await;
    let (state_dir, peer) = (nodes[1].directory.path().to_owned(), nodes[0].address.to_string());
    let options = join_options("b", nodes[1].address);
    nodes[1].stop().await;
    std::fs::write(state_dir.join("store/db"), "").unwrap();
    let advice = open(&state_dir, nodes[1].address).await.err().unwrap().to_string();
    assert!(
        advice.contains("continue-alone` on a") && advice.contains("ballastd rejoin"),
        "{advice}"
    );
    let early = identity::rejoin(&state_dir, &peer, &options).await.unwrap_err().to_string();
    assert!(early.contains("continue-alone"), "{early}");

    nodes[0].store().continue_alone(origin(), None).await.unwrap();
    identity::rejoin(&state_dir, &peer, &options).await.unwrap();
    nodes[1].start().await;
    wait_for("two voters", || nodes[0].store().status().voters.len() == 2).await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_continues_with_what_is_readable() {
    // Before its first snapshot, and after.
    for count in [5, 60] {
        let mut node = first_node().await;
        for number in 0..count {
            applied(node.store(), &format!("m{number}")).await;
        }
        applied(node.store(), "last").await;
        node.stop().await;
        let database = node.directory.path().join("store/db");
        let mut bytes = std::fs::read(&database).unwrap();
        let found = bytes.windows(8).enumerate().filter(|(_, bytes)| *bytes == b"uid-last");
        for at in found.map(|(at, _)| at).collect::<Vec<_>>() {
            bytes[at] ^= 1;
        }
        std::fs::write(&database, bytes).unwrap();
        let advice = open(node.directory.path(), node.address).await.err().unwrap().to_string();
        assert!(advice.contains("only node") && advice.contains("backup"), "{advice}");

        let stopped = StoppedNode::open(node.directory.path()).await.unwrap();
        assert!(stopped.is_salvaged());
        stopped.go_on_alone().unwrap();
        node.start().await;
        applied(node.store(), "after").await;
        assert!((0..count).all(|number| has(node.store(), &format!("m{number}"))));
        assert!(!has(node.store(), "last"));
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_advertised_address_is_refused_or_can_be_corrected() {
    let a = first_node().await;
    let token = a.store().create_join_token(NodeRole::Traffic, origin(), None).await.unwrap();
    let (directory, peer) = (TempDir::new().unwrap(), a.address.to_string());
    // It accepts connections, and is not the new node.
    let (_other, wrong) = listen();
    let (_, address) = listen();
    let options = JoinOptions { listen: Some(address), ..join_options("b", wrong) };
    let refused = identity::join(directory.path(), &token.text, &peer, &options).await;
    let Err(IdentityError::Refused { why, .. }) = refused else { panic!("{refused:?}") };
    assert!(why.contains("cluster.advertise"), "{why}");

    // Without the check, as through a peer of an older version. The token is still valid.
    identity::join(directory.path(), &token.text, &peer, &join_options("b", wrong)).await.unwrap();
    let mut b = Node { directory, address, store: None };
    b.start().await;
    b.store().announce_addresses(&address.to_string(), Vec::new());
    wait_for("two voters", || b.store().status().voters.len() == 2).await;
    stop_all(vec![a, b]).await;
}
