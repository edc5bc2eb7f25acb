//! Backup and restore, including across clusters. Each harness node is a separate cluster.

use axum::http::Method;
use ballast_api::base::constants::DECLARATION_MAX_BYTES;
use ballast_backup::Key;
use ballast_model::backup::KeptBackups;
use ballast_model::{AnyDraft, Kind, Role};
use serde_json::{Value, json};

use super::account::{enrol, sign_in};
use super::harness::{As, Node, PASSWORD, certificate, pool};

/// An age key pair.
const IDENTITY: &str = "AGE-SECRET-KEY-1GQ9778VQXMMJVE8SK7J6VT8UJ4HDQAJUVSFCWCM02D8GEWQ72PVQ2Y5J33";
const RECIPIENT: &str = "age1t7rxyev2z3rw82stdlrrepyc39nvn86l5078zqkf5uasdy86jp6svpy7pa";
const PASSPHRASE: &str = "a staple for the horse";

/// Backs up `node` and returns the decrypted contents.
pub(super) async fn back_up(node: &Node, admin: &As) -> Value {
    let file = node.post(admin, "/api/v1/backup", json!({ "recipients": [RECIPIENT] })).await;
    file.expect(200);
    let key = Key::Identities(IDENTITY.to_owned());
    serde_json::to_value(ballast_backup::open(file.text.as_bytes(), &key).unwrap()).unwrap()
}

#[tokio::test]
async fn backup_is_previewed_and_restored_onto_a_new_cluster() {
    let (old, new) = (Node::start().await, Node::start().await);
    let (admin, operator) = (old.admin().await, new.admin().await);
    let (chain, key) = certificate("site.example");
    let site = json!({ "spec": { "chain_pem": chain, "private_key_pem": key } });
    old.put(&admin, "/api/v1/certificates/site", site).await.expect(201);
    old.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.1:80"])).await.expect(201);
    let eva = json!({ "spec": { "role": "editor", "password": "evas long password" } });
    old.put(&admin, "/api/v1/users/eva", eva).await.expect(201);
    let backup = back_up(&old, &admin).await;

    let index = new.snapshot().index;
    assert!(backup["history"].to_string().contains("eva"), "{}", backup["history"]);
    let preview = new.post(&operator, "/api/v1/restore?dry_run=true", backup.clone()).await;
    let preview = preview.expect(200).json();
    assert_eq!(preview["applied"], false);
    assert!(!preview.to_string().contains("PRIVATE KEY"), "{preview}");
    assert_eq!(new.snapshot().index, index);

    let path = format!("/api/v1/restore?if_index={}&with_accounts=true", preview["index"]);
    let report = new.post(&operator, &path, backup.clone()).await.expect(200).json();
    assert_eq!(report["applied"], true, "{report}");
    let snapshot = new.snapshot();
    let config = &snapshot.state.config;
    let sealed = config.certificates.get("site").unwrap().spec.private_key_sealed.clone();
    let opened = new.store.keys().open(&sealed.unwrap()).unwrap();
    assert_eq!(String::from_utf8(opened).unwrap().trim(), key.trim());
    assert!(config.pools.get("web").is_some());
    assert_eq!(config.users.get("eva").unwrap().spec.role, Role::Editor);
    new.sign_in("eva", "evas long password").await;
    // The caller's own password is not overwritten by the restore.
    new.admin().await;

    let again = new.post(&operator, "/api/v1/restore", backup).await.expect(200).json();
    assert_eq!(again["applied"], false, "{again}");
}

