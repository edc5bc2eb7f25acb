use proptest::prelude::*;

use super::*;
use crate::base::resource::Draft;
use crate::config::AnyDraft;
use crate::config::edits::Precondition;
use crate::log::command::Origin;
use crate::log::key_change::{Envelope, KeyStep, NewKeys};
use crate::spec::certificate::CertificateSpec;
use crate::spec::node::NodeSpec;
use crate::spec::pool::{MemberSpec, PoolSpec};
use crate::spec::traffic_group::TrafficGroupSpec;
use crate::spec::user::UserSpec;
use crate::spec::virtual_server::{Protocol, VirtualServerSpec};

fn sealed() -> Sealed {
    Sealed { key_id: 1, nonce: "n".to_owned(), ciphertext: "c".to_owned() }
}

fn command(at_ms: u64, body: CommandBody) -> Command {
    Command { origin: Origin::default(), at_ms, idempotency: None, note: None, body }
}

fn node(name: &str, node_id: u64) -> Edit {
    let spec = NodeSpec::new(node_id, NodeRole::Traffic, "10.0.0.1:7400", Vec::new());
    Edit::put(AnyDraft::Node(Draft::new(name, spec)), "uid-node")
}

fn user(name: &str, role: Role, disabled: bool) -> Edit {
    let spec = UserSpec {
        role,
        password_hash: Some("$argon2id$".to_owned()),
        disabled,
        ..UserSpec::default()
    };
    Edit::put(AnyDraft::User(Draft::new(name, spec)), "uid-user")
}

fn bootstrapped() -> State {
    let mut state = State::default();
    let outcome = state.apply(
        1,
        &command(
            0,
            CommandBody::Bootstrap {
                cluster_name: "c".to_owned(),
                cluster_uid: "u".to_owned(),
                ca_certificate_pem: "pem".to_owned(),
                ca_key_sealed: sealed(),
                setup_code_hash: Some("hash".to_owned()),
                edits: vec![node("n1", 1)],
            },
        ),
    );
    assert!(matches!(outcome, Outcome::Applied { index: 1, .. }), "{outcome:?}");
    state
}

fn rejected(outcome: Outcome) -> Rejection {
    match outcome {
        Outcome::Rejected { rejection } => rejection,
        other => panic!("not rejected but {other:?}"),
    }
}

fn redeem(secret_hash: &str, node_name: &str) -> CommandBody {
    CommandBody::RedeemJoinTicket {
        id: "t".to_owned(),
        secret_hash: secret_hash.to_owned(),
        node_name: node_name.to_owned(),
        uid: "uid".to_owned(),
        cluster_address: "10.0.0.2:7400".to_owned(),
        api_addresses: Vec::new(),
        format: 3,
    }
}

fn ticket(expires_at_ms: u64) -> CommandBody {
    CommandBody::CreateJoinTicket {
        id: "t".to_owned(),
        secret_hash: "s".to_owned(),
        role: NodeRole::Witness,
        expires_at_ms,
    }
}

#[test]
fn the_setup_code_makes_one_administrator_and_is_used_up() {
    let mut state = bootstrapped();
    let setup = |code: &str| {
        let edits = vec![user("ada", Role::Admin, false)];
        command(0, CommandBody::Setup { code_hash: code.to_owned(), edits })
    };
    assert_eq!(rejected(state.apply(2, &setup("wrong"))), Rejection::SetupCodeInvalid);
    assert!(matches!(state.apply(3, &setup("hash")), Outcome::Applied { .. }));
    assert_eq!(rejected(state.apply(4, &setup("hash"))), Rejection::SetupCodeInvalid);
}

#[test]
fn a_setup_that_is_rejected_leaves_the_code_usable() {
    let mut state = bootstrapped();
    let edits = vec![user("not a name", Role::Admin, false)];
    let outcome =
        state.rehearse(2, &command(0, CommandBody::Setup { code_hash: "hash".to_owned(), edits }));
    assert!(matches!(rejected(outcome), Rejection::Invalid { .. }));
    assert!(state.cluster.setup_code_hash.is_some());
}

