//! What this node last knew of the cluster's network, kept where a command can read it while the node
//! runs, and while it does not.
//!
//! Invariant: nothing reads it but people's commands; the node itself goes by the replicated
//! configuration alone.

use std::fs;
use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ballast_model::{Config, Mode, Snapshot};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

const FILE: &str = "network.json";
/// Version of the file.
const VERSION: u32 = 1;
/// Most HTTP/3 listeners that are checked.
const HTTP3_LISTENER_MAX_COUNT: usize = 16;

/// Nodes and traffic groups as of one configuration.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Known {
    version: u32,
    /// The index of the last entry that was applied.
    index: u64,
    /// Of which nodes and traffic groups are there and nothing else: no secret is in it.
    pub(crate) config: Config,
    /// A virtual server whose packets the kernel is to forward; one that nobody else can serve, if there is any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kernel_server: Option<String>,
    /// Addresses of virtual servers in mode `nat` without SNAT, one for each address family.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) nat_addresses: Vec<IpAddr>,
    /// The first listeners of virtual servers with HTTP/3.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) http3_listeners: Vec<SocketAddr>,
}

/// Where it is.
pub(crate) fn path(state_dir: &Path) -> PathBuf {
    state_dir.join(FILE)
}

/// What was known last; none where the node has never run.
///
/// # Errors
/// When it can't be read, or another version wrote it.
pub(crate) fn read(state_dir: &Path) -> io::Result<Option<Known>> {
    let bytes = match fs::read(path(state_dir)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let known: Known = ballast_model::json::from_slice(&bytes)?;
    if known.version != VERSION {
        return Err(io::Error::other(format!("unsupported file version {}", known.version)));
    }
    Ok(Some(known))
}

/// Writes it whenever it has changed, until the node stops.
pub async fn keep(
    state_dir: PathBuf,
    mut snapshots: watch::Receiver<Arc<Snapshot>>,
    stop: CancellationToken,
) {
    let mut written = Known::default();
    loop {
        let known = of(&snapshots.borrow_and_update());
        if known.config != written.config
            || known.kernel_server != written.kernel_server
            || known.nat_addresses != written.nat_addresses
            || known.http3_listeners != written.http3_listeners
        {
            written = known.clone();
            let path = path(&state_dir);
            let write = tokio::task::spawn_blocking(move || write(&path, &known));
            if let Ok(Err(error)) = write.await {
                tracing::warn!(%error, "cannot write network.json for `ballastd check-network`");
            }
        }
        // Cancel-safe: both branches only wait.
        tokio::select! {
            () = stop.cancelled() => return,
            changed = snapshots.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

fn of(snapshot: &Snapshot) -> Known {
    let all = &snapshot.state.config;
    let config = Config {
        nodes: all.nodes.clone(),
        traffic_groups: all.traffic_groups.clone(),
        ..Config::default()
    };
    let servers = all.virtual_servers.iter();
    let servers =
        servers.filter(|server| server.spec.enabled && server.spec.mode.forwards_packets());
    let nat = all.virtual_servers.iter().filter(|it| {
        it.spec.enabled
            && it.spec.mode == Mode::Nat
            && it.spec.packet_settings().source_addresses.is_empty()
    });
    let mut nat_addresses: Vec<_> = nat.flat_map(|it| it.spec.addresses.iter().copied()).collect();
    nat_addresses.sort_unstable();
    nat_addresses.dedup_by_key(|address| address.is_ipv4());
    let kernel_server = servers.min_by_key(|server| server.spec.is_listened_for());
    let kernel_server = kernel_server.map(|server| server.name.clone());
    let http3 = all.virtual_servers.iter().filter(|it| it.spec.enabled && it.spec.has_http3());
    let http3_listeners =
        http3.flat_map(|it| it.spec.listeners()).take(HTTP3_LISTENER_MAX_COUNT).collect();
    Known {
        version: VERSION,
        index: snapshot.index,
        config,
        kernel_server,
        nat_addresses,
        http3_listeners,
    }
}

/// Replaces the file, whole or not at all. Blocks.
fn write(path: &Path, known: &Known) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = fs::File::create(&new)?;
    file.write_all(&serde_json::to_vec(known)?)?;
    file.sync_all()?;
    fs::rename(&new, path)
}
