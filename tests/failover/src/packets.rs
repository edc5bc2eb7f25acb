//! Fixtures for virtual servers with kernel forwarding, in front of members that are set up as the manual describes.
//!
//! ```text
//! client .31 ──► .100  nat; also the members' gateway to clients       ──► members .21 and up, port 7000
//!                .101  dr and tunnel; also on each member's loopback   ──► members, on the port that clients used
//!                .102  the source address that members see with SNAT
//!                .103  unused
//! ```
//!
//! Invariant: tests infer how a packet was forwarded from the addresses that members and clients saw. The node's own
//! counters are checked against that, and never trusted on their own.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use ballast_client::WriteOptions;
use ballast_model::status::{Health, KernelDriver, KernelStatus, KernelVirtualServer, ServedBy};
use ballast_model::{
    Draft, MemberSpec, Mode, MonitorKind, MonitorSpec, NodeRole, PoolSpec, Protocol,
    TrafficGroupSpec, VirtualServerSpec,
};
use ballast_test_support::exchange::ExchangeReport;
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{
    Cluster, ExchangeMember, ExchangeOptions, Host, Lab, Load, LoadOptions, LoadReport,
    NodeOptions, exchange, process, wait_for,
};

use crate::{LIMIT, RETURN_LIMIT, VRID, World};

/// Last octet of the virtual address for mode `nat`, which is also the members' gateway.
pub const GATEWAY: u8 = 100;
/// Last octet of the virtual address for direct server return.
pub const DIRECT: u8 = 101;
/// Last octet of the source NAT address, which members see instead of the client's.
pub const SOURCE: u8 = 102;
/// Last octet of a spare virtual address.
pub const FREE: u8 = 103;

/// The port on which exchange members listen at their own addresses.
pub const MEMBER_PORT: u16 = 7_000;
/// The ports on which they listen at [`DIRECT`], and also at their own addresses.
pub const DIRECT_PORTS: [u16; 5] = [7_001, 7_002, 7_003, 7_004, 7_005];

/// The traffic group of the virtual addresses.
pub const GROUP: &str = "floating";

/// Timeout for the nodes to load the XDP program, which takes each of them seconds of CPU time.
const LOAD_LIMIT: Duration = Duration::from_secs(120);

/// The manual's page on the kernel modes.
const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/packets.md");
/// The virtual server addresses in that page's examples.
const MANUAL_ADDRESSES: [&str; 2] = ["192.0.2.10", "2001:db8::10"];

/// A lab with members, clients, and nodes that use kernel forwarding.
#[derive(Debug)]
pub struct PacketWorld {
    /// One for each origin. They verify the data that they receive, and report the client address that they see.
    pub members: Vec<ExchangeMember>,
    /// The lab and its cluster. Declared last, so that the processes in it are dropped first.
    pub world: World,
}

impl PacketWorld {
    /// Starts a lab with one node and three members.
    ///
    /// # Errors
    /// If a process fails to start.
    pub async fn of_one_node(driver: KernelDriver) -> Result<Self> {
        Self::start(&[("node-1", NodeRole::Traffic)], driver, TrafficGroupSpec::new(VRID, [])).await
    }

    /// Starts a lab with three members, these nodes, and the traffic group `group`, to which it adds the addresses.
    ///
    /// # Errors
    /// If a process fails to start.
    pub async fn start(
        nodes: &[(&str, NodeRole)],
        driver: KernelDriver,
        mut group: TrafficGroupSpec,
    ) -> Result<Self> {
        let options = |role| NodeOptions { kernel: Some(driver), ..NodeOptions::new(role) };
        let plan: Vec<_> = nodes.iter().map(|(name, role)| (*name, options(*role))).collect();
        let world = World::in_lab(Lab::with_cluster_network()?, &plan, 3).await?;
        for host in [&world.client, &world.observer] {
            host.compute_checksums()?;
        }
        let mut members = Vec::new();
        for origin in &world.origins {
            members.push(set_up(&world, origin.host()).await?);
        }
        for last in [GATEWAY, DIRECT, SOURCE, FREE] {
            let both = TrafficGroupSpec::new(VRID, addresses(&world, last)?).addresses;
            group.addresses.extend(both);
        }
        world.put_group(GROUP, group).await?;
        world.wait_for_one_holder(world.address(FREE)).await?;
        let packets = Self { members, world };
        packets.declare_pools().await?;
        Ok(packets)
    }

