use ballast_model::Origin;
use ballast_model::plan::{PlanAction, PlanItem};
use serde_json::json;

use super::*;
use crate::index::reference;

fn change(index: u64, action: &str, changed: &[(Kind, &str)]) -> HistoryEntry {
    HistoryEntry {
        index,
        at_ms: index * 1_000,
        origin: Origin { actor: "ada".to_owned(), ..Origin::default() },
        action: action.to_owned(),
        changed: changed.iter().map(|(kind, name)| reference(*kind, name)).collect(),
        changed_count: changed.len(),
        is_restorable: true,
        ..HistoryEntry::default()
    }
}

fn page(indexes: impl IntoIterator<Item = u64>, next_cursor: Option<&str>) -> Feed {
    let entries: Vec<_> = indexes.into_iter().map(|index| change(index, "edit", &[])).collect();
    Feed::of_changes(&entries, next_cursor.map(str::to_owned))
}

fn indexes(feed: &Feed) -> Vec<u64> {
    feed.lines.iter().map(|line| line.index).collect()
}

#[test]
fn a_change_is_found_by_actor_resource_and_comment() {
    let mut entry = change(141, "edit", &[(Kind::Pool, "web")]);
    entry.note = Some("Summer sale".to_owned());
    let line = Line::of_change(&entry);
    for search in ["ada", "pools/web", "141", "summer web", "changed ada", ""] {
        assert!(line.holds(search), "{search}");
    }
    assert!(!line.holds("ada shop"));
}

#[test]
fn only_declarative_changes_can_be_rolled_back() {
    let can_roll_back = |entry: &HistoryEntry| match Line::of_change(entry).what {
        What::Done { can_roll_back, .. } => can_roll_back,
        other => panic!("{other:?}"),
    };
    let pool = [(Kind::Pool, "web")];
    assert!(can_roll_back(&change(1, "edit", &pool)));
    assert!(can_roll_back(&change(1, "undo", &pool)));
    assert!(!can_roll_back(&change(1, "set_member_state", &pool)));
    assert!(!can_roll_back(&change(1, "renew_certificate", &[(Kind::Certificate, "shop")])));
    assert!(!can_roll_back(&change(1, "edit", &[(Kind::User, "ada")])));
    assert!(!can_roll_back(&HistoryEntry { is_restorable: false, ..change(1, "edit", &pool) }));
}

#[test]
fn refresh_prepends_new_lines_without_leaving_a_gap() {
    let mut feed = page([5, 4, 3], Some("3"));
    feed.renew(page([7, 6, 5], Some("5")));
    assert_eq!(indexes(&feed), [7, 6, 5, 4, 3]);
    assert_eq!(feed.next_cursor.as_deref(), Some("3"));
    feed.extend(page([2, 1], None));
    assert_eq!(indexes(&feed), [7, 6, 5, 4, 3, 2, 1]);
    assert_eq!(feed.next_cursor, None);

    feed.renew(page([20, 19], Some("19")));
    assert_eq!(indexes(&feed), [20, 19], "what came in between is not known");
    assert_eq!(feed.next_cursor.as_deref(), Some("19"));
    feed.renew(page([21], None));
    assert_eq!(indexes(&feed), [21], "there is nothing else");
}

#[test]
fn denied_requests_with_the_same_index_get_distinct_keys() {
    let refused = |code: &str| AuditEntry {
        index: 9,
        refusal: Some(Refusal { code: code.to_owned(), count: 3, ..Refusal::default() }),
        ..AuditEntry::default()
    };
    let change = AuditEntry { index: 8, action: "edit".to_owned(), ..AuditEntry::default() };
    let feed = Feed::of_audit_log(vec![refused("forbidden"), refused("new_code"), change], None);
    let keys: Vec<_> = feed.lines.iter().map(|line| line.key.as_str()).collect();
    assert_eq!(keys, ["9/0", "9/1", "8/0"]);
    assert_eq!(feed.lines[0].title(), "Denied: insufficient role (3 times)");
    assert_eq!(feed.lines[1].title(), "Denied: new_code (3 times)");
}

