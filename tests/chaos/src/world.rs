//! A deployment that runs in a lab: its networks, router, members and nodes.
//!
//! Invariant: who owns an address is read from the kernels and from the router, never from what a node says.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_client::{Client, Trust, WriteOptions};
use ballast_model::status::KernelDriver;
use ballast_model::{Draft, NodeRole, PlanOptions, TokenSpec};
use ballast_test_support::peers::{Router, Software};
use ballast_test_support::{Cluster, Disk, Host, Lab, NodeOptions, Origin, Segment};
use serde_json::{Value, json};

use crate::history::Owners;
use crate::layout::{
    Deployment, GroupSettings, Layout, MEMBERS, Mode, NODE_ASN, ROUTER, ipv4, site_of,
};

/// Timeout for a node to start or to stop, on a busy machine.
pub(crate) const NODE_LIMIT: Duration = Duration::from_secs(60);
/// The metrics history needs 64 MiB of free space.
const DISK_BYTES: u64 = 128 * 1024 * 1024;

/// Everything that runs. Fields are dropped in order, so processes end before their disks are unmounted.
pub(crate) struct World {
    pub(crate) deployment: Deployment,
    pub(crate) cluster: Cluster,
    /// An administrator's client of each node.
    pub(crate) clients: Vec<Client>,
    /// In the order of [`MEMBERS`].
    pub(crate) members: Vec<Origin>,
    /// The machine of the clients, behind the router.
    pub(crate) client: Host,
    pub(crate) router: Host,
    /// For each node, whether a fault has stopped its process.
    pub(crate) is_down: Vec<bool>,
    group: GroupSettings,
    bgp: Option<Router>,
    /// The file system of each node's state directory.
    pub(crate) disks: Vec<Disk>,
    pub(crate) lab: Lab,
}

impl World {
    /// Starts a deployment without a configuration.
    pub(crate) async fn start(deployment: Deployment, group: GroupSettings) -> Result<Self> {
        let (lab, layout) = (Lab::two_armed()?, deployment.layout);
        let (mut plan, mut disks) = (Vec::new(), Vec::new());
        for (index, name) in layout.nodes().iter().enumerate() {
            let dir = lab.dir().join(name);
            fs::create_dir_all(&dir)?;
            disks.push(Disk::mount(&dir.join("disk.img"), &dir.join("state"), DISK_BYTES).await?);
            let is_traffic = index < layout.traffic_count();
            let role = if is_traffic { NodeRole::Traffic } else { NodeRole::Witness };
            let kernel =
                (is_traffic && deployment.mode == Mode::Kernel).then_some(KernelDriver::Generic);
            plan.push((
                *name,
                NodeOptions { kernel, wrapper: own_clock(&dir)?, ..NodeOptions::new(role) },
            ));
        }
        let (router, client) = (lab.host("router", ROUTER)?, lab.host("client", 31)?);
        connect(&router, &client).await?;
        let mut members = Vec::new();
        for (index, last) in (0..MEMBERS.len()).zip(21..) {
            members.push(start_member(&lab, deployment, index, last).await?);
        }
        let cluster = Cluster::form(&lab, &plan, |_| ()).await?;
        let mut hops = Vec::new();
        for node in &cluster.nodes[..layout.traffic_count()] {
            node.host().compute_checksums()?;
            node.host().route("default", router.ip().into())?;
            if deployment.nat_gateway(1).is_some() {
                node.host().set_sysctls(&["ipv4.ip_forward=1"]).await?;
            }
            hops.push(node.host().ip().into());
        }
        let bgp = match layout {
            Layout::Bgp => Some(Router::start(&router, Software::Bird, &hops, NODE_ASN).await?),
            _ => None,
        };
        let (clients, is_down) = (sign_in(&cluster).await?, vec![false; plan.len()]);
        Ok(Self {
            deployment,
            cluster,
            clients,
            members,
            client,
            router,
            is_down,
            group,
            bgp,
            disks,
            lab,
        })
    }

    /// Applies the first configuration. It takes effect later, because nodes may have to load the XDP program.
    pub(crate) async fn configure(&self) -> Result<()> {
        self.clients[0]
            .apply(&self.declaration(0), &PlanOptions::default(), &WriteOptions::new())
            .await?;
        Ok(())
    }

    pub(crate) fn declaration(&self, revision: u32) -> Value {
        let members: Vec<_> = self.members.iter().map(Origin::http).collect();
        self.deployment.declaration(&members, self.group, revision)
    }

    /// Where a site's clients connect to. Direct server return keeps the port, so it is the members'.
    pub(crate) fn target(&self, site: usize) -> SocketAddr {
        (self.deployment.address(site), self.members[0].http().port()).into()
    }

    pub(crate) fn host(&self, node: usize) -> &Host {
        self.cluster.nodes[node].host()
    }

    /// The nodes that attract each address's traffic.
    pub(crate) async fn owners(&self, at_ms: u64) -> Result<Vec<Owners>> {
        let mut all = Vec::new();
        for address in self.deployment.addresses() {
            let hops = match &self.bgp {
                Some(router) => Some(router.next_hops(address).await?),
                None => None,
            };
            let mut nodes = Vec::new();
            for node in &self.cluster.nodes {
                let attracts = match &hops {
                    Some(hops) => hops.contains(&node.host().ip().into()),
                    None => node.host().holds(address)?,
                };
                nodes.extend(attracts.then(|| node.name().to_owned()));
            }
            all.push(Owners {
                at_ms,
                address: address.to_string(),
                nodes,
                is_shared: hops.is_some(),
            });
        }
        Ok(all)
    }

