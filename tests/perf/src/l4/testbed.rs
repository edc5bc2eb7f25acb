//! The testbed: one member behind three load balancers (a Ballast node, nftables and HAProxy). Each has its own host
//! and its own client. The member's responses return through the load balancer that the client used.

use std::net::SocketAddrV4;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_model::NodeRole;
use ballast_model::security::BanRequest;
use ballast_model::status::{KernelDriver, ServedBy};
use ballast_test_support::{Cluster, Host, Lab, NodeOptions, Process, process, wait_for};
use serde_json::json;

use super::{LOAD_CPU, NODE_CPU};
use crate::driver::replay::{self, DEVICE};
use crate::l7::start_nginx;

/// The subjects: a direct connection, the node, and the two other load balancers.
pub(super) const DIRECT: &str = "direct";
pub(super) const BALLAST: &str = "ballast";
pub(super) const NFTABLES: &str = "nftables";
pub(super) const HAPROXY: &str = "haproxy";
pub(super) const PEERS: [&str; 2] = [NFTABLES, HAPROXY];

/// The port that all subjects listen on.
const PORT: u16 = 80;
/// The node's ports with a deny list, with automatic SYN cookies, and with direct server return.
const GUARDED_PORT: u16 = 81;
const FLOODED_PORT: u16 = 82;
const DR_PORT: u16 = 83;

/// Denied clients (RFC 5737), and the first source address of the per-packet benchmark (RFC 2544).
const DENIED: &str = "198.51.100.0/24";
const DENIED_CLIENT: &str = "198.51.100.7";
const CLIENTS: &str = "198.19.0.1";
/// The source network of the SYN flood.
const FLOODERS: &str = "198.18.0.0/15";

const LIMIT: Duration = Duration::from_secs(20);

/// A path to the member that is being measured.
pub(super) struct Subject {
    pub(super) name: &'static str,
    /// The address that clients connect to.
    pub(super) address: SocketAddrV4,
    pub(super) client: Host,
    /// The subject's process, if it runs on a different CPU than the load.
    pub(super) pid: Option<u32>,
}

pub(super) struct Testbed {
    pub(super) subjects: Vec<Subject>,
    /// The host of the node.
    pub(super) node: Host,
    /// The nftables host.
    pub(super) nftables: Host,
    /// The HAProxy host, and the process on it that serves replayed connections.
    pub(super) haproxy: (Host, Process),
    /// The target of the flood, and the host that sends it.
    pub(super) flooded: SocketAddrV4,
    pub(super) attacker: Host,
    cluster: Cluster,
    _processes: [Process; 2],
    // Declared last, so that the processes in it are dropped first.
    _lab: Lab,
}

impl Testbed {
    pub(super) async fn start() -> Result<Self> {
        let lab = Lab::namespaces()?;
        let member = host(&lab, "member", 21).await?;
        let answer = "server { listen 80 backlog=4096; location / { return 200 \"well\\n\"; } }";
        let nginx = start_nginx(&member, LOAD_CPU, answer)?;
        let (cluster, pid) = ballast(&lab, &member).await?;
        let nftables = nftables(&lab, &member).await?;
        let haproxy = host(&lab, HAPROXY, 42).await?;
        add_replay_device(&haproxy).await?;
        let ends = [&haproxy, &member].map(|host| SocketAddrV4::new(host.ip(), PORT));
        let proxy = start_haproxy(&haproxy, LOAD_CPU, ends)?;
        // With batch scheduling, HAProxy waits until the driver has written a whole batch, as it would with a NIC.
        let batched = [LOAD_CPU, &["chrt", "--batch", "0"]].concat();
        let replayed = start_haproxy(&haproxy, &batched, [replay::TARGET, replay::MEMBER])?;
        let node = cluster.nodes[0].host().clone();
        let mut subjects = Vec::new();
        for (name, ip, pid, last) in [
            (DIRECT, member.ip(), None, 31),
            (BALLAST, node.ip(), Some(pid), 32),
            (NFTABLES, nftables.ip(), None, 33),
            (HAPROXY, haproxy.ip(), None, 34),
        ] {
            let client = host(&lab, &format!("client-{name}"), last).await?;
            if [BALLAST, NFTABLES].contains(&name) {
                member.route(&client.ip().to_string(), ip.into())?;
            }
            subjects.push(Subject { name, address: SocketAddrV4::new(ip, PORT), client, pid });
        }
        member.route(FLOODERS, node.ip().into())?;
        let flooded = SocketAddrV4::new(node.ip(), FLOODED_PORT);
        let attacker = lab.host("attacker", 35)?;
        let processes = [nginx, proxy];
        let testbed = Self {
            subjects,
            node,
            nftables,
            haproxy: (haproxy, replayed),
            flooded,
            attacker,
            cluster,
            _processes: processes,
            _lab: lab,
        };
        for subject in &testbed.subjects {
            wait_for_response(subject).await.context(subject.name)?;
        }
        Ok(testbed)
    }

