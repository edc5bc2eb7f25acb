use proptest::prelude::*;

use super::*;
use crate::base::resource::{Draft, Sealed};
use crate::log::command::{Origin, Outcome};
use crate::spec::certificate::CertificateSpec;
use crate::spec::node::{NodeRole, NodeSpec};
use crate::spec::pool::member_states::MemberState;
use crate::spec::pool::{AdminState, MemberSpec, PoolSpec};
use crate::spec::virtual_server::{Protocol, VirtualServerSpec};
use crate::testing;

fn pool(name: &str, ports: &[u16]) -> Edit {
    let member = |port: &u16| MemberSpec::new(([10, 0, 0, 1], *port).into());
    let spec = PoolSpec { members: ports.iter().map(member).collect(), ..PoolSpec::default() };
    Edit::put(AnyDraft::Pool(Draft::new(name, spec)), format!("uid-{name}"))
}

fn server(name: &str, port: u16, pool: &str) -> Edit {
    let spec = VirtualServerSpec::new(Protocol::Http, ([10, 0, 0, 9], port).into(), pool);
    Edit::put(AnyDraft::VirtualServer(Draft::new(name, spec)), format!("uid-{name}"))
}

fn state(edits: Vec<Edit>) -> State {
    State { config: testing::config(edits), ..State::default() }
}

fn run(state: &mut State, index: u64, body: CommandBody) -> Outcome {
    let origin = Origin { actor: "ada".to_owned(), ..Origin::default() };
    state.apply(index, &Command { origin, at_ms: index, idempotency: None, note: None, body })
}

fn done(state: &mut State, index: u64, body: CommandBody) {
    let outcome = run(state, index, body);
    assert!(matches!(outcome, Outcome::Applied { .. }), "{outcome:?}");
    assert_eq!(state.config.check_invariants(), Ok(()));
}

fn refused(state: &mut State, index: u64, body: CommandBody) -> Rejection {
    match run(state, index, body) {
        Outcome::Rejected { rejection } => rejection,
        other => panic!("not rejected but {other:?}"),
    }
}

fn provisional(edits: Vec<Edit>) -> CommandBody {
    CommandBody::ProvisionalEdit { edits, confirm_within_ms: 1_000, auto_confirm: false }
}

fn edit(edits: Vec<Edit>) -> CommandBody {
    CommandBody::Edit { edits }
}

fn ports(state: &State, pool: &str) -> Vec<u16> {
    let pool = state.config.pools.get(pool).unwrap();
    pool.spec.members.iter().map(|member| member.port).collect()
}

#[test]
fn undo_restores_the_previous_state_and_confirm_keeps_the_change() {
    let before = state(vec![pool("web", &[80]), pool("old", &[80]), server("shop", 1, "old")]);
    let edits = vec![
        pool("web", &[81]),
        pool("new", &[82]),
        server("shop", 1, "new"),
        Edit::delete(Kind::Pool, "old"),
    ];
    let mut undone = before.clone();
    done(&mut undone, 2, provisional(edits.clone()));
    assert_eq!(ports(&undone, "web"), [81]);
    // Round-trip through JSON, as if loaded from disk.
    let text = serde_json::to_string(&undone).unwrap();
    let mut undone: State = serde_json::from_str(&text).unwrap();
    done(&mut undone, 3, CommandBody::Undo { change: 2, merged: Vec::new(), failed_check: None });
    for kind in [Kind::Pool, Kind::VirtualServer] {
        let declared = |state: &State| -> Vec<_> {
            let all = state.config.resources(kind).into_iter();
            all.map(|it| (it.uid().to_owned(), serde_json::to_value(it.to_draft()).unwrap()))
                .collect()
        };
        assert_eq!(declared(&undone), declared(&before));
    }
    assert_eq!(undone.cluster.undone[0].undone_index, 3);
    let again = refused(&mut undone, 4, CommandBody::Confirm { change: 2 });
    assert_eq!(again, Rejection::NotWaiting { change: 2, undone_index: Some(3) });

    let mut confirmed = before;
    done(&mut confirmed, 2, provisional(edits));
    done(&mut confirmed, 3, CommandBody::Confirm { change: 2 });
    let late = refused(
        &mut confirmed,
        4,
        CommandBody::Undo { change: 2, merged: Vec::new(), failed_check: None },
    );
    assert_eq!(late, Rejection::NotWaiting { change: 2, undone_index: None });
    assert_eq!(ports(&confirmed, "web"), [81]);
}