    /// Creates the pools `members-v4` and `members-v6`, and `members`, which has every member with both addresses.
    async fn declare_pools(&self) -> Result<()> {
        let wait = WriteOptions::new().wait_applied();
        let pools: [(&str, &[&str]); 3] =
            [("members-v4", &["v4"]), ("members-v6", &["v6"]), ("members", &["v4", "v6"])];
        for (pool, suffixes) in pools {
            let mut spec = PoolSpec::default();
            for host in self.world.origins.iter().map(|origin| origin.host()) {
                for suffix in suffixes {
                    let [ipv4, ipv6] = own_addresses(host)?;
                    let ip = if *suffix == "v4" { ipv4 } else { ipv6 };
                    let name = Some(format!("{}-{suffix}", host.name()));
                    spec.members
                        .push(MemberSpec { name, ..MemberSpec::new((ip, MEMBER_PORT).into()) });
                }
            }
            self.world.cluster.client().put(&Draft::new(pool, spec), &wait).await?;
        }
        Ok(())
    }

    /// Creates the pool `shop` with a TCP monitor. Its members are the origins' web servers, `shop-1` and so on.
    ///
    /// # Errors
    /// If the write is rejected, or a member does not come up.
    pub async fn declare_shop(&self) -> Result<()> {
        let (client, wait) = (self.world.cluster.client(), WriteOptions::new().wait_applied());
        let mut monitor = MonitorSpec::new(MonitorKind::Tcp);
        (monitor.interval_ms, monitor.timeout_ms) = (1_000, 1_000);
        client.put(&Draft::new("alive", monitor), &wait).await?;
        let named = (1..).map(|number| format!("shop-{number}"));
        let members = self.world.origins.iter().zip(named).map(|(origin, name)| MemberSpec {
            name: Some(name),
            ..MemberSpec::new(origin.http())
        });
        let monitors = vec!["alive".to_owned()];
        let pool = PoolSpec { members: members.collect(), monitors, ..PoolSpec::default() };
        client.put(&Draft::new("shop", pool), &wait).await?;
        self.world.cluster.wait_for_health(&["shop-1", "shop-2", "shop-3"], Health::Up, LIMIT).await
    }

    /// A virtual server for the pool `shop`, whose members have only IPv4 addresses.
    pub fn shop(&self, mode: Mode, last: u8, port: u16) -> VirtualServerSpec {
        let listen = (self.world.address(last), port).into();
        VirtualServerSpec { mode, ..VirtualServerSpec::new(Protocol::Tcp, listen, "shop") }
    }

    /// Starts `clients` clients with persistent connections, each sending five requests per second.
    ///
    /// # Errors
    /// If the load generator cannot be started.
    pub async fn start_persistent_clients(
        &self,
        mode: Mode,
        shop: SocketAddr,
        clients: u16,
    ) -> Result<Load> {
        let options = LoadOptions {
            connections: clients,
            rate: Some(f64::from(clients) * 5.0),
            ..LoadOptions::new(format!("http://{shop}/"))
        };
        Load::start(self.client_of(mode), &options).await
    }

    /// Starts clients that open a new connection for each request, at 100 requests per second.
    ///
    /// # Errors
    /// If the load generator cannot be started.
    pub async fn start_short_connections(&self, mode: Mode, shop: SocketAddr) -> Result<Load> {
        let options = LoadOptions {
            rate: Some(100.0),
            requests_per_connection: Some(1),
            ..LoadOptions::new(format!("http://{shop}/"))
        };
        Load::start(self.client_of(mode), &options).await
    }

    /// The client address that a member of the pool `shop` sees.
    ///
    /// # Errors
    /// If no member responds.
    pub async fn client_ip_seen_by_shop(&self, mode: Mode, shop: SocketAddr) -> Result<IpAddr> {
        let mut curl = self.client_of(mode).command("curl");
        curl.args(["--silent", "--show-error", "--fail", "--max-time", "5"]);
        curl.args(["--output", "/dev/null", "--write-out", "%header{x-peer}"]);
        curl.arg(format!("http://{shop}/"));
        let output = process::run(curl, LIMIT).await?;
        let seen = String::from_utf8_lossy(&output.stdout);
        seen.parse().with_context(|| format!("{seen:?} is no address"))
    }

    /// The IPv4 and IPv6 virtual addresses that end in `last`.
    ///
    /// # Errors
    /// Never for the values that the tests use.
    pub fn addresses(&self, last: u8) -> Result<[IpAddr; 2]> {
        addresses(&self.world, last)
    }

