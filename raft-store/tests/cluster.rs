//! Whole stores in one process, over real mTLS on ports of the system's choice.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::routing::post;
use axum::{Json, Router};
use ballast_model::format::FORMAT;
use ballast_model::{
    AnyDraft, Command, CommandBody, Draft, Edit, IdempotencyKey, JwtProviderSpec, Kind,
    MonitorSpec, NodeRole, Origin, Outcome, Precondition, Rejection,
};
use ballast_raft_store::identity::{self, InitOptions, JoinOptions};
use ballast_raft_store::{
    Listen, OpenError, PeerError, ProposeError, SnapshotPolicy, Store, StoreConfig,
};
use futures_util::future::join_all;
use serde_json::json;
use tempfile::TempDir;
use tokio::time::{Instant, interval, timeout};

#[path = "cluster/copies.rs"]
mod copies;
#[path = "cluster/damage.rs"]
mod damage;
#[path = "cluster/disk_usage.rs"]
mod disk_usage;
#[path = "cluster/history.rs"]
mod history;
#[path = "cluster/joining.rs"]
mod joining;
#[path = "cluster/membership.rs"]
mod membership;
#[path = "cluster/pair.rs"]
mod pair;
#[path = "cluster/provisional.rs"]
mod provisional;

/// Long enough for a loaded machine; nothing waits for it where all is well.
const PATIENCE: Duration = Duration::from_secs(60);

/// How often a condition is looked at.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

struct Node {
    directory: TempDir,
    address: SocketAddr,
    store: Option<Store>,
}

impl Node {
    fn store(&self) -> &Store {
        self.store.as_ref().expect("the node runs")
    }

    async fn stop(&mut self) {
        self.store.take().expect("the node runs").shutdown().await;
    }

    async fn start(&mut self) {
        self.store = Some(open(self.directory.path(), self.address).await.unwrap());
    }
}

fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

fn peer_routes() -> Router {
    Router::new().route("/echo", post(|Json(text): Json<String>| async move { Json(text) }))
}

async fn open(state_dir: &Path, address: SocketAddr) -> Result<Store, OpenError> {
    // Just closed, the port may be taken for a moment yet.
    let deadline = Instant::now() + PATIENCE;
    let mut looks = interval(LOOK_INTERVAL);
    loop {
        looks.tick().await;
        let config = StoreConfig {
            identity: identity::load(state_dir)?,
            state_dir: state_dir.to_owned(),
            listen: Listen::Address(address),
            snapshots: SnapshotPolicy { every_count: 40, keep_count: 10 },
        };
        match Store::open(config, peer_routes()).await {
            Err(OpenError::Listen { .. }) if Instant::now() < deadline => {}
            other => return other,
        }
    }
}

async fn first_node() -> Node {
    let directory = TempDir::new().unwrap();
    let (listener, address) = listen();
    let options = InitOptions {
        cluster_name: "edge".to_owned(),
        node_name: "a".to_owned(),
        role: NodeRole::Traffic,
        cluster_address: address.to_string(),
        api_addresses: Vec::new(),
        admin_password: None,
    };
    identity::init(directory.path(), &options).unwrap();
    drop(listener);
    let store = open(directory.path(), address).await.unwrap();
    let says_what_it_reads = || store.snapshot().state.format_of(store.node_id()) == FORMAT;
    wait_for("all that it does by itself is done", says_what_it_reads).await;
    Node { directory, address, store: Some(store) }
}

fn join_options(name: &str, address: SocketAddr) -> JoinOptions {
    JoinOptions {
        node_name: name.to_owned(),
        cluster_address: address.to_string(),
        api_addresses: Vec::new(),
        listen: None,
    }
}

async fn joined_node(through: &Node, name: &str, role: NodeRole) -> Node {
    let token = through.store().create_join_token(role, origin(), None).await.unwrap();
    let directory = TempDir::new().unwrap();
    let (listener, address) = listen();
    let peer = through.address.to_string();
    let options = join_options(name, address);
    let report = identity::join(directory.path(), &token.text, &peer, &options).await.unwrap();
    assert_eq!(report.role, role);
    drop(listener);
    let store = open(directory.path(), address).await.unwrap();
    Node { directory, address, store: Some(store) }
}

async fn cluster() -> Vec<Node> {
    let a = first_node().await;
    let b = joined_node(&a, "b", NodeRole::Traffic).await;
    wait_for("two voters", || a.store().status().voters.len() == 2).await;
    let c = joined_node(&b, "c", NodeRole::Witness).await;
    wait_for("three voters", || a.store().status().voters.len() == 3).await;
    vec![a, b, c]
}

