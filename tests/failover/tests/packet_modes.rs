//! Every forwarding mode, with real clients and members. Every byte arrives, and members see the right source address.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use anyhow::{Context, Result, anyhow, ensure};
use ballast_model::status::{KernelDriver, KernelVirtualServer};
use ballast_model::{Mode, PacketSettings, PortRange, Protocol, Tunnel, VirtualServerSpec};
use ballast_test_support::{Decapsulator, ExchangeOptions, wait_for};
use ballast_tests_failover::LIMIT;
use ballast_tests_failover::packets::{
    DIRECT, DIRECT_PORTS, FREE, GATEWAY, MEMBER_PORT, PacketWorld, SOURCE,
};

/// Number of concurrent connections. All go to the same one of three members in only one of 10⁷ runs.
const CONNECTION_COUNT: u16 = 16;

/// Bytes per connection in each direction, more than any TCP window.
const STREAM_BYTES: u64 = 600_000;

/// Larger than the MTU, so that the datagram is fragmented.
const LARGE_DATAGRAM_BYTES: u64 = 4_000;

/// A forwarding mode and its settings.
struct Variant {
    name: &'static str,
    mode: Mode,
    /// The last octet of the virtual address, and the port.
    at: (u8, u16),
    pool: &'static str,
    packets: PacketSettings,
    /// Whether members see [`SOURCE`] instead of clients.
    uses_snat: bool,
    /// The outer protocol of tunneled packets.
    outer_protocol: Option<&'static str>,
}

impl Variant {
    fn new(name: &'static str, mode: Mode, at: (u8, u16), pool: &'static str) -> Self {
        let packets = PacketSettings::default();
        Self { name, mode, at, pool, packets, uses_snat: false, outer_protocol: None }
    }

    fn tunnel(
        name: &'static str,
        port: u16,
        pool: &'static str,
        outer_protocol: &'static str,
    ) -> Self {
        let outer_protocol = Some(outer_protocol);
        Self { outer_protocol, ..Self::new(name, Mode::Tunnel, (DIRECT, port), pool) }
    }
}

fn variants(world: &PacketWorld) -> Result<Vec<Variant>> {
    let [direct, by_ipv4, by_ipv6, gue_by_ipv4, gue_by_ipv6] = DIRECT_PORTS;
    let source_addresses = world.addresses(SOURCE)?.to_vec();
    let gue = || PacketSettings { tunnel: Tunnel::Gue, ..PacketSettings::default() };
    Ok(vec![
        Variant::new("nat", Mode::Nat, (GATEWAY, 8_101), "members"),
        Variant {
            packets: PacketSettings { source_addresses, ..PacketSettings::default() },
            uses_snat: true,
            ..Variant::new("full-nat", Mode::Nat, (GATEWAY, 8_102), "members")
        },
        Variant::new("dr", Mode::Dr, (DIRECT, direct), "members"),
        Variant::tunnel("tunnel-by-ipv4", by_ipv4, "members-v4", "IPv4"),
        Variant::tunnel("tunnel-by-ipv6", by_ipv6, "members-v6", "IPv6"),
        Variant {
            packets: gue(),
            ..Variant::tunnel("gue-by-ipv4", gue_by_ipv4, "members-v4", "UDP")
        },
        Variant {
            packets: gue(),
            ..Variant::tunnel("gue-by-ipv6", gue_by_ipv6, "members-v6", "UDP")
        },
    ])
}

async fn check_all_variants(driver: KernelDriver) -> Result<()> {
    let world = PacketWorld::of_one_node(driver).await?;
    let mut ends = Vec::new();
    for origin in &world.world.origins {
        let gue_port = PacketSettings::DEFAULT.gue_port;
        ends.push(Decapsulator::start(origin.host(), gue_port).await?);
    }
    let status = world.kernel_status(0).await;
    ensure!(status.is_err(), "a program is loaded that nobody needs: {status:?}");
    for variant in variants(&world)? {
        for protocol in [Protocol::Tcp, Protocol::Udp] {
            let name = format!("{}-{}", variant.name, protocol.as_str());
            let spec = world.server(variant.mode, protocol, variant.at, variant.pool)?;
            let spec = VirtualServerSpec { packets: Some(variant.packets.clone()), ..spec };
            world.declare(&name, spec).await?;
            for address in world.addresses(variant.at.0)? {
                let target = SocketAddr::new(address, variant.at.1);
                check_variant(&world, &variant, protocol, target).await.context(name.clone())?;
            }
            expect_counts(&world, &name, variant.mode).await?;
        }
        if let Some(outside) = variant.outer_protocol {
            expect_tunnels(&ends, outside).context(variant.name)?;
        }
    }
    let interfaces = world.kernel_status(0).await?.interfaces;
    ensure!(
        interfaces.len() == 1 && interfaces[0].driver == driver && interfaces[0].error.is_none(),
        "{interfaces:?}"
    );
    all_ports(&world).await
}

