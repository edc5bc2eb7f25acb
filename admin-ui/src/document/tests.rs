use serde_json::json;

use super::merging::merged;
use super::*;
use crate::forms::tests::forms;

#[test]
fn input_is_written_at_its_pointer() {
    let mut document = json!({ "spec": { "members": [{ "port": 1 }], "tls": null } });
    write(&mut document, "/spec/members/0/port", Some(json!("80a")));
    write(&mut document, "/spec/tls/verify", Some(json!(false)));
    write(&mut document, "/labels/a~1b", Some(json!("c")));
    write(&mut document, "/spec/members/7/port", Some(json!(1)));
    write(&mut document, "/spec/gone/deeper", None);
    edit_list(&mut document, "/spec/monitors", |list| list.push(json!("alive")));
    let expected = json!({
        "labels": { "a/b": "c" },
        "spec": {
            "members": [{ "port": "80a" }], "tls": { "verify": false }, "monitors": ["alive"],
        },
    });
    assert_eq!(document, expected);
}

/// Regression test: a concurrent change to a member's state discarded all edits.
#[test]
fn local_changes_are_rebased_on_the_newest_version() {
    let member = |name: &str, weight: u16, state: &str| json!({ "name": name, "weight": weight, "admin_state": state });
    let pool = |description: &str, members: &[Value]| json!({ "description": description, "spec": { "members": members, "fail_open": false } });
    let (a, b) = (member("a", 1, "enabled"), member("b", 1, "enabled"));
    let base = pool("old", &[a.clone(), b.clone()]);
    let mine = pool("mine", &[member("a", 5, "enabled"), b.clone(), member("c", 1, "enabled")]);
    let theirs = pool("old", &[member("d", 1, "enabled"), member("a", 1, "disabled"), b.clone()]);
    let (merged, both) = merged(&base, &mine, &theirs);
    let members =
        [member("d", 1, "enabled"), member("a", 5, "disabled"), b, member("c", 1, "enabled")];
    assert_eq!(merged, pool("mine", &members));
    assert_eq!(both, [""; 0]);
}

#[test]
fn conflicts_keep_the_local_value_and_are_reported() {
    let document =
        |name: &str, hosts: &[&str]| json!({ "spec": { "title": name, "hosts": hosts } });
    let (base, mine) = (document("a", &["x"]), document("b", &["x", "y"]));
    let (merged, mut both) = merged(&base, &mine, &document("c", &["z"]));
    both.sort();
    assert_eq!(merged, mine);
    assert_eq!(both, ["/spec/hosts", "/spec/title"]);
}

#[test]
fn merge_keeps_deletions_from_either_side() {
    let with = |members: &[&str]| {
        json!(members.iter().map(|name| json!({ "name": name })).collect::<Vec<_>>())
    };
    let (merged, both) = merged(&with(&["a", "b", "c"]), &with(&["b", "c"]), &with(&["a", "b"]));
    assert_eq!((merged, both), (with(&["b"]), Vec::new()));
}

#[test]
fn inapplicable_fields_and_member_states_are_not_sent() {
    let spec = json!({ "type": "tcp", "http": { "path": "/" }, "interval_ms": 5_000 });
    let sent = outgoing(&forms(), Kind::Monitor, &json!({ "name": "m", "spec": spec }));
    assert_eq!(sent, json!({ "name": "m", "spec": { "type": "tcp", "interval_ms": 5_000 } }));
    let member = json!({ "address": "10.0.0.1", "port": 80, "admin_state": "draining" });
    let sent = outgoing(&forms(), Kind::Pool, &json!({ "spec": { "members": [member] } }));
    let left = json!({ "address": "10.0.0.1", "port": 80 });
    assert_eq!(sent["spec"]["members"][0], left, "saving a pool ends no drain");
}

#[test]
fn missing_and_invalid_values_are_reported_at_their_pointers() {
    let member = json!({ "address": "web.example", "port": "80a", "weight": 1 });
    let pool = json!({ "name": "", "spec": { "members": [member, { "address": "::1" }] } });
    let faults = faults(&forms(), Kind::Pool, &pool);
    let found: Vec<_> = faults.iter().map(|it| (it.pointer.as_str(), it.code.as_str())).collect();
    let expected = [
        ("/name", "required"),
        ("/spec/members/0/address", "invalid_address"),
        ("/spec/members/0/port", "not_a_number"),
        ("/spec/members/1/port", "required"),
    ];
    assert_eq!(found, expected);
    assert!(messages_at(&faults, "/spec/members/0/port").is_some());
    assert_eq!(messages_at(&faults, "/spec/members/0/weight"), None);
}

#[test]
fn a_copy_has_no_name_and_no_server_set_fields() {
    let document = json!({ "name": "web", "uid": "u", "revision": 7, "spec": {} });
    assert_eq!(copied(&document), json!({ "name": "", "spec": {} }));
    let controlled = json!({"labels": {"ballast.lb/controller": "kubernetes", "team": "a"}});
    assert_eq!(copied(&controlled)["labels"], json!({"team": "a"}));
}

#[test]
fn new_resource_lacks_only_the_fields_that_the_user_must_enter() {
    let forms = forms();
    let missing = |kind, taken: &[u8]| {
        let faults = faults(&forms, kind, &initial_document(kind, taken));
        faults.into_iter().map(|fault| fault.pointer).collect::<Vec<_>>()
    };
    assert_eq!(missing(Kind::Monitor, &[]), ["/name"]);
    assert_eq!(
        missing(Kind::Pool, &[]),
        ["/name", "/spec/members/0/address", "/spec/members/0/port"]
    );
    assert_eq!(missing(Kind::TrafficGroup, &[]), ["/name", "/spec/addresses/0/address"]);
    assert_eq!(missing(Kind::VirtualServer, &[]), ["/name", "/spec/addresses", "/spec/pool"]);
    let vrid = |taken: &[u8]| {
        initial_document(Kind::TrafficGroup, taken)["spec"]["virtual_router_id"].clone()
    };
    assert_eq!(vrid(&[51, 53]), 52);
    assert_eq!(vrid(&(51..=255).collect::<Vec<_>>()), 1);
}

#[test]
fn member_names_match_the_model() {
    for member in [
        json!({ "address": "10.0.0.1", "port": 80 }),
        json!({ "address": "fd00::1", "port": 80 }),
        json!({ "address": "10.0.0.1", "port": 80, "name": "web-1" }),
    ] {
        let spec: ballast_model::MemberSpec = serde_json::from_value(member.clone()).unwrap();
        assert_eq!(member_name(&member).as_deref(), Some(&*spec.name()));
    }
    assert_eq!(member_name(&json!({})), None);
}

#[test]
fn a_monitor_that_changes_to_a_type_without_a_password_drops_it() {
    let document = json!({ "spec": { "type": "http", "use_password": true } });
    let sent = outgoing(&forms(), Kind::Monitor, &document);
    assert_eq!(sent["spec"], json!({ "type": "http" }));
}
