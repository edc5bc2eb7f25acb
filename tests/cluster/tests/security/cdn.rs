//! Regions from files and URLs, the client's address behind a CDN, and its country.

use anyhow::{Result, ensure};
use ballast_client::{Client, Method, Request, Trust, WriteOptions};
use ballast_model::{Draft, RegionSpec};
use ballast_test_support::{Cluster, Lab, geoip, wait_for};
use ballast_tests_cluster::wait_writable;
use ballast_waf::samples::Sample;
use serde_json::{Value, json};

use super::{LIMIT, Site};

async fn account(site: &Site, name: &str, spec: Value) -> Result<Client> {
    let (draft, wait) =
        (Draft::new(name, serde_json::from_value(spec)?), WriteOptions::new().wait_applied());
    let token = site.cluster.client().create_token(&draft, &wait).await?;
    let client = site.cluster.nodes[0]
        .client(Trust::CaFingerprint(site.cluster.identity.ca_fingerprint_sha256.clone()))?;
    client.set_bearer(Some(token.value.secret));
    Ok(client)
}

/// Waits until both nodes deny the client 127.0.0.`denied`, and admit the other of 2 and 3.
async fn wait_until_denied(site: &Site, denied: u8) -> Result<()> {
    for (node, client) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
        let status = if client == denied { 403 } else { 200 };
        wait_for("the list", LIMIT, async || {
            site.send(node, client, &Sample::get("/")).await.status == status
        })
        .await?;
    }
    Ok(())
}