    /// Starts the nodes that have exited unexpectedly, as systemd would. Returns their names.
    pub(crate) fn supervise(&mut self) -> Result<Vec<String>> {
        let mut started = Vec::new();
        for (node, is_down) in self.cluster.nodes.iter_mut().zip(&self.is_down) {
            if !is_down && !node.has_process() {
                node.sigkill()?;
                node.start()?;
                started.push(node.name().to_owned());
            }
        }
        Ok(started)
    }

    /// Removes what a node's kernel would lose in a reboot: the XDP program, its flows, and the floating addresses.
    pub(crate) async fn clear_kernel(&self, node: usize) -> Result<()> {
        let host = self.host(node);
        if self.deployment.mode == Mode::Kernel {
            empty(&host.bpf_dir()?)?;
        }
        for address in self.deployment.addresses() {
            host.ip_command(&format!("address flush to {address}")).await?;
        }
        Ok(())
    }

    /// Sets a node's time of day relative to the machine's. It takes effect within a second.
    pub(crate) fn set_clock(&self, node: usize, ahead_s: i64) -> Result<()> {
        write_clock(&self.host(node).dir()?, ahead_s)
    }

    /// Copies the logs of the nodes and of the router into `folder`.
    pub(crate) fn save_logs(&self, folder: &Path) -> Result<()> {
        fs::create_dir_all(folder)?;
        for node in &self.cluster.nodes {
            fs::copy(node.log_file(), folder.join(format!("{}.log", node.name())))?;
        }
        if self.bgp.is_some() {
            fs::copy(self.router.dir()?.join("bird.log"), folder.join("router.log"))?;
        }
        Ok(())
    }
}

/// Removes the contents of a directory, which may be a mount point.
pub(crate) fn empty(dir: &Path) -> Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        // The kernel keeps files of its own in a bpffs.
        if path.extension().is_some_and(|it| it == "debug") {
            continue;
        }
        let removed =
            if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        removed.with_context(|| format!("removing {}", path.display()))?;
    }
    Ok(())
}

/// Moves the client from the lab's networks to a link of its own behind the router.
async fn connect(router: &Host, client: &Host) -> Result<()> {
    let namespace = client.namespace().context("the lab has namespaces")?;
    client.ip_command("link delete eth0").await?;
    router
        .ip_command(&format!("link add clients type veth peer name eth0 netns {namespace}"))
        .await?;
    // Responses in mode `dr` come from the back network, with a source address of the front network.
    let settings = ["ipv4.ip_forward=1", "ipv4.conf.all.rp_filter=0", "ipv4.conf.eth2.rp_filter=0"];
    router.set_sysctls(&settings).await?;
    router.compute_checksums()?;
    client.compute_checksums()?;
    for words in ["link delete eth1", "address add 10.80.0.1/24 dev clients", "link set clients up"]
    {
        router.ip_command(words).await?;
    }
    for words in [
        "link delete eth1",
        "link delete eth2",
        "address add 10.80.0.2/24 dev eth0",
        "link set eth0 up",
    ] {
        client.ip_command(words).await?;
    }
    client.route("default", IpAddr::from([10, 80, 0, 1]))
}

/// Starts a member that is only on the back network, and is set up for its site's mode.
async fn start_member(lab: &Lab, deployment: Deployment, index: usize, last: u8) -> Result<Origin> {
    let (host, site) = (lab.host(MEMBERS[index], last)?, site_of(index));
    host.compute_checksums()?;
    host.ip_command("link delete eth0").await?;
    host.ip_command("link delete eth1").await?;
    if deployment.mode == Mode::Kernel {
        let gateway = deployment.nat_gateway(site);
        if gateway.is_none() {
            host.set_sysctls(&["ipv4.conf.all.arp_ignore=1", "ipv4.conf.all.arp_announce=2"])
                .await?;
            host.ip_command(&format!("address add {}/32 dev lo", deployment.address(site))).await?;
        }
        let gateway = gateway.unwrap_or(ipv4(Segment::Members, ROUTER));
        host.ip_command(&format!("route add default via {gateway}")).await?;
    }
    Origin::start_at(&host, ipv4(Segment::Members, last)).await
}

/// Clients that keep working when a node's clock jumps, which ends sessions and may invalidate its certificate.
async fn sign_in(cluster: &Cluster) -> Result<Vec<Client>> {
    let spec: TokenSpec = serde_json::from_value(json!({"role": "admin"}))?;
    let wait = WriteOptions::new().wait_applied();
    let token = cluster.client().create_token(&Draft::new("chaos", spec), &wait).await?.value;
    let clients = cluster.nodes.iter().map(|node| {
        let client = node.client(Trust::Insecure)?;
        client.set_bearer(Some(token.secret.clone()));
        Ok(client)
    });
    clients.collect()
}

/// The wrapper that gives a node its own time of day with libfaketime. The machine's clock is never changed.
fn own_clock(dir: &Path) -> Result<Vec<&'static str>> {
    write_clock(dir, 0)?;
    let library =
        format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
    fs::metadata(&library).with_context(|| format!("{library} (Debian package libfaketime)"))?;
    // A killed process leaves libfaketime's shared memory behind. `ip netns exec` has made a mount namespace, so this
    // /dev/shm is the node's own and ends with it.
    let script = format!(
        "mount -t tmpfs shm /dev/shm && exec env LD_PRELOAD={library} FAKETIME_TIMESTAMP_FILE='{}' \
         FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 \"$0\" \"$@\"",
        clock_file(dir).display()
    );
    Ok(vec!["sh", "-c", script.leak()])
}

fn clock_file(dir: &Path) -> PathBuf {
    dir.join("clock")
}

fn write_clock(dir: &Path, ahead_s: i64) -> Result<()> {
    let new = dir.join("clock.new");
    fs::write(&new, format!("{ahead_s:+}\n"))?;
    Ok(fs::rename(new, clock_file(dir))?)
}
