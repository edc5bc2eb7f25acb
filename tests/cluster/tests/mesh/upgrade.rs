//! Sidecars that are upgraded in place or restarted, also as the only workload of their service.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use ballast_model::mesh::WorkloadState;
use ballast_model::status::ClusterStatus;
use ballast_test_support::postgres::Postgres;
use ballast_test_support::{Cluster, Lab, Origin, Sidecar, process, programs, wait_for};
use rustix::process::Signal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::lifecycle::{ensure_no_loss, post};
use super::{LIMIT, Ports, Shop, declaration, status_of, wait_for_close};

/// PostgreSQL as the only workload of db, and a workload of web that calls it.
pub(super) struct Database {
    pub(super) caller: Sidecar,
    pub(super) sidecar: Sidecar,
    _server: Postgres,
    pub(super) cluster: Cluster,
    lab: Lab,
    /// The caller's local port.
    pub(super) address: SocketAddr,
}

impl Database {
    pub(super) async fn start() -> Result<Self> {
        let lab = Lab::loopback()?;
        let cluster = Cluster::one_node(&lab).await?;
        cluster.use_node(0).await?;
        let port = || cluster.nodes[0].host().free_port();
        let ports = Ports { shop: port()?, orders: port()?, stock: port()?, db: port()? };
        cluster.apply(&declaration(ports, port()?, 3_600)).await?;
        let host = lab.host("db-1", 23)?;
        let server = Postgres::start(&host, "SELECT 1").await?;
        let app = (Ipv4Addr::LOCALHOST, server.port()).into();
        // Longer than the test.
        let mut sidecar = Sidecar::prepare(&cluster, &host, "db", Some(app))
            .await?
            .with(&[], &["--drain-timeout-s=600"]);
        sidecar.resume()?;
        sidecar.wait_for_state(&cluster, WorkloadState::Healthy).await?;
        let caller = Sidecar::start(&cluster, &lab.host("web-1", 25)?, "web", None).await?;
        let address = caller.local(ports.db);
        Ok(Self { caller, sidecar, _server: server, cluster, lab, address })
    }

    async fn wait_for_in_flight(&self, count: u64) -> Result<()> {
        wait_for(&format!("{count} connections to db"), LIMIT, async || {
            let status = self.cluster.client().mesh_status().await;
            let workloads = status.map(|it| it.workloads).unwrap_or_default();
            workloads.iter().any(|it| it.name == "db-1" && it.in_flight_count == Some(count))
        })
        .await
    }
}

/// A connection to PostgreSQL.
pub(super) struct Session(TcpStream);

impl Session {
    pub(super) async fn open(address: SocketAddr) -> Result<Self> {
        let mut session = Self(TcpStream::connect(address).await?);
        session.exchange(b"", b"\0\x03\0\0user\0bench\0database\0postgres\0\0").await?;
        Ok(session)
    }

    pub(super) async fn query(&mut self) -> Result<()> {
        self.exchange(b"Q", b"SELECT 1\0").await
    }

    /// Sends a message, and reads until `ReadyForQuery`.
    async fn exchange(&mut self, tag: &[u8], body: &[u8]) -> Result<()> {
        let length = u32::try_from(body.len() + 4)?.to_be_bytes();
        self.0.write_all(&[tag, &length, body].concat()).await?;
        loop {
            let tag = timeout(LIMIT, self.0.read_u8()).await?.context("no response")?;
            let mut body = vec![0; usize::try_from(self.0.read_u32().await? - 4)?];
            self.0.read_exact(&mut body).await?;
            ensure!(tag != b'E', "{}", String::from_utf8_lossy(&body));
            if tag == b'Z' {
                return Ok(());
            }
        }
    }
}

/// Sends each query on a new connection, until one fails.
pub(super) struct Queries(watch::Receiver<u64>, JoinHandle<Result<()>>);

impl Queries {
    pub(super) fn start(address: SocketAddr) -> Self {
        let (count, counted) = watch::channel(0);
        let task = tokio::spawn(async move {
            while !count.is_closed() {
                Session::open(address).await?.query().await?;
                count.send_modify(|it| *it += 1);
            }
            Ok(())
        });
        Self(counted, task)
    }

