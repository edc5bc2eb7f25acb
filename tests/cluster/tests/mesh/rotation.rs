//! Rotations of the mesh's CA under load.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::history::RollbackRequest;
use ballast_model::mesh::{
    MeshCaRequest, MeshCaRotation, MeshCaStep, MeshTokenRequest, WorkloadState,
};
use ballast_model::status::ClusterStatus;
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Cluster, Lab, Origin, Sidecar, process, wait_for};

use super::lifecycle::{ensure_no_loss, post};
use super::upgrade::{Database, Queries, Session};
use super::{LIMIT, Shop, connect_to_db, wait_for_status};

async fn wait_for_step(cluster: &Cluster, step: MeshCaStep) -> Result<MeshCaRotation> {
    let read = async || {
        cluster.client().mesh_status().await.ok()?.ca_rotation.filter(|it| it.step == step)
    };
    wait_for_some(&format!("the step {step:?}"), LIMIT, read).await
}

async fn delete_old_tokens(cluster: &Cluster, rotation: &MeshCaRotation) -> Result<()> {
    for (service, id) in rotation.old_tokens.iter().filter_map(|it| it.split_once('/')) {
        cluster.client().delete_mesh_token(service, id).await?;
    }
    Ok(())
}

/// An RSA intermediate CA from OpenSSL, followed by its root; and its key.
async fn intermediate(lab: &Lab, extension: &str) -> Result<MeshCaRequest> {
    let script = format!(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=root -keyout root.key -out root.pem &&
         openssl req -x509 -newkey rsa:2048 -nodes -subj '/DC=com/DC=shop/CN=Mesh CA' -keyout ca.key -out ca.pem -days 10 \\
           -CA root.pem -CAkey root.key -addext {extension} && cat root.pem >>ca.pem"
    );
    let (directory, mut command) = (
        lab.host(&format!("pki-{}", extension.len()), 100 + u8::try_from(extension.len())?)?
            .dir()?,
        Command::new("sh"),
    );
    command.args(["-c", &script]).current_dir(&directory);
    process::run(command, LIMIT).await?;
    let read = |name| std::fs::read_to_string(directory.join(name)).ok();
    Ok(MeshCaRequest {
        certificate_pem: read("ca.pem"),
        private_key_pem: read("ca.key"),
        generate: false,
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_and_an_upgrade_lose_no_query_of_a_database() -> Result<()> {
    let mut db = Database::start().await?;
    let (queries, mut pooled) = (Queries::start(db.address), Session::open(db.address).await?);
    let client = db.cluster.client().clone();
    let (old, index) = (client.mesh_status().await?.ca_fingerprint, client.status().await?.index);
    client.rotate_mesh_ca(&MeshCaRequest::default()).await?;
    db.sidecar.upgrade(LIMIT).await?;
    let rotation = wait_for_step(&db.cluster, MeshCaStep::Switched).await?;
    ensure!(rotation.old_ca_fingerprint == old && rotation.old_tokens.len() == 2, "{rotation:?}");
    let refusal =
        client.finish_mesh_ca_rotation(false).await.err().context("tokens need the old CA")?;
    ensure!(refusal.to_string().contains(&rotation.old_tokens[0]), "{refusal}");
    ensure!(client.cancel_mesh_ca_rotation().await.is_err());
    delete_old_tokens(&db.cluster, &rotation).await?;
    client.finish_mesh_ca_rotation(false).await?;

    let wanted = RollbackRequest { to: index, ..RollbackRequest::default() };
    client.roll_back(&wanted, None, &WriteOptions::new().wait_applied()).await?;
    db.caller.upgrade(LIMIT).await?;
    queries.finish(50).await?;
    pooled.query().await?;
    let status = client.mesh_status().await?;
    ensure!(status.ca_fingerprint != old && status.ca_rotation.is_none(), "{status:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_intermediate_ca_takes_over_and_stopped_workloads_can_return() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let client = shop.cluster.client().clone();
    let leaf = intermediate(&shop.lab, "basicConstraints=CA:FALSE").await?;
    let own = intermediate(&shop.lab, "keyUsage=keyCertSign").await?;
    let mismatched = MeshCaRequest { private_key_pem: leaf.private_key_pem.clone(), ..own.clone() };
    for (request, cause) in [(&leaf, "is not a CA"), (&mismatched, "is not the key")] {
        let error = client.rotate_mesh_ca(request).await.err().context(cause)?;
        ensure!(format!("{error:?}").contains(cause), "{error:?}");
    }
    let mut absent =
        Sidecar::start(&shop.cluster, &shop.lab.host("web-3", 28)?, "web", None).await?;
    let mut late =
        Sidecar::prepare(&shop.cluster, &shop.lab.host("web-4", 29)?, "web", None).await?;
    absent.sigterm(LIMIT).await?;
    shop.orders[1].0.sigterm(LIMIT).await?;
    let load = post(&shop, shop.url("/echo")).await?;
    client.rotate_mesh_ca(&own).await?;
    let rotation = wait_for_step(&shop.cluster, MeshCaStep::Switched).await?;
    ensure!(rotation.stopped_workloads.len() == 2, "{rotation:?}");
    ensure!(client.mesh_status().await?.ca_subject == "DC=com, DC=shop, CN=Mesh CA");
    shop.wait_for_problem("mesh_ca_rotating").await?;
    shop.wait_for_problem("mesh_ca_expiring").await?;

    // An old certificate, an old token and a new token all work until the rotation is finished.
    shop.orders[1].0.resume()?;
    late.resume()?;
    let new = Sidecar::start(&shop.cluster, &shop.lab.host("web-5", 30)?, "web", None).await?;
    for caller in [&late, &new] {
        wait_for_status(&shop.orders_url(caller, "/"), &[], "200").await?;
    }
    wait_for("only the stopped workload to need the old CA", LIMIT, async || {
        let rotation = wait_for_step(&shop.cluster, MeshCaStep::Switched).await;
        rotation.is_ok_and(|it| it.stopped_workloads == ["web/web-3"])
    })
    .await?;
    client.finish_mesh_ca_rotation(true).await?;
    ensure!(client.mesh_tokens("web").await?.len() == 1);
    absent.wait_for_state(&shop.cluster, WorkloadState::Revoked).await?;

    absent.resume()?;
    wait_for("a refusal of the old CA", LIMIT, async || {
        absent.log().contains("provide a new token")
    })
    .await?;
    let token = client.create_mesh_token("web", &MeshTokenRequest::default()).await?.token;
    std::fs::write(absent.host().dir()?.join("sidecar.token"), token.context("no token")?)?;
    absent.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
    wait_for_status(&shop.orders_url(&absent, "/"), &[], "200").await?;

    let error = client.rotate_mesh_ca(&MeshCaRequest::default()).await.err();
    ensure!(format!("{error:?}").contains("own_mesh_ca"), "{error:?}");

    // Its old record does not hold up the next rotation.
    client.rotate_mesh_ca(&MeshCaRequest { generate: true, ..MeshCaRequest::default() }).await?;
    let rotation = wait_for_step(&shop.cluster, MeshCaStep::Switched).await?;
    ensure!(rotation.stopped_workloads.is_empty(), "{rotation:?}");
    ensure_no_loss(load).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_waits_for_a_sidecar_that_does_not_respond_and_can_be_canceled() -> Result<()> {
    let mut db = Database::start().await?;
    let client = db.cluster.client().clone();
    let old = client.mesh_status().await?.ca_fingerprint;
    db.sidecar.signal(rustix::process::Signal::STOP)?;
    client.rotate_mesh_ca(&MeshCaRequest::default()).await?;
    wait_for("the other sidecar to trust the new CA", LIMIT, async || {
        let rotation = wait_for_step(&db.cluster, MeshCaStep::Distributing).await;
        rotation.is_ok_and(|it| it.waiting_workloads == ["db/db-1"])
    })
    .await?;
    ensure!(client.finish_mesh_ca_rotation(true).await.is_err(), "force has cut it off");
    client.cancel_mesh_ca_rotation().await?;
    db.sidecar.signal(rustix::process::Signal::CONT)?;
    ensure!(client.mesh_status().await?.ca_fingerprint == old);
    Queries::start(db.address).finish(20).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_waits_for_a_caller_that_has_lost_the_cluster() -> Result<()> {
    let mut db = Database::start().await?;
    db.caller.signal(rustix::process::Signal::STOP)?;
    db.caller.wait_for_state(&db.cluster, WorkloadState::Offline).await?;
    let notes = db.cluster.ctl().notes(&["mesh", "drain", "db", "db-1", "--force"]).await?;
    ensure!(notes.contains("web/web-1 is not connected"), "{notes}");
    db.cluster.client().enable_workload("db", "db-1").await?;
    db.cluster.client().rotate_mesh_ca(&MeshCaRequest::default()).await?;
    wait_for("only the caller to be behind", LIMIT, async || {
        let rotation = wait_for_step(&db.cluster, MeshCaStep::Distributing).await;
        rotation.is_ok_and(|it| {
            it.waiting_workloads == ["web/web-1"] && it.stopped_workloads.is_empty()
        })
    })
    .await?;
    db.caller.signal(rustix::process::Signal::CONT)?;
    wait_for_step(&db.cluster, MeshCaStep::Switched).await?;
    Queries::start(db.address).finish(20).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_waits_for_a_caller_that_has_started_without_the_cluster() -> Result<()> {
    let mut db = Database::start().await?;
    Queries::start(db.address).finish(1).await?;
    db.caller.sigterm(LIMIT).await?;
    db.caller.wait_for_state(&db.cluster, WorkloadState::Offline).await?;
    let closed = db.caller.host().socket(db.caller.host().free_port()?);
    db.caller.set_server(closed);
    db.caller.resume()?;
    wait_for("the local port", LIMIT, async || {
        tokio::net::TcpStream::connect(db.address).await.is_ok()
    })
    .await?;
    let queries = Queries::start(db.address);
    let is_reported = |status: &ClusterStatus| {
        status.problems.iter().any(|it| it.contains("web-1") && it.contains("cannot reach"))
    };
    db.cluster.wait_for_status("the caller to be reported", LIMIT, is_reported).await?;
    db.cluster.client().rotate_mesh_ca(&MeshCaRequest::default()).await?;
    wait_for("only the caller to be behind", LIMIT, async || {
        let rotation = wait_for_step(&db.cluster, MeshCaStep::Distributing).await;
        rotation.is_ok_and(|it| it.waiting_workloads == ["web/web-1"])
    })
    .await?;
    queries.finish(20).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forced_finish_waits_until_a_silent_node_is_removed() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut shop = Shop::start(Cluster::three_nodes(&lab).await?, lab, 3_600).await?;
    shop.cluster.nodes[1].sigkill()?;
    let client = shop.cluster.client().clone();
    wait_for("a leader", LIMIT, async || {
        client.rotate_mesh_ca(&MeshCaRequest::default()).await.is_ok()
    })
    .await?;
    let refusal = client.finish_mesh_ca_rotation(true).await.err().context("it is cut off")?;
    ensure!(refusal.to_string().contains("may be serving"), "{refusal}");
    client.remove_node("node-2").await?;
    wait_for("the finish", LIMIT, async || client.finish_mesh_ca_rotation(true).await.is_ok())
        .await?;
    wait_for("a connection to db", LIMIT, async || {
        connect_to_db(shop.web[0].local(shop.ports.db)).await.is_ok()
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_waits_until_a_sidecar_has_stored_its_certificate() -> Result<()> {
    let mut db = Database::start().await?;
    // A file cannot replace a directory.
    let identity = db.sidecar.host().dir()?.join("sidecar/identity.json");
    std::fs::remove_file(&identity)?;
    std::fs::create_dir(&identity)?;
    db.cluster.client().rotate_mesh_ca(&MeshCaRequest::default()).await?;
    let is_reported =
        |it: &ClusterStatus| it.problems.iter().any(|it| it.contains("lost at a restart"));
    db.cluster.wait_for_status("the failed write", LIMIT, is_reported).await?;
    let finish = ["mesh", "ca", "finish", "--force"];
    ensure!(db.cluster.ctl().run(finish).await.is_err());
    ensure!(db.sidecar.upgrade(LIMIT).await.is_err());
    std::fs::remove_dir(&identity)?;
    wait_for("the rotation", LIMIT, async || db.cluster.ctl().run(finish).await.is_ok()).await?;
    db.sidecar.upgrade(LIMIT).await?;
    Session::open(db.address).await?.query().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_former_entry_of_a_sidecar_that_enrolled_again_does_not_hold_up_a_rotation()
-> Result<()> {
    let mut db = Database::start().await?;
    db.sidecar.process()?.kill()?;
    db.sidecar.wait_for_state(&db.cluster, WorkloadState::Offline).await?;
    std::fs::remove_dir_all(db.sidecar.host().dir()?.join("sidecar"))?;
    db.sidecar.resume()?;
    db.sidecar.wait_for_state(&db.cluster, WorkloadState::Healthy).await?;
    db.cluster.client().rotate_mesh_ca(&MeshCaRequest::default()).await?;
    let rotation = wait_for_step(&db.cluster, MeshCaStep::Switched).await?;
    ensure!(rotation.stopped_workloads.is_empty(), "{rotation:?}");
    let workloads = db.cluster.client().mesh_status().await?.workloads;
    let former =
        workloads.iter().find(|it| it.name.starts_with("db-1-")).context("no former entry")?;
    ensure!(former.health_reason.is_none(), "{former:?}");
    db.cluster.client().drain_workload("db", "db-1", true).await?;
    let workloads = db.cluster.client().mesh_status().await?.workloads;
    ensure!(workloads.iter().filter(|it| it.drained).count() == 2, "{workloads:?}");
    db.cluster.client().revoke_workload("db", "db-1").await?;
    let workloads = db.cluster.client().mesh_status().await?.workloads;
    let is_cut_off = |it: &&ballast_model::mesh::WorkloadStatus| it.state == WorkloadState::Revoked;
    ensure!(workloads.iter().filter(is_cut_off).count() == 2, "{workloads:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unreachable_machine_that_is_reinstalled_does_not_hold_up_a_rotation() -> Result<()> {
    let lab = Lab::namespaces()?;
    let cluster = Cluster::one_node(&lab).await?;
    let ports = super::Ports { shop: 80, orders: 9_001, stock: 9_002, db: 9_003 };
    cluster.apply(&super::declaration(ports, 15_010, 3_600)).await?;
    let mut workloads = Vec::new();
    for (name, last) in [("orders-1", 21), ("orders-2", 22)] {
        let origin = Origin::start(&lab.host(name, last)?).await?;
        let sidecar =
            Sidecar::start(&cluster, origin.host(), "orders", Some(origin.http())).await?;
        workloads.push((sidecar, origin));
    }
    let (sidecar, origin) = &mut workloads[0];
    origin.host().unplug()?;
    sidecar.wait_for_state(&cluster, WorkloadState::Offline).await?;
    sidecar.process()?.kill()?;
    std::fs::remove_dir_all(origin.host().dir()?.join("sidecar"))?;
    origin.host().plug_in()?;
    sidecar.resume()?;
    sidecar.wait_for_state(&cluster, WorkloadState::Healthy).await?;
    cluster.client().rotate_mesh_ca(&MeshCaRequest::default()).await?;
    let rotation = wait_for_step(&cluster, MeshCaStep::Switched).await?;
    ensure!(rotation.stopped_workloads.is_empty(), "{rotation:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_waits_for_a_caller_that_was_drained_on_its_machine() -> Result<()> {
    let mut db = Database::start().await?;
    let mut session = Session::open(db.address).await?;
    let mut drain = Command::new(ballast_test_support::programs::find("ballastd")?);
    drain.args(["sidecar-drain", "--state-dir"]).arg(db.caller.host().dir()?.join("sidecar"));
    process::run(drain, LIMIT).await?;
    wait_for("it to be offline", LIMIT, async || {
        let workloads = db.cluster.client().mesh_status().await.unwrap_or_default().workloads;
        workloads.iter().any(|it| it.state == WorkloadState::Offline)
    })
    .await?;
    db.caller.signal(rustix::process::Signal::STOP)?;
    db.cluster.client().rotate_mesh_ca(&MeshCaRequest::default()).await?;
    wait_for("only the caller to be behind", LIMIT, async || {
        let rotation = db.cluster.client().mesh_status().await.unwrap_or_default().ca_rotation;
        rotation.is_some_and(|it| {
            it.step == MeshCaStep::Distributing && it.waiting_workloads == ["web/web-1"]
        })
    })
    .await?;
    db.caller.signal(rustix::process::Signal::CONT)?;
    wait_for_step(&db.cluster, MeshCaStep::Switched).await?;
    session.query().await
}