#[test]
fn undo_reports_overwritten_changes_and_keeps_resources_in_use() {
    let mut state = state(vec![pool("web", &[80])]);
    done(&mut state, 2, provisional(vec![pool("web", &[81]), pool("new", &[82])]));
    done(&mut state, 3, edit(vec![pool("web", &[83]), server("shop", 1, "new")]));
    done(&mut state, 4, CommandBody::Undo { change: 2, merged: Vec::new(), failed_check: None });
    assert_eq!((ports(&state, "web"), ports(&state, "new")), (vec![80], vec![82]));
    let undone = &state.cluster.undone[0];
    let named = |list: &[ResourceRef]| list.iter().map(ToString::to_string).collect::<Vec<_>>();
    assert_eq!(named(&undone.overwritten), ["pools/web"]);
    assert_eq!(named(&undone.left), ["pools/new"]);
}

#[test]
fn undo_keeps_later_drains_and_restores_earlier_ones() {
    let drained = MemberState { admin_state: AdminState::Draining, drain_until_ms: None };
    let mut state = state(vec![pool("web", &[80, 81])]);
    done(&mut state, 2, edit(vec![Edit::set_member("web", "10.0.0.1:80", drained)]));
    done(&mut state, 3, provisional(vec![pool("web", &[81])]));
    done(&mut state, 4, edit(vec![Edit::set_member("web", "10.0.0.1:81", drained)]));
    assert!(
        state.cluster.provisional[0].changed_since.is_empty(),
        "a drain changes no declaration"
    );
    done(&mut state, 5, CommandBody::Undo { change: 3, merged: Vec::new(), failed_check: None });
    let members = &state.config.pools.get("web").unwrap().spec.members;
    let states: Vec<_> = members.iter().map(|it| (it.port, it.admin_state)).collect();
    assert_eq!(states, [(80, AdminState::Draining), (81, AdminState::Draining)]);
}

#[test]
fn two_pending_changes_cannot_affect_the_same_resource() {
    let mut state = state(vec![pool("web", &[80])]);
    done(&mut state, 2, provisional(vec![pool("web", &[81])]));
    let second = refused(&mut state, 3, provisional(vec![pool("web", &[82]), pool("b", &[1])]));
    assert!(matches!(second, Rejection::ChangeWaits { change: 2, .. }), "{second:?}");
    done(&mut state, 4, provisional(vec![pool("b", &[1])]));
    // A no-op change leaves nothing to confirm.
    done(&mut state, 5, provisional(vec![pool("b", &[1])]));
    let waiting: Vec<_> = state.cluster.provisional.iter().map(|it| it.index).collect();
    assert_eq!(waiting, [2, 4]);
}

/// A change that cannot be rolled back completely is not rolled back partially.
#[test]
fn undo_that_would_break_the_configuration_changes_nothing_and_can_be_repeated() {
    let mut state = state(vec![pool("a", &[1]), pool("b", &[1]), server("shop", 1, "a")]);
    done(&mut state, 2, provisional(vec![server("shop", 1, "b"), pool("b", &[2])]));
    done(&mut state, 3, edit(vec![Edit::delete(Kind::Pool, "a")]));
    let broken = refused(
        &mut state,
        4,
        CommandBody::Undo { change: 2, merged: Vec::new(), failed_check: None },
    );
    assert!(matches!(broken, Rejection::Invalid { .. }), "{broken:?}");
    assert_eq!((ports(&state, "b"), state.cluster.provisional.len()), (vec![2], 1));
    done(&mut state, 5, edit(vec![pool("a", &[1])]));
    done(&mut state, 6, CommandBody::Undo { change: 2, merged: Vec::new(), failed_check: None });
    assert_eq!(ports(&state, "b"), [1]);
}