#[tokio::test]
async fn the_2fa_requirement_is_restored_with_accounts_and_never_weakened() {
    let old = Node::start().await;
    let admin = old.token(&old.admin().await, "admin").await;
    let eva = json!({ "spec": { "role": "editor", "password": "evas long password" } });
    old.put(&admin, "/api/v1/users/eva", eva).await.expect(201);
    let without = back_up(&old, &admin).await;
    let rules = json!({ "second_factor_role": "editor" });
    old.put(&admin, "/api/v1/account-rules", rules.clone()).await.expect(200);
    let backup = back_up(&old, &admin).await;
    let mut earlier = backup.clone();
    earlier.as_object_mut().unwrap().remove("account_rules").unwrap();

    for backup in [backup, earlier] {
        let new = Node::start().await;
        let token = new.token(&new.admin().await, "admin").await;
        let restore = async |query: &str, backup: &Value| {
            new.post(&token, &format!("/api/v1/restore?{query}"), backup.clone()).await
        };
        let present = async || new.get(&token, "/api/v1/account-rules").await.json();
        assert!(
            restore("", &backup).await.expect(200).text.contains("set with_accounts to restore")
        );
        let mut broken = backup.clone();
        let pool =
            json!({ "kind": "pool", "draft": { "name": "p", "spec": { "monitors": ["none"] } } });
        broken["resources"].as_array_mut().unwrap().push(pool);
        restore("with_accounts=true", &broken).await.expect_problem(422, "invalid");
        restore("with_accounts=true", &without).await.expect(200);
        // Only the requirement differs by now.
        let preview = restore("with_accounts=true&dry_run=true", &backup).await.expect(200).json();
        assert!(
            !serde_json::from_value::<ballast_model::Plan>(preview["plan"].clone())
                .unwrap()
                .is_empty()
        );
        assert_eq!(present().await, json!({}));

        assert_eq!(
            restore("with_accounts=true", &backup).await.expect(200).json()["applied"],
            true
        );
        let eva = new.sign_in("eva", "evas long password").await;
        new.get(&eva, "/api/v1/pools").await.expect_problem(403, "second_factor_required");
        assert!(
            restore("with_accounts=true", &without)
                .await
                .expect(200)
                .text
                .contains("remains required")
        );
        assert_eq!(present().await, rules);
    }
}

/// The labels would otherwise create the sites again, without their protections.
#[tokio::test]
async fn a_discovery_source_is_restored_with_the_sites_of_its_labels() {
    let (old, new) = (Node::start().await, Node::start().await);
    let (admin, operator) = (old.admin().await, new.admin().await);
    let server =
        json!({ "protocol": "http", "addresses": ["127.0.0.1"], "ports": [8_001], "pool": "web" });
    for (node, who) in [(&old, &admin), (&new, &operator)] {
        node.put(who, "/api/v1/pools/web", pool(&[])).await.expect(201);
        node.put(who, "/api/v1/virtual-servers/http", json!({ "spec": server })).await.expect(201);
    }
    let source = json!({ "spec": { "type": "docker", "url": "unix:///run/none.sock" } });
    old.put(&admin, "/api/v1/discovery-sources/docker", source).await.expect(201);
    let labels =
        json!({ "ballast.lb/controller": ballast_model::spec::discovery_source::CONTROLLER });
    let services = json!({ "services": [{ "source": "docker", "service": "wiki" }] });
    let site = json!({
        "domains": ["wiki.test"], "virtual_servers": ["http"], "pool": "wiki",
        "protections": [{ "name": "closed", "deny": true }],
    });
    for (path, spec) in [("/api/v1/pools/wiki", services), ("/api/v1/sites/wiki", site)] {
        old.put(&admin, path, json!({ "labels": labels, "spec": spec })).await.expect(201);
    }
    let backup = back_up(&old, &admin).await;
    new.post(&operator, "/api/v1/restore?only=discovery-source/docker", backup).await.expect(200);
    let restored = new.get(&operator, "/api/v1/sites/wiki").await.expect(200).json();
    assert_eq!(restored["spec"]["protections"][0]["name"], "closed");
}