fn origin() -> Origin {
    Origin { actor: "test".to_owned(), ..Origin::default() }
}

fn put(name: &str) -> Command {
    command(CommandBody::Edit { edits: vec![edit(name)] })
}

fn edit(name: &str) -> Edit {
    let spec: MonitorSpec = serde_json::from_value(json!({"type": "tcp"})).unwrap();
    Edit::put(AnyDraft::Monitor(Draft::new(name, spec)), format!("uid-{name}"))
}

fn command(body: CommandBody) -> Command {
    Command { origin: origin(), at_ms: 1, idempotency: None, note: None, body }
}

fn has(store: &Store, name: &str) -> bool {
    store.snapshot().state.config.monitors.get(name).is_some()
}

/// Named, as a client's writes are: on a busy machine the leader may change meanwhile, and only what
/// has a name is repeated then instead of being [`ProposeError::Unknown`].
async fn applied(store: &Store, name: &str) -> u64 {
    static WRITES: AtomicU64 = AtomicU64::new(0);
    let key = format!("write-{}", WRITES.fetch_add(1, Ordering::Relaxed));
    let key = IdempotencyKey { key, fingerprint: name.to_owned() };
    let named = Command { idempotency: Some(key), ..put(name) };
    match store.propose(named).await.unwrap() {
        Outcome::Applied { index, .. } | Outcome::Replayed { index } => index,
        other => panic!("{name}: {other:?}"),
    }
}

async fn wait_for(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    let mut looks = interval(LOOK_INTERVAL);
    while !holds() {
        assert!(Instant::now() < deadline, "never: {what}");
        looks.tick().await;
    }
}

fn leader(nodes: &[Node]) -> Option<usize> {
    nodes.iter().position(|node| {
        let status = node.store.as_ref().map(Store::status);
        status.is_some_and(|status| status.state == "leader" && status.has_quorum)
    })
}

async fn wait_for_leader(nodes: &[Node]) -> usize {
    wait_for("a leader", || leader(nodes).is_some()).await;
    leader(nodes).unwrap()
}

