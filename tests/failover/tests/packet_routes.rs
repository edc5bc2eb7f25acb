//! The kernel modes in the two-armed layout, while routers, MTUs and limits change.

use std::fs;
use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::packets::{PacketQuestion, PacketVerdict};
use ballast_model::status::KernelDriver;
use ballast_model::{Draft, MemberSpec, Mode, PoolSpec, Protocol, VirtualServerSpec};
use ballast_test_support::Segment::{Clients, Members};
use ballast_test_support::{
    ExchangeMember, ExchangeOptions, Host, Process, exchange, process, wait_for,
};
use ballast_tests_failover::LIMIT;
use ballast_tests_failover::packets::PacketWorld;

use crate::two_armed::{front, start};

const ECHO_PORT: u16 = 7_000;
const STREAM_PORT: u16 = 7_001;
const DIRECT_PORT: u16 = 7_002;

/// Sends each UDP client the content of a file, ten times a second.
const STREAMER: &str = "
import os, pathlib, select, socket, sys
server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
server.bind(('::', int(sys.argv[1])))
os.write(1, b'ready\\n')
clients: set[object] = set()
while True:
    if select.select([server], [], [], 0.1)[0]:
        clients.add(server.recvfrom(100)[1])
    for client in clients:
        server.sendto(pathlib.Path(sys.argv[2]).read_bytes() + b'\\n', client)
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flows_follow_mtus_and_routers_and_connection_limits_are_reported() -> Result<()> {
    let (world, member) = start(Some(KernelDriver::Native), false).await?;
    shell(&world.client, "ethtool -K eth0 tx off").await?;
    shell(&member, "ethtool -K eth2 tx off").await?;
    let listen = Members.addresses(41).map(|ip| SocketAddr::new(ip, ECHO_PORT));
    let members = vec![ExchangeMember::start(&member, &listen).await?];
    let world = PacketWorld { members, world };
    put_pool(&world, "echo", ECHO_PORT, None).await?;
    limits(&world).await.context("connection limits")?;
    lower_mtu(&world, &member).await.context("a lower MTU")?;
    change_router(&world, &member).await.context("a router with a new MAC address")?;
    direct_routing(&world, &member).await.context("dr with the node as gateway")
}

async fn limits(world: &PacketWorld) -> Result<()> {
    let (client, vip) = (&world.world.client, front()[0]);
    let spec = server(Mode::Nat, Protocol::Tcp, ECHO_PORT, "echo");
    world.declare("limited", spec.clone()).await?;
    let _held = background(client, "held", &format!("exec cat </dev/tcp/{vip}/{ECHO_PORT}"))?;
    wait_for("the connection", LIMIT, async || {
        world.server_status(0, "limited").await.is_ok_and(|it| it.open_flows == 1)
    })
    .await?;
    for (own, of_member) in [(Some(1), None), (None, Some(1))] {
        world
            .declare("limited", VirtualServerSpec { connection_limit: own, ..spec.clone() })
            .await?;
        put_pool(world, "echo", ECHO_PORT, of_member).await?;
        let verdict = wait_for_verdict(world, true).await?;
        ensure!(verdict.to_string().contains("has reached its connection_limit"), "{verdict}");
        let late = background(client, "late", &format!("exec cat </dev/tcp/{vip}/{ECHO_PORT}"))?;
        let problem = world.world.wait_for_problem("connection_limit_reached", true).await?;
        ensure!(problem.contains("limited is dropping new connections on node-1"), "{problem}");
        drop(late);
        world.declare("limited", spec.clone()).await?;
        put_pool(world, "echo", ECHO_PORT, None).await?;
        world.world.wait_for_problem("connection_limit_reached", false).await?;
        ensure!(wait_for_verdict(world, false).await?.drop.is_none());
    }
    Ok(())
}

async fn wait_for_verdict(world: &PacketWorld, at_limit: bool) -> Result<PacketVerdict> {
    let question = PacketQuestion {
        virtual_server: "limited".to_owned(),
        source: Clients.addresses(31)[0],
        source_port: 1_025,
        address: None,
        port: None,
        server_name: None,
    };
    let mut verdict = None;
    let waited = wait_for("explain to follow the limit", LIMIT, async || {
        let report = world.world.cluster.client_of(0).explain_packet(&question).await;
        verdict = report.ok().map(|it| it.verdict);
        verdict.as_ref().is_some_and(|it| it.at_connection_limit == at_limit)
    })
    .await;
    waited.with_context(|| format!("{verdict:?}"))?;
    verdict.context("a verdict")
}

