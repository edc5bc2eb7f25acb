//! Faults that close no connection and fail no health check.

use anyhow::{Result, ensure};
use ballast_model::mesh::WorkloadState;
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Cluster, Lab, Origin, Sidecar, process, wait_for};
use serde_json::json;

use super::upgrade::{Database, Queries, Session};
use super::{LIMIT, Ports, Shop, connect_to_db, declaration, status_of, wait_for_close};

async fn wait_for_reason(cluster: &Cluster, workload: &str, reason: &str) -> Result<()> {
    let prefix = format!("workload {workload} of");
    let has_it = |status: &ballast_model::status::ClusterStatus| {
        status.problems.iter().any(|it| it.contains(&prefix) && it.contains(reason))
    };
    cluster.wait_for_status(reason, LIMIT, has_it).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_to_a_dead_machine_end_and_the_status_names_it() -> Result<()> {
    let lab = Lab::namespaces()?;
    let (cluster, ports) = (
        Cluster::one_node(&lab).await?,
        Ports { shop: 80, orders: 9_001, stock: 9_002, db: 9_003 },
    );
    let mut declaration = declaration(ports, 15_010, 3_600);
    let rule = json!({ "name": "patient", "timeouts": { "response_timeout_ms": 3_600_000 } });
    declaration["policies"] = json!([{ "name": "patient", "spec": { "rules": [rule] } }]);
    declaration["mesh_services"][1]["spec"]["policies"] = json!(["patient"]);
    cluster.apply(&declaration).await?;
    let origins = [
        Origin::start(&lab.host("orders-1", 21)?).await?,
        Origin::start(&lab.host("orders-2", 22)?).await?,
    ];
    let first =
        Sidecar::start(&cluster, origins[0].host(), "orders", Some(origins[0].http())).await?;
    let web = Sidecar::start(&cluster, &lab.host("web-1", 25)?, "web", None).await?;
    let get = |query: &str| {
        let mut curl = web.host().command("curl");
        curl.args(["--silent", "--fail", &format!("http://{}/{query}", web.local(ports.orders))]);
        process::try_run(curl, 2 * LIMIT)
    };
    wait_for("a first call", LIMIT, async || get("").await.is_ok_and(|it| it.status.success()))
        .await?;

    let unplug = async {
        wait_for("the call to arrive", LIMIT, async || {
            cluster
                .client()
                .mesh_status()
                .await
                .is_ok_and(|it| it.workloads[0].in_flight_count == Some(1))
        })
        .await?;
        let second =
            Sidecar::start(&cluster, origins[1].host(), "orders", Some(origins[1].http())).await?;
        origins[0].host().unplug()?;
        first.wait_for_state(&cluster, WorkloadState::Offline).await?;
        wait_for_reason(&cluster, "orders-1", "cannot reach its sidecar").await?;
        ensure!(get("").await?.stdout == b"orders-2\n");
        origins[1].host().unplug()?;
        wait_for_reason(&cluster, "orders-2", "cannot reach its sidecar").await?;
        cluster
            .wait_for_status("an outage", LIMIT, |it| {
                it.problems.iter().any(|it| it.contains("no healthy workload"))
            })
            .await?;
        anyhow::Ok(second)
    };
    let mut post = web.host().command("curl");
    post.args([
        "--silent",
        "--fail",
        "-d",
        "x",
        &format!("http://{}/echo?delay_ms=3600000", web.local(ports.orders)),
    ]);
    let (ended, _second) = tokio::try_join!(process::try_run(post, 2 * LIMIT), unplug)?;
    ensure!(!ended.status.success());

    origins[0].host().plug_in()?;
    wait_for("calls to work again", LIMIT, async || {
        get("").await.is_ok_and(|it| it.stdout == b"orders-1\n")
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn misconfigured_and_failing_workloads_are_named() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    for _ in 0..20 {
        status_of(&shop.orders_url(&shop.web[0], "/?status=500"), &[]).await?;
    }
    wait_for_reason(&shop.cluster, "orders-1", "% of its calls fail").await?;

    let host = shop.lab.host("intruder-1", 27)?;
    let mut clashing =
        Sidecar::prepare(&shop.cluster, &host, "intruder", Some(host.socket(shop.ports.db)))
            .await?;
    clashing.resume()?;
    wait_for_reason(
        &shop.cluster,
        "intruder-1",
        "local port for db: the application uses that port",
    )
    .await?;
    ensure!(tokio::net::TcpStream::connect(clashing.local(shop.ports.db)).await.is_err());

    let server = json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [shop.ports.shop], "pool": "orders" });
    let report = shop
        .cluster
        .apply(&json!({ "virtual_servers": [{ "name": "shop", "spec": server }] }))
        .await?;
    ensure!(json!(report).to_string().contains("no rule there allows ingress"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_database_connection_does_not_delay_a_stop() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let host = shop.lab.host("web-3", 27)?;
    let mut web = Sidecar::prepare(&shop.cluster, &host, "web", None)
        .await?
        .with(&[], &["--drain-timeout-s=3600"]);
    web.resume()?;
    web.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
    let idle = connect_to_db(web.local(shop.ports.db)).await?;
    ensure!(web.sigterm(LIMIT).await?.success() && !web.log().contains("ERROR"), "{}", web.log());
    wait_for_close(idle).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_that_cannot_be_reached_is_reported_before_it_is_needed() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let origin = Origin::start(&shop.lab.host("orders-3", 27)?).await?;
    let closed = origin.host().socket(origin.host().free_port()?);
    let standby =
        Sidecar::prepare(&shop.cluster, origin.host(), "orders", Some(origin.http())).await?;
    let mut standby = standby.with(&[], &["--standby", &format!("--advertise={closed}")]);
    standby.resume()?;
    wait_for_reason(&shop.cluster, "orders-3", &format!("cannot connect to {closed}")).await?;
    let client = shop.cluster.client();
    client.drain_workload("orders", "orders-1", false).await?;
    let refused = client.drain_workload("orders", "orders-2", false).await;
    ensure!(refused.is_err_and(|it| it.to_string().contains("last healthy workload")));

    let _open = tokio::net::TcpListener::bind(closed).await?;
    let is_cleared = |status: &ballast_model::status::ClusterStatus| {
        !status.problems.iter().any(|it| it.contains("orders-3"))
    };
    shop.cluster.wait_for_status("the problem to end", LIMIT, is_cleared).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sidecar_that_enrolls_again_takes_the_name_of_its_silent_predecessor() -> Result<()> {
    let lab = Lab::namespaces()?;
    let cluster = Cluster::one_node(&lab).await?;
    let ports = Ports { shop: 80, orders: 9_001, stock: 9_002, db: 9_003 };
    cluster.apply(&declaration(ports, 15_010, 3_600)).await?;
    let origin = Origin::start(&lab.host("orders-1", 21)?).await?;
    let start = || Sidecar::start(&cluster, origin.host(), "orders", Some(origin.http()));
    let mut old = start().await?;
    // Its port stays open, so the registry still lists it as healthy.
    old.signal(rustix::process::Signal::STOP)?;
    let named = async || {
        let workloads = cluster.client().mesh_status().await.ok()?.workloads;
        workloads.into_iter().find(|it| it.name == "orders-1")
    };
    wait_for("its connection to end", LIMIT, async || {
        named().await.is_some_and(|it| it.node.is_none())
    })
    .await?;
    std::fs::remove_dir_all(origin.host().dir()?.join("sidecar"))?;
    let new = start().await?;
    wait_for("the new sidecar to have the name", LIMIT, async || {
        named().await.is_some_and(|it| it.address == Some(new.listen()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sidecars_that_use_the_former_port_of_the_mesh_are_reported() -> Result<()> {
    let db = Database::start().await?;
    let spec =
        json!({ "trust_domain": "shop.test", "port": db.cluster.nodes[0].host().free_port()? });
    db.cluster.apply(&json!({ "meshes": [{ "name": "main", "spec": spec }] })).await?;
    wait_for_reason(&db.cluster, "db-1", "the mesh's port has changed").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_simultaneous_drains_one_is_refused() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let (client, names) = (shop.cluster.client(), ["orders-1", "orders-2"]);
    for _ in 0..5 {
        let [one, other] = names.map(|name| client.drain_workload("orders", name, false));
        let (one, other) = tokio::join!(one, other);
        ensure!(one.is_ok() != other.is_ok(), "{one:?}, {other:?}");
        for name in names {
            client.enable_workload("orders", name).await?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_host_name_means_a_copy_only_at_another_address() -> Result<()> {
    let lab = Lab::namespaces()?;
    let cluster = Cluster::one_node(&lab).await?;
    let ports = Ports { shop: 80, orders: 9_001, stock: 9_002, db: 9_003 };
    cluster.apply(&declaration(ports, 15_010, 3_600)).await?;
    let mut renamed = Sidecar::start(&cluster, &lab.host("web-1", 25)?, "web", None).await?;
    renamed.sigterm(LIMIT).await?;
    let mut copy = Sidecar::prepare(&cluster, &lab.host("web-2", 26)?, "web", None).await?;
    let mut command = std::process::Command::new("cp");
    command.arg("-a").arg(renamed.host().dir()?.join("sidecar")).arg(copy.host().dir()?);
    ensure!(process::try_run(command, LIMIT).await?.status.success());
    for sidecar in [&mut renamed, &mut copy] {
        sidecar.clear_name();
        sidecar.resume()?;
    }
    renamed.wait_for_state(&cluster, WorkloadState::Healthy).await?;
    wait_for("the copy to enroll", LIMIT, async || copy.log().contains("enrolled")).await?;
    ensure!(!renamed.log().contains("enrolling again"), "{}", renamed.log());
    ensure!(cluster.client().mesh_status().await?.workloads.len() == 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_workload_serves_and_drains_after_a_restart_without_the_cluster() -> Result<()> {
    let mut db = Database::start().await?;
    let stored = db.sidecar.host().dir()?.join("sidecar/configuration.json");
    let knows = async || {
        std::fs::read_to_string(&stored).is_ok_and(|it| it.contains(r#""last_in":["db"]"#))
    };
    wait_for("it to learn that it is the last", LIMIT, knows).await?;
    db.sidecar.process()?.kill()?;
    db.sidecar.wait_for_state(&db.cluster, WorkloadState::Offline).await?;
    let closed = db.sidecar.host().socket(db.sidecar.host().free_port()?);
    db.sidecar.set_server(closed);
    db.sidecar.resume()?;
    let open = async || Session::open(db.address).await.ok();
    let mut pooled = wait_for_some("it to be a member again", LIMIT, open).await?;

    db.sidecar.signal(rustix::process::Signal::TERM)?;
    wait_for("the sidecar to drain", LIMIT, async || db.sidecar.log().contains("stopping")).await?;
    Queries::start(db.address).finish(200).await?;
    pooled.query().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_workload_that_callers_cannot_reach_is_no_substitute_in_a_drain() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let origin = Origin::start(&shop.lab.host("db-2", 27)?).await?;
    let closed = origin.host().socket(origin.host().free_port()?);
    let other = Sidecar::prepare(&shop.cluster, origin.host(), "db", Some(origin.tcp())).await?;
    let mut other = other.with(&[], &[&format!("--advertise={closed}")]);
    other.resume()?;
    other.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
    let client = shop.cluster.client();
    let refused = client.drain_workload("db", "db-1", false).await;
    ensure!(refused.is_err_and(|it| it.to_string().contains("last healthy workload")));
    Ok(client.drain_workload("db", "db-2", false).await?)
}
