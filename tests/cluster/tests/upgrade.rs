//! A new process takes everything over from the one that runs: no request is lost, long connections go on,
//! and a program that does not come up changes nothing.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{MemberAction, MemberGuard, WriteOptions, Written};
use ballast_model::member_wait::{MemberGoal, MemberWait};
use ballast_model::status::Health;
use ballast_model::{Kind, NodeRole};
use ballast_test_support::{
    Cluster, Lab, Load, LoadOptions, Node, NodeOptions, Origin, TestCa, wait_for,
};
use ballast_tests_cluster::{sign_in, wait_writable, write_value};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

mod old_processes;
mod service_manager;

/// Longest time for an upgrade on a busy machine.
const LIMIT: Duration = Duration::from_secs(60);
const SOCKET_COUNT: u16 = 4;

/// A node with two workers, an origin, and virtual servers of each kind.
struct World {
    // First: what runs in the lab ends before it.
    cluster: Cluster,
    origin: Origin,
    ports: [u16; 3],
    ca: PathBuf,
    lab: Lab,
}

impl World {
    async fn start() -> Result<Self> {
        let lab = Lab::loopback()?;
        let origin = Origin::start(&lab.host("origin-1", 21)?).await?;
        let options = NodeOptions { workers: 2, ..NodeOptions::new(NodeRole::Traffic) };
        let cluster = Cluster::form(&lab, &[("node-1", options)], |_| ()).await?;
        let host = cluster.nodes[0].host();
        let ports = [host.free_port()?, host.free_port()?, host.free_port()?];
        let authority = TestCa::new()?;
        let ca = lab.dir().join("upgrade-ca.pem");
        authority.write_pem(&ca)?;
        let issued = authority.issue(&[&host.ip().to_string()])?;
        let certificate = json!({"chain_pem": issued.chain_pem, "private_key_pem": issued.key_pem});
        cluster.apply(&declaration(&origin, &certificate, ports)).await?;
        let name = origin.http().to_string();
        cluster.wait_for_health(&[&name], Health::Up, LIMIT).await?;
        Ok(Self { cluster, origin, ports, ca, lab })
    }

    fn node(&mut self) -> &mut Node {
        &mut self.cluster.nodes[0]
    }

    async fn load(
        &self,
        scheme: &str,
        port: usize,
        change: impl Fn(&mut LoadOptions),
    ) -> Result<Load> {
        let ip = self.cluster.nodes[0].host().ip();
        let url = format!("{scheme}://{ip}:{}/", self.ports[port]);
        let ca = Some(self.ca.clone());
        let mut options = LoadOptions { connections: 4, ca, ..LoadOptions::new(url) };
        change(&mut options);
        Load::start(&self.lab.host("client", 31)?, &options).await
    }

    /// Requests of every kind.
    async fn requests(&self) -> Result<Vec<Load>> {
        let each = |options: &mut LoadOptions| options.requests_per_connection = Some(1);
        Ok(vec![
            self.load("http", 0, |_| ()).await?,
            self.load("http", 0, each).await?,
            self.load("https", 1, |_| ()).await?,
            self.load("https", 1, each).await?,
            self.load("h2c", 0, |_| ()).await?,
            self.load("h2", 1, |_| ()).await?,
        ])
    }

    /// Connections that last.
    async fn streams(&self) -> Result<Vec<Load>> {
        let few = |options: &mut LoadOptions| {
            options.rate = Some(100.0);
            options.connections = SOCKET_COUNT;
        };
        Ok(vec![
            self.load("ws", 0, few).await?,
            self.load("wss", 1, few).await?,
            self.load("tcp", 2, few).await?,
        ])
    }
}

fn declaration(origin: &Origin, certificate: &Value, ports: [u16; 3]) -> Value {
    let pool = |port: u16| {
        let members = json!([{"address": origin.http().ip(), "port": port}]);
        json!({"members": members, "monitors": ["alive"]})
    };
    let monitor = json!({"type": "tcp", "interval_ms": 500, "timeout_ms": 400});
    let server = |protocol: &str, port: u16, pool: &str| json!({"protocol": protocol, "addresses": ["0.0.0.0"], "ports": [port], "pool": pool});
    let mut site = server("https", ports[1], "web");
    site["certificates"] = json!(["site"]);
    json!({
        "monitors": [{"name": "alive", "spec": monitor}],
        "pools": [
            {"name": "web", "spec": pool(origin.http().port())},
            {"name": "echo", "spec": pool(origin.tcp().port())},
        ],
        "certificates": [{"name": "site", "spec": certificate}],
        "virtual_servers": [
            {"name": "web", "spec": server("http", ports[0], "web")},
            {"name": "site", "spec": site},
            {"name": "echo", "spec": server("tcp", ports[2], "echo")},
        ],
    })
}

