//! Kernel forwarding: access control, rate limits, packet explanations and captures, and the fallback without eBPF.

use std::net::{IpAddr, SocketAddr};

use anyhow::{Context, Result, ensure};
use ballast_client::{CaptureQuery, WriteOptions};
use ballast_model::packets::{PacketFate, PacketQuestion, PacketReport};
use ballast_model::plan::PlanOptions;
use ballast_model::status::{KernelDriver, ServedBy};
use ballast_model::{
    Cidr, Draft, Mode, PacketSettings, PoolSpec, Protocol, RegionPool, RegionSpec, SourceLimits,
    VirtualServerSpec,
};
use ballast_test_support::{ExchangeOptions, Host, Load, LoadOptions, process, wait_for};
use ballast_tests_failover::packets::{
    DIRECT, GATEWAY, PacketWorld, SOURCE, expect_connections_survive,
};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT};
use serde_json::json;

/// Ports of the virtual servers with access lists, with rate limits, and without restrictions.
const GUARDED_PORT: u16 = 8_500;
const SLOW_PORT: u16 = 8_501;
const OPEN_PORT: u16 = 8_502;

/// The first source port of the clients whose member is predicted.
/// Below the ephemeral range, so that no earlier connection of the client holds these ports in `TIME_WAIT`.
const CLIENT_PORT: u16 = 20_000;
const CLIENT_COUNT: u16 = 8;

