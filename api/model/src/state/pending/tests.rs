use super::*;
use crate::base::kind::Kind;
use crate::base::resource::Draft;
use crate::config::AnyDraft;
use crate::log::command::Outcome;
use crate::spec::pool::{MemberSpec, PoolSpec};

const MEMBER: &str = "10.0.0.1:80";

const STATES: [MemberState; 6] = [
    MemberState { admin_state: AdminState::Enabled, drain_until_ms: None },
    MemberState { admin_state: AdminState::Disabled, drain_until_ms: None },
    MemberState { admin_state: AdminState::Draining, drain_until_ms: None },
    MemberState { admin_state: AdminState::Draining, drain_until_ms: Some(9_000) },
    MemberState { admin_state: AdminState::Draining, drain_until_ms: Some(5_000) },
    MemberState { admin_state: AdminState::ForcedOffline, drain_until_ms: None },
];

fn command(edit: Edit) -> Command {
    Command::new(Origin::default(), 1, CommandBody::Edit { edits: vec![edit] })
}

fn put_pool(uid: &str) -> Command {
    let members = vec![MemberSpec::new(MEMBER.parse().unwrap())];
    let draft = Draft::new("web", PoolSpec { members, ..PoolSpec::default() });
    command(Edit::put(AnyDraft::Pool(draft), uid))
}

fn set(state: MemberState) -> Command {
    command(Edit::set_member("web", MEMBER, state))
}

fn with_member(member: MemberState) -> State {
    let mut state = State::default();
    state.apply(1, &put_pool("uid"));
    state.apply(2, &set(member));
    state
}

/// Merges `changes` one by one as a node does, and checks that the overlay showed the same result beforehand.
fn merge_all(
    state: &mut State,
    mut index: u64,
    changes: &[PendingChange],
    down: &DownMembers,
) -> Vec<PendingVerdict> {
    let mut shown = state.clone();
    shown.overlay_pending(changes, down);
    let mut verdicts = Vec::new();
    for (position, change) in changes.iter().enumerate() {
        let verdict = state.judge_pending(changes, down)[position];
        let outcome = state.apply(index, &state.merge_command(change, verdict, "lb1"));
        assert!(matches!(outcome, Outcome::Applied { .. }), "{outcome:?}");
        verdicts.push(verdict);
        index += 1;
    }
    let members = |state: &State| state.config.pools.get("web").unwrap().spec.members.clone();
    assert_eq!(members(&shown), members(state));
    verdicts
}

fn merge(state: &mut State, index: u64, change: &PendingChange) {
    merge_all(state, index, std::slice::from_ref(change), &DownMembers::new());
}

fn judge(state: &State, change: &PendingChange) -> PendingVerdict {
    state.judge_pending(std::slice::from_ref(change), &DownMembers::new())[0]
}

fn address(member: u8) -> String {
    format!("10.0.0.{member}:80")
}

fn three_members() -> State {
    let members = (1..=3).map(|it| MemberSpec::new(address(it).parse().unwrap())).collect();
    let draft = Draft::new("web", PoolSpec { members, ..PoolSpec::default() });
    let mut state = State::default();
    state.apply(1, &command(Edit::put(AnyDraft::Pool(draft), "uid")));
    state
}

/// The changes of one side, each a member's number and an index into `STATES`.
fn side(id: &str, steps: &[(u8, usize)], down: &DownMembers) -> Vec<PendingChange> {
    let (base, mut changes) = (three_members(), Vec::new());
    for (member, state) in steps {
        let command = command(Edit::set_member("web", address(*member), STATES[*state]));
        let mut change = base.pending_change(format!("{id}{}", changes.len()), &command).unwrap();
        let mut shown = base.clone();
        shown.overlay_pending(&changes, down);
        change.kept = shown.kept_members(&change, down);
        changes.push(change);
    }
    changes
}

#[test]
fn the_more_restrictive_of_two_changes_wins_whichever_is_merged_first() {
    for base in STATES {
        let changed = || STATES.into_iter().enumerate().filter(move |(_, state)| *state != base);
        for ((a, first), (b, second)) in changed().flat_map(|a| changed().map(move |b| (a, b))) {
            let mut state = with_member(base);
            let first = state.pending_change("a".to_owned(), &set(first)).unwrap();
            let second = state.pending_change("b".to_owned(), &set(second)).unwrap();
            merge(&mut state, 3, &first);
            assert_eq!(state.member_state("web", "uid", MEMBER), Some(STATES[a]));
            merge(&mut state, 4, &second);
            assert_eq!(state.member_state("web", "uid", MEMBER), Some(STATES[a.max(b)]));
        }
    }
}

#[test]
fn a_change_is_merged_once_and_never_into_a_recreated_pool() {
    let mut state = with_member(STATES[0]);
    let change = state.pending_change("a".to_owned(), &set(STATES[5])).unwrap();
    let mut recreated = state.clone();
    merge(&mut state, 3, &change);
    state.apply(4, &set(STATES[0]));
    assert_eq!(judge(&state, &change), PendingVerdict::Settled);

    recreated.apply(3, &command(Edit::delete(Kind::Pool, "web")));
    recreated.apply(4, &put_pool("other"));
    assert_eq!(judge(&recreated, &change), PendingVerdict::Gone);
}

#[test]
fn a_merge_spares_the_last_healthy_member_only_if_each_side_had_kept_one() {
    use PendingVerdict::{Applies, LastMember, Unchanged};
    let none = DownMembers::new();
    let down = |member| DownMembers::from([("web".to_owned(), [address(member)].into())]);
    let second_side = |first: &[(u8, usize)], second: &[(u8, usize)], down: &DownMembers| {
        let mut state = three_members();
        let verdicts = merge_all(&mut state, 2, &side("a", first, down), down);
        assert!(verdicts.iter().all(|it| *it == Applies), "{verdicts:?}");
        merge_all(&mut state, 10, &side("b", second, down), down)
    };
    assert_eq!(second_side(&[(1, 5), (2, 2)], &[(3, 1)], &none), [LastMember]);
    assert_eq!(second_side(&[(3, 1)], &[(1, 2), (2, 5)], &none), [LastMember, Applies]);
    assert_eq!(second_side(&[(1, 1)], &[(2, 1)], &none), [Applies]);
    // A member that is down neither counts nor is spared.
    assert_eq!(second_side(&[(1, 1)], &[(2, 1)], &down(3)), [LastMember]);
    assert_eq!(second_side(&[(3, 1)], &[(1, 2), (2, 5)], &down(1)), [Applies, LastMember]);
    // One side stopped the service on purpose.
    assert_eq!(second_side(&[(3, 1)], &[(1, 1), (2, 1)], &down(3)), [Applies, Applies]);
    let all = [(1, 1), (2, 1), (3, 1)];
    assert_eq!(second_side(&[(1, 1)], &all, &none), [Unchanged, Applies, Applies]);
}

#[test]
fn only_the_newest_valid_change_of_a_member_takes_effect() {
    use PendingVerdict::{Applies, Revoked, Superseded, Unchanged};
    let none = DownMembers::new();
    let mut changes = side("a", &[(1, 5), (2, 1), (1, 0), (2, 0)], &none);
    changes[3].voided = Some(Revoked);
    let verdicts = merge_all(&mut three_members(), 2, &changes, &none);
    assert_eq!(verdicts, [Superseded, Applies, Unchanged, Revoked]);
}
