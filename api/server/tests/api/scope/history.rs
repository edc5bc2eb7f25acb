//! History, rollback and confirmed commits of teams.

use super::*;

fn of_team(team: &str, member: &str) -> Value {
    let mut pool = pool(&[member]);
    pool["labels"] = json!({ "team": team });
    pool
}

#[tokio::test]
async fn a_team_reads_and_rolls_back_its_own_history_alone() {
    let (node, admin, web) = teams().await;
    let start = node.snapshot().index;
    let named = |name: &str, mut pool: Value| {
        pool["name"] = name.into();
        pool
    };
    let both =
        [named("web", of_team("web", "10.0.0.2:80")), named("db", of_team("db", "10.9.9.9:80"))];
    let applied = node.post(&admin, "/api/v1/apply?note=move+db", json!({ "pools": both })).await;
    let mixed = applied.expect(200).json()["index"].clone();
    // A pool changes hands: its past does not go with it.
    node.put(&admin, "/api/v1/pools/old", of_team("db", "10.9.9.8:80")).await.expect(201);
    let theirs = node.snapshot().index;
    node.put(&admin, "/api/v1/pools/old", of_team("web", "10.0.0.3:80")).await.expect(200);
    node.put(&web, "/api/v1/pools/gone", of_team("web", "10.0.0.4:80")).await.expect(201);
    node.delete(&web, "/api/v1/pools/gone").await.expect(204);

    for (path, expected) in [
        ("history".to_owned(), "gone"),
        ("audit".to_owned(), "gone"),
        (format!("history/{mixed}"), "10.0.0.2"),
        (format!("diff?from={start}"), "10.0.0.2"),
        (format!("diff?from={theirs}"), "items"),
    ] {
        let reply = node.get(&web, &format!("/api/v1/{path}")).await;
        let text = &reply.expect(200).text;
        assert!(text.contains(expected), "{path}: {text}");
        for hidden in ["\"db\"", "move db", "10.9.9.", "\"user\"", "\"node\""] {
            assert!(!text.contains(hidden), "{path} shows {hidden}: {text}");
        }
    }
    node.get(&web, &format!("/api/v1/history/{theirs}")).await.expect_problem(404, "not_found");
    assert_eq!(node.get(&web, "/api/v1/history?resource=pools/db").await.json()["total"], 0);

    for (name, to) in [("db", start), ("common", start), ("old", theirs)] {
        let request = json!({ "to": to, "resources": [{ "kind": "pool", "name": name }] });
        node.post(&web, "/api/v1/rollback", request).await.expect_problem(403, "outside_scope");
    }
    node.post(&web, "/api/v1/rollback", json!({ "to": start })).await.expect(200);
    let address = async |name: &str| {
        node.get(&admin, &format!("/api/v1/pools/{name}")).await.json()["spec"]["members"][0]["address"].clone()
    };
    assert_eq!((address("web").await, address("db").await), (json!("10.0.0.1"), json!("10.9.9.9")));
}

#[tokio::test]
async fn a_team_confirms_and_undoes_its_own_changes_alone() {
    let (node, admin, web) = teams().await;
    let db = team_db(&node, &admin).await;
    let deleted = node.delete(&web, "/api/v1/pools/web?confirm_within_ms=600000").await;
    let change = deleted.expect(204).header("x-ballast-unconfirmed").to_owned();
    for (who, is_own) in [(&web, true), (&db, false)] {
        let listed = node.get(who, "/api/v1/unconfirmed").await.expect(200).json();
        assert_eq!(listed.as_array().unwrap().len(), usize::from(is_own));
        let status = node.get(who, "/api/v1/status").await;
        assert_eq!(status.text.contains("change_unconfirmed"), is_own, "{}", status.text);
    }
    let settle = |how: &str| format!("/api/v1/unconfirmed/{change}/{how}");
    for how in ["confirm", "undo"] {
        node.post(&db, &settle(how), Value::Null).await.expect_problem(404, "not_waiting");
    }
    // The rollback would hand this pool's clients to the other team's members.
    let (path, reused) = ("/api/v1/pools/web", of_team("db", "10.9.9.9:80"));
    node.put(&db, path, reused.clone()).await.expect_problem(403, "outside_scope");
    node.put(&admin, path, reused).await.expect_problem(409, "change_waits");
    node.post(&web, &settle("undo"), Value::Null).await.expect(200);
    node.get(&web, path).await.expect(200);
}

#[tokio::test]
async fn what_a_rollback_would_refer_to_keeps_its_name() {
    let (node, _, web) = teams().await;
    let path = "/api/v1/virtual-servers/shop";
    node.put(&web, path, server("web", 8_001)).await.expect(201);
    let unconfirmed = format!("{path}?confirm_within_ms=600000");
    node.put(&web, &unconfirmed, server("common", 8_001)).await.expect(200);
    node.delete(&web, "/api/v1/pools/web").await.expect_problem(409, "change_waits");
}