#[test]
fn matching_reports_from_several_nodes_are_merged() {
    let down = |at_ms: u64, node: &str| {
        json!({"at_ms": at_ms, "kind": "health", "node": node, "pool": "web", "member": "web-1",
               "health": "down", "reason": "connection refused"})
    };
    let mut up = down(3_000, "lb1");
    up["health"] = json!("up");
    let marks = json!([
        down(1_000, "lb1"),
        down(1_400, "lb2"),
        {"at_ms": 2_000, "kind": "config", "index": 7, "actor": "ada", "changed": []},
        up,
        down(4_000, "lb1"),
        {"at_ms": 5_000, "kind": "ha", "node": "lb2", "group": "blue", "reason": "lb1 is silent"},
    ]);
    let seen = seen(&serde_json::from_value::<Vec<Mark>>(marks).unwrap());
    let told: Vec<_> = seen.iter().map(|line| (line.title(), line.actor.as_str())).collect();
    let told: Vec<_> = told.iter().map(|(title, actor)| (title.as_str(), *actor)).collect();
    assert_eq!(
        told,
        [
            ("lb2 took over blue", "lb2"),
            ("web-1 of web went down", "lb1"),
            ("web-1 of web recovered", "lb1"),
            ("web-1 of web went down", "lb1, lb2"),
        ]
    );
    let all = together(page([4, 2], None).lines, seen);
    let times: Vec<_> = all.iter().map(|line| line.at_ms).collect();
    assert_eq!(times, [5_000, 4_000, 4_000, 3_000, 2_000, 1_000]);
}

#[test]
fn later_changes_that_a_rollback_would_overwrite_are_found() {
    let web = [(Kind::Pool, "web")];
    let many = HistoryEntry { changed_count: 5_000, ..change(6, "edit", &[(Kind::Pool, "a")]) };
    let entries = [
        change(9, "edit", &web),
        change(8, "set_member_state", &web),
        change(7, "edit", &[(Kind::Pool, "api")]),
        many,
        change(5, "edit", &web),
    ];
    let later = later(&entries, 5, &[reference(Kind::Pool, "web")]);
    let indexes: Vec<_> = later.iter().map(|entry| entry.index).collect();
    assert_eq!(indexes, [9, 6]);
}

#[test]
fn change_urls_round_trip() {
    for (text, about) in [
        ("141", Some(ChangeSelector::Change(141))),
        ("120..141", Some(ChangeSelector::Between(120, Some(141)))),
        ("120..now", Some(ChangeSelector::Between(120, None))),
        ("x", None),
        ("1..x", None),
        ("..", None),
    ] {
        assert_eq!(ChangeSelector::read(text), about, "{text}");
        if let Some(about) = about {
            assert_eq!(about.path(), format!("/changes/{text}"));
        }
    }
    assert_eq!(ChangeSelector::Between(141, Some(120)).path(), "/changes/120..141");
    assert_eq!(history_path(Kind::VirtualServer, "shop"), "/changes?resource=virtual-servers/shop");
}

#[test]
fn every_history_action_has_a_description() {
    // An action without a description would fall back to its API name.
    for action in [
        "ask_for_certificate",
        "change_keys",
        "confirm",
        "create_join_token",
        "create_mesh_token",
        "create_replacement_token",
        "delete_mesh_token",
        "drain_workload",
        "edit",
        "edit_until_confirmed",
        "enable_workload",
        "end_session",
        "end_sessions",
        "fail_over",
        "join",
        "make_cluster",
        "move_node",
        "readmit_workload",
        "remove_node",
        "renew_certificate",
        "require_second_factor",
        "revoke_workload",
        "seal_anew",
        "set_member_state",
        "set_node_role",
        "set_up",
        "undo",
    ] {
        assert_ne!(describe_action(action, ""), action.replace('_', " "), "{action}");
    }
    assert_eq!(describe_action("paint_it", "red"), "paint it red");
    assert_eq!(
        describe_action("set_member_state", "web/web-1 forced_offline"),
        "web/web-1: forced offline"
    );
    let several = describe_action("set_member_state", "web/web-1 disabled and 3 more");
    assert_eq!(several, "web/web-1 and 3 more: disabled");
}