    pub(super) fn subject(&self, name: &str) -> Result<&Subject> {
        let mut subjects = self.subjects.iter();
        subjects.find(|subject| subject.name == name).with_context(|| format!("no {name}"))
    }

    /// The arguments that describe the node to the per-packet driver.
    pub(super) fn packets(&self) -> [String; 6] {
        self.driver_arguments(CLIENTS, GUARDED_PORT, DENIED_CLIENT)
    }

    fn driver_arguments(&self, clients: &str, guarded_port: u16, denied: &str) -> [String; 6] {
        let ip = self.node.ip();
        [
            format!("--target={ip}:{PORT}"),
            format!("--direct={ip}:{DR_PORT}"),
            format!("--guarded={ip}:{guarded_port}"),
            format!("--stranger={}:{PORT}", self.attacker.ip()),
            format!("--client={clients}"),
            format!("--denied={denied}"),
        ]
    }

    /// Bans 1,000 addresses from the plain virtual server. Returns the arguments for the per-packet driver, with the last
    /// of them as the denied client.
    pub(super) async fn ban(&self) -> Result<[String; 6]> {
        let mut address = String::new();
        for number in 0..1_000 {
            // They share a /16 network with the other clients, so that lookups go deep into the trie.
            address = format!("198.19.{}.{}", number % 250, 100 + number / 250 * 40);
            let network = address.parse().map_err(anyhow::Error::msg)?;
            self.cluster.client().ban("plain", &BanRequest::new(network, 3_600)).await?;
        }
        Ok(self.driver_arguments("198.19.1.1", PORT, &address))
    }

    /// Whether SYN cookies are active on the flooded virtual server.
    pub(super) async fn uses_syn_cookies(&self) -> bool {
        let status = self.cluster.client().node_status().await;
        let kernel = status.ok().and_then(|status| status.kernel);
        let servers = kernel.map(|kernel| kernel.virtual_servers).unwrap_or_default();
        servers.iter().any(|server| server.name == "flooded" && server.cookies)
    }
}

/// Creates a host that computes checksums in software and reuses ports quickly.
async fn host(lab: &Lab, name: &str, last: u8) -> Result<Host> {
    let host = lab.host(name, last)?;
    host.compute_checksums()?;
    let settings = ["net.ipv4.tcp_tw_reuse=1", "net.ipv4.ip_local_port_range=1024 65535"];
    run(&host, "sysctl", &["-q", "-w", settings[0], settings[1]]).await?;
    Ok(host)
}

async fn run(host: &Host, program: &str, arguments: &[&str]) -> Result<()> {
    let mut command = host.command(program);
    command.args(arguments);
    process::run(command, LIMIT).await?;
    Ok(())
}

/// Adds the TAP device for replayed connections, with their virtual address and member. It carries no other traffic.
async fn add_replay_device(host: &Host) -> Result<()> {
    let (target, member) = (replay::TARGET.ip(), replay::MEMBER.ip());
    for line in [
        format!("tuntap add {DEVICE} mode tap"),
        format!("link set {DEVICE} addrgenmode none"),
        format!("link set {DEVICE} up"),
        format!("address add {target}/24 dev {DEVICE}"),
        format!("neighbour add {member} lladdr 02:02:02:02:02:02 nud permanent dev {DEVICE}"),
        format!("route add {}/24 via {member}", replay::CLIENTS),
    ] {
        host.ip_command(&line).await?;
    }
    // XDP bypasses the device's qdisc, so make the network stack do the same.
    run(host, "tc", &["qdisc", "replace", "dev", DEVICE, "root", "noqueue"]).await
}