/// Clients of `target` get every byte from several members, and the members see the expected source address.
async fn check_variant(
    world: &PacketWorld,
    variant: &Variant,
    protocol: Protocol,
    target: SocketAddr,
) -> Result<()> {
    let streams = ExchangeOptions { bytes: STREAM_BYTES, ..ExchangeOptions::tcp(target) };
    let datagrams = ExchangeOptions::udp(target);
    let options = if protocol == Protocol::Tcp { streams } else { datagrams };
    let options = ExchangeOptions { count: CONNECTION_COUNT, ..options };
    let report = world.exchange(variant.mode, &options).await?;
    ensure!(report.members().len() > 1, "one member got all: {report:?}");
    if variant.uses_snat {
        let source = world.addresses(SOURCE)?[usize::from(target.is_ipv6())];
        ensure!(report.seen() == BTreeSet::from([source]), "members saw others: {report:?}");
    } else {
        ensure!(report.is_transparent(), "members did not see the clients: {report:?}");
    }
    if protocol == Protocol::Udp && variant.mode != Mode::Tunnel {
        let large = ExchangeOptions { bytes: LARGE_DATAGRAM_BYTES, datagrams: 10, ..options };
        world.exchange(variant.mode, &large).await.context("datagrams in fragments")?;
    }
    Ok(())
}

/// Checks that the node's counters match the observed traffic.
async fn expect_counts(world: &PacketWorld, name: &str, mode: Mode) -> Result<()> {
    let mut last = Err(anyhow!("it was not asked"));
    // A node aggregates its per-CPU counters a few times per second.
    let waited = wait_for("counts that fit", LIMIT, async || {
        last = world.server_status(0, name).await.and_then(|server| check_counters(&server, mode));
        last.is_ok()
    });
    if waited.await.is_err() { last } else { Ok(()) }
}

fn check_counters(server: &KernelVirtualServer, mode: Mode) -> Result<()> {
    // One set of connections for each address family.
    ensure!(server.flows >= 2 * u64::from(CONNECTION_COUNT), "{server:?}");
    ensure!(server.packets_in >= server.flows && server.bytes_in > server.packets_in, "{server:?}");
    let answers_pass = server.packets_out > 0;
    ensure!(answers_pass != mode.answers_directly(), "{server:?}");
    let of_members: u64 = server.members.iter().map(|member| member.packets_in).sum();
    // Other virtual servers have the same members.
    ensure!(of_members >= server.packets_in, "{server:?}");
    Ok(())
}

/// Checks that both IPv4 and IPv6 packets reached the members encapsulated in `outside`.
fn expect_tunnels(ends: &[Decapsulator], outside: &str) -> Result<()> {
    let mut seen = BTreeSet::new();
    for end in ends {
        seen.extend(end.seen()?);
    }
    for inside in ["IPv4", "IPv6"] {
        ensure!(seen.contains(&format!("{inside} in {outside}")), "{inside}: {seen:?}");
    }
    Ok(())
}

/// A virtual server can listen on all ports of an address. Members are reached on the port that the client used.
async fn all_ports(world: &PacketWorld) -> Result<()> {
    let spec = world.server(Mode::Nat, Protocol::Tcp, (FREE, 1), "members")?;
    let every = PortRange::new(1, u16::MAX).map_err(anyhow::Error::msg)?;
    let spec = VirtualServerSpec {
        ports: Vec::new(),
        port_ranges: vec![every],
        translate_port: false,
        ..spec
    };
    world.declare("all-ports", spec).await?;
    for port in [MEMBER_PORT, DIRECT_PORTS[4]] {
        for address in world.addresses(FREE)? {
            let options = ExchangeOptions::tcp((address, port).into());
            let report = world.exchange(Mode::Nat, &options).await?;
            ensure!(report.is_transparent(), "{report:?}");
        }
    }
    // Nothing listens on this port. The member's reset reaches the client immediately.
    let closed = ExchangeOptions::tcp((world.addresses(FREE)?[0], 9).into());
    let refused = world.exchange(Mode::Nat, &closed).await.err().context("port 9 answers")?;
    ensure!(format!("{refused:#}").contains("refused"), "{refused:#}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_mode_carries_every_byte_in_the_driver() -> Result<()> {
    check_all_variants(KernelDriver::Native).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_mode_carries_every_byte_with_generic_xdp() -> Result<()> {
    check_all_variants(KernelDriver::Generic).await
}