/// Runs a command without the capabilities that are required to load eBPF programs.
const WITHOUT_CAPABILITIES: [&str; 2] = ["setpriv", "--bounding-set=-bpf,-sys_admin"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_kernel_enforces_access_lists_and_rate_limits_and_explains_packets() -> Result<()> {
    let mut world = PacketWorld::of_one_node(KernelDriver::Native).await?;
    world.declare_shop().await?;
    let open = world.server(Mode::Nat, Protocol::Tcp, (GATEWAY, OPEN_PORT), "members")?;
    world.declare("open", open).await?;
    lists(&world).await.context("lists of networks")?;
    rates(&world).await.context("rates")?;
    predictions(&world).await.context("what becomes of a packet")?;
    captures(&world).await.context("copies of packets")?;
    without_capabilities(&mut world).await.context("a node that may load no program")
}

/// Source NAT to [`SOURCE`], so that responses to clients on the members' own network also pass through the node.
fn snat_settings(world: &PacketWorld) -> Result<PacketSettings> {
    let source_addresses = vec![world.addresses(SOURCE)?[0]];
    Ok(PacketSettings { source_addresses, ..PacketSettings::default() })
}

/// Whether a client on `host` gets a response. If its packets are dropped, it times out.
async fn is_served(host: &Host, shop: SocketAddr) -> bool {
    let mut curl = host.command("curl");
    curl.args(["--silent", "--max-time", "2", "--output", "/dev/null"]);
    curl.arg(format!("http://{shop}/"));
    process::try_run(curl, LIMIT).await.is_ok_and(|output| output.status.success())
}

async fn wait_until_served(host: &Host, shop: SocketAddr, wanted: bool) -> Result<()> {
    let what = format!("{} to be served: {wanted}", host.name());
    wait_for(&what, LIMIT, async || is_served(host, shop).await == wanted).await
}

async fn lists(world: &PacketWorld) -> Result<()> {
    let (client, wait) = (world.world.cluster.client(), WriteOptions::new().wait_applied());
    let friend = world.world.observer.ip().to_string();
    let friend: Cidr = friend.parse().map_err(anyhow::Error::msg)?;
    for (name, cidrs) in [("bad", vec![]), ("friends", vec![friend])] {
        client.put(&Draft::new(name, RegionSpec::new(cidrs)), &wait).await?;
    }
    let packets = PacketSettings { deny_regions: vec!["bad".to_owned()], ..snat_settings(world)? };
    let spec = world.shop(Mode::Nat, GATEWAY, GUARDED_PORT);
    world.declare("guarded", VirtualServerSpec { packets: Some(packets), ..spec }).await?;
    let shop = SocketAddr::from((world.world.address(GATEWAY), GUARDED_PORT));
    let (one, other) = (&world.world.client, &world.world.observer);
    for host in [one, other] {
        wait_until_served(host, shop, true).await?;
    }

    // Deny the client for a few seconds. The entry expires automatically.
    let ctl = world.world.cluster.ctl();
    world.world.cluster.use_node(0).await?;
    let ip = one.ip().to_string();
    ctl.run(["region", "add", "bad", &ip, "--for", "10s", "--wait"]).await?;
    wait_until_served(one, shop, false).await?;
    ensure!(is_served(other, shop).await, "others are turned away too");
    world.expect_drops(0, "guarded", "denied").await?;
    let told = explain(world, "guarded", one.ip().into(), CLIENT_PORT).await?;
    let is_told = told.verdict.drop.as_deref() == Some("denied");
    ensure!(is_told && told.verdict.fate == PacketFate::Dropped, "{told:?}");
    wait_until_served(one, shop, true).await?;

    let patch = json!({ "spec": { "packets": { "allow_regions": ["friends"] } } });
    client.patch::<VirtualServerSpec>("guarded", &patch, &wait).await?;
    wait_until_served(one, shop, false).await?;
    ensure!(is_served(other, shop).await, "a friend is turned away");
    regions_with_pools(world, shop).await
}

/// Clients from a region are sent to that region's pool.
async fn regions_with_pools(world: &PacketWorld, shop: SocketAddr) -> Result<()> {
    let (client, wait) = (world.world.cluster.client(), WriteOptions::new().wait_applied());
    let mut pool = client.get::<PoolSpec>("shop").await?.spec;
    pool.members.truncate(1);
    client.put(&Draft::new("for-friends", pool), &wait).await?;
    let region_pools =
        vec![RegionPool { region: "friends".to_owned(), pool: "for-friends".to_owned() }];
    let packets = PacketSettings { region_pools, ..snat_settings(world)? };
    let spec = world.shop(Mode::Nat, GATEWAY, GUARDED_PORT);
    world.declare("guarded", VirtualServerSpec { packets: Some(packets), ..spec }).await?;
    for (host, is_friend) in [(&world.world.client, false), (&world.world.observer, true)] {
        let options = LoadOptions {
            requests_per_connection: Some(1),
            ..LoadOptions::new(format!("http://{shop}/"))
        };
        let mut load = Load::start(host, &options).await?;
        load.wait_for_requests(100).await?;
        let report = load.stop().await?;
        let is_alone = report.by_origin.len() == 1 && report.of_origin("origin-1") > 0;
        ensure!(report.failed_count() == 0 && is_alone == is_friend, "{}: {report}", host.name());
    }
    Ok(())
}

/// Packets above a rate limit are dropped silently, which only slows the client down.
async fn rates(world: &PacketWorld) -> Result<()> {
    let datagrams = world.server(Mode::Nat, Protocol::Udp, (GATEWAY, SLOW_PORT), "members")?;
    let packets = PacketSettings {
        packet_rate_per_s: Some(100),
        packet_burst_count: Some(20),
        ..PacketSettings::default()
    };
    world.declare("slow", VirtualServerSpec { packets: Some(packets), ..datagrams }).await?;
    let target = SocketAddr::from((world.world.address(GATEWAY), SLOW_PORT));
    let options = ExchangeOptions { count: 1, ..ExchangeOptions::udp(target) };
    let report = world.exchange(Mode::Nat, &options).await?;
    ensure!(report.resent > 0, "{report:?}");
    world.expect_drops(0, "slow", "packet_rate").await?;

    let source_limits = SourceLimits {
        connection_rate_per_s: Some(10),
        connection_burst_count: Some(10),
        ..SourceLimits::default()
    };
    let spec = world.shop(Mode::Nat, GATEWAY, SLOW_PORT);
    world.declare("few", VirtualServerSpec { source_limits, ..spec }).await?;
    let mut new = world.start_short_connections(Mode::Nat, target).await?;
    new.wait_for_requests(20).await?;
    world.expect_drops(0, "few", "flow_rate").await
}

async fn explain(
    world: &PacketWorld,
    virtual_server: &str,
    source: IpAddr,
    source_port: u16,
) -> Result<PacketReport> {
    let virtual_server = virtual_server.to_owned();
    let question = PacketQuestion {
        virtual_server,
        source,
        source_port,
        address: None,
        port: None,
        server_name: None,
    };
    Ok(world.world.cluster.client().explain_packet(&question).await?)
}

/// Clients reach the members that `explain_packet` predicted, and the predictions are not counted as flows.
async fn predictions(world: &PacketWorld) -> Result<()> {
    let before = world.server_status(0, "open").await?.flows;
    let mut members = Vec::new();
    for port in CLIENT_PORT..CLIENT_PORT + CLIENT_COUNT {
        let told = explain(world, "open", world.world.client.ip().into(), port).await?;
        ensure!(told.verdict.fate == PacketFate::Forwarded, "{told:?}");
        members.push((port, told.verdict.member.context("no member is named")?));
    }
    ensure!(world.server_status(0, "open").await?.flows == before, "questions are counted");
    let target = SocketAddr::from((world.world.address(GATEWAY), OPEN_PORT));
    let options = ExchangeOptions {
        count: CLIENT_COUNT,
        source_port: Some(CLIENT_PORT),
        ..ExchangeOptions::tcp(target)
    };
    let report = world.exchange(Mode::Nat, &options).await?;
    for (port, member) in members {
        let mut came = report.exchanged.iter().filter(|one| one.client.port() == port);
        let got = &came.next().context("a client is missing")?.member;
        // Pool members are named after their host and their address family.
        ensure!(member == format!("{got}-v4"), "port {port}: {member} was named, {got} came");
    }
    Ok(())
}

/// Packet captures can be read with third-party tools.
async fn captures(world: &PacketWorld) -> Result<()> {
    let spec = world.shop(Mode::Nat, GATEWAY, OPEN_PORT + 1);
    world.declare("seen", spec).await?;
    let shop = SocketAddr::from((world.world.address(GATEWAY), OPEN_PORT + 1));
    let mut persistent = world.start_persistent_clients(Mode::Nat, shop, CLIENT_COUNT).await?;
    let query = CaptureQuery { count: Some(20), ..CaptureQuery::default() };
    let bytes = world.world.cluster.client().capture_packets("seen", &query).await?;
    let file = world.world.lab.dir().join("seen.pcap");
    std::fs::write(&file, bytes)?;
    let mut tcpdump = world.world.client.command("tcpdump");
    tcpdump.args(["-n", "-r"]).arg(&file);
    let output = process::run(tcpdump, LIMIT).await.context("tcpdump (Debian package tcpdump)")?;
    let text = String::from_utf8_lossy(&output.stdout);
    let to_shop = format!("> {}.{}:", shop.ip(), shop.port());
    let count = text.lines().filter(|line| line.contains(&to_shop)).count();
    ensure!(text.lines().count() == 20 && count > 0, "{text}");
    expect_connections_survive(&mut persistent, CLIENT_COUNT).await.map(drop)
}

/// Without eBPF, workers serve the virtual servers that they can. The status explains why the others are not served.
async fn without_capabilities(world: &mut PacketWorld) -> Result<()> {
    world
        .declare("direct", world.server(Mode::Dr, Protocol::Tcp, (DIRECT, 7_001), "members")?)
        .await?;
    let shop = SocketAddr::from((world.world.address(GATEWAY), OPEN_PORT + 1));
    ensure!(world.client_ip_seen_by_shop(Mode::Nat, shop).await? == world.world.client.ip());
    let node = &mut world.world.cluster.nodes[0];
    // SIGKILL would leave the XDP program attached.
    node.sigterm(LIMIT).await?;
    node.start_through(&WITHOUT_CAPABILITIES, &[])?;
    node.wait_ready(RETURN_LIMIT).await?;
    world.world.wait_for_one_holder(world.world.address(GATEWAY)).await?;
    for (name, by) in [("seen", ServedBy::Workers), ("direct", ServedBy::Nobody)] {
        let server = world.wait_until_served_by(name, by).await?;
        ensure!(server.reason.is_some(), "it is not said why: {server:?}");
    }
    let status = world.kernel_status(0).await?;
    ensure!(!status.available && status.problem.is_some(), "{status:?}");
    let spec = world.server(Mode::Dr, Protocol::Tcp, (DIRECT, 7_002), "members")?;
    let more = json!({ "virtual_servers": [{ "name": "more", "spec": spec }] });
    let plan = world.world.cluster.client().plan(&more, &PlanOptions::default()).await?;
    let warnings = plan.warnings.join("\n");
    ensure!(warnings.contains("more will not start") && warnings.contains("CAP_BPF"), "{warnings}");
    wait_until_served(&world.world.client, shop, true).await?;
    let (seen, node) =
        (world.client_ip_seen_by_shop(Mode::Nat, shop).await?, &world.world.cluster.nodes[0]);
    ensure!(seen == node.host().ip(), "members see {seen}");
    Ok(())
}