    /// A virtual server at the addresses that end in `last`.
    ///
    /// # Errors
    /// Never for the values that the tests use.
    pub fn server(
        &self,
        mode: Mode,
        protocol: Protocol,
        (last, port): (u8, u16),
        pool: &str,
    ) -> Result<VirtualServerSpec> {
        let addresses = self.addresses(last)?;
        let spec = VirtualServerSpec::new(protocol, (addresses[0], port).into(), pool);
        // With direct server return, members are reached on the virtual server's port, whatever their configured port.
        let translate_port = !mode.answers_directly();
        Ok(VirtualServerSpec { mode, addresses: addresses.to_vec(), translate_port, ..spec })
    }

    /// Creates or updates a virtual server, and waits until the kernel of every traffic node serves it.
    ///
    /// # Errors
    /// If the write is rejected, or the virtual server is not served by the kernel.
    pub async fn declare(&self, name: &str, spec: VirtualServerSpec) -> Result<()> {
        let wait = WriteOptions::new().wait_applied();
        let (draft, client) = (Draft::new(name, spec), self.world.cluster.client());
        let write = async || Ok(client.put(&draft, &wait).await?.not_applied);
        write_until_applied(&self.world.cluster, write).await.context(name.to_owned())?;
        self.wait_until_served_by(name, ServedBy::Kernel).await.map(drop)
    }

    /// Waits until every traffic node reports that a virtual server is served by `by`. Returns the last node's report.
    ///
    /// # Errors
    /// On timeout.
    pub async fn wait_until_served_by(
        &self,
        name: &str,
        by: ServedBy,
    ) -> Result<KernelVirtualServer> {
        let mut last = Vec::new();
        // The XDP program may still be loading.
        let limit = if by == ServedBy::Kernel { LOAD_LIMIT } else { LIMIT };
        let waited = wait_for("the right ones to serve", limit, async || {
            last.clear();
            for (index, node) in self.world.cluster.nodes.iter().enumerate() {
                if node.role() == NodeRole::Traffic && node.is_started() {
                    last.push(self.server_status(index, name).await.ok());
                }
            }
            last.iter().all(|server| server.as_ref().is_some_and(|server| server.served_by == by))
        })
        .await;
        waited.with_context(|| format!("{name}, wanted: {by:?}; told: {last:?}"))?;
        last.pop().flatten().context("a traffic node runs")
    }

    /// The status of a node's kernel data plane.
    ///
    /// # Errors
    /// If the node does not respond, or does not use kernel forwarding.
    pub async fn kernel_status(&self, node: usize) -> Result<KernelStatus> {
        let status = self.world.cluster.client_of(node).node_status().await?;
        status.kernel.context("the node tells nothing of its kernel")
    }

    /// The kernel forwarding status of a virtual server on a node.
    ///
    /// # Errors
    /// As for [`PacketWorld::kernel_status`], or if the status does not list the virtual server.
    pub async fn server_status(&self, node: usize, name: &str) -> Result<KernelVirtualServer> {
        let servers = self.kernel_status(node).await?.virtual_servers;
        let found = servers.into_iter().find(|server| server.name == name);
        found.with_context(|| format!("the kernel does not know {name}"))
    }

    /// Waits until a node reports that it has dropped packets of a virtual server for `reason`. Nodes aggregate their
    /// counters a few times per second.
    ///
    /// # Errors
    /// On timeout.
    pub async fn expect_drops(&self, node: usize, name: &str, reason: &str) -> Result<()> {
        let mut last = None;
        let waited = wait_for("packets to be dropped", LIMIT, async || {
            last = self.server_status(node, name).await.ok();
            last.as_ref().is_some_and(|server| server.drops.get(reason) > Some(&0))
        });
        waited.await.with_context(|| format!("{reason}: {last:?}"))
    }

    /// The client host for a mode. Members reach `client` only through the node, and `observer` directly.
    pub fn client_of(&self, mode: Mode) -> &Host {
        if mode.answers_directly() { &self.world.observer } else { &self.world.client }
    }

    /// Runs an exchange from the client host for `mode`.
    ///
    /// # Errors
    /// If any data is lost or corrupted.
    pub async fn exchange(&self, mode: Mode, options: &ExchangeOptions) -> Result<ExchangeReport> {
        let what = if options.udp { "UDP" } else { "TCP" };
        let report = exchange(self.client_of(mode), options).await;
        report.with_context(|| format!("{what} to {} in mode {}", options.target, mode.as_str()))
    }
}