#[test]
fn accounts_cannot_be_changed_provisionally() {
    let mut state = state(vec![]);
    let refusal = refused(&mut state, 2, provisional(vec![Edit::delete(Kind::Token, "ci")]));
    assert!(matches!(refusal, Rejection::Invalid { .. }), "{refusal:?}");
}

/// Rolling back such a change after the rotation would restore a private key that no node can decrypt.
#[test]
fn key_rotation_is_rejected_while_a_certificate_change_awaits_confirmation() {
    let certificate = |text: &str| {
        let sealed = Sealed { key_id: 1, nonce: String::new(), ciphertext: text.to_owned() };
        let spec =
            CertificateSpec { private_key_sealed: Some(sealed), ..CertificateSpec::default() };
        Edit::put(AnyDraft::Certificate(Draft::new("site", spec)), "uid-site")
    };
    let node = NodeSpec::new(1, NodeRole::Traffic, "10.0.0.1:7400", Vec::new());
    let mut state = state(vec![Edit::put(AnyDraft::Node(Draft::new("n1", node)), "uid-n1")]);
    done(&mut state, 2, edit(vec![certificate("a")]));
    done(&mut state, 3, provisional(vec![certificate("b")]));
    let waits = refused(&mut state, 4, CommandBody::BeginKeyChange);
    assert!(matches!(waits, Rejection::ChangeWaits { change: 3, .. }), "{waits:?}");
    done(&mut state, 5, CommandBody::Confirm { change: 3 });
    done(&mut state, 6, CommandBody::BeginKeyChange);
    let late = refused(&mut state, 7, provisional(vec![certificate("c")]));
    assert!(matches!(late, Rejection::Invalid { .. }), "{late:?}");
    done(&mut state, 8, provisional(vec![pool("web", &[80])]));
}

fn any_edit() -> impl Strategy<Value = Edit> {
    let name = || prop::sample::select(vec!["a", "b", "c"]);
    prop_oneof![
        (name(), 1..4_u16).prop_map(|(name, port)| pool(name, &[port])),
        (name(), 1..4_u16, name()).prop_map(|(name, port, pool)| server(name, port, pool)),
        name().prop_map(|name| Edit::delete(Kind::Pool, name)),
        name().prop_map(|name| Edit::delete(Kind::VirtualServer, name)),
    ]
}

proptest! {
    #[test]
    fn invariants_hold_after_any_sequence_of_confirms_and_undos(
        steps in prop::collection::vec((0..5_u8, prop::collection::vec(any_edit(), 1..4)), 1..40),
    ) {
        let mut state = state(vec![]);
        for ((step, edits), index) in steps.into_iter().zip(2..) {
            let waiting = state.cluster.provisional.first().map(|waiting| waiting.index);
            let body = match (step, waiting) {
                (0, Some(change)) => CommandBody::Confirm { change },
                (1, Some(change)) => CommandBody::Undo { change, merged: Vec::new(), failed_check: None },
                (2, _) => edit(edits),
                _ => provisional(edits),
            };
            run(&mut state, index, body);
            prop_assert_eq!(state.config.check_invariants(), Ok(()));
            let provisional = state.cluster.provisional.iter();
            let touched: Vec<_> = provisional.flat_map(|waiting| waiting.touched()).collect();
            let once: BTreeSet<_> = touched.iter().collect();
            prop_assert_eq!(once.len(), touched.len());
        }
    }
}

#[test]
fn undo_keeps_other_peoples_later_edits() {
    let mut state = state(vec![pool("web", &[80]), pool("gone", &[80])]);
    let edits =
        vec![pool("web", &[81]), pool("gone", &[81]), pool("new", &[82]), pool("used", &[82])];
    done(&mut state, 2, provisional(edits));
    done(&mut state, 3, edit(vec![pool("web", &[81, 83])]));
    let later =
        vec![pool("web", &[81, 83, 84]), Edit::delete(Kind::Pool, "gone"), pool("new", &[85])];
    let origin = Origin { actor: "grace".to_owned(), ..Origin::default() };
    assert!(matches!(
        state.apply(4, &Command::new(origin, 4, edit(later))),
        Outcome::Applied { .. }
    ));
    let undo = state.undo_command(2, None);
    done(&mut state, 5, undo);
    let mut web = ports(&state, "web");
    web.sort_unstable();
    assert_eq!((web, ports(&state, "new")), (vec![80, 84], vec![85]));
    assert!(["gone", "used"].iter().all(|it| state.config.pools.get(it).is_none()));
    let undone = &state.cluster.undone[0];
    assert_eq!((undone.kept.len(), undone.overwritten.len()), (3, 1));
}