/// After an upgrade to a version with a stricter rule, a node that read its log again dropped what the
/// others kept.
#[test]
fn what_is_in_the_log_is_not_judged_by_the_rules_of_today() {
    let mut state = bootstrapped();
    let edits = vec![user("a name that was fine then", Role::Admin, false)];
    let edit = command(0, CommandBody::Edit { edits });
    assert!(matches!(state.check(&edit), Err(Rejection::Invalid { .. })));
    assert!(matches!(state.apply(2, &edit), Outcome::Applied { .. }));
    // What others may have changed meanwhile counts all the same.
    let dangling = command(0, CommandBody::Edit { edits: vec![server("web", 80, "gone")] });
    assert!(matches!(rejected(state.apply(3, &dangling)), Rejection::Invalid { .. }));
}

#[test]
fn a_node_does_not_join_with_an_address_that_floats() {
    let mut state = bootstrapped();
    let floating = |address: [u8; 4], vrid| {
        let spec = TrafficGroupSpec::new(vrid, [address.into()]);
        let draft = AnyDraft::TrafficGroup(Draft::new(format!("group-{vrid}"), spec));
        command(0, CommandBody::Edit { edits: vec![Edit::put(draft, "uid")] })
    };
    assert!(matches!(state.apply(2, &floating([10, 0, 0, 2], 1)), Outcome::Applied { .. }));
    state.apply(3, &command(0, ticket(100)));
    let join = command(1, redeem("s", "n2"));
    let refused = state.check(&join).unwrap_err();
    assert_eq!(
        refused.in_full(),
        "/spec/cluster_address must not use 10.0.0.2, which is a floating address of traffic group group-1"
    );
    // Older versions let both into the log: there it holds.
    assert!(matches!(state.apply(4, &join), Outcome::Applied { .. }));
    let own = floating([10, 0, 0, 1], 2);
    assert!(matches!(state.check(&own), Err(Rejection::Invalid { .. })));
    assert!(matches!(state.apply(5, &own), Outcome::Applied { .. }));
}

#[test]
fn a_join_ticket_works_once_in_time_and_numbers_the_node_by_its_index() {
    let mut state = bootstrapped();
    state.apply(2, &command(0, ticket(100)));
    let wrong = state.apply(3, &command(1, redeem("guess", "n2")));
    assert_eq!(rejected(wrong), Rejection::JoinTicketInvalid);
    let late = state.apply(4, &command(100, redeem("s", "n2")));
    assert_eq!(rejected(late), Rejection::JoinTicketInvalid);
    let taken = state.apply(5, &command(99, redeem("s", "n1")));
    assert!(matches!(rejected(taken), Rejection::AlreadyExists { .. }));
    assert!(matches!(state.apply(6, &command(99, redeem("s", "n2"))), Outcome::Applied { .. }));
    let spec = &state.config.nodes.get("n2").unwrap().spec;
    assert_eq!((spec.node_id, spec.role), (6, NodeRole::Witness));
    let again = state.apply(7, &command(99, redeem("s", "n3")));
    assert_eq!(rejected(again), Rejection::JoinTicketInvalid);
}

#[test]
fn a_new_node_takes_the_place_of_a_dead_one_and_bars_it() {
    let mut state = bootstrapped();
    state.apply(2, &command(0, ticket(100)));
    state.apply(3, &command(0, redeem("s", "n2")));
    for node_id in [1, 3] {
        state.apply(4, &command(0, CommandBody::AnnounceFormat { node_id, format: 3 }));
    }
    let mut known = state.config.nodes.get("n2").unwrap().to_draft().labelled("rack", "r7");
    known.spec.capacity = 250;
    let edits = vec![Edit::put(AnyDraft::Node(known), "uid")];
    state.apply(5, &command(0, CommandBody::Edit { edits }));
    let uid = state.config.nodes.get("n2").unwrap().uid.clone();
    let replace = |node_name: &str| {
        let (id, secret_hash) = ("t".to_owned(), "s".to_owned());
        let node_name = node_name.to_owned();
        let expires_at_ms = 100;
        command(
            0,
            CommandBody::CreateReplacementTicket { id, secret_hash, node_name, expires_at_ms },
        )
    };
    assert!(matches!(state.check(&replace("n9")), Err(Rejection::NotFound { .. })));
    assert!(matches!(state.rehearse(6, &replace("n2")), Outcome::Applied { .. }));

    let other = state.check(&command(0, redeem("s", "n4"))).unwrap_err().in_full();
    assert!(other.contains("set name = \"n2\""), "{other}");
    assert!(matches!(state.rehearse(7, &command(0, redeem("s", "n2"))), Outcome::Applied { .. }));
    let node = state.config.nodes.get("n2").unwrap();
    assert_eq!(
        (node.spec.node_id, node.spec.role, node.spec.capacity),
        (7, NodeRole::Witness, 250)
    );
    assert_eq!((node.labels.get("rack").map(String::as_str), &node.uid), (Some("r7"), &uid));
    assert!(state.cluster.removed_node_ids.contains(&3));
    assert_eq!((state.format_of(3), state.format_of(7)), (0, 3));
    assert_eq!(state.config.nodes.len(), 2);
}

