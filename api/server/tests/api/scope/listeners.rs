//! No team listens where another team's clients connect.

use ballast_api::configuration::resources::merge;

use super::*;

/// A TCP virtual server of a team, with `more` merged into its spec.
fn listening(team: &str, address: &str, port: u16, more: &Value) -> Value {
    let mut spec =
        json!({ "protocol": "tcp", "addresses": [address], "ports": [port], "pool": team });
    merge(&mut spec, more);
    json!({ "name": team, "labels": { "team": team }, "spec": spec })
}

const WEB: &str = "/api/v1/virtual-servers/web";
const DB: &str = "/api/v1/virtual-servers/db";

#[tokio::test]
async fn overlaps_with_wildcards_are_refused_like_equal_addresses() {
    let (node, admin, web) = teams().await;
    let plain = json!({});
    let range = json!({ "ports": [], "port_ranges": ["7990-8010"] });
    for (theirs, ours, port, more, is_free) in [
        ("0.0.0.0", "192.0.2.1", 8_000, &plain, false),
        ("192.0.2.1", "0.0.0.0", 8_000, &plain, false),
        ("::", "2001:db8::1", 8_000, &plain, false),
        ("2001:db8::1", "::", 8_000, &plain, false),
        ("0.0.0.0", "192.0.2.1", 1, &range, false),
        ("0.0.0.0", "192.0.2.1", 8_000, &json!({ "mode": "nat" }), false),
        ("0.0.0.0", "192.0.2.1", 8_000, &json!({ "mode": "dr", "translate_port": false }), false),
        // A member of the other team's pool.
        ("0.0.0.0", "10.0.0.1", 80, &plain, false),
        ("0.0.0.0", "192.0.2.1", 8_001, &plain, true),
        ("0.0.0.0", "2001:db8::1", 8_000, &plain, true),
        ("192.0.2.2", "192.0.2.1", 8_000, &plain, true),
        ("0.0.0.0", "192.0.2.1", 8_000, &json!({ "protocol": "udp" }), true),
        ("0.0.0.0", "192.0.2.1", 8_000, &json!({ "enabled": false }), true),
    ] {
        let stored = node.put(&admin, DB, listening("db", theirs, 8_000, &plain)).await;
        assert!(stored.status == 200 || stored.status == 201, "{}", stored.text);
        let wanted = listening("web", ours, port, more);
        let put = node.put(&web, &format!("{WEB}?dry_run=true"), wanted.clone()).await;
        let plan = node.post(&web, "/api/v1/plan", json!({ "virtual_servers": [wanted] })).await;
        for reply in [put, plan] {
            let expected = if is_free { Value::Null } else { json!("listener_conflict") };
            assert_eq!(reply.json()["errors"][0]["code"], expected, "{wanted}: {}", reply.text);
            assert!(!reply.text.contains("server db"), "{}", reply.text);
        }
    }
}

#[tokio::test]
async fn neither_enabling_nor_a_rollback_takes_a_port() {
    let (node, admin, web) = teams().await;
    let (db, plain) = (team_db(&node, &admin).await, json!({}));
    let at = |port, more: &Value| listening("web", "192.0.2.1", port, more);
    let first = node.put(&web, WEB, at(8_000, &plain)).await.expect(201).json()["revision"].clone();
    let moved = node.put(&web, &format!("{WEB}?confirm_within_ms=600000"), at(8_001, &plain)).await;
    let change = moved.expect(200).header("x-ballast-unconfirmed").to_owned();
    let wildcard = listening("db", "0.0.0.0", 8_000, &plain);
    // The automatic rollback would bring the old port back.
    node.put(&db, DB, wildcard.clone()).await.expect_problem(422, "invalid");
    node.post(&web, &format!("/api/v1/unconfirmed/{change}/confirm"), Value::Null)
        .await
        .expect(204);
    node.put(&db, DB, wildcard).await.expect(201);

    let back = node.post(&web, "/api/v1/rollback", json!({ "to": first })).await;
    assert_eq!(back.expect_problem(422, "invalid")["errors"][0]["code"], "listener_conflict");
    node.put(&web, WEB, at(8_000, &json!({ "enabled": false }))).await.expect(200);
    node.put(&web, WEB, at(8_000, &plain)).await.expect_problem(422, "invalid");

    // What an administrator set up stays editable, and can't be widened.
    node.put(&admin, WEB, at(8_000, &plain)).await.expect(200);
    node.put(&web, WEB, at(8_000, &json!({ "ports": [8_000, 8_005] }))).await.expect(200);
    let wider = json!({ "addresses": ["192.0.2.1", "192.0.2.2"] });
    node.put(&web, WEB, at(8_000, &wider)).await.expect_problem(422, "invalid");
}

