//! Regions from files and URLs, the client's address behind a CDN, and its country.

use anyhow::{Result, ensure};
use ballast_client::{Client, HistoryQuery, Method, Request, Trust, WriteOptions};
use ballast_model::{Draft, RegionSpec};
use ballast_test_kit::certificates::Ca;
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
    wait_for("the warning", LIMIT, async || {
        site.send(0, 3, &Sample::get("/")).await;
        let status = site.cluster.status().await;
        status.is_ok_and(|it| it.diagnostics.iter().any(|it| it.code == "client_address_missing"))
    })
    .await?;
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn visitors_cannot_forge_forwarding_headers_through_or_around_a_cdn() -> Result<()> {
    let mut site = Site::start(1).await?;
    site.put("regions", "cdn", &json!({"cidrs": ["127.0.0.9"]})).await?;
    let mut request = Sample::get("/headers")
        .with_header("CF-Connecting-IP", "192.0.2.7")
        .with_header("X-Forwarded-For", "forged, 192.0.2.7")
        .with_header("X-Forwarded-Port", "81");
    for name in
        ["X-Forwarded-Host", "Forwarded", "X-Forwarded-Prefix", "X_Real_IP", "X-Original-URL"]
    {
        request = request.with_header(name, "forged");
    }
    // With `trusted_proxies` alone, the proxy is trusted for all of them.
    let seen = site.send(0, 9, &request).await.text;
    ensure!(seen.contains("\"81\"") && seen.contains("forged, 192.0.2.7, 127.0.0.9"), "{seen}");
    for http in [
        json!({"trusted_proxy_regions": ["cdn"]}),
        json!({"trusted_proxies": ["127.0.0.9"], "client_address_header": "CF-Connecting-IP"}),
    ] {
        site.spec["http"] = http;
        site.apply().await?;
        for (client, chain) in [(9, "\"192.0.2.7, 127.0.0.9\""), (2, "\"127.0.0.2\"")] {
            let seen = site.send(0, client, &request).await.text;
            ensure!(
                seen.contains(chain) && !seen.contains("forged") && !seen.contains("\"81\""),
                "{seen}"
            );
        }
    }
    site.set_policy(
        json!([{"name": "own", "request_headers": {"set": {"X-Forwarded-Prefix": "/shop"}}}]),
    )
    .await?;
    ensure!(site.send(0, 9, &request).await.text.contains("/shop"));
    site.cluster.ctl().run(["region", "add", "cdn", "192.0.2.9", "--for", "1h"]).await?;
    let status = site.cluster.ctl().run(["status"]).await?;
    ensure!(status.contains("add 192.0.2.9/32"), "{status}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refreshes_leave_the_history_and_reviewed_plans_alone() -> Result<()> {
    let mut site = Site::start(2).await?;
    let path = site.write("bots", "127.0.0.2")?;
    let file = |refresh_s: u32| json!({"regions": [{"name": "bots", "spec": {"sources": [{"file": path, "allow_empty": true}], "refresh_s": refresh_s}}]});
    let report = format!("{:?}", site.cluster.apply(&file(1)).await?);
    ensure!(report.contains("networks in the list: 1, starting with 127.0.0.2/32"), "{report}");
    site.set_policy(json!([{"name": "bots", "deny_regions": ["bots"]}])).await?;
    ensure!(site.send(0, 2, &Sample::get("/")).await.header("cache-control")? == "no-store");

    let (client, ctl) = (site.cluster.client(), site.cluster.ctl());
    let newest =
        async || anyhow::Ok(client.history(&HistoryQuery::default()).await?.items[0].index);
    let index = newest().await?;
    for (content, denied) in [("", 0), ("127.0.0.3", 3)] {
        site.write("bots", content)?;
        wait_until_denied(&site, denied).await?;
    }
    ensure!(newest().await? == index);
    let (edited, index) =
        (site.write("edited.json", &file(2).to_string())?.display().to_string(), index.to_string());
    let apply = ["apply", "-f", &edited, "--if-index", &index];
    ctl.run(apply).await?;

    // A refresh does not hide the edit before it.
    site.write("bots", "127.0.0.2")?;
    wait_until_denied(&site, 2).await?;
    let refused = format!("{:?}", ctl.run(apply).await);
    ensure!(refused.contains("changed by"), "{refused}");
    std::fs::remove_file(&path)?;
    client
        .send(
            &Request::api(Method::POST, ["rollback"])
                .json(&json!({"to": index.parse::<u64>()?}))?,
        )
        .await?;
    let region = client.get_fresh::<RegionSpec>("bots").await?.spec;
    ensure!(region.refresh_s == Some(1) && json!(region.loaded_cidrs()) == json!(["127.0.0.2/32"]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_https_source_is_verified_and_its_key_is_never_shown() -> Result<()> {
    let mut site = Site::start(1).await?;
    let (ca, address) = (Ca::new("feeds"), site.cluster.nodes[0].host().socket(site.port));
    let leaf = ca.issue(&[&address.ip().to_string()]);
    site.put(
        "certificates",
        "feed",
        &json!({"chain_pem": leaf.pem, "private_key_pem": leaf.key_pem}),
    )
    .await?;
    site.spec["protocol"] = json!("https");
    site.spec["certificates"] = json!(["feed"]);
    // The feed lists the address that it gets as its key.
    let feed = |status: u16| -> Value {
        let rule = |key: String| {
            json!({"name": key, "when": {"query": {"name": "key", "equals": key}},
            "action": {"respond": {"status": status, "body": key}}})
        };
        (1..=4).map(|it| rule(format!("192.0.2.{it}"))).collect()
    };
    site.set_policy(feed(200)).await?;
    let source =
        |query: &str| json!({"url": format!("https://{address}/ips?{query}"), "ca_pem": ca.pem});
    let region = |sources: &[Value]| json!({"sources": sources, "refresh_s": 1});
    let (first, second) = (source("hunter2&key=192.0.2.1"), source("hunter2&key=192.0.2.2"));
    let mut shown = format!(
        "{:?}",
        site.put("regions", "feed", &region(&[json!({"url": first["url"]})])).await
    );
    ensure!(shown.contains("TLS error"), "{shown}");
    let (client, ctl) = (site.cluster.client().clone(), site.cluster.ctl());
    let file = json!({"regions": [{"name": "feed", "spec": region(&[first, second])}]});
    let path = site.write("feed.json", &file.to_string())?.display().to_string();
    shown += &ctl.run(["apply", "-f", &path]).await?;
    let before = client.get_fresh::<RegionSpec>("feed").await?;
    site.cluster.apply(&file).await?;
    site.cluster.apply(&client.export().await?).await?;
    ensure!(
        before.spec.loaded_cidrs().len() == 2
            && client.get_fresh::<RegionSpec>("feed").await? == before
    );

    for (query, expected) in [
        ("(secret-2)", "192.0.2.2/32"),
        ("hunter2&key=192.0.2.3", "192.0.2.3/32"),
        ("hunter2&key=192.0.2.4", "192.0.2.4/32"),
    ] {
        site.put("regions", "feed", &region(&[source(query)])).await?;
        let stored = client.get_fresh::<RegionSpec>("feed").await?;
        ensure!(json!(stored.spec.loaded_cidrs()) == json!([expected]));
        shown += &json!([stored, client.change(stored.revision).await?, client.export().await?])
            .to_string();
    }
    let back = Request::api(Method::POST, ["rollback"])
        .query("dry_run", "true")
        .json(&json!({"to": before.revision}))?;
    let preview = client.send(&back).await?.json::<Value>()?.to_string();
    ensure!(
        preview.contains("credential_restored") && !preview.contains("/spec/secrets"),
        "{preview}"
    );
    // After one failure, no more sources are loaded, so their timeouts cannot add up.
    let broken = ["a", "b"].map(
        |name| json!({"name": name, "spec": {"sources": [{"file": format!("{path}.{name}")}]}}),
    );
    let refused = format!("{:?}", site.cluster.apply(&json!({"regions": broken})).await.err());
    ensure!(refused.contains("feed.json.a") && !refused.contains("feed.json.b"), "{refused}");
    let elsewhere = json!({"url": format!("https://{address}/other?(secret)"), "ca_pem": ca.pem});
    let refused = format!("{:?}", site.put("regions", "feed", &region(&[elsewhere])).await);
    ensure!(refused.contains("enter the complete URL"), "{refused}");

    site.set_policy(feed(500)).await?;
    site.wait_for_problem("region_refresh_failed").await?;
    shown += &json!([client.status().await?, site.cluster.nodes[0].log()]).to_string();
    ensure!(!shown.contains("hunter2") && !shown.contains("ciphertext"), "{shown}");
    // Refreshes send the key too.
    site.set_policy(feed(200)).await?;
    site.cluster
        .wait_for_status("recovery", LIMIT, |it| {
            it.diagnostics.iter().all(|it| it.code != "region_refresh_failed")
        })
        .await
        .map(drop)
}