#[test]
fn a_digest_counts_identical_differences() {
    let summary = |before: serde_json::Value, after: serde_json::Value| {
        let fields = ballast_model::diff::diff(&json!({"spec": before}), &json!({"spec": after}));
        let resource = reference(Kind::Pool, "web");
        Digest::new(&[PlanItem { action: PlanAction::Update, resource, fields }], None).summary
    };
    let pool = |count: u16, weight: u32| {
        let member = |port| json!({"address": "192.0.2.1", "port": port, "weight": weight});
        json!({"members": (0..count).map(member).collect::<Vec<_>>()})
    };
    assert_eq!(summary(pool(1, 1), pool(11, 1)), "10 members added");
    assert_eq!(summary(pool(2, 1), pool(1, 1)), "1 member removed");
    assert_eq!(summary(pool(10, 1), pool(10, 0)), "weight 1 → 0 for 10 members");
    let rules = |a: &str, b: &str| json!({"rules": [{"name": a}, {"name": b}]});
    assert_eq!(summary(rules("a", "b"), rules("b", "a")), "rules reordered");
    assert_eq!(
        summary(json!({"monitors": ["a"]}), json!({"monitors": ["a", "b"]})),
        "monitors: b added"
    );
    let routes = |enabled: bool| json!({"routes": [{"name": "canary", "enabled": enabled}]});
    assert_eq!(summary(routes(true), routes(false)), "route canary turned off");
    assert_eq!(summary(json!({}), routes(true)), "route canary added");
    let protections = |names: &[&str]| json!({"protections": names.iter().map(|it| json!({"name": it})).collect::<Vec<_>>()});
    assert_eq!(
        summary(protections(&["a", "login"]), protections(&["a"])),
        "protection login removed"
    );
    assert_eq!(summary(json!({}), json!({"key_pem": "(secret)"})), "key_pem changed");
}

#[test]
fn a_search_covers_resources_that_only_the_details_list() {
    let item = |name: &str| PlanItem {
        action: PlanAction::Create,
        resource: reference(Kind::Pool, name),
        fields: Vec::new(),
    };
    let digest = Digest::new(&[item("first"), item("last")], None);
    assert_eq!((digest.verb, digest.summary.as_str()), (Some("Created"), "2 resources"));
    let line = Line::of_change(&change(7, "edit", &[(Kind::Pool, "first")]));
    assert!(!line.holds_with("ada last", None));
    assert!(line.holds_with("ada last", Some(&digest)));
}

#[test]
fn an_automatic_rollback_is_explained_by_the_console() {
    let note = |actor: &str, stored: &str| {
        let mut entry = HistoryEntry { action: "undo".to_owned(), ..HistoryEntry::default() };
        actor.clone_into(&mut entry.origin.actor);
        entry.note = Some(stored.to_owned());
        Line::of_change(&entry).note
    };
    assert_eq!(note("node/lb1", "as stored"), "Not confirmed in time");
    assert_eq!(note("node/lb1", "change 7 did not pass its check"), "Did not pass its check");
    assert_eq!(note("user/ada", "as stored"), "as stored");
}

#[test]
fn failovers_are_described_in_chinese() {
    i18n::tests::choose_chinese();
    assert_eq!(moves("vip from lb1 to lb2"), "vip（lb1 → lb2）");
    assert_eq!(
        moves("a to lb2, b from lb1 to lb2 and 3 more"),
        "a（→ lb2）、b（lb1 → lb2）及另外 3 个"
    );
}
