use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::config::AnyDraft;
use crate::config::edits::Edit;
use crate::spec::pool::AdminState;
use crate::spec::pool::member_states::GivenStates;

fn any_state() -> impl Strategy<Value = MemberState> {
    use AdminState::{Disabled, Draining, Enabled, ForcedOffline};
    let states = prop::sample::select(vec![Enabled, Disabled, Draining, ForcedOffline]);
    prop_oneof![
        states.prop_map(|admin_state| MemberState { admin_state, drain_until_ms: None }),
        any::<u64>().prop_map(|until_ms| MemberState {
            admin_state: Draining,
            drain_until_ms: Some(until_ms)
        }),
    ]
}

fn with_state(mut member: Value, state: Option<MemberState>) -> Value {
    if let Some(state) = state {
        member["admin_state"] = json!(state.admin_state);
        member["drain_until_ms"] = json!(state.drain_until_ms);
    }
    member
}

/// The document of a pool that has some of four members and of two host names. Each gives its state or does not.
fn any_document() -> impl Strategy<Value = Value> {
    let member = || prop::option::of(prop::option::of(any_state()));
    let members = (prop::array::uniform4(member()), prop::array::uniform2(member()));
    members.prop_map(|(members, hosts)| {
        let members = members.into_iter().enumerate().filter_map(|(i, state)| {
            let mut member = json!({ "address": format!("10.0.0.{}", i + 1), "port": 80 });
            if i % 2 == 0 {
                member["name"] = json!(format!("m{i}"));
            }
            Some(with_state(member, state?))
        });
        let hosts = hosts.into_iter().enumerate().filter_map(|(i, state)| {
            let host = json!({ "host": format!("app{i}.internal"), "port": 80 });
            Some(with_state(host, state?))
        });
        let (members, hosts): (Vec<_>, Vec<_>) = (members.collect(), hosts.collect());
        json!({ "spec": { "members": members, "dns_members": hosts } })
    })
}

fn declared(name: &str, document: &Value) -> AnyDraft {
    let mut draft = AnyDraft::from_value(Kind::Pool, document.clone()).unwrap();
    draft.rename(name);
    if let AnyDraft::Pool(pool) = &mut draft {
        pool.spec.given_states = GivenStates::find(document);
    }
    draft
}

proptest! {
    #[test]
    fn states_that_are_stored_apart_come_back_as_they_were(
        documents in prop::collection::vec(any_document(), 1..4),
    ) {
        let puts = documents.iter().enumerate();
        let puts = puts.map(|(i, it)| Edit::put(declared(&format!("p{i}"), it), "uid"));
        let config = Config::default().edited(&puts.collect::<Vec<_>>(), 1, 0).unwrap();
        let (stored, states) = config.split_member_states();
        prop_assert!(stored.pools.iter().all(|pool| pool.spec.member_states().is_empty()));
        let text = serde_json::to_string(&(stored, states)).unwrap();
        let (mut read, states): (Config, BTreeMap<String, MemberStates>) =
            serde_json::from_str(&text).unwrap();
        read.join_member_states(&states);
        prop_assert_eq!(read, config);
    }

    /// What older nodes are sent gives the state of every member.
    #[test]
    fn a_declaration_comes_to_the_same_in_both_forms(
        documents in prop::collection::vec(any_document(), 1..6),
    ) {
        let (mut new, mut old) = (Config::default(), Config::default());
        for (index, document) in (1..).zip(&documents) {
            let draft = declared("p", document);
            let mut complete = draft.clone();
            complete.inherit(&old);
            let text = serde_json::to_string(&complete).unwrap();
            prop_assert!(!text.contains("given_states"), "{}", text);
            new = new.edited(&[Edit::put(draft, "uid")], index, 0).unwrap();
            old = old.edited(&[Edit::put(complete, "uid")], index, 0).unwrap();
            prop_assert_eq!(&new, &old);
        }
    }
}

#[test]
fn a_state_stays_as_long_as_its_member() {
    let pool = |ports: &[u16]| {
        let members = ports.iter().map(|port| json!({ "address": "10.0.0.1", "port": port }));
        let document = json!({ "spec": { "members": members.collect::<Vec<_>>() } });
        Edit::put(declared("p", &document), "uid")
    };
    let state = MemberState { admin_state: AdminState::Draining, drain_until_ms: Some(9) };
    let drain = || Edit::set_member("p", "10.0.0.1:80", state);
    let of = |config: &Config| {
        let pool = config.pools.get("p").unwrap();
        let member = pool.spec.member("10.0.0.1:80").unwrap();
        (member.admin_state, member.drain_until_ms, pool.revision)
    };
    let drained = Config::default().edited(&[pool(&[80]), drain()], 1, 0).unwrap();
    assert_eq!(of(&drained), (AdminState::Draining, Some(9), 1));
    let declared_again = drained.edited(&[pool(&[80])], 2, 0).unwrap();
    assert_eq!(declared_again, drained);
    let grown = drained.edited(&[pool(&[81, 80])], 3, 0).unwrap();
    assert_eq!(of(&grown), (AdminState::Draining, Some(9), 3));

    let without = grown.edited(&[pool(&[81])], 4, 0).unwrap();
    let added_again = without.edited(&[pool(&[81, 80])], 5, 0).unwrap();
    assert_eq!(of(&added_again), (AdminState::Enabled, None, 5));
    let made_anew = drained.edited(&[Edit::delete(Kind::Pool, "p"), pool(&[80])], 6, 0).unwrap();
    assert_eq!(of(&made_anew), (AdminState::Enabled, None, 6));

    let missing = without.edited(&[drain()], 7, 0).unwrap_err();
    assert_eq!(missing.to_string(), "pool p has no member 10.0.0.1:80");
    let enabled = MemberState { drain_until_ms: Some(9), ..MemberState::default() };
    let enable = Edit::set_member("p", "10.0.0.1:80", enabled);
    assert_eq!(of(&drained.edited(&[enable], 8, 0).unwrap()), (AdminState::Enabled, None, 8));
}
