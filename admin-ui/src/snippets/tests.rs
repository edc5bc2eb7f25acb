use super::*;

fn pool() -> Value {
    let member = json!({ "address": "10.0.0.1", "port": 80, "admin_state": "draining" });
    json!({ "name": "web", "description": "it's", "uid": "u", "revision": 7, "spec": { "members": [member] } })
}

#[test]
fn snippets_omit_server_set_fields_and_member_states() {
    let expected = "description: \"it's\"\nkind: pool\nname: web\nspec:\n  members:\n    - address: \"10.0.0.1\"\n      port: 80\n";
    assert_eq!(text(Form::Yaml, Kind::Pool, &pool(), ""), expected);
    let applied = text(Form::Ballastctl, Kind::Pool, &pool(), "");
    assert_eq!(applied, format!("ballastctl apply --wait -f - <<'EOF'\n{expected}EOF\n"));
    let json: Value = serde_json::from_str(&text(Form::Json, Kind::Pool, &pool(), "")).unwrap();
    assert_eq!(json.get("uid"), None);
}

#[test]
fn curl_command_is_shell_quoted() {
    let call = text(Form::Curl, Kind::Pool, &pool(), "https://lb1:7443");
    assert!(call.contains(" https://lb1:7443/api/v1/pools/web "), "{call}");
    assert!(call.contains(r"it'\''s"), "{call}");
}

#[test]
fn ansible_task_uses_the_module_for_the_kind() {
    let server = json!({ "name": "shop", "spec": { "pool": "web" } });
    let task = text(Form::Ansible, Kind::VirtualServer, &server, "");
    let expected = "- name: \"virtual server shop\"\n  ballast.lb.virtual_server:\n    name: shop\n    spec:\n      pool: web\n";
    assert_eq!(task, expected);
}