/// The datagrams fit the front network only, so they arrive only if the client gets an ICMP error.
async fn lower_mtu(world: &PacketWorld, member: &Host) -> Result<()> {
    world.declare("udp", server(Mode::Nat, Protocol::Udp, ECHO_PORT, "echo")).await?;
    for host in [member, world.world.cluster.nodes[0].host()] {
        host.ip_command("link set eth2 mtu 1400").await?;
    }
    for vip in front() {
        let options = ExchangeOptions::udp((vip, ECHO_PORT).into());
        let options = ExchangeOptions { bytes: 1_420, datagrams: 2, ..options };
        exchange(&world.world.client, &options).await.context(vip)?;
    }
    world.expect_drops(0, "udp", "too_big").await
}

/// The client's host acts as the router of two addresses on its `lo`, which send one datagram and then only receive.
async fn change_router(world: &PacketWorld, member: &Host) -> Result<()> {
    let (router, content) = (&world.world.client, member.dir()?.join("content"));
    fs::write(&content, "before")?;
    let mut python = member.command("python3");
    python.args(["-c", STREAMER, &STREAM_PORT.to_string()]).arg(&content);
    let _streamer =
        Process::start_ready("python3", python, &member.dir()?.join("stream.log")).await?;
    put_pool(world, "stream", STREAM_PORT, None).await?;
    let remote = ["10.80.0.1", "fd77:80::1"];
    for ((vip, gateway), remote) in front().into_iter().zip(Clients.addresses(31)).zip(remote) {
        let node = world.world.cluster.nodes[0].host();
        node.ip_command(&format!("route replace default via {gateway}")).await?;
        let no_dad = if vip.is_ipv6() { " nodad" } else { "" };
        router.ip_command(&format!("address add {remote} dev lo{no_dad}")).await?;
        router.ip_command(&format!("route add {vip} dev eth0 src {remote}")).await?;
    }
    world.declare("stream", server(Mode::Nat, Protocol::Udp, STREAM_PORT, "stream")).await?;
    let mut receivers = Vec::new();
    for vip in front() {
        let script = format!("exec 3<>/dev/udp/{vip}/{STREAM_PORT}; echo >&3; exec cat <&3");
        receivers.push(background(router, &vip.to_string(), &script)?);
    }
    let count =
        |it: &Process, line| fs::read_to_string(it.log()).unwrap_or_default().matches(line).count();
    wait_for("both streams", LIMIT, async || receivers.iter().all(|it| count(it, "before") >= 10))
        .await?;
    let notify = "sysctl -w net.ipv4.conf.eth0.arp_notify=1 net.ipv6.conf.eth0.ndisc_notify=1";
    shell(router, &format!("{notify} && ip link set eth0 address 02:00:00:00:61:fe")).await?;
    fs::write(&content, "after")?;
    wait_for("both streams to go on", LIMIT, async || {
        receivers.iter().all(|it| count(it, "after") > 0)
    })
    .await
}

async fn direct_routing(world: &PacketWorld, member: &Host) -> Result<()> {
    let target = SocketAddr::new(front()[0], DIRECT_PORT);
    shell(member, "sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2")
        .await?;
    member.ip_command(&format!("address add {}/32 dev lo", target.ip())).await?;
    let _server = ExchangeMember::start(member, &[target]).await?;
    put_pool(world, "direct", DIRECT_PORT, None).await?;
    world.declare("direct", server(Mode::Dr, Protocol::Tcp, DIRECT_PORT, "direct")).await?;
    let sysctls = "sysctl -w net.ipv4.conf.eth2.accept_local=1 net.ipv4.conf.eth2.rp_filter=2";
    shell(world.world.cluster.nodes[0].host(), sysctls).await?;
    let options = ExchangeOptions { bytes: 10_000, ..ExchangeOptions::tcp(target) };
    exchange(&world.world.client, &options).await.map(drop)
}

fn server(mode: Mode, protocol: Protocol, port: u16, pool: &str) -> VirtualServerSpec {
    let spec = VirtualServerSpec::new(protocol, (front()[0], port).into(), pool);
    VirtualServerSpec { mode, addresses: front().to_vec(), ..spec }
}

async fn put_pool(world: &PacketWorld, name: &str, port: u16, limit: Option<u32>) -> Result<()> {
    let member =
        |ip| MemberSpec { connection_limit: limit, ..MemberSpec::new(SocketAddr::new(ip, port)) };
    let pool =
        PoolSpec { members: Members.addresses(41).map(member).to_vec(), ..PoolSpec::default() };
    let wait = WriteOptions::new().wait_applied();
    world.world.cluster.client().put(&Draft::new(name, pool), &wait).await?;
    Ok(())
}

fn background(host: &Host, name: &str, script: &str) -> Result<Process> {
    let mut bash = host.command("bash");
    bash.args(["-c", script]);
    Process::start(name, bash, &host.dir()?.join(format!("{name}.log")))
}

async fn shell(host: &Host, script: &str) -> Result<()> {
    let mut bash = host.command("bash");
    bash.args(["-c", script]);
    process::run(bash, LIMIT).await.map(drop)
}