/// Repeats an idempotent write until all nodes have applied it. `write` returns the nodes that have not.
///
/// The first virtual server in the kernel loads the XDP program, which on a busy machine takes longer than a write
/// waits. A node also reports an error while its VRRP thread or its lease renewal is late, whatever was written.
/// Retries do not hide a rejection, because it is reported again each time.
///
/// # Errors
/// If the write fails, or a node does not apply it in time.
pub async fn write_until_applied(
    cluster: &Cluster,
    write: impl AsyncFn() -> Result<Vec<String>>,
) -> Result<()> {
    let (started, mut loading_at) = (Instant::now(), Instant::now());
    let outcome = wait_for_some("every node to apply the write", LOAD_LIMIT + LIMIT, async || {
        let written = write().await;
        let Ok(not_applied) = &written else { return Some(written) };
        if not_applied.iter().any(|node| node.ends_with("=timeout")) {
            loading_at = Instant::now();
        }
        let is_late = loading_at.elapsed() > LIMIT || started.elapsed() > LOAD_LIMIT;
        (not_applied.is_empty() || is_late).then_some(written)
    });
    let not_applied = outcome.await??;
    if !not_applied.is_empty() {
        let why = cluster.why_not_applied(&not_applied).await;
        bail!(why);
    }
    Ok(())
}

/// Waits for more requests from `clients` persistent clients, and checks that none has failed and that every client is
/// still on its original connection.
///
/// # Errors
/// If a request failed or a connection was lost. The error contains the load report.
pub async fn expect_connections_survive(load: &mut Load, clients: u16) -> Result<LoadReport> {
    let report = load.wait_for_calm(3 * u64::from(clients), RETURN_LIMIT).await?;
    let is_lossless = report.failed_count() == 0 && report.closed_between_requests == 0;
    ensure!(is_lossless && report.connections == u64::from(clients), "{report:?}");
    Ok(report)
}

fn addresses(world: &World, last: u8) -> Result<[IpAddr; 2]> {
    Ok([world.address(last).into(), world.address6(last)?])
}

fn own_addresses(host: &Host) -> Result<[IpAddr; 2]> {
    let ipv6 = host.ipv6().context("a host in a namespace has an IPv6 address")?;
    Ok([host.ip().into(), ipv6.into()])
}

/// Configures a host as a member for all modes, and starts an exchange member on it.
async fn set_up(world: &World, host: &Host) -> Result<ExchangeMember> {
    host.compute_checksums()?;
    // The client is on the members' network, so responses pass through the node only with an explicit route.
    let client = own_addresses(&world.client)?;
    for (client, gateway) in client.into_iter().zip(addresses(world, GATEWAY)?) {
        host.route(&client.to_string(), gateway)?;
    }
    let direct = addresses(world, DIRECT)?;
    follow_manual(host, direct).await.context("what docs/packets.md says of members of `dr`")?;
    let own = own_addresses(host)?;
    let at = |ip: IpAddr| DIRECT_PORTS.map(move |port| SocketAddr::new(ip, port));
    let mut listen = own.map(|ip| SocketAddr::new(ip, MEMBER_PORT)).to_vec();
    listen.extend(own.into_iter().chain(direct).flat_map(at));
    ExchangeMember::start(host, &listen).await
}

/// Runs the manual's setup commands for `dr` members, with these addresses in place of the example ones.
async fn follow_manual(host: &Host, virtual_addresses: [IpAddr; 2]) -> Result<()> {
    let manual = fs::read_to_string(Path::new(MANUAL)).context(MANUAL)?;
    let blocks = manual.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let mut commands = blocks.filter(|block| block.contains("arp_ignore"));
    let mut text = commands.next().context("no commands with arp_ignore")?.to_owned();
    // The commands run as root, in a namespace that shares this machine's file system.
    ensure!(!text.contains("/etc/"), "they would change this machine:\n{text}");
    for (example, address) in MANUAL_ADDRESSES.into_iter().zip(virtual_addresses) {
        ensure!(text.contains(example), "{example} is not in:\n{text}");
        text = text.replace(example, &address.to_string());
    }
    let mut shell = host.command("sh");
    shell.args(["-e", "-c", &text]);
    process::run(shell, LIMIT).await?;
    for address in virtual_addresses {
        ensure!(host.holds(address)?, "{address} is not on {} after:\n{text}", host.name());
    }
    Ok(())
}
