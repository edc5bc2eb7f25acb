//! The mesh when its cluster is lost, and a backup is restored into a new one.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context, Result, ensure};
use ballast_model::mesh::{MeshCaRequest, MeshTokenRequest, WorkloadState};
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Cluster, Lab, Sidecar, sidecar, wait_for};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;

use super::{LIMIT, Shop, status_of, wait_for_status};

/// Takes a backup, and returns the command that restores it.
async fn back_up(shop: &Shop, name: &str) -> Result<Vec<String>> {
    let directory = shop.cluster.operator().dir()?;
    let [passphrase, file] =
        ["passphrase", name].map(|it| directory.join(it).display().to_string());
    std::fs::write(&passphrase, "correct horse battery\n")?;
    shop.cluster.ctl().run(["backup", "create", &file, "--passphrase-file", &passphrase]).await?;
    Ok(["restore", &file, "--passphrase-file", &passphrase, "--yes"].map(str::to_owned).into())
}

async fn restore(shop: &Shop, command: &[String], options: &[&str]) -> Result<String> {
    shop.cluster.use_node(0).await?;
    shop.cluster.ctl().run(command.iter().map(String::as_str).chain(options.iter().copied())).await
}

/// The new cluster has another address, so no sidecar reaches it before [`reconnect`].
async fn replace_cluster(shop: &mut Shop) -> Result<Lab> {
    shop.cluster.sigkill_all()?;
    let lab = Lab::loopback()?;
    shop.cluster = Cluster::one_node(&lab).await?;
    Ok(lab)
}

async fn reconnect(sidecar: &mut Sidecar, cluster: &Cluster) -> Result<()> {
    let server = sidecar::servers(cluster).await?.first().context("no server")?.parse()?;
    sidecar.process()?.kill()?;
    sidecar.set_server(server);
    sidecar.resume()?;
    sidecar.wait_for_state(cluster, WorkloadState::Healthy).await
}