#[test]
fn a_node_that_is_gone_for_another_reason_can_not_be_replaced_any_more() {
    let mut state = bootstrapped();
    state.apply(2, &command(0, ticket(100)));
    state.apply(3, &command(0, redeem("s", "n2")));
    let (id, secret_hash) = ("t".to_owned(), "s".to_owned());
    let node_name = "n2".to_owned();
    let body =
        CommandBody::CreateReplacementTicket { id, secret_hash, node_name, expires_at_ms: 100 };
    state.apply(4, &command(0, body));
    state.apply(5, &command(0, CommandBody::RemoveNode { name: "n2".to_owned() }));
    let late = state.apply(6, &command(0, redeem("s", "n2")));
    assert_eq!(rejected(late), Rejection::JoinTicketInvalid);
}

#[test]
fn a_node_becomes_a_witness_only_where_its_traffic_has_somewhere_to_go() {
    let mut state = bootstrapped();
    let role =
        |name: &str, role| command(0, CommandBody::SetNodeRole { name: name.to_owned(), role });
    let last = state.apply(2, &role("n1", NodeRole::Witness));
    assert!(matches!(rejected(last), Rejection::Invalid { .. }));
    state.apply(3, &command(0, ticket(100)));
    state.apply(4, &command(0, redeem("s", "n2")));
    assert!(matches!(state.apply(5, &role("n2", NodeRole::Traffic)), Outcome::Applied { .. }));
    let mut group = TrafficGroupSpec::new(1, [[10_u8, 0, 0, 100].into()]);
    group.nodes = vec!["n1".to_owned()];
    let edits = vec![Edit::put(AnyDraft::TrafficGroup(Draft::new("blue", group)), "uid")];
    assert!(matches!(
        state.apply(6, &command(0, CommandBody::Edit { edits })),
        Outcome::Applied { .. }
    ));
    let named = state.apply(7, &role("n1", NodeRole::Witness));
    assert!(matches!(rejected(named), Rejection::Referenced { .. }));
    let edits = vec![Edit::delete(Kind::TrafficGroup, "blue")];
    state.apply(8, &command(0, CommandBody::Edit { edits }));
    state.apply(9, &role("n1", NodeRole::Witness));
    assert_eq!(state.config.nodes.get("n1").unwrap().spec.role, NodeRole::Witness);
}

#[test]
fn keys_change_step_by_step_and_one_node_after_the_other() {
    let mut state = bootstrapped();
    state.apply(2, &command(0, ticket(100)));
    state.apply(3, &command(0, redeem("s", "n2")));
    state.apply(4, &command(0, CommandBody::BeginKeyChange));
    let reach = |state: &mut State, node_id, step| {
        let public_key = (step == KeyStep::Announce).then(|| "public".to_owned());
        let body = CommandBody::NoteKeyStep { node_id, step, public_key };
        state.apply(9, &command(0, body));
    };
    reach(&mut state, 1, KeyStep::Announce);
    assert_eq!(
        (state.key_step(), state.key_step_awaits()),
        (Some(KeyStep::Announce), vec!["n2".to_owned()])
    );
    reach(&mut state, 3, KeyStep::Announce);
    assert_eq!(state.key_step_of(1), None, "there are no new keys yet");
    let envelope = |node_id: &u64| Envelope {
        node_id: *node_id,
        public_key: "once".to_owned(),
        sealed: sealed(),
    };
    let keys = |nodes: &[u64]| NewKeys {
        key_id: 2,
        ca_certificate_pem: "new".to_owned(),
        ca_key_sealed: sealed(),
        envelopes: nodes.iter().map(envelope).collect(),
    };
    state.apply(10, &command(0, CommandBody::SetNewKeys { keys: keys(&[1]) }));
    assert_eq!(state.key_step_of(1), None, "they are not for all");
    state.apply(11, &command(0, CommandBody::SetNewKeys { keys: keys(&[1, 3]) }));
    for step in [KeyStep::Know, KeyStep::Use, KeyStep::Forget] {
        for (node_id, other) in [(1, 3), (3, 1)] {
            assert_eq!(state.key_step_of(node_id).map(|(_, due)| due), Some(step));
            assert_eq!(state.key_step_of(other), None, "one at a time");
            reach(&mut state, node_id, step);
        }
    }
    assert_eq!((state.key_step(), &*state.cluster.ca_certificate_pem), (None, "new"));
}

