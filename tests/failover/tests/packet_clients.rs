//! Client edge cases that kernel load balancers often get wrong, according to reports from users of other products.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_client::{MemberAction, WriteOptions};
use ballast_model::status::KernelDriver;
use ballast_model::{
    Draft, MemberSpec, Mode, PacketSettings, PoolSpec, Protocol, VirtualServerSpec,
};
use ballast_test_support::{ExchangeOptions, Origin, Process, Segment, exchange, wait_for};
use ballast_tests_failover::LIMIT;
use ballast_tests_failover::packets::{DIRECT, DIRECT_PORTS, GATEWAY, PacketWorld, SOURCE};

const PORT: u16 = 8_500;
const SNAT_PORT: u16 = 8_501;

/// Datagram sizes for which the second IPv4 fragment is almost empty.
const BARELY_TOO_LARGE_BYTES: [u64; 4] = [1_473, 1_474, 1_480, 1_481];

/// Source ports of long-lived UDP sockets, such as those of DNS resolvers.
/// Below the ephemeral range, where earlier connections of the client may hold a port.
const FIRST_FIXED_PORT: u16 = 20_000;
const FIXED_PORT_COUNT: u16 = 16;

/// Virtual servers with a short idle timeout: name, port, whether they use source NAT, and the expected exit code of
/// the client below. Without source NAT, the client reaches its member again after its flow has expired.
const SHORT_TIMEOUT_SERVERS: [(&str, u16, bool, i32); 2] =
    [("impatient", 8_502, false, 0), ("impatient-hiding", 8_503, true, 1)];
/// Prints the greeting, stays idle until a file exists, and then sends a line and checks the echo.
const IDLE_CLIENT: &str = r#"exec 3<>"/dev/tcp/$1"; head -n 1 <&3
until [ -e "$2" ]; do sleep 0.05; done
echo again >&3; read -r word <&3 && [ "$word" = again ]"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_edge_cases_are_forwarded_correctly() -> Result<()> {
    let world = PacketWorld::of_one_node(KernelDriver::Native).await?;
    // This comes first, because it must work as soon as the node reports that it is ready.
    expired_flows(&world).await.context("clients that were silent for too long")?;
    let datagrams = world.server(Mode::Nat, Protocol::Udp, (GATEWAY, PORT), "members")?;
    world.declare("datagrams", datagrams).await?;
    let direct = world.server(Mode::Dr, Protocol::Udp, (DIRECT, DIRECT_PORTS[0]), "members")?;
    world.declare("direct-datagrams", direct).await?;
    let source_addresses = world.addresses(SOURCE)?.to_vec();
    let streams = VirtualServerSpec {
        packets: Some(PacketSettings { source_addresses, ..PacketSettings::default() }),
        ..world.server(Mode::Nat, Protocol::Tcp, (GATEWAY, SNAT_PORT), "members")?
    };
    world.declare("streams", streams).await?;
    tiny_fragments(&world).await?;
    fixed_source_ports(&world).await.context("sockets that outlive their member")?;
    hairpin(&world).await?;
    link_flap(&world).await.context("after the node's cable was pulled")
}

/// A client sends data after its flow has expired. The connection continues or is reset immediately, but never hangs.
async fn expired_flows(world: &PacketWorld) -> Result<()> {
    let members = world.world.origins.iter().map(|origin| MemberSpec::new(origin.tcp()));
    let pool = PoolSpec { members: members.collect(), ..PoolSpec::default() };
    let wait = WriteOptions::new().wait_applied();
    world.world.cluster.client().put(&Draft::new("echo", pool), &wait).await?;
    let (host, vip) = (world.client_of(Mode::Nat), world.world.address(GATEWAY));
    let go_on = host.dir()?.join("go-on");
    let mut clients = Vec::new();
    for (name, port, hides, end) in SHORT_TIMEOUT_SERVERS {
        let mut spec = VirtualServerSpec::new(Protocol::Tcp, (vip, port).into(), "echo");
        (spec.mode, spec.tcp.idle_timeout_ms) = (Mode::Nat, 1_000);
        let source_addresses = vec![world.world.address(SOURCE).into()];
        spec.packets = hides.then(|| PacketSettings { source_addresses, ..Default::default() });
        world.declare(name, spec).await?;
        let mut command = host.command("bash");
        command.args(["-c", IDLE_CLIENT, "client", &format!("{vip}/{port}")]).arg(&go_on);
        let log = host.dir()?.join(format!("{name}.log"));
        clients.push((name, end, Process::start_ready(name, command, &log).await?));
    }
    for (name, ..) in &clients {
        wait_for("its flow to end", LIMIT, async || {
            world.server_status(0, name).await.is_ok_and(|it| it.flows > 0 && it.open_flows == 0)
        })
        .await?;
    }
    std::fs::write(go_on, "")?;
    for (name, end, client) in &mut clients {
        let status = client.wait(LIMIT).await?;
        let log = std::fs::read_to_string(client.log())?;
        ensure!(status.code() == Some(*end), "{name}: {status}: {log}");
    }
    Ok(())
}