/// Stops the load; nothing of it may have failed.
async fn nothing_failed(loads: Vec<Load>) -> Result<()> {
    for load in loads {
        let report = load.stop().await?;
        ensure!(report.failed_count() == 0, "{report}");
        ensure!(report.ok > 100, "too little traffic to tell: {report}");
    }
    Ok(())
}

/// Stops connections that last; none of them may have been opened anew.
async fn nothing_ended(streams: Vec<Load>) -> Result<()> {
    for stream in streams {
        let report = stream.stop().await?;
        ensure!(report.failed_count() == 0, "{report}");
        let opened = report.connections;
        ensure!(opened == u64::from(SOCKET_COUNT), "{opened} were opened: {report}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_upgrades_in_a_row_lose_no_request_and_no_long_connection() -> Result<()> {
    let mut world = World::start().await?;
    let mut loads = world.requests().await?;
    let mut streams = world.streams().await?;
    for load in loads.iter_mut().chain(&mut streams) {
        load.wait_for_requests(50).await?;
    }
    let mut pids = vec![world.node().pid().context("it runs")?];
    // With fewer workers than there are sockets, and with more.
    for workers in [2, 1, 3] {
        let config = world.node().config().to_owned();
        let text = fs::read_to_string(&config)?;
        let is_other = |line: &&str| !line.starts_with("workers = ");
        let others: Vec<_> = text.lines().filter(is_other).collect();
        let section = "[data_plane]";
        let with = format!("{section}\nworkers = {workers}");
        fs::write(&config, others.join("\n").replace(section, &with))?;
        let pid = world.node().upgrade(LIMIT).await?;
        ensure!(!pids.contains(&pid), "{pid} is not new");
        pids.push(pid);
        for load in loads.iter_mut().chain(&mut streams) {
            load.wait_for_requests(50).await?;
        }
    }
    ensure!(!world.node().has_one_process(), "the streams are with processes that have ended");
    nothing_failed(loads).await?;
    nothing_ended(streams).await?;
    // The last clients of the old processes are gone, and so are those.
    let node = world.node();
    wait_for("the old processes to end", LIMIT, async || node.has_one_process()).await?;
    let clients = sign_in(&world.cluster).await?;
    wait_writable(&clients).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_cut_after_an_upgrade_is_cut_in_the_old_processes_too() -> Result<()> {
    let mut world = World::start().await?;
    let mut streams = world.streams().await?;
    for _ in 0..2 {
        world.node().upgrade(LIMIT).await?;
        streams.extend(world.streams().await?);
    }
    ensure!(!world.node().has_one_process(), "the streams are with processes that have ended");
    let client = sign_in(&world.cluster).await?.remove(0);
    let (member, options) = (world.origin.http().to_string(), WriteOptions::new());
    client.member_action("web", &member, MemberAction::ForceOffline, &options).await?;
    client.delete(Kind::VirtualServer, "echo", &options).await?;
    // They have nobody left: WebSockets went to that member, and TCP through that virtual server.
    let node = world.node();
    wait_for("the old processes to end", LIMIT, async || node.has_one_process()).await
}

/// Runs `ballastd` behind a relay that makes the old process look like 0.2.0: it names no format, reports no
/// connections, and rejects a configuration with a setting that it does not know.
const AFTER_A_RELEASE: &str = r#"#!/usr/bin/python3
import json, os, select, socket, sys
new, inner = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
if os.fork():
    os.dup2(inner.fileno(), 0)
    os.execv("PROGRAM", ["PROGRAM", *sys.argv[1:]])
inner.close()
old = socket.socket(fileno=0)
while True:
    for source in select.select([old, new], [], [])[0]:
        data, fds, _, _ = socket.recv_fds(source, 65536, 64)
        if not data:
            sys.exit()
        message = json.loads(data)
        message.pop("shares_channels", None)
        if source is old:
            message.pop("format", None)
        unknown = message["say"] == "changed" and b"on_member_down" in os.pread(fds[0], 1 << 24, 0)
        if message["say"] != "count" and not unknown:
            socket.send_fds(new if source is old else old, [json.dumps(message).encode()], fds)
        for fd in fds:
            os.close(fd)
"#;

/// Leaves TCP connections in two old processes, drains their member, and then forces it offline.
async fn a_drain_waits_for_old_processes(is_released: bool) -> Result<()> {
    let mut world = World::start().await?;
    let mut streams = Vec::new();
    for is_last in [false, true] {
        let mut load = world.load("tcp", 2, |options| options.rate = Some(100.0)).await?;
        load.wait_for_requests(50).await?;
        streams.push(load);
        if is_last && is_released {
            let program = ballast_test_support::programs::find("ballastd")?;
            let path = world.lab.dir().join("relay");
            fs::write(&path, AFTER_A_RELEASE.replace("PROGRAM", &program.to_string_lossy()))?;
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
            world.node().link_program(&path)?;
        }
        world.node().upgrade(LIMIT).await?;
    }
    let client = sign_in(&world.cluster).await?.remove(0);
    let (member, options) = (world.origin.tcp().to_string(), WriteOptions::new());
    let mut guard = MemberGuard::default();
    guard.force = true;
    let drain = MemberAction::Drain { deadline_s: None };
    let drained: Written<Value> =
        client.guarded_member_action("echo", &member, drain, guard, &options).await?;
    let mut wait = MemberWait::new(MemberGoal::Idle, "echo", &member, drained.index, &[]);
    let mut was_idle = false;
    wait_for("both old processes to be counted", LIMIT, async || {
        let Ok(status) = client.status().await else { return false };
        let pending = wait.pending(&status.nodes, 0);
        was_idle |= pending.is_none();
        let old = status.nodes.iter().flat_map(|it| &it.status).flat_map(|it| &it.old_processes);
        old.map(|it| it.connections).eq([4, 4]) && pending.as_deref() == Some("node-1: 8 in flight")
    })
    .await?;
    ensure!(!was_idle, "the member was reported idle with open connections");

    let spec = json!({"members": [{"address": world.origin.tcp().ip(), "port": world.origin.tcp().port()}],
        "monitors": ["alive"], "on_member_down": "reset"});
    world.cluster.apply(&json!({"pools": [{"name": "echo", "spec": spec}]})).await?;
    client.member_action("echo", &member, MemberAction::ForceOffline, &options).await?;
    wait_for("the member to be idle, and the old processes to end", LIMIT, async || {
        client.status().await.is_ok_and(|status| {
            let has_none =
                status.nodes[0].status.as_ref().is_some_and(|it| it.old_processes.is_empty());
            has_none && wait.pending(&status.nodes, 0).is_none()
        })
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_waits_for_connections_that_old_processes_report() -> Result<()> {
    a_drain_waits_for_old_processes(false).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_waits_for_and_reaches_the_connections_of_a_released_version() -> Result<()> {
    a_drain_waits_for_old_processes(true).await
}

fn contains(answer: &[u8], wanted: &[u8]) -> bool {
    answer.windows(wanted.len()).any(|part| part == wanted)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_soon_after_an_upgrade_leaves_requests_their_time_in_both_processes() -> Result<()> {
    let mut world = World::start().await?;
    let address = (world.node().host().ip(), world.ports[0]);
    let mut request = TcpStream::connect(address).await?;
    request.write_all(b"POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nhalf").await?;
    let mut answer = Vec::new();
    while !contains(&answer, b"half") {
        ensure!(request.read_buf(&mut answer).await? > 0, "it is cut at the start");
    }
    world.node().upgrade(LIMIT).await?;
    let log = world.node().log_file().to_owned();
    let go_on = async {
        wait_for("the new process to have no client left", LIMIT, async || {
            fs::read_to_string(&log).is_ok_and(|log| log.contains("drained"))
        })
        .await?;
        request.write_all(b"-done").await?;
        while !contains(&answer, b"-done") {
            ensure!(request.read_buf(&mut answer).await? > 0, "the request is cut");
        }
        anyhow::Ok(())
    };
    tokio::try_join!(go_on, world.node().stop_service(LIMIT))?;
    Ok(())
}

/// Puts a script where the program is, asks for an upgrade, and waits for what the log says.
async fn upgrade_to(world: &mut World, script: &str, why: &str) -> Result<()> {
    let path = world.lab.dir().join("broken");
    fs::write(&path, script)?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    world.node().link_program(&path)?;
    let count = |log: &str| log.lines().filter(|line| line.contains("upgrade failed")).count();
    let before = count(&world.node().log());
    world.node().sigusr2()?;
    let node = world.node();
    wait_for("the upgrade to fail", LIMIT, async || count(&node.log()) > before).await?;
    let log = world.node().log();
    let told = log.lines().rfind(|line| line.contains("upgrade failed")).unwrap_or_default();
    ensure!(told.contains(why), "the log says {told}");
    Ok(())
}

/// Speaks the words of a new process up to the point at which it has the store, and fails then.
const FAILS_WITH_THE_STORE: &str = r#"#!/usr/bin/python3
import json, socket, sys
old = socket.socket(fileno=0)
hear = lambda: json.loads(socket.recv_fds(old, 65536, 64)[0])
say = lambda word: old.send(json.dumps(word).encode())
hello = hear()
say(hello)
while hear()["say"] != "sockets_done":
    pass
say({"say": "prepared"})
while hear()["say"] != "go":
    pass
say({"say": "failed", "why": "the store is not to its liking"})
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_that_does_not_come_up_changes_nothing() -> Result<()> {
    let mut world = World::start().await?;
    let loads = world.requests().await?;
    let streams = world.streams().await?;
    let pid = world.node().pid();
    upgrade_to(&mut world, "#!/bin/sh\nexit 3\n", "exit status: 3").await?;
    upgrade_to(&mut world, "not a program", "cannot start the new process").await?;
    upgrade_to(&mut world, FAILS_WITH_THE_STORE, "not to its liking").await?;
    let other_node =
        FAILS_WITH_THE_STORE.replace("say(hello)", "hello['node_id'] = 99; say(hello)");
    upgrade_to(&mut world, &other_node, "node ID 99").await?;
    let other_protocol = FAILS_WITH_THE_STORE.replace(
        "say(hello)",
        "hello['oldest_protocol'] = hello['newest_protocol'] = 9; say(hello)",
    );
    upgrade_to(&mut world, &other_protocol, "supports handover protocols").await?;
    // A program that is fine, with a file that is not.
    world.node().link_program(&ballast_test_support::programs::find("ballastd")?)?;
    let config = world.node().config().to_owned();
    let good = fs::read_to_string(&config)?;
    fs::write(&config, good.replace("workers = 2", "workers = 2000"))?;
    world.node().sigusr2()?;
    let node = world.node();
    let why = "data_plane.workers: must be at most 256";
    wait_for("the fault to be logged", LIMIT, async || node.log().contains(why)).await?;
    fs::write(&config, good)?;

    let clients = sign_in(&world.cluster).await?;
    wait_writable(&clients).await?;
    ensure!(world.node().pid() == pid && world.node().is_running(), "another process serves");
    nothing_failed(loads).await?;
    nothing_ended(streams).await?;
    let is_reported = async || {
        let status = clients[0].status().await.ok()?;
        Some(status.problems.iter().any(|it| it.contains("the last reload failed")))
    };
    wait_for("a problem", LIMIT, async || is_reported().await == Some(true)).await?;
    // And it can still be upgraded.
    world.node().upgrade(LIMIT).await?;
    wait_for("the problem to end", LIMIT, async || is_reported().await == Some(false)).await?;
    wait_writable(&clients).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_was_lost_in_an_upgrade_comes_back_by_itself() -> Result<()> {
    let mut world = World::start().await?;
    let clients = sign_in(&world.cluster).await?;
    let database = world.node().config().with_file_name("state").join("store/db");
    let database = fs::File::open(&database).with_context(|| database.display().to_string())?;
    // Somebody has it as soon as the old process lets go.
    let taken = tokio::task::spawn_blocking(move || database.lock().map(|()| database));
    world.node().sigusr2()?;
    let database = taken.await??;
    let node = world.node();
    let why = "cannot reopen the store";
    wait_for("both processes to fail", LIMIT, async || node.log().contains(why)).await?;
    drop(database);
    wait_writable(&clients).await?;
    // Nor is anything left of it after an upgrade that fails for another reason.
    upgrade_to(&mut world, "#!/bin/sh\nexit 3\n", "exit status: 3").await?;
    wait_for("only the upgrade to be reported", LIMIT, async || {
        let status = clients[0].node_status().await;
        status.is_ok_and(|it| {
            it.planes.iter().all(|it| it.error.is_some() == (it.plane == "upgrade"))
        })
    })
    .await?;
    wait_writable(&clients).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_that_never_answers_is_given_up() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::one_node(&lab).await?;
    let node = &mut cluster.nodes[0];
    let text = fs::read_to_string(node.config())?;
    fs::write(node.config(), text.replace("workers = 1", "workers = 1\nupgrade_timeout_s = 1"))?;
    node.restart(LIMIT).await?;
    let path = lab.dir().join("silent");
    fs::write(&path, "#!/bin/sh\nexec sleep 600\n")?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    node.link_program(&path)?;
    node.sigusr2()?;
    let why = "timed out waiting for the new process";
    wait_for("it to be given up", LIMIT, async || node.log().contains(why)).await?;
    wait_writable(&sign_in(&cluster).await?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_is_upgraded_node_by_node_goes_on_writing() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::three_nodes(&lab).await?;
    let clients = sign_in(&cluster).await?;
    for (index, value) in (0..cluster.nodes.len()).zip(1_u64..) {
        write_value(&clients[index], "before", value).await?;
        cluster.nodes[index].upgrade(LIMIT).await?;
        // The others have a quorum; this one has its store again, and all that was written.
        wait_writable(&clients).await?;
        wait_for("a write through the new process", LIMIT, async || {
            write_value(&clients[index], "after", value).await.is_ok()
        })
        .await?;
    }
    Ok(())
}