/// On the way back to a past configuration, certificates came with private keys that no node could open.
#[test]
fn a_secret_from_before_the_keys_were_replaced_is_refused_or_taken_from_what_is_there() {
    let mut state = bootstrapped();
    let certificate = |key_id: u32| {
        let private_key_sealed = Some(Sealed { key_id, ..sealed() });
        let chain_pem = "chain".to_owned();
        let spec = CertificateSpec { chain_pem, private_key_sealed, ..CertificateSpec::default() };
        AnyDraft::Certificate(Draft::new("site", spec))
    };
    let put = |draft: &AnyDraft| {
        command(0, CommandBody::Edit { edits: vec![Edit::put(draft.clone(), "uid")] })
    };
    assert!(matches!(state.apply(2, &put(&certificate(1))), Outcome::Applied { .. }));
    let mut past = certificate(9);
    let refused = state.check(&put(&past)).unwrap_err().in_full();
    assert!(refused.contains("has since been rotated"), "{refused}");
    past.refresh_seal(&state.config);
    assert!(past.is_in(&state.config));
}

#[test]
fn a_node_that_could_not_read_what_the_others_write_is_not_admitted() {
    let mut state = bootstrapped();
    state.apply(2, &command(0, ticket(100)));
    let join = |reads| {
        let mut body = redeem("s", "n2");
        if let CommandBody::RedeemJoinTicket { format, .. } = &mut body {
            *format = reads;
        }
        command(0, body)
    };
    assert!(state.check(&join(1)).is_ok(), "the others don't read more");
    state.apply(3, &command(0, CommandBody::AnnounceFormat { node_id: 1, format: 2 }));
    let refused = state.check(&join(1)).unwrap_err().in_full();
    assert!(refused.starts_with("the new node's version is too old"), "{refused}");
    assert!(state.check(&join(2)).is_ok());
}

#[test]
fn what_a_node_reads_is_known_from_its_joining_to_its_removal() {
    let mut state = bootstrapped();
    state.apply(2, &command(0, ticket(100)));
    state.apply(3, &command(0, redeem("s", "n2")));
    assert_eq!((state.format_of(1), state.format_of(3)), (0, 3));
    let announce = |node_id| command(0, CommandBody::AnnounceFormat { node_id, format: 4 });
    state.apply(4, &announce(3));
    assert_eq!(state.format_of(3), 4);
    state.apply(5, &command(0, CommandBody::RemoveNode { name: "n2".to_owned() }));
    state.apply(6, &announce(3));
    assert!(state.cluster.formats.is_empty(), "{:?}", state.cluster.formats);
}

#[test]
fn a_removed_node_is_barred_for_good_and_edits_can_not_make_or_delete_nodes() {
    let mut state = bootstrapped();
    let edit = |edits| command(0, CommandBody::Edit { edits });
    assert!(matches!(
        rejected(state.apply(2, &edit(vec![node("n9", 9)]))),
        Rejection::Invalid { .. }
    ));
    assert!(matches!(
        rejected(state.apply(3, &edit(vec![Edit::delete(Kind::Node, "n1")]))),
        Rejection::Invalid { .. }
    ));
    let removal = command(0, CommandBody::RemoveNode { name: "n1".to_owned() });
    assert!(matches!(rejected(state.apply(4, &removal)), Rejection::LastNode { .. }));
    state.apply(5, &command(0, ticket(100)));
    state.apply(6, &command(0, redeem("s", "n2")));
    assert!(matches!(state.apply(7, &removal), Outcome::Applied { .. }));
    assert!(state.cluster.removed_node_ids.contains(&1));
}

