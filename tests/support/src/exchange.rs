//! A test protocol in which clients and members send data in both directions at once, over TCP or UDP.
//!
//! ```text
//! TCP  client: count (8 bytes), that many bytes of the pattern, FIN
//!      member: "NAME CLIENT\n", the same number of bytes, then "good\n" or the error in the client's data, FIN
//! UDP  client: number (8 bytes), a slice of the pattern       member: "NAME CLIENT\n", the same datagram
//! ```
//!
//! Invariant: every byte is compared with the pattern, which looks different at every offset. This detects lost,
//! duplicated and reordered data, even if every packet has a valid checksum.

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

/// Extra time for clients to exit after their own timeout.
const SLACK: Duration = Duration::from_secs(10);

/// The pattern's length. It is prime, so that it does not align with any packet, window or page size.
const PATTERN_BYTES: usize = 65_521;

static PATTERN: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let byte = |place: u32| {
        let mixed = place.wrapping_mul(0x9e37_79b1);
        ((mixed ^ (mixed >> 15)).wrapping_mul(0x85eb_ca6b) >> 24) as u8
    };
    (0..PATTERN_BYTES as u32).map(byte).collect()
});

/// The pattern from `offset` up to where it repeats, limited to `most` bytes.
fn pattern(offset: u64, most: u64) -> &'static [u8] {
    let rest = &PATTERN[(offset % PATTERN_BYTES as u64) as usize..];
    &rest[..rest.len().min(usize::try_from(most).unwrap_or(usize::MAX))]
}

/// The client's options.
#[derive(Clone, Debug, Args)]
pub struct ExchangeOptions {
    /// The address to connect to.
    #[arg(long)]
    pub target: SocketAddr,
    /// Use UDP instead of TCP.
    #[arg(long)]
    pub udp: bool,
    /// Number of concurrent connections or UDP sockets.
    #[arg(long, default_value_t = 4)]
    pub count: u16,
    /// Bytes per connection in each direction. For UDP, bytes per datagram.
    #[arg(long, default_value_t = 1_000_000)]
    pub bytes: u64,
    /// For UDP: number of datagrams per socket.
    #[arg(long, default_value_t = 50)]
    pub datagrams: u64,
    /// For UDP: keep sending until this file exists, and only then start counting datagrams.
    #[arg(long)]
    pub until_file: Option<PathBuf>,
    /// The first socket's source port. The others use the following ports. Default: any port.
    #[arg(long)]
    pub source_port: Option<u16>,
    /// Timeout for the whole exchange, in ms.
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

    /// Four sockets with 50 datagrams each, small enough not to be fragmented.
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

/// A connection or UDP socket whose exchange succeeded.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Exchanged {
    /// The name of the member that responded.
    pub member: String,
    /// The client's local address.
    pub client: SocketAddr,
    /// The client address that the member saw.
    pub seen: SocketAddr,
}

/// The result of an exchange.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ExchangeReport {
    /// Every connection or socket.
    pub exchanged: Vec<Exchanged>,
    /// Number of datagrams that had to be resent.
    pub resent: u64,
}

impl ExchangeReport {
    /// The names of the members that responded.
    pub fn members(&self) -> BTreeSet<&str> {
        self.exchanged.iter().map(|one| one.member.as_str()).collect()
    }

    /// The client addresses that the members saw.
    pub fn seen(&self) -> BTreeSet<IpAddr> {
        self.exchanged.iter().map(|one| one.seen.ip()).collect()
    }

    /// Whether the members saw the clients' own addresses and ports.
    pub fn is_transparent(&self) -> bool {
        self.exchanged.iter().all(|one| one.seen == one.client)
    }
}

/// Runs an exchange with `host` as the client.
///
/// # Errors
/// If a connection fails, or data is permanently lost or corrupted.
pub async fn exchange(host: &Host, options: &ExchangeOptions) -> Result<ExchangeReport> {
    let mut command = host.command(programs::find("ballast-exchange")?);
    command.arg("ask").args(options.to_arguments());
    let limit = Duration::from_millis(options.limit_ms) + SLACK;
    let output = process::run(command, limit).await?;
    serde_json::from_slice(&output.stdout).context("the report of ballast-exchange")
}

/// A member that listens on a host. It stops when dropped.
#[derive(Debug)]
pub struct ExchangeMember {
    process: Process,
}

impl ExchangeMember {
    /// Listens for TCP and UDP on these addresses, which must all belong to the host. The member uses the host's name.
    ///
    /// # Errors
    /// If the process cannot start or listen.
    pub async fn start(host: &Host, listen: &[SocketAddr]) -> Result<Self> {
        let mut command = host.command(programs::find("ballast-exchange")?);
        command.args(["serve", "--name", host.name()]);
        command.args(listen.iter().map(|address| format!("--listen={address}")));
        let log = host.dir()?.join("exchange.log");
        let process = Process::start_ready("ballast-exchange", command, &log).await?;
        Ok(Self { process })
    }

    /// Kills the process.
    ///
    /// # Errors
    /// If waiting for the process fails.
    pub fn kill(&mut self) -> Result<()> {
        self.process.kill()
    }
}

#[cfg(test)]
mod tests;
