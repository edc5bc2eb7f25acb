//! What happens to traffic while workloads, certificates and the cluster come and go.

use std::process::Command;

use anyhow::{Result, ensure};
use ballast_model::PlanOptions;
use ballast_model::mesh::WorkloadState;
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{
    Cluster, Lab, Load, LoadOptions, Node, Sidecar, process, programs, wait_for,
};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{LIMIT, Shop, connect_to_db, curl, status_of, wait_for_close, wait_for_status};

/// POST requests, which are not safe to repeat, over connections that are renewed now and then.
pub(super) async fn post(shop: &Shop, url: String) -> Result<Load> {
    let options = LoadOptions {
        connections: 4,
        rate: Some(100.0),
        requests_per_connection: Some(20),
        post_bytes: Some(100),
        timeout_ms: 20_000,
        ..LoadOptions::new(url)
    };
    let mut load = Load::start(&shop.lab.host("client", 31)?, &options).await?;
    load.wait_for_requests(50).await?;
    Ok(load)
}

pub(super) async fn ensure_no_loss(mut load: Load) -> Result<()> {
    load.wait_for_requests(100).await?;
    let report = load.stop().await?;
    ensure!(report.failed_count() == 0, "{report}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_rotation_and_a_rolling_restart_lose_no_request() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::one_node(&lab).await?, lab, 15).await?;
    let mut connection = connect_to_db(shop.web[0].local(shop.ports.db)).await?;
    let load = post(&shop, shop.url("/echo")).await?;
    // By then its first certificate has expired.
    wait_for("four renewals", LIMIT, async || {
        shop.db.log().matches("renewed the certificate").count() >= 4
    })
    .await?;
    connection.write_all(b"x").await?;
    ensure!(connection.read_u8().await? == b'x');
    drop((connection, connect_to_db(shop.web[1].local(shop.ports.db)).await?));

    let leaving = &shop.web[1];
    let healthy = format!("http://{}/healthy", leaving.admin());
    ensure!(status_of(&healthy, &[]).await? == "200");
    let mut drain = Command::new(programs::find("ballastd")?);
    drain.args(["sidecar-drain", "--state-dir"]).arg(leaving.host().dir()?.join("sidecar"));
    process::run(drain, LIMIT).await?;
    ensure!(status_of(&healthy, &[]).await? == "503");
    ensure!(status_of(&shop.orders_url(leaving, "/"), &[]).await? == "200");
    shop.web.reverse();

    for sidecar in shop.web.iter_mut().chain(shop.orders.iter_mut().map(|(sidecar, _)| sidecar)) {
        ensure!(sidecar.sigterm(LIMIT).await?.success(), "{}", sidecar.log());
        sidecar.wait_for_state(&shop.cluster, WorkloadState::Offline).await?;
        // The standalone program takes over the state of `ballastd sidecar`.
        sidecar.resume_standalone()?;
        sidecar.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
        ensure!(sidecar.log().contains("using the stored identity"));
    }
    ensure_no_loss(load).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn losing_the_whole_control_plane_loses_no_request() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::three_nodes(&lab).await?, lab, 3_600).await?;
    let mut load = post(&shop, shop.orders_url(&shop.web[0], "/echo")).await?;
    shop.cluster.sigkill_all()?;
    wait_for("the sidecar to notice", LIMIT, async || {
        shop.web[0].log().contains("cannot reach the cluster")
    })
    .await?;

    // Each sidecar restarts from its state directory.
    for (sidecar, origin) in &mut shop.orders {
        ensure!(sidecar.sigterm(LIMIT).await?.success());
        sidecar.resume()?;
        origin.wait_for_requests(10, LIMIT).await?;
    }
    shop.web[1].process()?.kill()?;
    shop.web[1].resume()?;
    wait_for_status(&format!("http://{}/ready", shop.web[1].admin()), &[], "200").await?;
    ensure!(status_of(&shop.orders_url(&shop.web[1], "/"), &[]).await? == "200");
    ensure!(status_of(&shop.orders_url(&shop.web[1], "/"), &["-d", "x"]).await? == "403");
    load.wait_for_requests(100).await?;

    shop.cluster.start_all().await?;
    for sidecar in shop.web.iter().chain(shop.orders.iter().map(|(sidecar, _)| sidecar)) {
        sidecar.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
    }
    ensure!(status_of(&shop.url("/"), &[]).await? == "200");
    ensure_no_loss(load).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sidecar_stays_with_the_last_node_although_it_has_no_quorum() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::three_nodes(&lab).await?, lab, 3_600).await?;
    shop.cluster.nodes[1..].iter_mut().try_for_each(Node::sigkill)?;
    let count = |text| shop.web[0].log().matches(text).count();
    wait_for("the sidecar to look for a better node", LIMIT, async || {
        count("staying with this node") > 0
    })
    .await?;
    ensure!(count("the node has no quorum, or") == 0, "{}", shop.web[0].log());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_avoid_a_dead_application_or_sidecar_and_the_status_names_it() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let url = shop.orders_url(&shop.web[0], "/echo");
    let ensure_served = async || {
        for _ in 0..6 {
            let response = curl(&url, &["-d", "a body"]).await?;
            ensure!(response.ends_with("a body"), "{response}");
        }
        Ok(())
    };
    shop.orders[0].1.kill()?;
    ensure_served().await?;
    shop.wait_for_problem("mesh_workload_unhealthy").await?;
    let has_left = |status: &_| !json!(status).to_string().contains(r#""member":"orders-1""#);
    shop.cluster.wait_for_status("orders-1 to leave its pool", LIMIT, has_left).await?;
    let refused = shop.cluster.client().drain_workload("orders", "orders-2", false).await;
    ensure!(refused.is_err_and(|it| it.to_string().contains("last healthy workload")));
    shop.orders[0].1.resume().await?;
    shop.orders[0].0.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
    wait_for("calls to orders-1", LIMIT, async || {
        curl(&url, &[]).await.is_ok_and(|it| it.contains("orders-1"))
    })
    .await?;

    shop.orders[1].0.process()?.kill()?;
    ensure_served().await?;
    shop.orders[1].0.wait_for_state(&shop.cluster, WorkloadState::Offline).await?;
    shop.cluster.ctl().run(["mesh", "drain", "orders", "orders-1", "--force", "--wait"]).await?;
    wait_for_status(&url, &[], "503").await?;
    shop.wait_for_problem("mesh_no_workload").await?;
    shop.cluster.ctl().run(["mesh", "enable", "orders", "orders-1"]).await?;
    wait_for_status(&url, &[], "200").await
}