#[test]
fn node_that_is_left_alone_keeps_everything_but_the_others() {
    let mut state = bootstrapped();
    state.apply(2, &command(0, ticket(100)));
    state.apply(3, &command(0, redeem("s", "n2")));
    let group = |vrid, nodes: &[&str]| {
        let mut spec = TrafficGroupSpec::new(vrid, [[10, 0, 0, 100 + vrid].into()]);
        spec.nodes = nodes.iter().map(ToString::to_string).collect();
        Edit::put(AnyDraft::TrafficGroup(Draft::new(format!("group-{vrid}"), spec)), "uid")
    };
    let edits = vec![group(1, &["n1"]), group(2, &[]), user("ada", Role::Admin, false)];
    assert!(matches!(
        state.apply(4, &command(0, CommandBody::Edit { edits })),
        Outcome::Applied { .. }
    ));
    // Not by an edit, for n2 is a witness.
    state.config = state.config.with_nodes(&[group(3, &["n2", "n1"]), group(4, &["n2"])], 5, 0);

    let left = state.keep_only(1, 1_000, 7);
    assert_eq!(left.nodes, ["n2"]);
    assert_eq!(left.traffic_groups, ["group-3", "group-4"]);
    assert_eq!(state.cluster.removed_node_ids, BTreeSet::from([3]));
    assert_eq!(state.config.check_invariants(), Ok(()));
    let nodes = |name| state.config.traffic_groups.get(name).unwrap().spec.nodes.clone();
    assert_eq!((nodes("group-3"), nodes("group-4")), (vec!["n1".to_owned()], Vec::new()));
    assert!(state.config.users.get("ada").is_some());
    assert_eq!(state.config.traffic_groups.get("group-1").unwrap().revision, 4);

    assert!(state.dropped_node(3).is_some());
    let outcome =
        state.apply(1_001, &command(0, CommandBody::RemoveNode { name: "n2".to_owned() }));
    assert!(matches!(outcome, Outcome::Applied { .. }), "{outcome:?}");
    assert!(state.dropped_node(3).is_none(), "a dropped node that is removed can't rejoin");
}

#[test]
fn the_last_administrator_stays() {
    let mut state = bootstrapped();
    let edit = |edits| command(0, CommandBody::Edit { edits });
    state.apply(2, &edit(vec![user("ada", Role::Admin, false)]));
    for edits in [
        vec![Edit::delete(Kind::User, "ada")],
        vec![user("ada", Role::Viewer, false)],
        vec![user("ada", Role::Admin, true)],
    ] {
        assert_eq!(rejected(state.apply(3, &edit(edits))), Rejection::LastAdministrator);
    }
    let swap = vec![user("bob", Role::Admin, false), Edit::delete(Kind::User, "ada")];
    assert!(matches!(state.apply(4, &edit(swap)), Outcome::Applied { .. }));
}

/// Nodes of older versions refuse such an entry, and all must come to one state.
#[test]
fn a_disabled_virtual_server_shares_an_address_once_every_node_knows_of_it() {
    let mut state = bootstrapped();
    let second = |name: &str| {
        let listen = "10.0.0.9:1".parse().unwrap();
        let mut spec = VirtualServerSpec::new(Protocol::Http, listen, "a");
        spec.enabled = false;
        let edits = vec![Edit::put(AnyDraft::VirtualServer(Draft::new(name, spec)), name)];
        command(0, CommandBody::Edit { edits })
    };
    let first = CommandBody::Edit { edits: vec![pool("a", 1), server("a", 1, "a")] };
    assert!(matches!(state.apply(2, &command(0, first)), Outcome::Applied { .. }));
    let Rejection::Invalid { errors } = rejected(state.apply(3, &second("b"))) else {
        panic!("refused for another reason")
    };
    assert!(errors[0].message.contains("virtual server a"), "{errors:?}");
    let body =
        CommandBody::AnnounceFormat { node_id: 1, format: crate::base::log_format::CONTROL_PLANE };
    state.apply(4, &command(0, body));
    assert!(matches!(state.apply(5, &second("b")), Outcome::Applied { .. }));
}

