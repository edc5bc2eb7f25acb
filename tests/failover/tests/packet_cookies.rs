//! SYN cookies: a client must complete the handshake before a member sees the connection. Legitimate clients notice no
//! difference, and are not affected by a SYN flood.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::status::KernelDriver;
use ballast_model::{
    Draft, MemberSpec, Mode, PacketSettings, PoolSpec, Protocol, SynCookies, VirtualServerSpec,
};
use ballast_test_support::{
    ExchangeOptions, Flood, FloodOptions, Host, Load, LoadOptions, Segment, process, wait_for,
};
use ballast_tests_failover::packets::{GATEWAY, PacketWorld, expect_connections_survive};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT};

/// Ports that always use SYN cookies. The client sends first, the server sends first, or both send at once.
const SHOP_PORT: u16 = 8_400;
const ECHO_PORT: u16 = 8_401;
const EXCHANGE_PORT: u16 = 8_402;
/// The port that uses SYN cookies only during a flood.
const FLOODED_PORT: u16 = 8_403;

/// Number of half-open connections at which SYN cookies are enabled.
const HALF_OPEN_COUNT: u32 = 64;
/// Spoofed SYNs per second. Those that arrive before cookies are enabled must fit into the members' SYN queues, or the
/// test could not detect whether more get through.
const FLOOD_RATE: u32 = 1_000;
/// Allowance for legitimate clients that are in the middle of a handshake when half-open connections are counted.
const HANDSHAKE_ALLOWANCE: usize = 100;

const CLIENT_COUNT: u16 = 8;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn syn_cookies_protect_members_from_floods_without_affecting_clients() -> Result<()> {
    let world = PacketWorld::of_one_node(KernelDriver::Native).await?;
    world.declare_shop().await?;
    flood(&world).await.context("a flood")?;
    always(&world).await.context("cookies for everybody")?;
    // Cookies are disabled after half a minute without a flood. Most of that time has already passed.
    wait_for_cookies(&world, false).await.context("after the flood")
}

async fn wait_for_cookies(world: &PacketWorld, wanted: bool) -> Result<()> {
    let mut last = None;
    let waited = wait_for("cookies to be switched", RETURN_LIMIT, async || {
        last = world.server_status(0, "flooded").await.ok();
        last.as_ref().is_some_and(|server| server.cookies == wanted)
    });
    waited.await.with_context(|| format!("wanted: {wanted}; told: {last:?}"))
}

/// A flood enables SYN cookies automatically. From then on, members see only clients that complete the handshake.
async fn flood(world: &PacketWorld) -> Result<()> {
    let packets = PacketSettings {
        syn_cookies: SynCookies::Auto,
        half_open_max_count: HALF_OPEN_COUNT,
        ..PacketSettings::default()
    };
    let spec = world.shop(Mode::Nat, GATEWAY, FLOODED_PORT);
    world.declare("flooded", VirtualServerSpec { packets: Some(packets), ..spec }).await?;
    let vip = world.world.address(GATEWAY);
    for origin in &world.world.origins {
        // Without a route to that network, members could not send a SYN-ACK and would drop the connections immediately.
        origin.host().route("198.18.0.0/15", vip.into())?;
    }
    let shop = SocketAddr::from((vip, FLOODED_PORT));
    let mut persistent = world.start_persistent_clients(Mode::Nat, shop, CLIENT_COUNT).await?;
    let mut new = world.start_short_connections(Mode::Nat, shop).await?;
    ensure!(!world.server_status(0, "flooded").await?.cookies, "cookies in times of calm");

    let attacker = world.world.lab.host("attacker", 33)?;
    let target = SocketAddrV4::new(vip, FLOODED_PORT);
    let flood = Flood::start(&attacker, FloodOptions { target, rate: FLOOD_RATE }).await?;
    wait_for_cookies(world, true).await?;
    new.wait_for_requests(100).await?;
    let before = half_open_count(world).await?;
    new.wait_for_requests(200).await?;
    let after = half_open_count(world).await?;
    let is_over = after < before + HANDSHAKE_ALLOWANCE;
    ensure!(is_over, "members still hear of them: {before} half-open, then {after}");
    expect_connections_survive(&mut persistent, CLIENT_COUNT).await?;
    drop(flood);
    let report = new.stop().await?;
    ensure!(report.failed_count() == 0, "{report}");
    let drops = world.server_status(0, "flooded").await?.drops;
    ensure!(!drops.contains_key("no_room"), "some got no cookie: {drops:?}");
    Ok(())
}

/// The total number of half-open connections on all members.
async fn half_open_count(world: &PacketWorld) -> Result<usize> {
    let mut count = 0;
    for origin in &world.world.origins {
        count += sockets(origin.host(), &["state", "syn-recv"]).await?.len();
    }
    Ok(count)
}

