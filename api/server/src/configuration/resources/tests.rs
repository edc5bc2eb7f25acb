use ballast_model::Config;
use serde_json::json;

use super::*;

/// RFC 7396, Appendix A.
#[test]
fn merge_patch_follows_the_examples_of_its_rfc() {
    for (target, patch, expected) in [
        (json!({"a":"b"}), json!({"a":"c"}), json!({"a":"c"})),
        (json!({"a":"b"}), json!({"b":"c"}), json!({"a":"b","b":"c"})),
        (json!({"a":"b"}), json!({"a":null}), json!({})),
        (json!({"a":"b","b":"c"}), json!({"a":null}), json!({"b":"c"})),
        (json!({"a":["b"]}), json!({"a":"c"}), json!({"a":"c"})),
        (json!({"a":"c"}), json!({"a":["b"]}), json!({"a":["b"]})),
        (json!({"a":{"b":"c"}}), json!({"a":{"b":"d","c":null}}), json!({"a":{"b":"d"}})),
        (json!({"a":[{"b":"c"}]}), json!({"a":[1]}), json!({"a":[1]})),
        (json!(["a", "b"]), json!(["c", "d"]), json!(["c", "d"])),
        (json!({"a":"b"}), json!(["c"]), json!(["c"])),
        (json!({"a":"foo"}), json!(null), json!(null)),
        (json!({"a":"foo"}), json!("bar"), json!("bar")),
        (json!({"e":null}), json!({"a":1}), json!({"e":null,"a":1})),
        (json!([1, 2]), json!({"a":"b","c":null}), json!({"a":"b"})),
        (json!({}), json!({"a":{"bb":{"ccc":null}}}), json!({"a":{"bb":{}}})),
    ] {
        let mut result = target.clone();
        merge(&mut result, &patch);
        assert_eq!(result, expected, "{target} with {patch}");
    }
}

/// Otherwise a user who was deleted at that moment came back without any password, and the sessions of one who
/// was disabled at that moment came back with the hash that was there before.
#[test]
fn a_user_is_changed_only_as_it_was_seen() {
    let user =
        |spec| AnyDraft::from_value(Kind::User, json!({ "name": "ann", "spec": spec })).unwrap();
    let with_password = user(json!({ "role": "viewer", "password": "correct horse battery" }));
    let edit = Edit::put(with_password.clone(), "uid-ann");
    let config = Config::default().edited(&[edit], 7, 0).unwrap();
    let snapshot = Snapshot { index: 7, state: State { config, ..State::default() } };
    let without = user(json!({ "role": "editor" }));
    for draft in [without, with_password] {
        let pinned = pinned(&Scope::UNLIMITED, &snapshot, &draft, &Precondition::Any);
        assert_eq!(pinned, Precondition::Revision(7));
    }
}

/// A node that was behind made a change from what had been there before, and undid what the caller had seen.
#[test]
fn a_node_is_behind_where_it_has_not_what_the_caller_has_seen() {
    let region =
        AnyDraft::from_value(Kind::Region, json!({ "name": "r", "spec": { "cidrs": [] } }));
    let edit = Edit::put(region.unwrap(), "uid");
    let config = Config::default().edited(&[edit], 7, 0).unwrap();
    let snapshot = Snapshot { index: 7, state: State { config, ..State::default() } };
    for (wished, expected) in [
        (Precondition::Any, true),
        (Precondition::Revision(7), true),
        (Precondition::Revision(8), false),
        (Precondition::Absent, false),
    ] {
        assert_eq!(is_as_wished(&snapshot, Kind::Region, "r", wished), expected, "{wished:?}");
    }
}