#[tokio::test]
async fn restore_can_select_one_resource_or_prune_newer_ones() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.1:80"])).await.expect(201);
    node.put(&admin, "/api/v1/pools/shop", pool(&["10.0.0.2:80"])).await.expect(201);
    let backup = back_up(&node, &admin).await;
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.3:80"])).await.expect(200);
    node.delete(&admin, "/api/v1/pools/shop").await.expect(204);
    node.put(&admin, "/api/v1/pools/later", pool(&[])).await.expect(201);

    let restore = async |query: &str| {
        node.post(&admin, &format!("/api/v1/restore{query}"), backup.clone()).await
    };
    restore("?only=pool/web").await.expect(200);
    let names = || {
        let pools = node.snapshot().state.config.resources(Kind::Pool);
        pools.iter().map(|pool| pool.name().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(names(), ["later", "web"]);
    let web = node.snapshot().state.config.resource(Kind::Pool, "web").unwrap().to_draft();
    let AnyDraft::Pool(web) = web else { panic!("{web:?}") };
    assert_eq!(web.spec.members[0].address.to_string(), "10.0.0.1");
    restore("?prune=true").await.expect(200);
    assert_eq!(names(), ["shop", "web"]);

    restore("?only=pool/gone").await.expect_problem(422, "backup_unusable");
    restore("?only=gone").await.expect_problem(400, "invalid_parameter");
    restore("?if_index=1").await.expect_problem(412, "configuration_changed");
}

#[tokio::test]
async fn server_decrypts_backups_with_a_passphrase_but_never_a_private_key() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.1:80"])).await.expect(201);
    let backup = async |lock: Value| {
        let file = node.post(&admin, "/api/v1/backup", lock).await;
        file.expect(200).text.clone()
    };
    let file = backup(json!({ "passphrase": PASSPHRASE })).await;
    let of_recipient = backup(json!({ "recipients": [RECIPIENT] })).await;
    node.delete(&admin, "/api/v1/pools/web").await.expect(204);

    let restore = async |body: Value| node.post(&admin, "/api/v1/restore", body).await;
    for (body, pointer, code) in [
        (json!({ "file": file }), "/passphrase", "required"),
        (json!({ "file": file, "passphrase": "not this one" }), "/passphrase", "wrong_passphrase"),
        (json!({ "file": of_recipient, "passphrase": PASSPHRASE }), "/file", "needs_identity"),
        (json!({ "file": &file[..file.len() / 2] }), "/file", "no_backup"),
        (json!({ "file": "site: example" }), "/file", "no_backup"),
    ] {
        let refused = restore(body).await.expect_problem(422, "invalid");
        let fault = &refused["errors"][0];
        assert_eq!(
            (&fault["pointer"], &fault["code"]),
            (&json!(pointer), &json!(code)),
            "{refused}"
        );
    }
    let done = restore(json!({ "file": file, "passphrase": PASSPHRASE })).await.expect(200).json();
    assert_eq!(done["applied"], true, "{done}");
    assert!(node.snapshot().state.config.pools.get("web").is_some());

    let key = Key::Identities(IDENTITY.to_owned());
    let decrypted = ballast_backup::content(of_recipient.as_bytes(), &key).unwrap();
    let decrypted = String::from_utf8(decrypted).unwrap();
    node.delete(&admin, "/api/v1/pools/web").await.expect(204);
    restore(json!({ "file": decrypted })).await.expect(200);
    assert!(node.snapshot().state.config.pools.get("web").is_some());
}

#[tokio::test]
async fn each_node_reports_its_automatic_backups() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let told = node.get(&admin, "/api/v1/backups").await.expect(200).json();
    assert_eq!(told, json!({ "nodes": [{ "node": "a" }] }));
    let kept = KeptBackups { count: 3, newest_at_ms: Some(7), fault: None };
    *node.view.backups.lock().unwrap() = Some(kept);
    let told = node.get(&admin, "/api/v1/backups").await.expect(200).json();
    assert_eq!(told["nodes"][0]["kept"], json!({ "count": 3, "newest_at_ms": 7 }));
}

#[tokio::test]
async fn invalid_backup_and_restore_requests_are_refused() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let foreign = node.post(&admin, "/api/v1/restore", json!({ "pools": [] })).await;
    foreign.expect_problem(422, "backup_unusable");
    let large = " ".repeat(DECLARATION_MAX_BYTES + 1);
    let json_type = [("content-type", "application/json")];
    let refused = node.send_text(&admin, Method::POST, "/api/v1/restore", &json_type, large).await;
    let refused = refused.expect_problem(413, "body_too_large");
    assert!(refused["detail"].as_str().unwrap().contains("--only certificates"), "{refused}");
    let unlocked = node.post(&admin, "/api/v1/backup", json!({})).await;
    unlocked.expect_problem(422, "invalid_lock");
    let short = node.post(&admin, "/api/v1/backup", json!({ "passphrase": "short" })).await;
    short.expect_problem(422, "invalid_lock");
    let editor = node.token(&admin, "editor").await;
    let refused = node.send(&editor, Method::POST, "/api/v1/backup", &[], Some(json!({}))).await;
    refused.expect_problem(403, "forbidden");
}

