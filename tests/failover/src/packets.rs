//! Virtual servers whose packets the kernel forwards, in front of hosts that are set up as the manual says.
//!
//! ```text
//! client .31 ──► .100  nat; also the members' gateway to clients       ──► members .21 and up, port 7000
//!                .101  dr and tunnel; also on each member's loopback   ──► members, at the port that clients came to
//!                .102  whom members see where they are not to see clients
//!                .103  free
//! ```
//!
//! Invariant: who carried a packet is read from what members and clients saw of each other; the node's own counts are
//! compared with that, never believed.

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

/// Where virtual addresses end.
pub const GATEWAY: u8 = 100;
/// The one of members that answer clients themselves.
pub const DIRECT: u8 = 101;
/// The one that members see instead of clients.
pub const SOURCE: u8 = 102;
/// One more.
pub const FREE: u8 = 103;

/// Where members exchange bytes at their own addresses.
pub const MEMBER_PORT: u16 = 7_000;
/// Where they do at [`DIRECT`], and besides at their own addresses.
pub const DIRECT_PORTS: [u16; 5] = [7_001, 7_002, 7_003, 7_004, 7_005];

/// The group of the virtual addresses.
pub const GROUP: &str = "floating";

/// Longest time for the nodes to load the kernel's program: seconds of CPU time each.
const LOAD_LIMIT: Duration = Duration::from_secs(120);

/// What the manual says of these modes.
const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/packets.md");
/// The addresses of the virtual server in its examples.
const MANUAL_ADDRESSES: [&str; 2] = ["192.0.2.10", "2001:db8::10"];

/// Nodes that forward packets in their kernel, members and clients.
#[derive(Debug)]
pub struct PacketWorld {
    /// One for each origin: members that compare what they get, and say whom they see.
    pub members: Vec<ExchangeMember>,
    /// Last: what runs in it ends first.
    pub world: World,
}

impl PacketWorld {
    /// Starts it with one node and three members.
    ///
    /// # Errors
    /// When something does not start.
    pub async fn of_one_node(driver: KernelDriver) -> Result<Self> {
        Self::start(&[("node-1", NodeRole::Traffic)], driver, TrafficGroupSpec::new(VRID, [])).await
    }

    /// Starts it with three members, these nodes, and a group with these settings; its addresses are added.
    ///
    /// # Errors
    /// When something does not start.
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

    /// `members` has every member by IPv4 and by IPv6, `members-v4` and `members-v6` by one of them.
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

    /// Declares the pool `shop`: the origins' web servers, `shop-1` and so on, which are looked at all the time.
    ///
    /// # Errors
    /// When it is refused, or a member is not found well.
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

    /// A virtual server in front of the pool `shop`, whose members are reached by IPv4 alone.
    pub fn shop(&self, mode: Mode, last: u8, port: u16) -> VirtualServerSpec {
        let listen = (self.world.address(last), port).into();
        VirtualServerSpec { mode, ..VirtualServerSpec::new(Protocol::Tcp, listen, "shop") }
    }

    /// So many clients that stay connected, each asking five times a second.
    ///
    /// # Errors
    /// When they can't be started.
    pub async fn stay(&self, mode: Mode, shop: SocketAddr, clients: u16) -> Result<Load> {
        let options = LoadOptions {
            connections: clients,
            rate: Some(f64::from(clients) * 5.0),
            ..LoadOptions::new(format!("http://{shop}/"))
        };
        Load::start(self.client_of(mode), &options).await
    }

    /// Clients that begin a connection for each request, a hundred a second.
    ///
    /// # Errors
    /// When they can't be started.
    pub async fn come_and_go(&self, mode: Mode, shop: SocketAddr) -> Result<Load> {
        let options = LoadOptions {
            rate: Some(100.0),
            requests_per_connection: Some(1),
            ..LoadOptions::new(format!("http://{shop}/"))
        };
        Load::start(self.client_of(mode), &options).await
    }

    /// Whom a member of the pool `shop` takes for its client.
    ///
    /// # Errors
    /// When none answers.
    pub async fn seen_by_shop(&self, mode: Mode, shop: SocketAddr) -> Result<IpAddr> {
        let mut curl = self.client_of(mode).command("curl");
        curl.args(["--silent", "--show-error", "--fail", "--max-time", "5"]);
        curl.args(["--output", "/dev/null", "--write-out", "%header{x-peer}"]);
        curl.arg(format!("http://{shop}/"));
        let output = process::run(curl, LIMIT).await?;
        let seen = String::from_utf8_lossy(&output.stdout);
        seen.parse().with_context(|| format!("{seen:?} is no address"))
    }

    /// The virtual address that ends in `last`, IPv4 and IPv6.
    ///
    /// # Errors
    /// Never for the numbers that tests use.
    pub fn addresses(&self, last: u8) -> Result<[IpAddr; 2]> {
        addresses(&self.world, last)
    }