#[test]
fn a_promotion_survives_a_rollback_and_is_not_reported_as_reverted() {
    use crate::spec::site::SiteSpec;
    use crate::spec::site::rollout::{Rollout, RolloutSettings, RolloutState};

    let site = |domain: &str, rollout_state, at_ms| {
        let spec =
            serde_json::json!({ "domains": [domain], "virtual_servers": ["http"], "pool": "v1" });
        let mut spec: SiteSpec = serde_json::from_value(spec).unwrap();
        spec.set_rollout(
            Rollout::new(RolloutSettings::new("v2"), "v1").with_state(rollout_state),
            at_ms,
        );
        Edit::put(AnyDraft::Site(Draft::new("shop", spec)), "uid-shop")
    };
    let running = site("a.test", RolloutState::Running, 1);
    let mut state =
        state(vec![pool("v1", &[80]), pool("v2", &[81]), server("http", 80, "v1"), running]);
    done(&mut state, 2, provisional(vec![site("b.test", RolloutState::Running, 1)]));
    done(&mut state, 3, edit(vec![site("b.test", RolloutState::Promoted, 3)]));
    let undo = state.undo_command(2, None);
    done(&mut state, 4, undo);
    let spec = &state.config.sites.get("shop").unwrap().spec;
    assert_eq!((&*spec.domains[0], &*spec.pool), ("a.test", "v2"));
    assert_eq!(state.cluster.undone[0].overwritten, []);
}

#[test]
fn a_change_counts_as_overwritten_once_a_rollback_has_nothing_left_to_do() {
    for (actor, later_ports, is_overwritten) in [
        ("ada", [80, 90], true),
        ("ada", [81, 91], false),
        ("bob", [80, 90], true),
        ("bob", [81, 91], false),
    ] {
        let mut state = state(vec![pool("web", &[80, 90])]);
        done(&mut state, 2, provisional(vec![pool("web", &[81, 90])]));
        assert!(!state.is_overwritten(&state.cluster.provisional[0]));
        let origin = Origin { actor: actor.to_owned(), ..Origin::default() };
        state.apply(3, &Command::new(origin, 3, edit(vec![pool("web", &later_ports)])));
        assert_eq!(state.is_overwritten(&state.cluster.provisional[0]), is_overwritten, "{actor}");
    }
}

#[test]
fn a_rollback_never_combines_a_secret_with_the_url_of_another_version() {
    let sealed =
        |text: &str| Sealed { key_id: 1, nonce: String::new(), ciphertext: text.to_owned() };
    let source = |(port, secret): (u16, Option<&str>)| {
        let spec =
            serde_json::json!({ "type": "consul", "url": format!("http://consul.test:{port}") });
        let mut spec: crate::DiscoverySourceSpec = serde_json::from_value(spec).unwrap();
        spec.secret_sealed = secret.map(sealed);
        Edit::put(AnyDraft::DiscoverySource(Draft::new("dc", spec)), "uid-dc")
    };
    for [before, changed, later, expected] in [
        [(1, Some("a")), (1, None), (2, None), (1, Some("a"))],
        [(1, None), (2, None), (2, Some("b")), (2, Some("b"))],
    ] {
        let mut state = state(vec![source(before)]);
        done(&mut state, 2, provisional(vec![source(changed)]));
        let origin = Origin { actor: "grace".to_owned(), ..Origin::default() };
        state.apply(3, &Command::new(origin, 3, edit(vec![source(later)])));
        let undo = state.undo_command(2, None);
        done(&mut state, 4, undo);
        let spec = &state.config.discovery_sources.get("dc").unwrap().spec;
        assert!(spec.url.ends_with(&format!(":{}", expected.0)), "{}", spec.url);
        assert_eq!(spec.secret_sealed, expected.1.map(sealed));
    }
}