/// Restores with accounts, and returns the warnings that have this code.
async fn restore_accounts(node: &Node, admin: &As, backup: &Value, code: &str) -> Vec<String> {
    let report = node.post(admin, "/api/v1/restore?with_accounts=true", backup.clone()).await;
    let report = report.expect(200).json();
    let diagnostics = report["plan"]["diagnostics"].as_array().into_iter().flatten();
    let found = diagnostics.filter(|it| it["code"] == code);
    found.map(|it| it["message"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn a_restore_revives_no_session_and_names_each_credential_that_it_brings_back() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let mut sessions = Vec::new();
    for name in ["kept", "ended", "disabled", "changed", "deleted"] {
        let user = json!({ "spec": { "role": "viewer", "password": PASSWORD } });
        node.put(&admin, &format!("/api/v1/users/{name}"), user).await.expect(201);
        sessions.push((name, node.sign_in(name, PASSWORD).await));
    }
    node.token(&admin, "editor").await;
    let backup = back_up(&node, &admin).await;
    node.send(&admin, Method::POST, "/api/v1/users/ended/end-sessions", &[], None)
        .await
        .expect(204);
    let since = node.sign_in("ended", PASSWORD).await;
    for (name, spec) in
        [("disabled", json!({ "disabled": true })), ("changed", json!({ "password": PASSPHRASE }))]
    {
        let (path, patch) = (format!("/api/v1/users/{name}"), Some(json!({ "spec": spec })));
        node.send(&admin, Method::PATCH, &path, &[], patch).await.expect(200);
    }
    node.delete(&admin, "/api/v1/users/deleted").await.expect(204);
    node.delete(&admin, "/api/v1/tokens/t-editor").await.expect(204);

    let warnings = restore_accounts(&node, &admin, &backup, "credential_restored").await;
    let mut named: Vec<_> = warnings.iter().map(|it| it.split(':').next().unwrap()).collect();
    named.sort_unstable();
    assert_eq!(named, ["token t-editor", "user changed", "user deleted", "user disabled"]);
    for (name, session) in &sessions {
        let status = node.get(session, "/api/v1/account").await.status;
        assert_eq!(status, if *name == "kept" { 200 } else { 401 }, "{name}");
        node.sign_in(name, PASSWORD).await;
    }
    node.get(&since, "/api/v1/account").await.expect(200);
    let again = node.post(&admin, "/api/v1/restore?with_accounts=true", backup).await;
    assert_eq!(again.expect(200).json()["applied"], false, "{}", again.text);
}

#[tokio::test]
async fn a_restore_revives_no_used_recovery_code() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let token = node.token(&admin, "admin").await;
    let (_, _, codes) = enrol(&node, &admin).await;
    let backup = back_up(&node, &token).await;
    sign_in(&node, PASSWORD, Some(&codes[0])).await.expect(201);
    assert_eq!(restore_accounts(&node, &token, &backup, "credential_restored").await, [""; 0]);
    sign_in(&node, PASSWORD, Some(&codes[0])).await.expect_problem(401, "code_invalid");

    // Without the enrolment, the cluster can't tell which codes were used.
    let disable = json!({ "password": PASSWORD, "code": codes[1] });
    node.post(&admin, "/api/v1/account/totp/disable", disable).await.expect(204);
    let warnings = restore_accounts(&node, &token, &backup, "credential_restored").await;
    assert!(warnings.iter().any(|it| it.contains("codes are not restored")), "{warnings:?}");
    sign_in(&node, PASSWORD, Some(&codes[1])).await.expect_problem(401, "code_invalid");
}
