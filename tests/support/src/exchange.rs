//! Bytes that go both ways at once between clients and members that listen for TCP and UDP.
//!
//! ```text
//! TCP  client: count (8 bytes), so many bytes of the pattern, end
//!      member: "NAME CLIENT\n", as many bytes, then "good\n" or what was wrong with the client's, end
//! UDP  client: number (8 bytes), a piece of the pattern       member: "NAME CLIENT\n", the same datagram
//! ```
//!
//! Invariant: every byte is compared with the pattern, whose pieces differ wherever they begin: what is lost, doubled
//! or moved is noticed, also where every packet's checksum is right.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use serde::{Deserialize, Serialize};

use crate::lab::Host;
use crate::process::{self, Process};
use crate::programs;

mod client;
mod member;

pub use client::ask;
pub use member::serve;

/// Longest time for clients to end after their own limit.
const SLACK: Duration = Duration::from_secs(10);

/// The pattern's length: a prime, so that it fits no packet, window or page.
const PATTERN_BYTES: usize = 65_521;

static PATTERN: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let byte = |place: u32| {
        let mixed = place.wrapping_mul(0x9e37_79b1);
        ((mixed ^ (mixed >> 15)).wrapping_mul(0x85eb_ca6b) >> 24) as u8
    };
    (0..PATTERN_BYTES as u32).map(byte).collect()
});

/// The pattern from `offset` on, up to where it begins again, or `most` bytes of it.
fn pattern(offset: u64, most: u64) -> &'static [u8] {
    let rest = &PATTERN[(offset % PATTERN_BYTES as u64) as usize..];
    &rest[..rest.len().min(usize::try_from(most).unwrap_or(usize::MAX))]
}

/// What to ask.
#[derive(Clone, Debug, Args)]
pub struct ExchangeOptions {
    /// Where to.
    #[arg(long)]
    pub target: SocketAddr,
    /// Datagrams instead of connections.
    #[arg(long)]
    pub udp: bool,
    /// Connections, or sockets with datagrams, at once.
    #[arg(long, default_value_t = 4)]
    pub count: u16,
    /// Bytes each way over each connection; for UDP of each datagram.
    #[arg(long, default_value_t = 1_000_000)]
    pub bytes: u64,
    /// For UDP: datagrams of each socket.
    #[arg(long, default_value_t = 50)]
    pub datagrams: u64,
    /// For UDP: datagrams go on until this file is there, and count from then on.
    #[arg(long)]
    pub until_file: Option<PathBuf>,
    /// The first one's port; the others have the next ones. Absent: any.
    #[arg(long)]
    pub source_port: Option<u16>,
    /// Longest time for all of it, in ms.
    #[arg(long, default_value_t = 20_000)]
    pub limit_ms: u64,
}

impl ExchangeOptions {
    /// Four connections with a megabyte each way.
    pub fn tcp(target: SocketAddr) -> Self {
        Self {
            target,
            udp: false,
            count: 4,
            bytes: 1_000_000,
            datagrams: 50,
            until_file: None,
            source_port: None,
            limit_ms: 20_000,
        }
    }

    /// Four sockets with 50 datagrams that fit into a packet.
    pub fn udp(target: SocketAddr) -> Self {
        Self { udp: true, bytes: 1_200, ..Self::tcp(target) }
    }

    fn to_arguments(&self) -> Vec<String> {
        let mut arguments = vec![
            format!("--target={}", self.target),
            format!("--count={}", self.count),
            format!("--bytes={}", self.bytes),
            format!("--datagrams={}", self.datagrams),
            format!("--limit-ms={}", self.limit_ms),
        ];
        arguments.extend(self.udp.then(|| "--udp".to_owned()));
        arguments.extend(self.source_port.map(|port| format!("--source-port={port}")));
        arguments.extend(self.until_file.iter().map(|it| format!("--until-file={}", it.display())));
        arguments
    }
}

/// One connection, or one socket with datagrams, that had everything right.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Exchanged {
    /// Who answered.
    pub member: String,
    /// From where the client sent.
    pub client: SocketAddr,
    /// Whom the member saw.
    pub seen: SocketAddr,
}

/// What came of it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ExchangeReport {
    /// Every connection or socket.
    pub exchanged: Vec<Exchanged>,
    /// Datagrams that had to be sent again.
    pub resent: u64,
}

impl ExchangeReport {
    /// Who answered.
    pub fn members(&self) -> BTreeSet<&str> {
        self.exchanged.iter().map(|one| one.member.as_str()).collect()
    }

    /// Whom members saw.
    pub fn seen(&self) -> BTreeSet<IpAddr> {
        self.exchanged.iter().map(|one| one.seen.ip()).collect()
    }

    /// Whether members saw the clients themselves, ports included.
    pub fn is_transparent(&self) -> bool {
        self.exchanged.iter().all(|one| one.seen == one.client)
    }
}

/// Exchanges bytes from `host`.
///
/// # Errors
/// When a connection fails, something is lost for good or anything is not as it was sent.
pub async fn exchange(host: &Host, options: &ExchangeOptions) -> Result<ExchangeReport> {
    let mut command = host.command(programs::find("ballast-exchange")?);
    command.arg("ask").args(options.to_arguments());
    let limit = Duration::from_millis(options.limit_ms) + SLACK;
    let output = process::run(command, limit).await?;
    serde_json::from_slice(&output.stdout).context("the report of ballast-exchange")
}

/// A member that listens on a host; it ends when dropped.
#[derive(Debug)]
pub struct ExchangeMember {
    process: Process,
}

impl ExchangeMember {
    /// Listens at these addresses, all of which the host must hold, for TCP and UDP, and calls itself like its host.
    ///
    /// # Errors
    /// When it can't.
    pub async fn start(host: &Host, listen: &[SocketAddr]) -> Result<Self> {
        let mut command = host.command(programs::find("ballast-exchange")?);
        command.args(["serve", "--name", host.name()]);
        command.args(listen.iter().map(|address| format!("--listen={address}")));
        let log = host.dir()?.join("exchange.log");
        let process = Process::start_ready("ballast-exchange", command, &log).await?;
        Ok(Self { process })
    }

    /// Kills it at once.
    ///
    /// # Errors
    /// When it can't be waited for.
    pub fn kill(&mut self) -> Result<()> {
        self.process.kill()
    }
}

#[cfg(test)]
mod tests;
