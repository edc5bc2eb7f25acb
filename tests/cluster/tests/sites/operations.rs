//! Purges, bans and the status of sites.

use std::time::Duration;

use anyhow::{Result, ensure};
use ballast_client::{Method, Request};
use ballast_test_support::Lab;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{World, call, owned, site};

#[tokio::test]
async fn purging_a_virtual_server_purges_its_sites() -> Result<()> {
    let lab = Lab::loopback()?;
    let world = World::start(&lab).await?;
    let listener = tokio::net::TcpListener::bind((world.address.ip(), 0)).await?;
    let member = listener.local_addr()?;
    let origin = tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let response = b"HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
            if stream.read(&mut [0; 4096]).await.is_ok() {
                stream.write_all(response).await.ok();
            }
        }
    });
    let spec = json!({"domains": ["a.test"], "virtual_servers": ["front"], "pool": "a", "filters": {"cache": {}}});
    let pool =
        owned("web", "a", &json!({"members": [{"address": member.ip(), "port": member.port()}]}));
    world.cluster.apply(&json!({"sites": [owned("web", "a", &spec)], "pools": [pool]})).await?;
    let host = format!("a.test:{}", world.address.port());
    world.get(&host, "/", "").await?;
    ensure!(world.get(&host, "/", "").await?.contains("; hit"));
    // The site policies hide nothing of the team's own cache.
    let explain =
        Request::api(Method::POST, ["explain"]).json(&json!({"site": "a", "path": "/"}))?;
    let explained = call(&world.web, explain).await.unwrap();
    ensure!(explained.contains("cache: hit"), "{explained}");
    world.cluster.ctl().run(["cache", "purge", "front", "--all"]).await?;
    ensure!(!world.get(&host, "/", "").await?.contains("; hit"));
    let purge = Request::api(Method::POST, ["virtual-servers", "front", "cache", "purge"])
        .json(&json!({"all": true}))?;
    call(&world.db, purge.clone()).await.expect_err("it has no site there");
    call(&world.web, purge).await.unwrap();
    ensure!(!world.get(&host, "/", "").await?.contains("; hit"));
    origin.abort();
    Ok(())
}

#[tokio::test]
async fn a_team_is_told_of_the_shared_faults_that_affect_its_sites() -> Result<()> {
    let lab = Lab::loopback()?;
    let World { web, db, cluster, address } = &World::start(&lab).await?;
    let ca = ballast_test_kit::certificates::Ca::new("sites");
    let [expired, valid] = [ca.issue_expired(&["*.web.test"]), ca.issue(&["own.db.test"])]
        .map(|leaf| json!({"chain_pem": leaf.pem, "private_key_pem": leaf.key_pem}));
    let login = json!({"name": "login", "when": {"host": ["shop.web.test"]}, "filters": {"forward_auth": {"pool": "sso", "path": "/"}}});
    let front = json!({"protocol": "https", "addresses": [address.ip()], "ports": [address.port()], "sites_only": true,
        "certificates": ["wild"], "site_policies": ["platform"], "priority": "high"});
    let mut own = site("db", "own", "own.db.test");
    own["spec"]["certificates"] = json!(["own"]);
    let config = json!({
        "certificates": [{"name": "wild", "spec": expired}, owned("db", "own", &valid)],
        "pools": [{"name": "sso", "spec": {}}],
        "policies": [{"name": "platform", "spec": {"rules": [login]}}],
        "virtual_servers": [{"name": "front", "spec": front}],
        "sites": [site("web", "shop", "shop.web.test"), own],
    });
    cluster.apply(&config).await?;
    for (client, is_affected) in [(web, true), (db, false)] {
        let problems = client.status().await?.problems.join("\n");
        ensure!(problems.contains("certificate wild expired") == is_affected, "{problems}");
        ensure!(problems.contains("requests fail") == is_affected, "{problems}");
    }
    Ok(())
}

#[tokio::test]
async fn a_ban_on_a_site_is_reported_and_lifted_through_its_virtual_server() -> Result<()> {
    let lab = Lab::loopback()?;
    let world = World::start(&lab).await?;
    let (cluster, ctl) = (&world.cluster, world.cluster.ctl());
    let sites = [site("web", "shop", "shop.web.test"), site("db", "open", "open.db.test")];
    cluster.apply(&json!({"sites": sites})).await?;
    ctl.run(["security", "ban", "site:shop", "127.0.0.0/8"]).await?;
    for _ in 0..25 {
        ensure!(world.get("shop.web.test", "/", "").await?.starts_with("HTTP/1.1 403"));
        ensure!(world.get("open.db.test", "/", "").await?.ends_with("open"));
    }
    let limit = Duration::from_secs(30);
    cluster
        .wait_for_status("the refused share", limit, |status| {
            status.diagnostics.iter().any(|it| it.code == "site_requests_blocked")
        })
        .await?;
    let others = world.db.status().await?.diagnostics;
    ensure!(others.iter().all(|it| !it.code.contains("blocked")), "{others:?}");
    let listed = ctl.run(["security", "bans", "front"]).await?;
    ensure!(listed.contains("site:shop"), "{listed}");
    let lifted = ctl.run(["security", "unban", "front", "127.0.0.0/8"]).await?;
    ensure!(lifted.contains("is lifted"), "{lifted}");
    ensure!(world.get("shop.web.test", "/", "").await?.ends_with("shop"));

    // A team cannot change the virtual server's own bans, and gets an error when one still applies.
    ctl.run(["security", "ban", "front", "192.0.2.7"]).await?;
    for (name, duration_s, expected) in [
        ("site:shop", 0, "still banned"),
        ("front", 0, "still banned"),
        ("front", 60, "your own sites"),
    ] {
        let ban = json!({"network": "192.0.2.7/32", "duration_s": duration_s});
        let request = Request::api(Method::POST, ["virtual-servers", name, "bans"]).json(&ban)?;
        let problem = call(&world.web, request).await.unwrap_err();
        ensure!(problem.contains(expected), "{problem}");
    }
    ensure!(ctl.run(["security", "bans", "front"]).await?.contains("192.0.2.7"));
    Ok(())
}