    /// A virtual server at the addresses that end in `last`.
    ///
    /// # Errors
    /// Never for the numbers that tests use.
    pub fn server(
        &self,
        mode: Mode,
        protocol: Protocol,
        (last, port): (u8, u16),
        pool: &str,
    ) -> Result<VirtualServerSpec> {
        let addresses = self.addresses(last)?;
        let spec = VirtualServerSpec::new(protocol, (addresses[0], port).into(), pool);
        // Members that answer directly are reached at the port that clients come to, whatever is declared of them.
        let translate_port = !mode.answers_directly();
        Ok(VirtualServerSpec { mode, addresses: addresses.to_vec(), translate_port, ..spec })
    }

    /// Declares a virtual server, and waits until the kernel of every traffic node serves it.
    ///
    /// # Errors
    /// When it is refused, or somebody else serves it.
    pub async fn declare(&self, name: &str, spec: VirtualServerSpec) -> Result<()> {
        let wait = WriteOptions::new().wait_applied();
        let (draft, client) = (Draft::new(name, spec), self.world.cluster.client());
        let write = async || Ok(client.put(&draft, &wait).await?.not_applied);
        write_until_applied(&self.world.cluster, write).await.context(name.to_owned())?;
        self.wait_until_served_by(name, ServedBy::Kernel).await.map(drop)
    }

    /// Waits until every traffic node says that these serve a virtual server; returns what the last one says of it.
    ///
    /// # Errors
    /// When one does not in time.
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

    /// What a node's kernel does.
    ///
    /// # Errors
    /// When the node does not answer, or its kernel has nothing to do.
    pub async fn kernel_status(&self, node: usize) -> Result<KernelStatus> {
        let status = self.world.cluster.client_of(node).node_status().await?;
        status.kernel.context("the node tells nothing of its kernel")
    }

    /// What a node's kernel does for a virtual server.
    ///
    /// # Errors
    /// As [`PacketWorld::kernel_status`], or when it does not know it.
    pub async fn server_status(&self, node: usize, name: &str) -> Result<KernelVirtualServer> {
        let servers = self.kernel_status(node).await?.virtual_servers;
        let found = servers.into_iter().find(|server| server.name == name);
        found.with_context(|| format!("the kernel does not know {name}"))
    }

    /// Waits until a node tells that it has dropped packets of a virtual server for a reason: it adds them up a few times
    /// a second.
    ///
    /// # Errors
    /// When it does not.
    pub async fn expect_drops(&self, node: usize, name: &str, reason: &str) -> Result<()> {
        let mut last = None;
        let waited = wait_for("packets to be dropped", LIMIT, async || {
            last = self.server_status(node, name).await.ok();
            last.as_ref().is_some_and(|server| server.drops.get(reason) > Some(&0))
        });
        waited.await.with_context(|| format!("{reason}: {last:?}"))
    }

    /// Where clients of a mode are: members reach `client` through the node alone, and `observer` directly.
    pub fn client_of(&self, mode: Mode) -> &Host {
        if mode.answers_directly() { &self.world.observer } else { &self.world.client }
    }

    /// Exchanges bytes as a client of that mode.
    ///
    /// # Errors
    /// When anything is lost, or not as it was sent.
    pub async fn exchange(&self, mode: Mode, options: &ExchangeOptions) -> Result<ExchangeReport> {
        let what = if options.udp { "UDP" } else { "TCP" };
        let report = exchange(self.client_of(mode), options).await;
        report.with_context(|| format!("{what} to {} in mode {}", options.target, mode.as_str()))
    }
}

/// Repeats an idempotent write, which returns the nodes that have not applied it, until all have. The first virtual server
/// in the kernel loads the XDP program, which on a busy machine takes longer than a write waits. A node also reports an error
/// while its VRRP thread or its lease renewal is late, whatever was written. A refusal is reported again on every repetition.
///
/// # Errors
/// When the write fails, or a node does not apply it in time.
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

/// Has so many clients go on for a while: fails unless every one of them is answered, over the connection that it has
/// had from the beginning.
///
/// # Errors
/// With the report.
pub async fn go_on(load: &mut Load, clients: u16) -> Result<LoadReport> {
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

/// Makes a host what members of every mode must be, and starts one there.
async fn set_up(world: &World, host: &Host) -> Result<ExchangeMember> {
    host.compute_checksums()?;
    // Clients are on the members' own network here: nothing but a route leads answers through the node.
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

/// Runs the manual's commands for members of `dr` as they stand there, for these addresses.
async fn follow_manual(host: &Host, virtual_addresses: [IpAddr; 2]) -> Result<()> {
    let manual = fs::read_to_string(Path::new(MANUAL)).context(MANUAL)?;
    let blocks = manual.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let mut commands = blocks.filter(|block| block.contains("arp_ignore"));
    let mut text = commands.next().context("no commands with arp_ignore")?.to_owned();
    // They run as root, in a namespace that shares its files with this machine.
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