/// Starts a one-node cluster whose kernel forwards to the member. Also returns the node's PID.
async fn ballast(lab: &Lab, member: &Host) -> Result<(Cluster, u32)> {
    let options = NodeOptions {
        kernel: Some(KernelDriver::Native),
        wrapper: NODE_CPU.to_vec(),
        ..NodeOptions::new(NodeRole::Traffic)
    };
    let cluster = Cluster::form(lab, &[(BALLAST, options)], |_| ()).await?;
    let node = cluster.nodes[0].host().ip();
    add_replay_device(cluster.nodes[0].host()).await?;
    let server = |name: &str, port: u16, packets: serde_json::Value| {
        json!({"name": name, "spec": {
            "mode": "nat", "protocol": "tcp", "addresses": [node], "ports": [port],
            "pool": "member", "packets": packets}})
    };
    let declaration = json!({
        "regions": [{"name": "denied", "spec": {"cidrs": [DENIED]}}],
        "pools": [{"name": "member", "spec": {
            "members": [{"name": "member", "address": member.ip(), "port": PORT}]}},
            {"name": "replayed", "spec": {"members": [
                {"name": "member", "address": replay::MEMBER.ip(), "port": replay::MEMBER.port()}]}}],
        "virtual_servers": [
            // No SYN cookies: the other load balancers do not use them, and the per-packet benchmark leaves thousands
            // of connections half-open.
            server("plain", PORT, json!({"syn_cookies": "never"})),
            server("guarded", GUARDED_PORT,
                json!({"syn_cookies": "never", "deny_regions": ["denied"]})),
            server("flooded", FLOODED_PORT, json!({"syn_cookies": "auto"})),
            {"name": "dr", "spec": {
                "mode": "dr", "protocol": "tcp", "addresses": [node], "ports": [DR_PORT],
                "pool": "member", "translate_port": false, "packets": {"syn_cookies": "never"}}},
            {"name": "replayed", "spec": {
                "mode": "nat", "protocol": "tcp", "addresses": [replay::TARGET.ip()],
                "ports": [replay::TARGET.port()], "pool": "replayed", "packets": {"syn_cookies": "never"}}},
        ],
    });
    cluster.apply(&declaration).await?;
    let mut last = None;
    let waited = wait_for("the node's kernel to serve", LIMIT, async || {
        let status = cluster.client().node_status().await;
        last = status.ok().and_then(|status| status.kernel);
        let servers = last.iter().flat_map(|kernel| &kernel.virtual_servers);
        servers.filter(|server| server.served_by == ServedBy::Kernel).count() == 5
    });
    waited.await.with_context(|| format!("{last:?}"))?;
    let pid = cluster.nodes[0].pid().context("the node runs")?;
    Ok((cluster, pid))
}

/// Creates a host that forwards connections to the member with nftables DNAT.
async fn nftables(lab: &Lab, member: &Host) -> Result<Host> {
    let host = host(lab, NFTABLES, 41).await?;
    // The clients and the member are on the same network, so disable ICMP redirects.
    let (all, own) = ("net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0");
    run(&host, "sysctl", &["-q", "-w", "net.ipv4.ip_forward=1", all, own]).await?;
    add_replay_device(&host).await?;
    // A real NIC would already have verified the checksums.
    let redirects = format!("net.ipv4.conf.{DEVICE}.send_redirects=0");
    run(&host, "sysctl", &["-q", "-w", &redirects, "net.netfilter.nf_conntrack_checksum=0"])
        .await?;
    let rules = format!(
        "add table ip balancer\n\
         add chain ip balancer prerouting {{ type nat hook prerouting priority dstnat; }}\n\
         add rule ip balancer prerouting ip daddr {} tcp dport {PORT} dnat to {}:{PORT}\n\
         add rule ip balancer prerouting ip daddr {} tcp dport {} dnat to {}\n",
        host.ip(),
        member.ip(),
        replay::TARGET.ip(),
        replay::TARGET.port(),
        replay::MEMBER
    );
    let file = host.dir()?.join("rules.nft");
    std::fs::write(&file, rules)?;
    let file = file.to_str().context("a path of the lab is UTF-8")?;
    run(&host, "nft", &["-f", file]).await.context("nft (Debian package nftables)")?;
    Ok(host)
}

/// HAProxy in front of the member, in mode tcp with one thread.
fn start_haproxy(
    host: &Host,
    wrapper: &[&str],
    [own, member]: [SocketAddrV4; 2],
) -> Result<Process> {
    let text = format!(
        "global\n  nbthread 1\n  maxconn 8192\ndefaults\n  mode tcp\n  timeout connect 5s\n  \
         timeout client 60s\n  timeout server 60s\nlisten tcp\n  bind {own}\n  \
         server member {member}\n"
    );
    let config = host.dir()?.join(format!("haproxy-{}.cfg", own.ip()));
    std::fs::write(&config, text)?;
    let mut command = host.command_with(wrapper, "haproxy");
    command.arg("-db").arg("-f").arg(&config);
    let process = Process::start("haproxy", command, &config.with_extension("log"));
    process.context("haproxy (Debian package haproxy)")
}

/// Waits until a subject's client gets a response from the member.
async fn wait_for_response(subject: &Subject) -> Result<()> {
    let url = format!("http://{}/", subject.address);
    let mut said = String::new();
    let waited = wait_for("an answer", LIMIT, async || {
        let mut curl = subject.client.command("curl");
        curl.args(["--silent", "--max-time", "2", &url]);
        let output = process::try_run(curl, LIMIT).await;
        said =
            output.map(|it| String::from_utf8_lossy(&it.stdout).into_owned()).unwrap_or_default();
        said == "well\n"
    });
    waited.await.with_context(|| format!("{url} says {said:?}"))
}