async fn wait_for_new_configuration(caller: &Sidecar) -> Result<()> {
    let stored = caller.host().dir()?.join("sidecar/configuration.json");
    let has_it = async || std::fs::read_to_string(&stored).is_ok_and(|it| it.contains("confirmed"));
    wait_for("the new cluster's configuration", LIMIT, has_it).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workloads_and_revocations_survive_a_restore_into_a_new_cluster() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let older = back_up(&shop, "older.age").await?;
    shop.cluster.client().revoke_workload("web", "web-2").await?;
    let newer = back_up(&shop, "lb.age").await?;
    let late = Sidecar::start(&shop.cluster, &shop.lab.host("web-3", 28)?, "web", None).await?;
    let _lab = replace_cluster(&mut shop).await?;

    let printed = restore(&shop, &older, &["--only", "pools"]).await?;
    ensure!(!printed.contains("mesh workloads"), "they come only with their service: {printed}");
    let part = restore(&shop, &older, &["--only", "meshes", "--only", "mesh-services/web"]).await;
    ensure!(
        part.as_ref().is_err_and(|it| format!("{it:#}").contains("all mesh services")),
        "{part:?}"
    );
    // The second restore must bring the revocation, although the cluster has workloads by then.
    for command in [&older, &newer] {
        restore(&shop, command, &["--wait"]).await?;
    }
    reconnect(&mut shop.web[0], &shop.cluster).await?;
    shop.web[1].wait_for_state(&shop.cluster, WorkloadState::Revoked).await?;
    ensure!(status_of(&shop.url("/"), &[]).await? == "200");
    shop.wait_for_problem("mesh_sidecars_disconnected").await?;

    // A workload that enrolled after the backup makes calls, and stays away from the cluster.
    for (sidecar, _) in &mut shop.orders {
        reconnect(sidecar, &shop.cluster).await?;
    }
    let url = shop.orders_url(&late, "/");
    let unknown = wait_for_some("the unknown workload to be listed", LIMIT, async || {
        status_of(&url, &[]).await.ok()?;
        let workloads = shop.cluster.client().mesh_status().await.ok()?.workloads;
        workloads.into_iter().find(|it| it.name.starts_with("unknown-"))
    })
    .await?;
    let problems = shop.cluster.status().await?.problems;
    ensure!(problems.iter().any(|it| it.contains(&unknown.name)), "{problems:?}");
    shop.cluster.client().revoke_workload("web", &unknown.name).await?;
    let is_refused = async || status_of(&url, &[]).await.is_ok_and(|it| it != "200");
    wait_for("its calls to be refused", LIMIT, is_refused).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_whose_workloads_were_replaced_after_the_backup_keeps_its_calls() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let backup = back_up(&shop, "lb.age").await?;
    let (host, app) = (shop.lab.host("orders-3", 28)?, shop.orders[0].1.http());
    let mut late = Sidecar::start(&shop.cluster, &host, "orders", Some(app)).await?;
    for (sidecar, _) in &mut shop.orders {
        sidecar.sigterm(LIMIT).await?;
    }
    let _lab = replace_cluster(&mut shop).await?;
    // Automation has already set up a mesh with another CA.
    shop.cluster.use_node(0).await?;
    let mesh_port = shop.cluster.nodes[0].host().free_port()?;
    shop.cluster.apply(&super::declaration(shop.ports, mesh_port, 3_600)).await?;
    let _early =
        Sidecar::start(&shop.cluster, &shop.lab.host("stock-2", 29)?, "stock", None).await?;
    restore(&shop, &backup, &["--wait"]).await?;

    reconnect(&mut shop.web[0], &shop.cluster).await?;
    wait_for_new_configuration(&shop.web[0]).await?;
    let url = shop.orders_url(&shop.web[0], "/");
    ensure!(status_of(&url, &[]).await? == "200", "the caller has dropped its only member");

    // Its token is not in the backup.
    reconnect(&mut late, &shop.cluster).await?;
    wait_for_status(&url, &[], "200").await?;
    let history = shop.cluster.ctl().run(["history"]).await?;
    ensure!(history.contains("orders/orders-3"), "{history}");
    shop.cluster.client().revoke_workload("orders", "orders-3").await?;
    ensure!(!late.process()?.wait(LIMIT).await?.success() && late.log().contains("revoked"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_revocation_covers_a_machine_that_enrolled_again_after_the_backup() -> Result<()>
{
    let mut shop = Shop::on_one_node().await?;
    let backup = back_up(&shop, "lb.age").await?;
    shop.db.sigterm(LIMIT).await?;
    shop.db.wait_for_state(&shop.cluster, WorkloadState::Offline).await?;
    std::fs::remove_dir_all(shop.db.host().dir()?.join("sidecar"))?;
    shop.db.resume()?;
    shop.db.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
    shop.db.process()?.kill()?;
    let _lab = replace_cluster(&mut shop).await?;
    restore(&shop, &backup, &["--wait"]).await?;
    shop.cluster.client().revoke_workload("db", "db-1").await?;

    let server = sidecar::servers(&shop.cluster).await?.first().context("no server")?.parse()?;
    shop.db.set_server(server);
    shop.db.resume()?;
    ensure!(!shop.db.process()?.wait(LIMIT).await?.success());
    let mut workloads = shop.cluster.client().mesh_status().await?.workloads;
    workloads.retain(|it| it.service == "db");
    let states: Vec<_> = workloads.iter().map(|it| it.state).collect();
    ensure!(states == [WorkloadState::Revoked; 2], "{workloads:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_workload_goes_offline_when_another_service_has_its_address() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    // Sidecars on the loopback interface connect from this address.
    let listen = (Ipv4Addr::LOCALHOST, shop.db.host().free_port()?).into();
    let start = async |shop: &Shop, name, last, service| {
        let (host, app) = (shop.lab.host(name, last)?, shop.orders[0].1.http());
        let mut sidecar = Sidecar::prepare(&shop.cluster, &host, service, Some(app)).await?;
        sidecar.set_listen(listen);
        sidecar.resume()?;
        sidecar.wait_for_state(&shop.cluster, WorkloadState::Healthy).await?;
        anyhow::Ok(sidecar)
    };
    let mut dead = start(&shop, "db-2", 28, "db").await?;
    let backup = back_up(&shop, "lb.age").await?;
    dead.sigterm(LIMIT).await?;
    let mut heir = start(&shop, "orders-3", 29, "orders").await?;
    let _lab = replace_cluster(&mut shop).await?;
    restore(&shop, &backup, &["--wait"]).await?;
    let server = sidecar::servers(&shop.cluster).await?.first().context("no server")?.parse()?;
    // A restart would let the cluster find the port closed.
    shop.cluster.nodes[0].sigstop()?;
    heir.process()?.kill()?;
    heir.set_server(server);
    heir.resume()?;
    wait_for("its port to open", LIMIT, async || TcpStream::connect(listen).await.is_ok()).await?;
    shop.cluster.nodes[0].sigcont()?;
    dead.wait_for_state(&shop.cluster, WorkloadState::Offline).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revocation_closes_the_connections_from_before_a_restore() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let backup = back_up(&shop, "lb.age").await?;
    let _lab = replace_cluster(&mut shop).await?;
    // The caller keeps running, so it reaches the new cluster through a relay.
    let (sender, target) = watch::channel(None::<SocketAddr>);
    let relay = super::serve(move |mut stream| {
        let target = *target.borrow();
        async move {
            let mut onward = TcpStream::connect(target.context("not restored yet")?).await?;
            Ok(copy_bidirectional(&mut stream, &mut onward).await.map(drop)?)
        }
    });
    let caller = &mut shop.web[0];
    caller.process()?.kill()?;
    caller.set_server(relay.await?);
    caller.resume()?;
    let local = caller.local(shop.ports.db);
    let mut stream = wait_for_some("a connection to db", LIMIT, async || {
        let mut stream = TcpStream::connect(local).await.ok()?;
        stream.write_all(b"ping\n").await.ok()?;
        stream.read_u8().await.ok().map(|_| stream)
    })
    .await?;
    restore(&shop, &backup, &["--wait"]).await?;
    sender.send_replace(Some(
        sidecar::servers(&shop.cluster).await?.first().context("no server")?.parse()?,
    ));
    wait_for_new_configuration(&shop.web[0]).await?;
    // Its sidecar cannot reach the cluster, so only the caller can close the connection.
    shop.cluster.client().revoke_workload("db", "db-1").await?;
    let _reset = timeout(LIMIT, stream.read_to_end(&mut Vec::new())).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sidecar_does_not_return_to_a_retired_ca_with_its_old_token() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let backup = back_up(&shop, "lb.age").await?;
    shop.cluster.ctl().run(["mesh", "ca", "rotate"]).await?;
    let finish = async || shop.cluster.ctl().run(["mesh", "ca", "finish", "--force"]).await.is_ok();
    wait_for("the rotation", LIMIT, finish).await?;
    let _lab = replace_cluster(&mut shop).await?;
    restore(&shop, &backup, &["--wait"]).await?;
    let server = sidecar::servers(&shop.cluster).await?.first().context("no server")?.parse()?;
    let caller = &mut shop.web[0];
    let identity = caller.host().dir()?.join("sidecar/identity.json");
    let before = std::fs::read(&identity)?;
    // Each connection shows that it has dealt with the previous one.
    let (sender, mut attempt_count) = watch::channel(0);
    let relay = super::serve(move |mut stream| {
        sender.send_modify(|it| *it += 1);
        async move {
            let mut onward = TcpStream::connect::<SocketAddr>(server).await?;
            Ok(copy_bidirectional(&mut stream, &mut onward).await.map(drop)?)
        }
    });
    caller.process()?.kill()?;
    caller.set_server(relay.await?);
    caller.resume()?;
    timeout(LIMIT, attempt_count.wait_for(|it| *it >= 3)).await?.map(drop)?;
    ensure!(std::fs::read(&identity)? == before, "{}", caller.log());
    shop.wait_for_problem("mesh_other_ca").await?;

    let token =
        shop.cluster.client().create_mesh_token("web", &MeshTokenRequest::default()).await?;
    std::fs::write(
        shop.web[0].host().dir()?.join("sidecar.token"),
        token.token.context("no token")?,
    )?;
    wait_for("it to use a new token", LIMIT, async || {
        std::fs::read(&identity).is_ok_and(|it| it != before)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sidecars_keep_a_revocation_that_the_backup_lacks() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let backup = back_up(&shop, "lb.age").await?;
    // It must not learn of its revocation, or it would exit.
    let closed = shop.web[1].host().socket(shop.web[1].host().free_port()?);
    shop.web[1].process()?.kill()?;
    shop.web[1].set_server(closed);
    shop.web[1].resume()?;
    let (url, revoked_url) =
        (shop.orders_url(&shop.web[0], "/"), shop.orders_url(&shop.web[1], "/"));
    wait_for_status(&revoked_url, &[], "200").await?;
    shop.cluster.client().revoke_workload("web", "web-2").await?;
    for (sidecar, _) in &shop.orders {
        let stored = sidecar.host().dir()?.join("sidecar/configuration.json");
        let has_it = async || {
            std::fs::read_to_string(&stored).is_ok_and(|it| it.contains(r#""revoked":[""#))
        };
        wait_for("the revocation to be stored", LIMIT, has_it).await?;
    }
    let _lab = replace_cluster(&mut shop).await?;
    restore(&shop, &backup, &["--wait"]).await?;
    for (sidecar, _) in &mut shop.orders {
        reconnect(sidecar, &shop.cluster).await?;
        wait_for_new_configuration(sidecar).await?;
    }
    wait_for_status(&url, &[], "200").await?;
    let status = status_of(&revoked_url, &[]).await?;
    ensure!(status.starts_with('5'), "a revoked workload got the status {status}");
    let names_it = |status: &ballast_model::status::ClusterStatus| {
        status.problems.iter().any(|it| it.contains("web-2") && it.contains("revoke it again"))
    };
    shop.cluster.wait_for_status("the missing revocation", LIMIT, names_it).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_from_the_first_step_of_a_rotation_fits_the_rotated_sidecars() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    shop.db.signal(rustix::process::Signal::STOP)?;
    shop.cluster.client().rotate_mesh_ca(&MeshCaRequest::default()).await?;
    let backup = back_up(&shop, "lb.age").await?;
    shop.db.signal(rustix::process::Signal::CONT)?;
    let finish = async || shop.cluster.ctl().run(["mesh", "ca", "finish", "--force"]).await.is_ok();
    wait_for("the rotation", LIMIT, finish).await?;
    let _lab = replace_cluster(&mut shop).await?;
    restore(&shop, &backup, &["--wait"]).await?;
    reconnect(&mut shop.web[0], &shop.cluster).await?;
    wait_for_new_configuration(&shop.web[0]).await?;
    wait_for_status(&shop.orders_url(&shop.web[0], "/"), &[], "200").await
}