/// Lists a host's TCP connections with `ss`, one per line.
async fn sockets(host: &Host, filter: &[&str]) -> Result<Vec<String>> {
    let mut ss = host.command("ss");
    // `--options` shows the negotiated TCP options.
    ss.args(["--tcp", "--numeric", "--no-header", "--info", "--options", "--oneline"]);
    ss.args(filter);
    let output = process::run(ss, LIMIT).await.context("ss (Debian package iproute2)")?;
    Ok(String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect())
}

/// With SYN cookies always on, connections work as they do without, whichever side sends first.
async fn always(world: &PacketWorld) -> Result<()> {
    let packets =
        || Some(PacketSettings { syn_cookies: SynCookies::Always, ..PacketSettings::default() });
    let shop =
        VirtualServerSpec { packets: packets(), ..world.shop(Mode::Nat, GATEWAY, SHOP_PORT) };
    world.declare("asked-shop", shop.clone()).await?;
    declare_echo(world).await?;
    let echo = VirtualServerSpec { ports: vec![ECHO_PORT], pool: "echo".to_owned(), ..shop };
    world.declare("asked-echo", echo).await?;
    let exchange = world.server(Mode::Nat, Protocol::Tcp, (GATEWAY, EXCHANGE_PORT), "members")?;
    let exchange = VirtualServerSpec { packets: packets(), ..exchange };
    world.declare("asked-exchange", exchange).await?;

    let vip = world.world.address(GATEWAY);
    for url in [format!("http://{vip}:{SHOP_PORT}/"), format!("tcp://{vip}:{ECHO_PORT}")] {
        let options = LoadOptions { requests_per_connection: Some(2), ..LoadOptions::new(&url) };
        let mut load = Load::start(&world.world.client, &options).await?;
        load.wait_for_requests(400).await?;
        let report = load.stop().await?;
        ensure!(report.failed_count() == 0, "{url}: {report}");
    }
    expect_options(world, vip).await?;
    for address in world.addresses(GATEWAY)? {
        let options = ExchangeOptions::tcp((address, EXCHANGE_PORT).into());
        let report = world.exchange(Mode::Nat, &options).await?;
        ensure!(report.is_transparent(), "{report:?}");
    }
    // Sequence numbers must also be translated in retransmissions and selective acknowledgements.
    world.world.lab.lose(Segment::Clients, 10)?;
    let target = SocketAddr::from((vip, EXCHANGE_PORT));
    let options = ExchangeOptions { limit_ms: 60_000, ..ExchangeOptions::tcp(target) };
    let exchanged = world.exchange(Mode::Nat, &options).await;
    world.world.lab.heal()?;
    exchanged.context("while packets are lost")?;
    for name in ["asked-shop", "asked-echo", "asked-exchange"] {
        let mut last = None;
        let waited = wait_for("its flows to be counted", LIMIT, async || {
            last = world.server_status(0, name).await.ok();
            last.as_ref().is_some_and(|server| server.cookies && server.flows > 0)
        });
        waited.await.with_context(|| format!("{last:?}"))?;
    }
    Ok(())
}

/// Creates a pool of echo servers, which send a greeting first.
async fn declare_echo(world: &PacketWorld) -> Result<()> {
    let members = world.world.origins.iter().map(|origin| MemberSpec::new(origin.tcp()));
    let pool = PoolSpec { members: members.collect(), ..PoolSpec::default() };
    let wait = WriteOptions::new().wait_applied();
    world.world.cluster.client().put(&Draft::new("echo", pool), &wait).await?;
    Ok(())
}

/// Checks that both ends of each connection use window scaling, timestamps and selective acknowledgements.
async fn expect_options(world: &PacketWorld, vip: Ipv4Addr) -> Result<()> {
    let shop = SocketAddr::from((vip, SHOP_PORT));
    let _persistent = world.start_persistent_clients(Mode::Nat, shop, CLIENT_COUNT).await?;
    let client = &world.world.client;
    let mut ends = sockets(client, &["state", "established", "dst", &shop.to_string()]).await?;
    ensure!(ends.len() == usize::from(CLIENT_COUNT), "{ends:?}");
    // Members may have sockets without a client. After the flood they use Linux's own SYN cookies, which accept a
    // duplicate of the last ACK of an empty connection as a new handshake.
    for end in ends.clone() {
        let source = end.split_whitespace().nth(2).context("ss prints the local address")?;
        for origin in &world.world.origins {
            ends.extend(sockets(origin.host(), &["state", "established", "dst", source]).await?);
        }
    }
    ensure!(ends.len() == 2 * usize::from(CLIENT_COUNT), "{ends:?}");
    for end in &ends {
        let words: Vec<_> = end.split_whitespace().collect();
        let has = |word| words.contains(&word);
        let is_scaled = words.iter().any(|word| {
            let shifts = word.strip_prefix("wscale:").and_then(|shifts| shifts.split_once(','));
            shifts.is_some_and(|(send, receive)| send != "0" && receive != "0")
        });
        ensure!(has("ts") && has("sack") && is_scaled, "{end}");
    }
    Ok(())
}