#[tokio::test]
async fn an_administrator_is_told_which_virtual_server_loses_clients() {
    let (node, admin, _) = teams().await;
    // This node binds wildcards to 127.0.0.1.
    node.put(&admin, DB, listening("db", "0.0.0.0", 8_000, &json!({}))).await.expect(201);
    let wanted = listening("web", "127.0.0.1", 8_000, &json!({}));
    let plan = node.post(&admin, "/api/v1/plan", json!({ "virtual_servers": [wanted] })).await;
    let codes = plan.expect(200).json()["diagnostics"].to_string();
    assert!(codes.contains("listener_taken") && !codes.contains("listener_shadowed"), "{codes}");

    let draft = |value| {
        let draft = ballast_model::AnyDraft::from_value(ballast_model::Kind::VirtualServer, value);
        ballast_model::Edit::put(draft.unwrap(), "uid")
    };
    let edits = [draft(listening(
        "web",
        "192.0.2.1",
        1,
        &json!({ "ports": [], "port_ranges": ["7990-8010"] }),
    ))];
    let config = node.snapshot().state.config.edited(&edits, 1_000, 1).unwrap();
    for moved in ["web", "db"] {
        let mut plan = ballast_model::Plan::default();
        plan.warn(ballast_api::changes::warnings::listeners::shadowed(
            &|it| it,
            &config,
            &[moved].into(),
        ));
        let expected =
            "virtual server db loses the clients of 192.0.2.1:8000 to virtual server web";
        assert!(matches!(&plan.warnings[..], [only] if only.starts_with(expected)), "{plan:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_teams_that_write_at_once_only_one_gets_the_port() {
    let (node, admin, web) = teams().await;
    let (db, plain) = (team_db(&node, &admin).await, json!({}));
    for round in 0..10 {
        let port = 8_000 + round * 3;
        let at_once = async |ours, theirs| {
            let (ours, theirs) = tokio::join!(
                node.put(&web, WEB, listening("web", "192.0.2.1", ours, &plain)),
                node.put(&db, DB, listening("db", "0.0.0.0", theirs, &plain)),
            );
            let mut statuses = [ours.status, theirs.status].map(|it| it.as_u16().max(201));
            statuses.sort_unstable();
            statuses
        };
        assert_eq!(at_once(port, port).await, [201, 422], "round {round}");
        assert_eq!(at_once(port + 1, port + 2).await, [201, 201], "round {round}");
    }
}

#[tokio::test]
async fn a_team_does_not_forward_the_ssh_port_of_a_node() {
    let (node, admin, web) = teams().await;
    let own = json!({ "spec": { "interfaces": [{ "network": "front", "device": "eth0", "ipv4": "192.0.2.11" }] } });
    let nodes = node.get(&admin, "/api/v1/nodes").await.expect(200).json();
    let path = format!("/api/v1/nodes/{}", nodes["items"][0]["name"].as_str().unwrap());
    node.send(&admin, Method::PATCH, &path, &[], Some(own)).await.expect(200);
    let (dry_run, nat) = (format!("{WEB}?dry_run=true"), json!({ "mode": "nat" }));
    let refused = node.put(&web, &dry_run, listening("web", "192.0.2.11", 22, &nat)).await;
    assert_eq!(refused.expect_problem(422, "invalid")["errors"][0]["code"], "address_conflict");
    node.put(&web, &dry_run, listening("web", "192.0.2.80", 22, &nat)).await.expect(200);
}

#[tokio::test]
async fn message_keys_do_not_reveal_hidden_resources() {
    let (node, admin, web) = teams().await;
    let mut hidden = listening("db", "192.0.2.1", 8_000, &json!({ "pool": "web" }));
    hidden["name"] = "classified".into();
    node.put(&admin, "/api/v1/virtual-servers/classified", hidden).await.expect(201);

    let wanted = listening("web", "192.0.2.1", 8_000, &json!({}));
    let all = json!({ "virtual_servers": [wanted] });
    for (who, sees_it) in [(&admin, true), (&web, false)] {
        for reply in [
            node.put(who, WEB, wanted.clone()).await,
            node.post(who, "/api/v1/plan", all.clone()).await,
            node.post(who, "/api/v1/apply", all.clone()).await,
            node.delete(who, "/api/v1/pools/web").await,
        ] {
            assert!(reply.json()["message_key"]["id"].is_string(), "{}", reply.text);
            assert_eq!(reply.text.contains("classified"), sees_it, "{}", reply.text);
        }
    }
}

#[tokio::test]
async fn hidden_and_missing_resources_give_the_same_errors() {
    let (node, admin, web) = teams().await;
    let errors = async || {
        let replies = [
            node.put(&web, WEB, listening("web", "192.0.2.1", 80, &json!({ "pool": "db" }))).await,
            node.get(&web, "/api/v1/pools/db").await,
            node.delete(&web, "/api/v1/pools/db").await,
        ];
        replies.map(|reply| {
            assert!(reply.status.is_client_error(), "{}", reply.text);
            let mut problem = reply.json();
            problem["request_id"].take();
            problem
        })
    };
    let hidden = errors().await;
    node.delete(&admin, "/api/v1/pools/db").await.expect(204);
    assert_eq!(hidden, errors().await);
}