#[test]
fn an_idempotency_key_does_its_write_once_for_a_day() {
    let mut state = bootstrapped();
    let write = |at_ms, fingerprint: &str| Command {
        idempotency: Some(IdempotencyKey {
            key: "k".to_owned(),
            fingerprint: fingerprint.to_owned(),
        }),
        ..command(at_ms, CommandBody::Edit { edits: vec![pool("p", 1)] })
    };
    assert!(matches!(state.apply(2, &write(0, "f")), Outcome::Applied { .. }));
    assert_eq!(state.apply(3, &write(5, "f")), Outcome::Replayed { index: 2 });
    assert_eq!(rejected(state.apply(4, &write(5, "g"))), Rejection::IdempotencyKeyReused);
}

fn pool(name: &str, weight: u16) -> Edit {
    let member = MemberSpec { weight, ..MemberSpec::new("10.0.0.1:80".parse().unwrap()) };
    let spec = PoolSpec { members: vec![member], ..PoolSpec::default() };
    Edit::put(AnyDraft::Pool(Draft::new(name, spec)), name)
}

fn server(name: &str, port: u16, pool: &str) -> Edit {
    let listen = std::net::SocketAddr::from(([10, 0, 0, 9], port));
    let spec = VirtualServerSpec::new(Protocol::Http, listen, pool);
    Edit::put(AnyDraft::VirtualServer(Draft::new(name, spec)), name)
}

fn any_edit() -> impl Strategy<Value = Edit> {
    let name = || prop::sample::select(vec!["a", "b", "c"]);
    let precondition = prop_oneof![
        4 => Just(Precondition::Any),
        1 => Just(Precondition::Absent),
        1 => (1..40_u64).prop_map(Precondition::Revision),
    ];
    let edit = prop_oneof![
        (name(), 0..300_u16).prop_map(|(name, weight)| pool(name, weight)),
        (name(), 0..4_u16, name()).prop_map(|(name, port, pool)| server(name, port, pool)),
        name().prop_map(|name| Edit::delete(Kind::Pool, name)),
        name().prop_map(|name| Edit::delete(Kind::VirtualServer, name)),
    ];
    (edit, precondition).prop_map(|(edit, precondition)| edit.only_if(precondition))
}

proptest! {
    #[test]
    fn whatever_is_asked_the_invariants_hold_and_a_rejection_changes_nothing(
        commands in prop::collection::vec(prop::collection::vec(any_edit(), 1..4), 1..40),
    ) {
        let mut state = bootstrapped();
        for (i, edits) in commands.into_iter().enumerate() {
            let before = state.clone();
            let index = i as u64 + 2;
            let command = command(index, CommandBody::Edit { edits });
            let expected = state.check(&command);
            let mut replica = state.clone();
            replica.apply(index, &command);
            prop_assert_eq!(replica.config.check_invariants(), Ok(()));
            match state.rehearse(index, &command) {
                Outcome::Applied { changed, .. } => {
                    prop_assert_eq!(expected, Ok(changed));
                    prop_assert_eq!(&state, &replica);
                }
                Outcome::Rejected { rejection } => {
                    prop_assert_eq!(expected, Err(rejection));
                    prop_assert_eq!(&state, &before);
                }
                Outcome::Replayed { .. } => prop_assert!(false, "no key was given"),
            }
            let text = serde_json::to_string(&state).unwrap();
            prop_assert_eq!(serde_json::from_str::<State>(&text).unwrap(), state.clone());
        }
    }
}

/// Two nodes that are shown the same code at once propose both.
#[test]
fn what_is_good_once_is_used_by_one_and_forgotten_in_time() {
    let mut state = bootstrapped();
    let mut use_at = |index: u64, at_ms: u64| {
        let body = CommandBody::UseOnce { id: "code".to_owned(), expires_at_ms: at_ms + 10 };
        state.apply(index, &command(at_ms, body))
    };
    assert!(matches!(use_at(2, 0), Outcome::Applied { .. }));
    assert_eq!(rejected(use_at(3, 9)), Rejection::AlreadyUsed);
    assert!(matches!(use_at(4, 10), Outcome::Applied { .. }));
}