    /// Stops after `count` more have succeeded.
    pub(super) async fn finish(self, count: u64) -> Result<()> {
        let Self(mut counted, task) = self;
        let wanted = *counted.borrow() + count;
        let _failed = counted.wait_for(|it| *it >= wanted).await.map(drop);
        drop(counted);
        task.await?
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrading_the_sidecars_of_a_database_keeps_every_connection() -> Result<()> {
    let mut db = Database::start().await?;
    let queries = Queries::start(db.address);
    let mut pooled = Vec::new();
    for _ in 0..2 {
        pooled.push(Session::open(db.address).await?);
        db.sidecar.upgrade(LIMIT).await?;
        db.caller.upgrade(LIMIT).await?;
    }
    queries.finish(20).await?;
    db.sidecar.wait_for_state(&db.cluster, WorkloadState::Healthy).await?;
    ensure!(status_of(&format!("http://{}/healthy", db.sidecar.admin()), &[]).await? == "200");
    for session in &mut pooled {
        session.query().await?;
    }
    // Both are in old processes.
    db.wait_for_in_flight(2).await?;

    // The oldest process still gets changes after its successor has exited.
    pooled.pop();
    wait_for("the second process to exit", LIMIT, async || db.sidecar.process_count() == 2).await?;
    db.wait_for_in_flight(1).await?;
    let service =
        serde_json::json!({ "name": "db", "spec": { "protocol": "tcp", "pools": ["db"] } });
    db.cluster.apply(&serde_json::json!({ "mesh_services": [service] })).await?;
    wait_for_close(pooled.remove(0).0).await?;
    wait_for("the old processes to exit", LIMIT, async || {
        db.sidecar.process_count() == 1 && db.caller.process_count() == 1
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_upgrade_changes_nothing_and_old_processes_never_serve_alone() -> Result<()> {
    let mut db = Database::start().await?;
    let queries = Queries::start(db.address);
    let identity = db.sidecar.host().dir()?.join("sidecar/identity.json");
    let moved = identity.with_extension("moved");
    std::fs::rename(&identity, &moved)?;
    ensure!(db.sidecar.upgrade(LIMIT).await.is_err());
    let log = db.sidecar.log();
    ensure!(log.contains("the state directory has no valid certificate"), "{log}");
    let is_reported =
        |it: &ClusterStatus| it.diagnostics.iter().any(|it| it.code == "mesh_upgrade_failed");
    db.cluster.wait_for_status("the failed upgrade", LIMIT, is_reported).await?;
    std::fs::rename(&moved, &identity)?;
    let mut pooled = Session::open(db.address).await?;
    db.sidecar.upgrade(LIMIT).await?;
    wait_for("the old process in the status", LIMIT, async || {
        let status = db.cluster.client().mesh_status().await.unwrap_or_default();
        status.workloads.iter().any(|it| it.old_process_count == 1 && it.upgrade_error.is_none())
    })
    .await?;
    queries.finish(20).await?;
    pooled.query().await?;

    // Without the cluster, only the old process itself can close the connection.
    db.cluster.sigkill_all()?;
    db.sidecar.signal(Signal::KILL)?;
    wait_for_close(pooled.0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_workload_accepts_connections_while_it_drains_even_beside_a_standby() -> Result<()>
{
    let mut db = Database::start().await?;
    // It does not speak PostgreSQL's protocol, so a query that reaches it fails.
    let other = Origin::start(&db.lab.host("db-2", 27)?).await?;
    let standby = Sidecar::prepare(&db.cluster, other.host(), "db", Some(other.http())).await?;
    let mut standby = standby.with(&[], &["--standby"]);
    standby.resume()?;
    standby.wait_for_state(&db.cluster, WorkloadState::Healthy).await?;
    let mut pooled = Session::open(db.address).await?;
    db.wait_for_in_flight(1).await?;
    db.sidecar.signal(Signal::TERM)?;
    wait_for("the sidecar to drain", LIMIT, async || db.sidecar.log().contains("stopping")).await?;
    // The cluster learns of this connection with a later report, by when the workload would have left its pool.
    let second = Session::open(db.address).await?;
    db.wait_for_in_flight(2).await?;
    db.sidecar.wait_for_state(&db.cluster, WorkloadState::Healthy).await?;
    Queries::start(db.address).finish(20).await?;
    pooled.query().await?;

    drop((pooled, second));
    ensure!(db.sidecar.process()?.wait(LIMIT).await?.success());
    db.sidecar.wait_for_state(&db.cluster, WorkloadState::Offline).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_signal_during_an_upgrade_stops_the_sidecar() -> Result<()> {
    for hangs in [true, false] {
        let mut db = Database::start().await?;
        // The new process waits until it can read its identity.
        let path = db.sidecar.host().dir()?.join("sidecar/identity.json");
        let identity = std::fs::read(&path)?;
        std::fs::remove_file(&path)?;
        ensure!(Command::new("mkfifo").args(["-m", "666"]).arg(&path).status()?.success());
        db.sidecar.signal(Signal::USR2)?;
        let has_begun = async || db.sidecar.log().contains("starting upgrade");
        wait_for("the upgrade to begin", LIMIT, has_begun).await?;
        let mut pipe = tokio::task::spawn_blocking(|| std::fs::File::create(path)).await??;
        db.sidecar.signal(Signal::TERM)?;
        if !hangs {
            std::io::Write::write_all(&mut pipe, &identity)?;
            drop(pipe);
        }
        db.sidecar.wait_for_state(&db.cluster, WorkloadState::Offline).await?;
        let log = db.sidecar.log();
        ensure!(!hangs || log.contains("the sidecar was asked to stop"), "{log}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrading_http_sidecars_loses_no_request_and_keeps_a_drain() -> Result<()> {
    let mut shop = Shop::on_one_node().await?;
    let mut load = post(&shop, shop.url("/echo")).await?;
    let mut drain = Command::new(programs::find("ballastd")?);
    drain.args(["sidecar-drain", "--state-dir"]).arg(shop.web[1].host().dir()?.join("sidecar"));
    process::run(drain, LIMIT).await?;
    for sidecar in shop.web.iter_mut().chain(shop.orders.iter_mut().map(|(sidecar, _)| sidecar)) {
        sidecar.upgrade(LIMIT).await?;
        wait_for("the old process to exit", LIMIT, async || sidecar.process_count() == 1).await?;
        load.wait_for_requests(20).await?;
    }
    ensure!(status_of(&format!("http://{}/healthy", shop.web[1].admin()), &[]).await? == "503");
    ensure!(status_of(&shop.orders_url(&shop.web[1], "/"), &[]).await? == "200");
    ensure_no_loss(load).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_process_closes_its_idle_connections_to_the_application() -> Result<()> {
    let shop = Shop::on_one_node().await?;
    let pool =
        serde_json::json!({ "name": "web", "spec": { "idle_connection_timeout_ms": 600_000 } });
    shop.cluster.apply(&serde_json::json!({ "pools": [pool] })).await?;
    let (sender, open_count) = watch::channel(0);
    let app = super::serve(move |mut stream| {
        let sender = sender.clone();
        async move {
            let mut request = [0; 4_096];
            ensure!(stream.read(&mut request).await? > 0, "a health check");
            sender.send_modify(|it| *it += 1);
            stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await?;
            let _closed = stream.read(&mut request).await;
            sender.send_modify(|it| *it -= 1);
            Ok(())
        }
    });
    let host = shop.lab.host("web-3", 27)?;
    let mut sidecar = Sidecar::start(&shop.cluster, &host, "web", Some(app.await?)).await?;
    super::wait_for_status(&shop.url("/"), &[], "204").await?;
    let _held = super::connect_to_db(sidecar.local(shop.ports.db)).await?;
    ensure!(*open_count.borrow() == 1);
    sidecar.upgrade(LIMIT).await?;
    wait_for("the idle connection to close", LIMIT, async || *open_count.borrow() == 0).await?;
    ensure!(sidecar.process_count() == 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_primaries_in_one_pool_are_reported() -> Result<()> {
    let db = Database::start().await?;
    let pooled = Session::open(db.address).await?;
    db.wait_for_in_flight(1).await?;
    let monitor = serde_json::json!({ "type": "postgresql", "postgresql": { "user": "bench", "role": "primary" } });
    let file = serde_json::json!({
        "monitors": [{ "name": "primary", "spec": monitor }],
        "pools": [{ "name": "db", "spec": { "monitors": ["primary"] } }],
    });
    db.cluster.apply(&file).await?;
    let host = db.lab.host("db-2", 27)?;
    let server = Postgres::start(&host, "SELECT 1").await?;
    let app = (Ipv4Addr::LOCALHOST, server.port()).into();
    let _second = Sidecar::start(&db.cluster, &host, "db", Some(app)).await?;
    let is_reported =
        |it: &ClusterStatus| it.problems.iter().any(|it| it.contains("are primaries"));
    db.cluster.wait_for_status("the second primary", LIMIT, is_reported).await?;
    db.cluster.client().drain_workload("db", "db-1", false).await?;
    ensure!(is_reported(&db.cluster.status().await?), "the drained primary still has a connection");
    drop(pooled);
    db.cluster.wait_for_status("one primary", LIMIT, |it| !is_reported(it)).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_closes_an_idle_connection_of_the_application_only_with_a_response() -> Result<()>
{
    let mut shop = Shop::on_one_node().await?;
    let request = b"HEAD /echo HTTP/1.1\r\nHost: orders\r\n\r\n";
    let mut idle = TcpStream::connect(shop.web[0].local(shop.ports.orders)).await?;
    idle.write_all(request).await?;
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(timeout(LIMIT, idle.read_u8()).await??);
    }
    shop.web[0].upgrade(LIMIT).await?;
    // Longer than a drain waits for the next request.
    let closed = timeout(std::time::Duration::from_secs(3), idle.read_u8()).await;
    ensure!(closed.is_err(), "{}", shop.web[0].log());
    // The old process needs a certificate from the new CA for its next connection.
    shop.cluster.ctl().run(["mesh", "ca", "rotate"]).await?;
    shop.cluster.ctl().run(["mesh", "ca", "finish", "--force"]).await?;
    for (sidecar, _) in &mut shop.orders {
        sidecar.upgrade(LIMIT).await?;
        wait_for("its old process to exit", LIMIT, async || sidecar.process_count() == 1).await?;
    }
    idle.write_all(request).await?;
    let mut response = String::new();
    timeout(LIMIT, idle.read_to_string(&mut response)).await??;
    ensure!(response.starts_with("HTTP/1.1 200"), "{response}");
    wait_for("the old process to exit", LIMIT, async || shop.web[0].process_count() == 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_status_reports_a_configuration_that_cannot_be_stored_until_it_is() -> Result<()> {
    let mut db = Database::start().await?;
    // A file cannot replace a directory.
    let stored = db.caller.host().dir()?.join("sidecar/configuration.json");
    wait_for("the first configuration", LIMIT, async || {
        std::fs::remove_file(&stored).is_ok() && std::fs::create_dir(&stored).is_ok()
    })
    .await?;
    db.cluster.client().revoke_workload("db", "db-1").await?;
    let is_reported =
        |it: &ClusterStatus| it.problems.iter().any(|it| it.contains("an older configuration"));
    db.cluster.wait_for_status("the failed write", LIMIT, is_reported).await?;
    db.caller.upgrade(LIMIT).await?;
    let failure_count = || db.caller.log().matches("an older configuration").count();
    wait_for("the new process to try the write", LIMIT, async || failure_count() > 1).await?;
    db.cluster.wait_for_status("its failed write", LIMIT, is_reported).await?;
    std::fs::remove_dir(&stored)?;
    db.cluster.wait_for_status("the next write", LIMIT, |it| !is_reported(it)).await?;
    ensure!(stored.is_file());
    Ok(())
}
