//! Upgrades under a service manager: socket activation and readiness notifications.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{Client, Trust, WriteOptions};
use ballast_model::{Draft, VirtualServerSpec};
use ballast_test_support::{LoadOptions, wait_for};
use ballast_tests_cluster::sign_in;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixDatagram};

use super::{LIMIT, World, nothing_failed, upgrade_to};

/// Opens the sockets as a service manager would, then execs the program. A forked process also keeps the sockets open
/// until the test process exits. As with `ballast.socket`, they have `SO_REUSEPORT` and belong to another user.
const ACTIVATION: &str = r"
import os, select, socket, sys
for number, address in enumerate(os.environ['ACTIVATED'].split(',')):
    ip, port = address.rsplit(':', 1)
    one = socket.socket()
    one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
    if os.geteuid() == 0:
        os.fchown(one.fileno(), 65534, -1)
    one.bind((ip, int(port)))
    one.listen(64)
    os.dup2(one.detach(), 10 + number)
count = number + 1
for number in range(count):
    os.dup2(10 + number, 3 + number)
    os.close(10 + number)
tests = os.getppid()
if os.fork() == 0:
    select.select([os.pidfd_open(tests)], [], [])
    os._exit(0)
os.environ.update(LISTEN_FDS=str(count), LISTEN_PID=str(os.getpid()))
os.execv(sys.argv[1], sys.argv[1:])
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn activated_sockets_are_used_if_configured_and_refuse_clients_otherwise() -> Result<()> {
    let mut world = World::start().await?;
    let host = world.node().host().clone();
    let (api, port, unwanted) = (world.node().api(), world.ports[0], host.free_port()?);
    let ip = host.ip();
    world.node().sigkill()?;
    let activated = format!("{api},{ip}:{port},{ip}:{unwanted}");
    world.node().start_through(&["python3", "-c", ACTIVATION], &[("ACTIVATED", &activated)])?;
    world.node().wait_ready(LIMIT).await?;
    let mut loads = world.requests().await?;
    for load in &mut loads {
        load.wait_for_requests(150).await?;
    }
    let node = world.node();
    wait_for("the unwanted socket to be closed", LIMIT, async || {
        node.log().contains("inherited socket that no virtual server uses")
    })
    .await?;
    let log = world.node().log();
    let closed =
        log.lines().filter(|line| line.contains("inherited socket that no virtual server uses"));
    let closed: Vec<_> = closed.collect();
    let names_port = |line: &&str| line.contains(&unwanted.to_string());
    ensure!(closed.len() == 1 && closed.iter().all(names_port), "{closed:?}");
    nothing_failed(loads).await?;
    let trust = Trust::CaFingerprint(world.cluster.identity.ca_fingerprint_sha256.clone());
    let client: Client = world.node().client(trust)?;
    client.ready().await?;

    // A socket that is temporarily unused is kept, and refuses clients instead of leaving them waiting.
    let (served, unwanted) = (SocketAddr::from((ip, port)), SocketAddr::from((ip, unwanted)));
    let client = sign_in(&world.cluster).await?.remove(0);
    let web = client.get::<VirtualServerSpec>("web").await?;
    let enable = async |enabled: bool| {
        let spec = VirtualServerSpec { enabled, ..web.spec.clone() };
        client.put(&Draft::new("web", spec), &WriteOptions::new()).await.is_ok()
    };
    for upgrades in [false, true] {
        wait_for("it to be disabled", LIMIT, async || enable(false).await).await?;
        wait_for("clients to be refused", LIMIT, async || is_refused(served).await).await?;
        if upgrades {
            world.node().upgrade(LIMIT).await?;
            wait_for("the new process to refuse", LIMIT, async || is_refused(served).await).await?;
        }
        wait_for("others to be refused", LIMIT, async || is_refused(unwanted).await).await?;
        wait_for("it to be enabled", LIMIT, async || enable(true).await).await?;
        wait_for("clients to be served", LIMIT, async || {
            send_request(served)
                .await
                .is_some_and(|answer| answer.is_ok_and(|it| it.contains(" 200 ")))
        })
        .await?;
    }
    Ok(())
}

/// Sends a request and returns the response. Returns `None` on timeout.
async fn send_request(address: SocketAddr) -> Option<io::Result<String>> {
    let asked = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok(answer)
    };
    tokio::time::timeout(Duration::from_secs(2), asked).await.ok()
}

async fn is_refused(address: SocketAddr) -> bool {
    send_request(address).await.is_some_and(|answer| answer.is_err())
}

/// A fake service manager that receives a node's sd_notify(3) messages.
struct Manager {
    socket: UnixDatagram,
}

impl Manager {
    /// Restarts the node with `NOTIFY_SOCKET` set, as a service manager would.
    async fn start(world: &mut World) -> Result<Self> {
        let path = world.lab.dir().join("notify");
        let socket = UnixDatagram::bind(&path)?;
        let path = path.to_str().context("a path of ASCII")?.to_owned();
        let node = world.node();
        node.sigkill()?;
        node.start_through(&[], &[("NOTIFY_SOCKET", &path)])?;
        node.wait_ready(LIMIT).await?;
        Ok(Self { socket })
    }

