//! A BGP router on a host of the lab: BIRD or FRR, with BFD, which puts ECMP routes into its kernel.

use std::fmt::Write as _;
use std::fs;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use super::frr::daemon;
use crate::lab::Host;
use crate::process::{self, Process};
use crate::wait::wait_for;

const LIMIT: Duration = Duration::from_secs(60);

/// The routing software.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Software {
    /// BIRD 2.
    Bird,
    /// FRR's zebra, bgpd and bfdd.
    Frr,
}

/// A router that waits for its neighbors to connect. BFD uses three intervals of 100 ms unless they ask for more.
#[derive(Debug)]
pub struct Router {
    host: Host,
    software: Software,
    /// Prints every change of the kernel's routes.
    monitor: Process,
    _daemons: Vec<Process>,
}

impl Router {
    /// The router's AS number.
    pub const ASN: u32 = 65_000;
    /// The TCP MD5 password of all sessions.
    pub const PASSWORD: &str = "lab-md5-secret";

    /// Starts a router whose `neighbors` are in the AS `neighbor_asn`.
    ///
    /// # Errors
    /// When the software is not installed.
    pub async fn start(
        host: &Host,
        software: Software,
        neighbors: &[IpAddr],
        neighbor_asn: u32,
    ) -> Result<Self> {
        let settings = [
            "ipv4.ip_forward=1",
            "ipv6.conf.all.forwarding=1",
            "ipv4.fib_multipath_hash_policy=1",
            "ipv6.fib_multipath_hash_policy=1",
        ];
        host.set_sysctls(&settings).await?;
        let mut monitor = host.command("ip");
        monitor.args(["-oneline", "monitor", "route"]);
        let monitor = Process::start("route monitor", monitor, &host.dir()?.join("routes.log"))?;
        let daemons = match software {
            Software::Bird => vec![start_bird(host, neighbors, neighbor_asn)?],
            Software::Frr => start_frr(host, neighbors, neighbor_asn).await?,
        };
        Ok(Self { host: host.clone(), software, monitor, _daemons: daemons })
    }

    /// Has `client` send its packets for `addresses` to this router.
    ///
    /// # Errors
    /// When a command fails.
    pub async fn serve(&self, client: &Host, addresses: &[IpAddr]) -> Result<()> {
        // The lab has one segment, on which a redirect would lead around the router.
        let settings = [
            "ipv4.conf.all.accept_redirects=0",
            "ipv4.conf.eth0.accept_redirects=0",
            "ipv6.conf.eth0.accept_redirects=0",
        ];
        client.set_sysctls(&settings).await?;
        let ipv6 = self.host.ipv6().context("the lab has IPv6")?;
        addresses.iter().try_for_each(|it| {
            client.route(
                &it.to_string(),
                if it.is_ipv4() { self.host.ip().into() } else { ipv6.into() },
            )
        })
    }

    /// The kernel's next hops for the host route to `address`, sorted.
    ///
    /// # Errors
    /// When `ip` fails.
    pub async fn next_hops(&self, address: IpAddr) -> Result<Vec<IpAddr>> {
        let family = if address.is_ipv4() { "-4" } else { "-6" };
        let routes: Vec<Value> = serde_json::from_str(
            &self.host.ip_command(&format!("{family} -json route show {address}")).await?,
        )?;
        let hops = routes
            .iter()
            .flat_map(|route| route["nexthops"].as_array().into_iter().flatten().chain([route]));
        let mut hops: Vec<_> =
            hops.filter_map(|hop| hop["gateway"].as_str()?.parse().ok()).collect();
        hops.sort();
        Ok(hops)
    }

    /// Waits until the next hops for `address` are `expected`.
    ///
    /// # Errors
    /// What they are instead.
    pub async fn wait_for_next_hops(&self, address: IpAddr, expected: &[IpAddr]) -> Result<()> {
        let mut last = Vec::new();
        let waited = wait_for("the router's next hops", LIMIT, async || {
            self.next_hops(address).await.is_ok_and(|hops| {
                last = hops;
                last == expected
            })
        })
        .await;
        waited.with_context(|| format!("{address} is routed to {last:?}, not {expected:?}"))
    }

