use ballast_model::PlanItem;
use serde_json::json;

use super::*;
use crate::forms::tests::forms;
use crate::index::reference;

fn drafted(name: &str, spec: &Value, revision: Option<u64>) -> ResourceDraft {
    let document = json!({ "name": name, "spec": spec });
    let base = if revision.is_some() { document.clone() } else { Value::Null };
    ResourceDraft { document, base, revision }
}

fn collected() -> DraftSet {
    let mut all = DraftSet::default();
    let server = json!({ "protocol": "http", "pool": "new" });
    all.put(reference(Kind::VirtualServer, "shop"), drafted("shop", &server, Some(3)));
    all.put(reference(Kind::Pool, "web"), drafted("web", &json!({ "members": [] }), Some(7)));
    all.put(reference(Kind::Pool, "new"), drafted("new", &json!({ "members": [] }), None));
    all
}

#[test]
fn drafts_form_one_request_and_errors_map_back_to_their_resource() {
    let all = collected();
    let declaration = all.declaration(&forms());
    let name = |pointer: &str| declaration.pointer(pointer).and_then(Value::as_str);
    assert_eq!(name("/pools/0/name"), Some("new"));
    assert_eq!(name("/pools/1/name"), Some("web"));
    assert_eq!(name("/virtual_servers/0/spec/pool"), Some("new"));
    let (web, shop) = (reference(Kind::Pool, "web"), reference(Kind::VirtualServer, "shop"));
    assert_eq!(all.locate("/pools/1/spec/members"), Some((&web, "/spec/members")));
    assert_eq!(all.locate("/virtual_servers/0"), Some((&shop, "")));
    for other in ["", "/pools", "/pools/9/name", "/pools/x", "/users/0"] {
        assert_eq!(all.locate(other), None, "{other}");
    }
}

#[test]
fn rebasing_keeps_concurrent_changes() {
    let mut all = collected();
    let web = reference(Kind::Pool, "web");
    let mut mine = all.find(&web).unwrap().clone();
    mine.document["description"] = json!("mine");
    mine.document["spec"]["fail_open"] = json!(true);
    all.put(web.clone(), mine);
    let members = json!([{ "address": "10.0.0.1", "port": 80 }]);
    let newest = json!({
        "name": "web", "revision": 9, "description": "theirs", "spec": { "members": members },
    });
    assert_eq!(all.follow(&web, Some(newest)), ["/description"]);
    let now = all.find(&web).unwrap();
    assert_eq!(now.revision, Some(9));
    assert_eq!(now.document["description"], "mine");
    assert_eq!(now.document["spec"], json!({ "members": members, "fail_open": true }));

    assert_eq!(all.follow(&web, None), [""; 0]);
    assert_eq!(all.find(&web).unwrap().revision, None, "it is made anew");
    assert_eq!(all.find(&web).unwrap().document["description"], "mine");
}

#[test]
fn a_name_taken_concurrently_is_reported() {
    let item = |action, resource| PlanItem { action, resource, fields: Vec::new() };
    let plan = |of_new| Plan {
        items: vec![
            item(PlanAction::Update, reference(Kind::Pool, "web")),
            item(of_new, reference(Kind::Pool, "new")),
        ],
        ..Plan::default()
    };
    assert_eq!(collected().taken(&plan(PlanAction::Create)), [""; 0]);
    let taken = collected().taken(&plan(PlanAction::Update));
    assert_eq!(taken, ["pool new already exists and will be replaced by your draft"]);
}

#[test]
fn a_drafted_policy_keeps_its_order_or_reports_a_conflict() {
    let policy = |names: &str| {
        let rule = |name: &str| json!({ "name": name, "when": { "host": [name] } });
        json!({ "name": "p", "spec": { "rules": names.split(' ').map(rule).collect::<Vec<_>>() } })
    };
    let (mut all, resource) = (DraftSet::default(), reference(Kind::Policy, "p"));
    let drafted =
        ResourceDraft { document: policy("b a c"), base: policy("a b c"), revision: Some(1) };
    all.put(resource.clone(), drafted);
    assert!(all.has_conflict(&resource, &policy("c a b")));
    assert!(!all.has_conflict(&resource, &policy("a b c n")));
    all.follow(&resource, Some(policy("a b c n")));
    assert_eq!(all.find(&resource).unwrap().document, policy("b a c n"));
}