async fn stop_all(nodes: Vec<Node>) {
    for mut node in nodes {
        if node.store.is_some() {
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_keeps_what_it_acknowledged_over_restarts() {
    let mut node = first_node().await;
    assert_eq!(node.store().snapshot().state.cluster.name, "edge");
    for round in 0..3 {
        applied(node.store(), &format!("m{round}")).await;
        node.stop().await;
        node.start().await;
        wait_for("everything is back", || (0..=round).all(|n| has(node.store(), &format!("m{n}"))))
            .await;
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_takes_any_write_and_all_have_it() {
    let nodes = cluster().await;
    for (number, node) in nodes.iter().enumerate() {
        let name = format!("m{number}");
        let index = applied(node.store(), &name).await;
        assert!(node.store().snapshot().index >= index, "its own write is there on return");
        for other in &nodes {
            assert!(other.store().read_barrier().await.unwrap() >= index);
            assert!(has(other.store(), &name));
        }
    }
    let states: Vec<_> = nodes.iter().map(|node| node.store().snapshot()).collect();
    assert!(states.windows(2).all(|pair| pair[0].state == pair[1].state));
    wait_for("all to know of the quorum", || {
        nodes.iter().all(|node| node.store().status().has_quorum)
    })
    .await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn edits_that_are_forwarded_together_have_each_their_own_outcome() {
    let nodes = cluster().await;
    let follower = nodes[(wait_for_leader(&nodes).await + 1) % nodes.len()].store();
    applied(follower, "there").await;
    let outcomes = (0..200).map(|number| {
        let name = if number % 7 == 0 { "there".to_owned() } else { format!("m{number}") };
        let edits = vec![edit(&name).only_if(Precondition::Absent)];
        follower.propose(command(CommandBody::Edit { edits }))
    });
    for (number, outcome) in join_all(outcomes).await.into_iter().enumerate() {
        match outcome.unwrap() {
            Outcome::Rejected { rejection: Rejection::AlreadyExists { .. } } => {
                assert_eq!(number % 7, 0);
            }
            Outcome::Applied { changed, .. } => assert_eq!(changed[0].name, format!("m{number}")),
            other => panic!("{number}: {other:?}"),
        }
    }
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_told_after_they_can_be_read() {
    let node = first_node().await;
    let mut changes = node.store().changes();
    let setup_index = node.store().snapshot().index;
    let index = applied(node.store(), "m").await;
    // The setup's last change is sent after its snapshot, so it may arrive after the subscription.
    let change = loop {
        let change = timeout(PATIENCE, changes.recv()).await.unwrap().unwrap();
        if change.index > setup_index {
            break change;
        }
    };
    assert_eq!((change.index, change.origin.actor.as_str()), (index, "test"));
    assert_eq!(change.changed[0].to_string(), "monitors/m");
    assert!(node.store().snapshot().index >= change.index);
    stop_all(vec![node]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_command_does_not_enter_the_log() {
    let node = first_node().await;
    applied(node.store(), "m").await;
    let before = node.store().status().last_log_index;
    let edits = vec![edit("m").only_if(Precondition::Absent)];
    let outcome = node.store().propose(command(CommandBody::Edit { edits })).await.unwrap();
    assert!(matches!(outcome, Outcome::Rejected { rejection: Rejection::AlreadyExists { .. } }));
    assert_eq!(node.store().status().last_log_index, before);
    stop_all(vec![node]).await;
}

/// serde_json reads 127 levels, and a command has more around a resource than a request has: such an
/// entry was committed and stopped every node, also after a restart.
#[tokio::test(flavor = "multi_thread")]
async fn command_that_can_not_be_read_back_does_not_enter_the_log() {
    let node = first_node().await;
    let nested = (0..120).fold(json!("a"), |inner, _| json!([inner]));
    let key = json!({"kty": "OKP", "crv": "Ed25519", "x": "AAAA", "more": nested});
    let spec = JwtProviderSpec::inline(json!({"keys": [key]}));
    let edits = vec![Edit::put(AnyDraft::JwtProvider(Draft::new("p", spec)), "uid-p")];
    let outcome = node.store().propose(command(CommandBody::Edit { edits })).await.unwrap();
    let Outcome::Rejected { rejection: Rejection::Invalid { errors } } = outcome else {
        panic!("{outcome:?}")
    };
    assert_eq!(errors[0].code, "unusable");
    applied(node.store(), "m").await;
    stop_all(vec![node]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn named_write_is_done_once() {
    let nodes = cluster().await;
    let key = IdempotencyKey { key: "k".to_owned(), fingerprint: "f".to_owned() };
    let named = Command { idempotency: Some(key), ..put("m") };
    // Where the leader's answer is lost, the store asks again by itself.
    let (Outcome::Applied { index, .. } | Outcome::Replayed { index }) =
        nodes[1].store().propose(named.clone()).await.unwrap()
    else {
        panic!("it was new");
    };
    let again = nodes[2].store().propose(named).await.unwrap();
    assert_eq!(again, Outcome::Replayed { index });
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn death_of_the_leader_costs_nothing_that_was_acknowledged() {
    let mut nodes = cluster().await;
    applied(nodes[1].store(), "before").await;
    let old = wait_for_leader(&nodes).await;
    nodes[old].stop().await;
    let new = wait_for_leader(&nodes).await;
    applied(nodes[new].store(), "between").await;
    nodes[old].start().await;
    let back = nodes[old].store();
    wait_for("it has caught up", || has(back, "before") && has(back, "between")).await;
    applied(back, "after").await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_was_away_for_long_gets_a_snapshot() {
    let mut nodes = cluster().await;
    let away = (wait_for_leader(&nodes).await + 1) % 3;
    nodes[away].stop().await;
    let some = wait_for_leader(&nodes).await;
    for number in 0..120 {
        applied(nodes[some].store(), &format!("m{number}")).await;
    }
    nodes[away].start().await;
    let back = nodes[away].store();
    wait_for("it has caught up", || (0..120).all(|n| has(back, &format!("m{n}")))).await;
    let snapshots = nodes[away].directory.path().join("store/snapshots");
    assert!(std::fs::read_dir(snapshots).unwrap().count() > 0);
    // And from there over a restart.
    nodes[away].stop().await;
    nodes[away].start().await;
    wait_for("it is all there", || has(nodes[away].store(), "m119")).await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_a_write_is_refused_and_says_who_is_missing() {
    let mut nodes = cluster().await;
    applied(nodes[0].store(), "m").await;
    nodes[1].stop().await;
    nodes[2].stop().await;
    wait_for("it notices", || !nodes[0].store().status().has_quorum).await;
    match nodes[0].store().propose(put("n")).await {
        Err(ProposeError::NoQuorum { why }) => {
            let why = why.text;
            assert!(why.contains("2 of the 3 voting nodes"), "{why}");
            assert!(why.contains("b (127.0.0.1:") && why.contains("c (127.0.0.1:"), "{why}");
        }
        other => panic!("{other:?}"),
    }
    assert!(matches!(nodes[0].store().read_barrier().await, Err(ProposeError::NoQuorum { .. })));
    assert!(has(nodes[0].store(), "m"), "what is there can be read on");
    nodes[1].start().await;
    wait_for("the quorum is back", || nodes[0].store().status().has_quorum).await;
    assert!(!has(nodes[0].store(), "n"), "what was refused is not done later");
    applied(nodes[0].store(), "o").await;
    stop_all(nodes).await;
}

/// As after an upgrade: the others believe what the version before had said.
#[tokio::test(flavor = "multi_thread")]
async fn node_says_what_it_reads_where_the_others_believe_something_else() {
    let nodes = cluster().await;
    let node_id = nodes[2].store().node_id();
    let body = CommandBody::AnnounceFormat { node_id, format: FORMAT + 1 };
    let outcome = nodes[0].store().propose(command(body)).await.unwrap();
    assert!(matches!(outcome, Outcome::Applied { .. }), "{outcome:?}");
    let mut snapshots = nodes[0].store().watch();
    let right = snapshots.wait_for(|snapshot| snapshot.state.format_of(node_id) == FORMAT);
    timeout(PATIENCE, right).await.unwrap().unwrap();
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_of_another_cluster_at_the_same_address_is_not_talked_to() {
    let (a, stranger) = (first_node().await, first_node().await);
    let mut b = joined_node(&a, "b", NodeRole::Traffic).await;
    b.store().read_barrier().await.unwrap();
    let a_address = a.address;
    // Another cluster's node 1 answers where ours was: the certificate gives it away.
    let mut nodes = [a];
    nodes[0].stop().await;
    let mut stranger = stranger;
    stranger.stop().await;
    stranger.address = a_address;
    stranger.start().await;
    let called =
        b.store().peers().call::<_, String>(1, "echo", &"hello", Duration::from_secs(5)).await;
    assert!(matches!(called, Err(PeerError::Unreachable { .. })), "{called:?}");
    b.stop().await;
    stranger.stop().await;
}

/// Once it knew them from the next change of the configuration only, and said "no node 1" until then.
#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_reaches_the_others_before_anything_changes() {
    let mut nodes = cluster().await;
    applied(nodes[0].store(), "m").await;
    let leader = wait_for_leader(&nodes).await;
    let follower = (leader + 1) % 3;
    // What it has on its disk is then all there is: no entry comes after it.
    wait_for("it has everything", || has(nodes[follower].store(), "m")).await;
    nodes[follower].stop().await;
    nodes[follower].start().await;
    let index = nodes[leader].store().snapshot().index;
    for other in (0..3).filter(|other| *other != follower) {
        assert_eq!(echo(&nodes[follower], nodes[other].store().node_id()).await, "hello");
    }
    assert_eq!(nodes[leader].store().snapshot().index, index, "nothing was changed meanwhile");
    stop_all(nodes).await;
}

/// What a node hears from another as soon as it knows where that is.
async fn echo(node: &Node, id: u64) -> String {
    let mut looks = interval(LOOK_INTERVAL);
    let answer = async {
        loop {
            match node.store().peers().call(id, "/echo", &"hello", PATIENCE).await {
                Ok(answer) => return answer,
                Err(_) => looks.tick().await,
            };
        }
    };
    timeout(PATIENCE, answer).await.expect("it is reached")
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_call_each_others_routes() {
    let nodes = cluster().await;
    let id = nodes[0].store().node_id();
    for node in &nodes[1..] {
        assert_eq!(echo(node, id).await, "hello");
    }
    let unknown = nodes[0].store().peers().call::<_, String>(99, "echo", &"", PATIENCE).await;
    assert!(matches!(unknown, Err(PeerError::UnknownNode(99))));
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn too_large_a_command_is_refused_and_a_large_one_reaches_all() {
    let nodes = cluster().await;
    let large = |count: usize| {
        let mut edits: Vec<_> = (0..count).map(|n| edit(&format!("m{n}"))).collect();
        for edit in &mut edits {
            if let ballast_model::EditAction::Put { draft, .. } = &mut edit.action
                && let AnyDraft::Monitor(draft) = draft.as_mut()
            {
                draft.description = "x".repeat(4_000);
            }
        }
        command(CommandBody::Edit { edits })
    };
    let refused = nodes[1].store().propose(large(9_000)).await;
    assert!(matches!(refused, Err(ProposeError::TooLarge { .. })), "{refused:?}");
    let term = nodes[0].store().status().term;
    let outcome = nodes[1].store().propose(large(1_000)).await.unwrap();
    assert!(matches!(outcome, Outcome::Applied { .. }));
    for node in &nodes {
        wait_for("it is there", || has(node.store(), "m999")).await;
        assert_eq!(node.store().snapshot().state.config.resources(Kind::Monitor).len(), 1_000);
    }
    assert_eq!(nodes[0].store().status().term, term, "the leader stays while it is on its way");
    stop_all(nodes).await;
}