/// The kernel flushes MAC addresses when a link loses carrier. The node resolves them again before a client needs them.
async fn link_flap(world: &PacketWorld) -> Result<()> {
    let node = world.world.cluster.nodes[0].host();
    let knows = async |count: usize| {
        let known = node.ip_command("-4 neighbour show").await.unwrap_or_default();
        let is_known = |member: &&Origin| {
            let start = format!("{} dev eth0 lladdr", member.host().ip());
            known.lines().any(|line| line.starts_with(&start) && line.contains("managed"))
        };
        world.world.origins.iter().filter(is_known).count() == count
    };
    node.link_down(Segment::Clients)?;
    wait_for("the members to be forgotten", LIMIT, async || knows(0).await).await?;
    node.link_up(Segment::Clients)?;
    wait_for("the members to be known", LIMIT, async || knows(world.members.len()).await).await?;
    world.world.wait_for_holder(world.world.address(GATEWAY), 0).await
}

async fn tiny_fragments(world: &PacketWorld) -> Result<()> {
    for (mode, last, port) in [(Mode::Nat, GATEWAY, PORT), (Mode::Dr, DIRECT, DIRECT_PORTS[0])] {
        let target = SocketAddr::from((world.world.address(last), port));
        for bytes in BARELY_TOO_LARGE_BYTES {
            let options = ExchangeOptions { bytes, datagrams: 5, ..ExchangeOptions::udp(target) };
            world.exchange(mode, &options).await.with_context(|| format!("{bytes} bytes"))?;
        }
    }
    Ok(())
}

/// A client that always uses the same source port moves to another member as soon as its own is forced offline.
async fn fixed_source_ports(world: &PacketWorld) -> Result<()> {
    let options = ExchangeOptions {
        count: FIXED_PORT_COUNT,
        source_port: Some(FIRST_FIXED_PORT),
        ..ExchangeOptions::udp((world.world.address(GATEWAY), PORT).into())
    };
    let before = world.exchange(Mode::Nat, &options).await?;
    let gone = *before.members().first().context("somebody answered")?;
    let (client, wait) = (world.world.cluster.client(), WriteOptions::new().wait_applied());
    let name = format!("{gone}-v4");
    client.member_action("members", &name, MemberAction::ForceOffline, &wait).await?;
    let after = world.exchange(Mode::Nat, &options).await?;
    ensure!(!after.members().contains(gone), "{gone} is offline: {after:?}");
    client.member_action("members", &name, MemberAction::Enable, &wait).await?;
    Ok(())
}

/// A member can be a client of its own virtual server, even if it is balanced to itself. The node can be a client too.
async fn hairpin(world: &PacketWorld) -> Result<()> {
    let target = SocketAddr::from((world.world.address(GATEWAY), SNAT_PORT));
    let options = ExchangeOptions { count: 16, bytes: 10_000, ..ExchangeOptions::tcp(target) };
    let member = world.world.origins[0].host();
    let report = exchange(member, &options).await.context("from a member")?;
    ensure!(report.members().len() > 1, "one member got all: {report:?}");
    exchange(world.world.cluster.nodes[0].host(), &options).await.context("from the node")?;
    Ok(())
}