    /// Receives the next notification and returns its lines, sorted and without the timestamp. It skips the timeout
    /// extension, which only a slow start sends.
    async fn next_notification(&self) -> Result<Vec<String>> {
        let mut datagram = [0; 4_096];
        loop {
            let received = tokio::time::timeout(LIMIT, self.socket.recv(&mut datagram)).await;
            let length = received.context("the service manager is told nothing")??;
            let text = std::str::from_utf8(&datagram[..length])?;
            if !text.starts_with("EXTEND_TIMEOUT_USEC=") {
                let words = text.lines().filter(|line| !line.starts_with("MONOTONIC_USEC="));
                let mut words: Vec<_> = words.map(str::to_owned).collect();
                words.sort_unstable();
                return Ok(words);
            }
        }
    }

    async fn expect_notification(&self, words: &[&str]) -> Result<()> {
        let told = self.next_notification().await?;
        ensure!(told == words, "the service manager is told {told:?} instead of {words:?}");
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_service_manager_is_notified_of_successful_and_failed_upgrades() -> Result<()> {
    let mut world = World::start().await?;
    let manager = Manager::start(&mut world).await?;
    let first = format!("MAINPID={}", world.node().pid().context("it runs")?);
    manager.expect_notification(&[&first, "READY=1", "STATUS=serving"]).await?;
    // These clients keep the old processes alive.
    let mut streams = Vec::new();
    let mut mains = vec![first.clone()];
    for _ in 0..2 {
        let few = |options: &mut LoadOptions| options.rate = Some(100.0);
        let mut stream = world.load("tcp", 2, few).await?;
        stream.wait_for_requests(50).await?;
        streams.push(stream);
        let main = format!("MAINPID={}", world.node().upgrade(LIMIT).await?);
        manager.expect_notification(&["RELOADING=1", "STATUS=upgrading"]).await?;
        manager.expect_notification(&[&main, "READY=1", "STATUS=serving"]).await?;
        mains.push(main);
    }
    for (program, why) in
        [("#!/bin/sh\nexit 3\n", "status: 3"), ("none", "cannot start the new process")]
    {
        upgrade_to(&mut world, program, why).await?;
        manager.expect_notification(&["RELOADING=1", "STATUS=upgrading"]).await?;
        let failed = "STATUS=serving; the last upgrade failed";
        manager.expect_notification(&[&mains[2], "READY=1", failed]).await?;
    }

    // The second process has already been replaced, so killing it has no effect.
    world.node().sigkill_heir(0)?;
    world.node().link_program(&ballast_test_support::programs::find("ballastd")?)?;
    let last = format!("MAINPID={}", world.node().upgrade(LIMIT).await?);
    manager.expect_notification(&["RELOADING=1", "STATUS=upgrading"]).await?;
    manager.expect_notification(&[&last, "READY=1", "STATUS=serving"]).await?;
    ensure!(world.node().first_ended().is_none(), "the first process has clients, and has ended");
    drop(streams);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_old_process_exits_when_the_newest_one_dies() -> Result<()> {
    let mut world = World::start().await?;
    let mut stream = world.load("tcp", 2, |options| options.rate = Some(100.0)).await?;
    stream.wait_for_requests(50).await?;
    for _ in 0..2 {
        world.node().upgrade(LIMIT).await?;
    }
    // This returns only after the second process has told the first that it was replaced.
    wait_for("the second process to drain", LIMIT, async || {
        world.node().log().contains("old process finished draining")
    })
    .await?;
    world.node().sigkill_heir(1)?;
    let node = world.node();
    wait_for("the first process to exit", LIMIT, async || node.first_ended().is_some()).await?;
    let status = world.node().first_ended().context("it has exited")?;
    ensure!(status.code() == Some(1), "it has exited with {status}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_old_process_exits_with_an_error_when_the_new_one_dies() -> Result<()> {
    let mut world = World::start().await?;
    let manager = Manager::start(&mut world).await?;
    let mut stream = world.load("tcp", 2, |options| options.rate = Some(100.0)).await?;
    stream.wait_for_requests(50).await?;
    let old = format!("MAINPID={}", world.node().pid().context("it runs")?);
    world.node().upgrade(LIMIT).await?;
    for _ in 0..3 {
        manager.next_notification().await?;
    }
    world.node().sigkill_heir(0)?;
    // The old process becomes the main process again and exits with an error, so the service manager restarts ballastd.
    manager.expect_notification(&[&old]).await?;
    let node = world.node();
    wait_for("the old process to end", LIMIT, async || node.first_ended().is_some()).await?;
    let status = world.node().first_ended().context("it has ended")?;
    ensure!(status.code() == Some(1), "it has ended with {status}");
    drop(stream);
    Ok(())
}