    /// How often the kernel's route to `address` has changed.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub fn change_count(&self, address: IpAddr) -> Result<usize> {
        let (log, address) = (fs::read_to_string(self.monitor.log())?, address.to_string());
        Ok(log.lines().filter(|line| line.split(' ').take(2).any(|word| word == address)).count())
    }

    /// The routes for `address` with their attributes, as the software shows them.
    ///
    /// # Errors
    /// When it does not respond.
    pub async fn describe(&self, address: IpAddr) -> Result<String> {
        let mut command =
            self.host.command(if self.software == Software::Bird { "birdc" } else { "vtysh" });
        let (dir, family) = (self.host.dir()?, if address.is_ipv4() { "ipv4" } else { "ipv6" });
        match self.software {
            Software::Bird => command
                .arg("-s")
                .arg(dir.join("bird.ctl"))
                .arg(format!("show route all for {address}")),
            Software::Frr => command
                .arg("--vty_socket")
                .arg(dir.join("frr"))
                .arg("-c")
                .arg(format!("show bgp {family} unicast {address}")),
        };
        Ok(String::from_utf8(process::run(command, LIMIT).await?.stdout)?)
    }
}

fn start_bird(host: &Host, neighbors: &[IpAddr], neighbor_asn: u32) -> Result<Process> {
    let (dir, asn, password) = (host.dir()?, Router::ASN, Router::PASSWORD);
    let mut text = format!(
        "router id {};\nlog stderr all;\nprotocol device {{}}\n\
         protocol kernel {{ ipv4 {{ export all; }}; merge paths on; }}\n\
         protocol kernel {{ ipv6 {{ export all; }}; merge paths on; }}\n\
         protocol bfd {{ interface \"*\" {{ interval 100 ms; multiplier 3; }}; }}\n",
        host.ip()
    );
    for neighbor in neighbors {
        let family = if neighbor.is_ipv4() { "ipv4" } else { "ipv6" };
        writeln!(
            text,
            "protocol bgp {{ local as {asn}; neighbor {neighbor} as {neighbor_asn}; direct; passive; bfd on; ttl security on; \
             password \"{password}\"; error wait time 1,2; {family} {{ import all; export all; }}; }}"
        )?;
    }
    fs::write(dir.join("bird.conf"), text)?;
    let mut command = host.command("/usr/sbin/bird");
    command.arg("-f").arg("-c").arg(dir.join("bird.conf")).arg("-s").arg(dir.join("bird.ctl"));
    anyhow::ensure!(fs::exists("/usr/sbin/bird")?, "bird is missing (Debian package bird2)");
    Process::start("bird", command, &dir.join("bird.log"))
}

async fn start_frr(host: &Host, neighbors: &[IpAddr], neighbor_asn: u32) -> Result<Vec<Process>> {
    let (dir, asn, password) = (host.dir()?.join("frr"), Router::ASN, Router::PASSWORD);
    let mut text =
        format!("router bgp {asn}\n bgp router-id {}\n no bgp ebgp-requires-policy\n", host.ip());
    for neighbor in neighbors {
        for setting in [
            &format!("remote-as {neighbor_asn}"),
            "passive",
            &format!("password {password}"),
            "ttl-security hops 1",
            "bfd profile fast",
        ] {
            writeln!(text, " neighbor {neighbor} {setting}")?;
        }
    }
    text += " address-family ipv6 unicast\n";
    neighbors
        .iter()
        .filter(|it| it.is_ipv6())
        .try_for_each(|it| writeln!(text, "  neighbor {it} activate"))?;
    fs::create_dir_all(&dir)?;
    fs::write(dir.join("bgpd.conf"), text)?;
    fs::write(dir.join("zebra.conf"), "no zebra nexthop kernel enable\n")?;
    fs::write(
        dir.join("bfdd.conf"),
        "bfd\n profile fast\n  transmit-interval 100\n  receive-interval 100\n",
    )?;
    let mut chown = host.command("chown");
    chown.args(["-R", "frr:frr"]).arg(&dir);
    process::run(chown, LIMIT).await.context("the user frr (Debian package frr)")?;
    let mut daemons = Vec::new();
    for name in ["zebra", "bfdd", "bgpd"] {
        daemons.push(daemon(host, &dir, name)?);
        wait_for("FRR to start", LIMIT, async || dir.join(format!("{name}.vty")).exists()).await?;
    }
    Ok(daemons)
}