/// The sidecars are frozen or cut off from the cluster, because a compromised one would not exit when it is told to.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_workload_is_cut_off_without_its_cooperation() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    shop.web[0].process()?.kill()?;
    let nowhere = shop.web[0].host().socket(shop.web[0].host().free_port()?);
    shop.web[0].set_server(nowhere);
    shop.web[0].resume()?;
    let url = shop.orders_url(&shop.web[0], "/");
    wait_for_status(&url, &[], "200").await?;
    let [revoked, other] = [0, 1].map(|it| connect_to_db(shop.web[it].local(shop.ports.db)));
    let (revoked, mut other) = (revoked.await?, other.await?);

    shop.cluster.ctl().run(["mesh", "revoke", "web", "web-1"]).await?;
    wait_for_close(revoked).await?;
    wait_for("its calls to fail", LIMIT, async || {
        status_of(&url, &[]).await.is_ok_and(|it| it.starts_with('5'))
    })
    .await?;
    ensure!(connect_to_db(shop.web[0].local(shop.ports.db)).await.is_err());
    other.write_all(b"x").await?;
    ensure!(other.read_u8().await? == b'x');
    for _ in 0..4 {
        ensure!(status_of(&shop.url("/"), &[]).await? == "200");
    }

    // As a server, it loses its callers' connections.
    shop.db.process()?.sigstop()?;
    shop.cluster.client().revoke_workload("db", "db-1").await?;
    wait_for_close(other).await?;
    shop.db.process()?.sigcont()?;
    ensure!(shop.db.process()?.wait(LIMIT).await?.code() == Some(1));
    shop.db.resume()?;
    ensure!(!shop.db.process()?.wait(LIMIT).await?.success());
    ensure!(shop.db.log().contains("the enrollment token is unknown"), "{}", shop.db.log());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_refuses_to_prune_a_service_with_a_running_workload() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let prune = PlanOptions { prune: true, label: None };
    let declared = json!({ "mesh_services": [{ "name": "intruder", "spec": {} }] });
    let planned = shop.cluster.client().plan(&declared, &prune).await;
    ensure!(planned.as_ref().is_err_and(|it| it.code() == Some("not_able")), "{planned:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_moves_persistent_sessions() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let server = json!({
        "protocol": "http", "addresses": ["0.0.0.0"], "ports": [shop.ports.shop], "pool": "orders",
        "persistence": { "type": "cookie", "name": "lb" },
    });
    let service = json!({ "pools": ["orders"], "allow": [{ "from": ["ingress"] }] });
    let file = json!({
        "virtual_servers": [{ "name": "shop", "spec": server }],
        "mesh_services": [{ "name": "orders", "spec": service }],
    });
    shop.cluster.apply(&file).await?;
    let jar = shop.cluster.operator().dir()?.join("cookies").display().to_string();
    let server_of_session = async || {
        let response =
            curl(&shop.url("/"), &["--cookie", &jar, "--cookie-jar", &jar]).await.ok()?;
        ["orders-1", "orders-2"].into_iter().find(|it| response.contains(it))
    };
    let first = wait_for_some("a session", LIMIT, &server_of_session).await?;
    ensure!(server_of_session().await == Some(first));
    shop.cluster.ctl().run(["mesh", "drain", "orders", first, "--wait"]).await?;
    let next = server_of_session().await;
    ensure!(next.is_some_and(|it| it != first), "{next:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_that_misses_the_sidecar_at_its_address_fails() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let (host, app) = (shop.lab.host("db-2", 28)?, shop.orders[0].1.tcp());
    let mut twin = Sidecar::prepare(&shop.cluster, &host, "db", Some(app)).await?;
    twin.set_name("db-1");
    twin.resume()?;
    wait_for("it to enroll", LIMIT, async || twin.log().contains("workload is healthy")).await?;
    twin.process()?.kill()?;
    shop.db.process()?.kill()?;
    twin.set_listen(shop.db.listen());
    twin.resume()?;
    wait_for("the drain to name the other workload", LIMIT, async || {
        let drained = shop.cluster.ctl().run(["mesh", "drain", "db", "db-1", "--force"]).await;
        drained.is_err_and(|it| format!("{it:#}").contains("may now run db-1-"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_first_pool_needs_a_workload_and_gets_a_warning() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let with = |pools: [&str; 2]| {
        json!({
            "pools": [{ "name": "next", "spec": {} }],
            "mesh_services": [{ "name": "orders", "spec": { "pools": pools } }],
        })
    };
    shop.cluster.apply(&with(["orders", "next"])).await?;
    let (reordered, options) = (with(["next", "orders"]), PlanOptions::default());
    let planned = shop.cluster.client().plan(&reordered, &options).await;
    ensure!(planned.as_ref().is_err_and(|it| it.code() == Some("not_able")), "{planned:?}");

    let (host, app) = (shop.lab.host("orders-3", 28)?, shop.orders[0].1.http());
    let mut pinned = Sidecar::prepare(&shop.cluster, &host, "orders", Some(app))
        .await?
        .with(&[], &["--pool=next"]);
    pinned.resume()?;
    pinned.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
    let planned = json!(shop.cluster.client().plan(&reordered, &options).await?);
    ensure!(planned.to_string().contains("mesh_first_pool_changed"), "{planned}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_warns_if_it_removes_the_pool_that_all_sidecars_name() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let index = shop.cluster.status().await?.index.to_string();
    shop.db.sigterm(LIMIT).await?;
    let db = json!({ "protocol": "tcp", "pools": ["next"], "allow": [{ "from": ["web"] }] });
    let file = json!({ "pools": [{ "name": "next", "spec": {} }], "mesh_services": [{ "name": "db", "spec": db }] });
    shop.cluster.apply(&file).await?;
    let (host, app) = (shop.lab.host("db-2", 28)?, shop.orders[0].1.tcp());
    let mut pinned =
        Sidecar::prepare(&shop.cluster, &host, "db", Some(app)).await?.with(&[], &["--pool=next"]);
    pinned.resume()?;
    pinned.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
    let preview = shop.cluster.ctl().run(["rollback", "--to", &index, "--dry-run"]).await?;
    ensure!(preview.contains("will not move to pool db"), "{preview}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renaming_the_pool_of_a_service_loses_no_request() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let mut load = post(&shop, shop.url("/echo")).await?;
    let mut file = super::declaration(shop.ports, 0, 0);
    file.as_object_mut().map(|it| it.remove("meshes"));
    for round in ["new", "newer"] {
        for (index, service) in ["web", "orders"].into_iter().enumerate() {
            let pool = format!("{service}-{round}");
            file["pools"][index]["name"] = json!(pool);
            file["mesh_services"][index]["spec"]["pools"] = json!([pool]);
        }
        file["virtual_servers"][0]["spec"]["pool"] = json!(format!("web-{round}"));
        shop.cluster.apply(&file).await?;
        load.wait_for_requests(50).await?;
    }
    ensure_no_loss(load).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_warns_if_it_renames_a_site_together_with_its_rule() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let with = |site: &str, from: &[&str]| {
        let spec =
            json!({ "domains": ["blog.test"], "virtual_servers": ["shop"], "pool": "orders" });
        json!({
            "sites": [{ "name": site, "labels": { "app": "blog" }, "spec": spec }],
            "mesh_services": [{ "name": "orders", "spec": { "pools": ["orders"], "allow": [{ "from": from }] } }],
        })
    };
    let prune = PlanOptions { prune: true, label: Some(("app".to_owned(), "blog".to_owned())) };
    let both = ["site/blog", "site/news"];
    for (before, after, warns) in [(&both[..1], &both[1..], true), (&both[..], &both[..], false)] {
        shop.cluster.apply(&with("blog", before)).await?;
        let planned = json!(shop.cluster.client().plan(&with("news", after), &prune).await?);
        ensure!(planned.to_string().contains("mesh_site_renamed") == warns, "{planned}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_warns_of_a_split_to_an_empty_pool_and_of_a_new_port() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let (client, options) = (shop.cluster.client(), PlanOptions::default());
    for (percent, warns) in [(0, false), (5, true)] {
        let pools = json!([{ "pool": "orders", "percent": 100 - percent }, { "pool": "next", "percent": percent }]);
        let rule = json!({ "name": "split", "action": { "split": { "pools": pools } } });
        let file = json!({
            "pools": [{ "name": "next", "spec": {} }],
            "policies": [{ "name": "canary", "spec": { "rules": [rule] } }],
            "mesh_services": [{ "name": "orders", "spec": { "pools": ["orders", "next"], "policies": ["canary"] } }],
        });
        let planned = json!(client.plan(&file, &options).await?).to_string();
        ensure!(planned.contains("mesh_pool_empty") == warns, "{planned}");
    }
    let file = super::declaration(shop.ports, shop.cluster.nodes[0].host().free_port()?, 3_600);
    let planned = json!(client.plan(&file, &options).await?).to_string();
    ensure!(planned.contains("mesh_port_changed"), "{planned}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_enabled_workload_gets_no_calls_on_the_health_from_before_its_drain() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    // Only the enable causes a second check.
    let spec = json!({ "type": "http", "interval_ms": 300_000, "rise": 1, "fall": 1 });
    let file = json!({
        "monitors": [{ "name": "rare", "spec": spec }],
        "pools": [{ "name": "orders", "spec": { "monitors": ["rare"] } }],
    });
    shop.cluster.apply(&file).await?;
    let (client, (sidecar, origin)) = (shop.cluster.client(), &shop.orders[0]);
    for status in [None, Some(503)] {
        shop.cluster
            .ctl()
            .run(["mesh", "drain", "orders", "orders-1", "--wait", "--force"])
            .await?;
        let load = post(&shop, shop.url("/echo")).await?;
        origin.force_status(status).await?;
        client.enable_workload("orders", "orders-1").await?;
        if status.is_some() {
            sidecar.wait_for_state(&shop.cluster, WorkloadState::Unhealthy).await?;
        } else {
            origin.wait_for_requests(origin.request_count().await? + 20, LIMIT).await?;
        }
        ensure_no_loss(load).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revocation_closes_the_connections_to_a_workload_that_has_left_its_pool() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let connection = connect_to_db(shop.web[0].local(shop.ports.db)).await?;
    // The workload fails this check, and its connections stay open.
    let spec = json!({ "type": "tcp", "tcp": { "steps": [{ "send": "a", "expect": "b" }] }, "interval_ms": 500, "timeout_ms": 200 });
    let file = json!({ "monitors": [{ "name": "never", "spec": spec }], "pools": [{ "name": "db", "spec": { "monitors": ["never"] } }] });
    shop.cluster.apply(&file).await?;
    shop.db.wait_for_state(&shop.cluster, WorkloadState::Unhealthy).await?;
    shop.db.process()?.sigstop()?;
    shop.cluster.client().revoke_workload("db", "db-1").await?;
    wait_for_close(connection).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revocation_that_misses_a_caller_of_the_same_name_fails() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let mut twin =
        Sidecar::prepare(&shop.cluster, &shop.lab.host("web-3", 28)?, "web", None).await?;
    twin.set_name("web-2");
    twin.resume()?;
    wait_for("it to register", LIMIT, async || {
        let workloads = shop.cluster.client().mesh_status().await.unwrap_or_default().workloads;
        workloads.iter().any(|it| it.name.starts_with("web-2-") && it.state.is_running())
    })
    .await?;
    shop.web[1].sigterm(LIMIT).await?;
    shop.web[1].wait_for_state(&shop.cluster, WorkloadState::Offline).await?;
    let revoked = shop.cluster.client().revoke_workload("web", "web-2").await;
    ensure!(
        revoked.as_ref().is_err_and(|it| it.code() == Some("workload_replaced")),
        "{revoked:?}"
    );
    Ok(())
}