async fn wait_for_failure(site: &Site, cause: &str) -> Result<()> {
    for node in 0..2 {
        wait_for(cause, LIMIT, async || {
            let status = site.cluster.client_of(node).status().await;
            status.is_ok_and(|it| {
                it.problems.iter().any(|it| it.contains("last good list") && it.contains(cause))
            })
        })
        .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deny_list_follows_its_file_and_survives_bad_refreshes_and_restarts() -> Result<()> {
    let mut site = Site::start(2).await?;
    let path = site.write("bots", "")?;
    let region = json!({"sources": [{"file": path}], "refresh_s": 1});
    let refused = format!("{:?}", site.put("regions", "bots", &region).await);
    ensure!(refused.contains("no networks were found"), "{refused}");
    site.write("bots", "127.0.0.2\n")?;
    site.put("regions", "bots", &region).await?;
    site.set_policy(json!([{"name": "bots", "deny_regions": ["bots"]}])).await?;
    ensure!(site.status(&Sample::get("/")).await == 403);
    site.write("bots", "127.0.0.3\n")?;
    wait_until_denied(&site, 3).await?;

    for (content, cause) in [("", "no networks"), ("127.0.0.2\n<html>", "line 2")] {
        site.write("bots", content)?;
        wait_for_failure(&site, cause).await?;
        wait_until_denied(&site, 3).await?;
    }
    let metrics = site.cluster.client_of(site.cluster.leader().await?).metrics().await?;
    ensure!(metrics.contains("ballast_region_refresh_failing{region=\"bots\"} 1"));
    // Applying the export changes nothing, and does not need the source.
    let (before, export) = (
        site.cluster.client().get_fresh::<RegionSpec>("bots").await?,
        site.cluster.client().export().await?,
    );
    ensure!(export.regions[0].spec.loaded.is_none());
    site.cluster.apply(&export).await?;
    ensure!(site.cluster.client().get_fresh::<RegionSpec>("bots").await? == before);

    std::fs::remove_file(path)?;
    site.cluster.sigkill_all()?;
    site.cluster.start_all().await?;
    wait_until_denied(&site, 3).await?;
    wait_for_failure(&site, "does not exist").await?;
    site.write("bots", "127.0.0.2")?;
    wait_until_denied(&site, 2).await?;
    site.cluster
        .wait_for_status("recovery", LIMIT, |it| {
            it.diagnostics.iter().all(|it| it.code != "region_refresh_failed")
        })
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_restores_a_list_whose_source_is_gone() -> Result<()> {
    let site = Site::start(1).await?;
    let path = site.write("bots", "192.0.2.0/24")?;
    site.put("regions", "bots", &json!({"sources": [{"file": path}]})).await?;
    let passphrase = site.write("passphrase", "correct horse battery")?.display().to_string();
    let file = site.lab.dir().join("backup.age").display().to_string();
    site.cluster.ctl().run(["backup", "create", &file, "--passphrase-file", &passphrase]).await?;
    std::fs::remove_file(path)?;
    let lab = Lab::loopback()?;
    let new = Cluster::one_node(&lab).await?;
    new.use_node(0).await?;
    new.ctl().run(["restore", &file, "--yes", "--passphrase-file", &passphrase]).await?;
    let listed = new.ctl().run(["get", "regions"]).await?;
    ensure!(listed.contains("+1 loaded"), "{listed}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_unscoped_editors_make_a_node_read_a_source() -> Result<()> {
    let site = Site::start(1).await?;
    let plan = async |client: &Client, path: &std::path::Path| -> Result<String> {
        let region = json!({"name": "own", "labels": {"team": "web"}, "spec": {"sources": [{"file": path}]}});
        let request = Request::api(Method::POST, ["plan"]).json(&json!({"regions": [region]}))?;
        Ok(format!("{:?}", client.send(&request).await.map(drop)))
    };
    let (path, outside) = (site.write("notes", "private")?, site.lab.dir().join("list"));
    std::fs::write(&outside, "192.0.2.1")?;
    let team = account(&site, "team", json!({"role": "editor", "scope": ["team=web"]})).await?;
    let viewer = account(&site, "viewer", json!({"role": "viewer"})).await?;
    let admin = site.cluster.client();
    for (client, path, expected) in [
        (admin, &path, "line 1"),
        (admin, &outside, "allowed_directories"),
        (&team, &path, "scoped account"),
        (&viewer, &path, "Ok(())"),
    ] {
        let result = plan(client, path).await?;
        ensure!(result.contains(expected) && !result.contains("private"), "{result}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_proxies_in_the_published_list_name_the_client() -> Result<()> {
    let mut site = Site::start(1).await?;
    let list = site.write("ips.json", r#"{"addresses": ["127.0.0.2/32"]}"#)?;
    site.set_policy(json!([
        {"name": "list", "when": {"path": {"exact": "/ips.json"}}, "filters": {"static_files": {"root": list.parent()}}},
        {"name": "moved", "when": {"path": {"exact": "/ips"}}, "action": {"redirect": {"path": {"set": "/ips.json"}, "port": site.port}}},
    ])).await?;
    let url = format!("http://{}/ips", site.cluster.nodes[0].host().socket(site.port));
    site.put("regions", "cdn", &json!({"sources": [{"url": url}], "refresh_s": 1})).await?;
    site.spec["http"] =
        json!({"trusted_proxy_regions": ["cdn"], "client_address_header": "X-Real-IP"});
    site.apply().await?;
    site.put(
        "sites",
        "app",
        &json!({"domains": ["app.test"], "virtual_servers": ["site"], "pool": "web"}),
    )
    .await?;
    let request = Sample::get("/headers")
        .with_header("X-Real-IP", "192.0.2.7")
        .with_header("X_Real_IP", "198.51.100.1")
        .with_header("X-Forwarded-For", "198.51.100.1");
    let seen = site.send(0, 2, &request).await.text;
    ensure!(seen.contains("\"192.0.2.7, 127.0.0.2\"") && !seen.contains("198.51.100.1"), "{seen}");
    let direct = site.send(0, 3, &request).await;
    ensure!(direct.status == 200 && !direct.text.contains("192.0.2.7"), "{direct:?}");

    site.ban("site", "127.0.0.3").await?;
    ensure!(site.ban("site", "127.0.0.2").await.is_err());
    // The ban stops applying when the address becomes a proxy.
    site.write("ips.json", r#"{"addresses": ["127.0.0.3/32", "2001:db8::/32"]}"#)?;
    wait_for("the new list", LIMIT, async || {
        site.send(0, 3, &request).await.text.contains("192.0.2.7, 127.0.0.3")
    })
    .await?;
    ensure!(site.send(0, 3, &Sample::get("/")).await.status == 200);
    ensure!(!site.send(0, 2, &request).await.text.contains("192.0.2.7"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_get_the_real_country_and_the_cache_keeps_countries_apart() -> Result<()> {
    let mut site = Site::start(1).await?;
    let rules =
        json!([{"name": "country", "request_headers": {"set": {"X-Country": "${country}"}}}]);
    let report = site
        .cluster
        .apply(&json!({"policies": [{"name": "rules", "spec": {"rules": rules}}]}))
        .await?;
    ensure!(format!("{report:?}").contains("country_unknown"), "{report:?}");
    let (database, record) =
        (site.lab.dir().join("countries.mmdb"), |code| json!({"country": {"iso_code": code}}));
    geoip::write(
        &database,
        &json!({"192.0.2.0/24": record("DE"), "198.51.100.0/24": record("JP")}),
    )
    .await?;
    geoip::load(&mut site.cluster.nodes[0], &[database]).await?;
    wait_writable(&[site.cluster.client().clone()]).await?;
    site.spec["http"]["filters"] =
        json!({"cache": {"default_ttl": [{"statuses": ["200"], "ttl_s": 600}]}});
    site.set_policy(rules).await?;
    for (client, country, is_hit) in [
        ("192.0.2.1", "DE", false),
        ("198.51.100.1", "JP", false),
        ("192.0.2.2", "DE", true),
        ("203.0.113.1", "XX", false),
    ] {
        let request = Sample::get("/headers")
            .with_header("X-Forwarded-For", client)
            .with_header("X-Country", "forged")
            .with_header("X_Country", "forged");
        let reply = site.send(0, 9, &request).await;
        ensure!(
            reply.text.contains(&format!("\"{country}\"")) && !reply.text.contains("forged"),
            "{reply:?}"
        );
        ensure!(reply.header("cache-status")?.contains("hit") == is_hit, "{reply:?}");
    }
    Ok(())
}
