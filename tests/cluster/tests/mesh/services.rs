//! Further ports, standby workloads, and sites as callers.

use std::sync::OnceLock;

use anyhow::{Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::MeshServiceSpec;
use ballast_model::mesh::{MeshTokenRequest, WorkloadState};
use ballast_model::status::ClusterStatus;
use ballast_test_support::{Load, LoadOptions, Origin, Sidecar, wait_for};
use serde_json::json;

use super::{LIMIT, Shop, connect_to_db, curl, status_of, wait_for_status};

/// Starts a third workload of orders, with further options.
async fn third(shop: &Shop, options: impl Fn(&Origin) -> String) -> Result<(Sidecar, Origin)> {
    let origin = Origin::start(&shop.lab.host("orders-3", 27)?).await?;
    let sidecar =
        Sidecar::prepare(&shop.cluster, origin.host(), "orders", Some(origin.http())).await?;
    let mut sidecar = sidecar.with(&[], &[&options(&origin)]);
    sidecar.resume()?;
    sidecar.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
    Ok((sidecar, origin))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_further_port_has_its_own_protocol_and_rules() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let port = shop.cluster.nodes[0].host().free_port()?;
    let calls = json!([{ "service": "orders", "port": shop.ports.orders }, { "service": "feed", "port": port }]);
    let feed = json!({ "port_of": "orders", "protocol": "tcp", "pools": ["feed"], "allow": [{ "from": ["intruder"] }] });
    let file = json!({
        "pools": [{ "name": "feed", "spec": {} }],
        "mesh_services": [{ "name": "feed", "spec": feed }, { "name": "intruder", "spec": { "calls": calls } }],
    });
    shop.cluster.apply(&file).await?;
    ensure!(
        shop.cluster
            .client()
            .create_mesh_token("feed", &MeshTokenRequest::default())
            .await
            .is_err()
    );
    let caller =
        Sidecar::start(&shop.cluster, &shop.lab.host("intruder-1", 28)?, "intruder", None).await?;
    shop.wait_for_problem("mesh_no_workload").await?;
    let _third = third(&shop, |origin| format!("--port=feed={}", origin.tcp())).await?;
    wait_for("a connection to the port", LIMIT, async || {
        connect_to_db(caller.local(port)).await.is_ok()
    })
    .await?;
    let refused = shop.cluster.client().drain_workload("orders", "orders-3", false).await;
    ensure!(refused.is_err_and(|it| it.to_string().contains("workload in pool feed")));
    ensure!(status_of(&shop.orders_url(&caller, "/"), &[]).await? == "403");
    wait_for("the port's traffic in the status", LIMIT, async || {
        let status = shop.cluster.client().mesh_status().await.unwrap_or_default();
        status
            .services
            .iter()
            .any(|it| it.name == "feed" && (it.healthy_count, it.running_count) == (1, 3))
            && status.edges.iter().any(|it| it.to == "feed" && it.calls_per_s > it.errors_per_s)
    })
    .await?;

    // Neither of these rules could ever match.
    let ctl = shop.cluster.ctl();
    let notes = ctl.notes(&["mesh", "allow", "web", "--from", "feed"]).await?;
    ensure!(notes.contains("allow orders instead"), "{notes}");
    let refused = ctl.run(["mesh", "allow", "feed", "--from", "site/store"]).await;
    ensure!(refused.is_err_and(|it| it.to_string().contains("sites call only HTTP services")));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_gets_calls_only_while_no_other_workload_can() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let _standby = third(&shop, |_| "--standby".to_owned()).await?;
    let url = shop.orders_url(&shop.web[0], "/");
    let is_standby = async || curl(&url, &[]).await.is_ok_and(|it| it.contains("orders-3"));
    for name in ["orders-1", "orders-2"] {
        shop.cluster.client().drain_workload("orders", name, false).await?;
    }
    wait_for("the standby to serve", LIMIT, is_standby).await?;
    let status = shop.cluster.status().await?;
    ensure!(status.diagnostics.iter().any(|it| it.code == "mesh_standby_serving"), "{status:?}");
    let file = json!({ "pools": [{ "name": "orders", "spec": { "failback": false, "priority_min_members": 1 } }],
        "mesh_services": [{ "name": "intruder", "spec": { "allow": [{ "from": ["site/shpo"] }] } }] });
    let path = shop.cluster.operator().dir()?.join("failback.json");
    std::fs::write(&path, file.to_string())?;
    let plan =
        shop.cluster.ctl().run(["apply", "--dry-run", "-f", &path.to_string_lossy()]).await?;
    ensure!(
        plan.contains("failback has no effect") && plan.contains("site shpo does not exist"),
        "{plan}"
    );
    shop.cluster.client().enable_workload("orders", "orders-1").await?;
    wait_for("the other workload to serve", LIMIT, async || !is_standby().await).await?;
    for _ in 0..20 {
        ensure!(curl(&url, &[]).await?.contains("orders-1"));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rule_can_allow_one_site_and_no_other_can_pass_for_it() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let port = shop.cluster.nodes[0].host().free_port()?;
    let site = |name: &str| json!({ "name": name, "spec": { "domains": [format!("{name}.test")], "virtual_servers": ["sites"], "pool": "orders" } });
    let server = json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [port], "sites_only": true });
    let rules =
        json!([{ "from": ["site/store"] }, { "from": ["ingress"], "path_prefixes": ["/headers"] }]);
    let file = json!({
        "virtual_servers": [{ "name": "sites", "spec": server }],
        "sites": [site("store"), site("blog")],
        "mesh_services": [{ "name": "orders", "spec": { "pools": ["orders"], "allow": rules } }],
    });
    shop.cluster.apply(&file).await?;
    let url = |path: &str| format!("http://{}{path}", shop.cluster.nodes[0].host().socket(port));
    let store = ["-H", "Host: store.test"];
    let blog = ["-H", "Host: blog.test", "-H", "X-Mesh-Site: store"];
    for (sidecar, _) in &shop.orders {
        wait_for("the rules to arrive", LIMIT, async || {
            let stored = sidecar
                .host()
                .dir()
                .and_then(|it| Ok(std::fs::read_to_string(it.join("sidecar/configuration.json"))?));
            stored.is_ok_and(|it| it.contains("site/store"))
        })
        .await?;
    }
    wait_for_status(&url("/"), &store, "200").await?;
    // The two sites must not share idle connections.
    for _ in 0..5 {
        for (name, headers) in [("store", &store[..]), ("blog", &blog[..])] {
            let seen = curl(&url("/headers"), headers).await?;
            ensure!(seen.contains(r#"["x-mesh-identity","spiffe://shop.test/ingress"]"#), "{seen}");
            ensure!(seen.contains(&format!(r#"["x-mesh-site","{name}"]"#)), "{seen}");
            ensure!(seen.matches("x-mesh-site").count() == 1, "{seen}");
        }
        ensure!(status_of(&url("/"), &blog).await? == "403");
    }
    wait_for("the site's traffic in the status", LIMIT, async || {
        let status = shop.cluster.client().mesh_status().await.unwrap_or_default();
        status.edges.iter().any(|it| it.from == "site/store" && it.calls_per_s > 0.0)
            && status.denied.iter().any(|it| it.from == "site/blog")
    })
    .await?;
    for (site, path, is_denied) in
        [("blog", "/", true), ("blog", "/headers", false), ("store", "/", false)]
    {
        let text = shop.cluster.ctl().run(["explain", &format!("site:{site}"), path]).await?;
        ensure!(text.contains("the sidecar denies") == is_denied, "{text}");
    }
    ensure!(shop.cluster.ctl().run(["get", "pool", "orders"]).await?.contains("orders-2"));

    // Both versions of the rules allow the site's requests.
    let options = LoadOptions {
        rate: Some(100.0),
        host_name: Some("store.test".into()),
        ..LoadOptions::new(url("/"))
    };
    let mut load = Load::start(shop.cluster.operator(), &options).await?;
    for caller in ["ingress", "site/store"].repeat(5) {
        let service = json!({ "pools": ["orders"], "allow": [{ "from": [caller] }] });
        shop.cluster
            .apply(&json!({ "mesh_services": [{ "name": "orders", "spec": service }] }))
            .await?;
        load.wait_for_requests(30).await?;
    }
    super::lifecycle::ensure_no_loss(load).await?;
    let problems = shop.cluster.status().await?.problems.join("\n");
    ensure!(problems.contains("calls from site/blog") && !problems.contains("store"), "{problems}");

    let mut mirroring = site("store");
    mirroring["spec"]["routes"] = json!([{ "name": "copy", "mirror": { "pool": "orders" } }]);
    let plan = shop.cluster.apply(&json!({ "sites": [mirroring] })).await?.plan;
    ensure!(plan.warnings.iter().any(|it| it.contains("deny its mirrored requests")), "{plan:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_workload_with_another_role_is_a_problem_only_if_none_has_the_right_one() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let steps = json!([{ "send": "GET / HTTP/1.0\r\nHost: x\r\n\r\n", "expect": "orders-1" }]);
    let role =
        json!({ "type": "tcp", "role_check": true, "tcp": { "steps": steps }, "interval_ms": 500 });
    let file = json!({
        "monitors": [{ "name": "role", "spec": role }, { "name": "works", "spec": { "type": "tcp", "interval_ms": 500 } }],
        "pools": [{ "name": "orders", "spec": { "monitors": ["role", "works"] } }],
    });
    shop.cluster.apply(&file).await?;
    shop.orders[1].0.wait_for_state(&shop.cluster, WorkloadState::Unhealthy).await?;
    let is_quiet =
        |it: &ClusterStatus| it.diagnostics.iter().all(|it| it.code != "mesh_workload_unhealthy");
    shop.cluster.wait_for_status("no problem", LIMIT, is_quiet).await?;
    let listed = shop.cluster.ctl().run(["mesh", "workloads"]).await?;
    ensure!(listed.contains("other role") && !listed.contains("unhealthy"), "{listed}");
    shop.cluster.client().drain_workload("orders", "orders-1", true).await?;
    shop.wait_for_problem("mesh_workload_unhealthy").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_sidecar_must_pass_the_monitors_that_were_added_meanwhile() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    shop.orders[1].0.sigterm(LIMIT).await?;
    let steps = json!([{ "send": "GET / HTTP/1.0\r\nHost: x\r\n\r\n", "expect": "orders-1" }]);
    let monitor = json!({ "type": "tcp", "tcp": { "steps": steps }, "interval_ms": 1_000 });
    let file = json!({
        "monitors": [{ "name": "first", "spec": monitor }],
        "pools": [{ "name": "orders", "spec": { "monitors": ["first"] } }],
    });
    shop.cluster.apply(&file).await?;
    shop.orders[1].0.resume()?;
    let mut has_joined = false;
    wait_for("the workload to fail its checks", LIMIT, async || {
        let workloads = shop.cluster.client().mesh_status().await.unwrap_or_default().workloads;
        let state = workloads.iter().find(|it| it.name == "orders-2").map(|it| it.state);
        has_joined |= state == Some(WorkloadState::Healthy);
        state == Some(WorkloadState::Unhealthy)
    })
    .await?;
    ensure!(!has_joined, "{}", shop.orders[1].0.log());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_of_one_service_warns_of_a_caller_that_does_not_exist() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let words = "mesh allow orders --from site/shpo --output json".split(' ');
    let printed = shop.cluster.ctl().run(words).await?;
    ensure!(printed.contains("site shpo does not exist"), "{printed}");

    // A typed resource has no field for warnings, so the client passes them to a handler.
    static WARNING: OnceLock<String> = OnceLock::new();
    let (client, patch) =
        (shop.cluster.client(), json!({ "spec": { "allow": [{ "from": ["site/sohp"] }] } }));
    client.on_warning(|it| _ = WARNING.set(it.to_owned()));
    client.patch::<MeshServiceSpec>("orders", &patch, &WriteOptions::new()).await?;
    ensure!(WARNING.get().is_some_and(|it| it.contains("site sohp does not exist")), "{WARNING:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sidecar_that_enrolls_again_replaces_its_old_workload_and_keeps_its_drain() -> Result<()>
{
    let mut shop = Shop::on_one_node().await?;
    shop.cluster.client().drain_workload("orders", "orders-2", false).await?;
    let sidecar = &mut shop.orders[1].0;
    sidecar.process()?.kill()?;
    std::fs::remove_dir_all(sidecar.host().dir()?.join("sidecar"))?;
    sidecar.resume()?;
    wait_for("one of the two workloads to be offline", LIMIT, async || {
        let status = shop.cluster.client().mesh_status().await.unwrap_or_default();
        let both =
            status.workloads.iter().filter(|it| it.name.starts_with("orders-2") && it.drained);
        let states: Vec<_> = both.map(|it| (it.state, it.node.is_some())).collect();
        states.contains(&(WorkloadState::Healthy, true))
            && states.contains(&(WorkloadState::Offline, false))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_that_stay_on_a_standby_are_reported() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let (host, app) = (shop.lab.host("db-2", 27)?, shop.orders[1].1.tcp());
    let standby = Sidecar::prepare(&shop.cluster, &host, "db", Some(app)).await?;
    let mut standby = standby.with(&[], &["--standby"]);
    standby.resume()?;
    shop.cluster.client().drain_workload("db", "db-1", true).await?;
    shop.wait_for_problem("mesh_standby_serving").await?;
    let mut connections = Vec::new();
    wait_for("a connection to the standby", LIMIT, async || {
        connections.extend(connect_to_db(shop.web[0].local(shop.ports.db)).await);
        let status = shop.cluster.client().mesh_status().await.unwrap_or_default();
        status.workloads.iter().any(|it| it.standby && it.in_flight_count > Some(0))
    })
    .await?;
    shop.cluster.client().enable_workload("db", "db-1").await?;
    shop.wait_for_problem("mesh_standby_connected").await
}
