//! What a node knows of its machine: what somebody would ask for first who is to help.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::NodeView;

/// Most that is read of each file of the system, in bytes.
const FILE_MAX_BYTES: u64 = 256 * 1024;
/// Most that is told of metrics, in bytes.
const METRICS_MAX_BYTES: usize = 8 * 1024 * 1024;
/// The file with the node's metrics.
const METRICS: &str = "metrics.txt";
/// The file with the latest lines of the node's log.
pub(super) const LOG: &str = "log.txt";
/// What is read, and what it is called. None of it holds what was told to the node.
const FILES: &[(&str, &str)] = &[
    ("kernel.txt", "/proc/version"),
    ("limits.txt", "/proc/self/limits"),
    ("load.txt", "/proc/loadavg"),
    ("memory.txt", "/proc/meminfo"),
    ("network-counters.txt", "/proc/net/snmp"),
    ("network-devices.txt", "/proc/net/dev"),
    ("network-more-counters.txt", "/proc/net/netstat"),
    ("network-routes.txt", "/proc/net/route"),
    ("network-sockets.txt", "/proc/net/sockstat"),
    ("process.txt", "/proc/self/status"),
    ("system.txt", "/etc/os-release"),
    ("uptime.txt", "/proc/uptime"),
];

/// What a node says of itself and its machine, by file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct NodeFacts {
    pub(super) files: BTreeMap<String, String>,
}

/// What `node`, which runs here, knows.
pub(crate) async fn facts(node: Arc<dyn NodeView>) -> NodeFacts {
    // Without them the rest of the bundle is worth as much.
    tokio::task::spawn_blocking(move || gather(&*node)).await.unwrap_or_default()
}

fn gather(node: &dyn NodeView) -> NodeFacts {
    let mut metrics = node.metrics();
    metrics.truncate(metrics.floor_char_boundary(METRICS_MAX_BYTES));
    let told = [(METRICS.to_owned(), metrics), (LOG.to_owned(), node.recent_log())];
    let read = FILES.iter().map(|(name, path)| ((*name).to_owned(), read(path)));
    let files = read.chain(told).filter(|(_, text)| !text.is_empty());
    NodeFacts { files: files.collect() }
}

fn read(path: &str) -> String {
    let mut bytes = Vec::new();
    let file = File::open(path);
    match file.and_then(|file| file.take(FILE_MAX_BYTES).read_to_end(&mut bytes)) {
        Ok(_) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(error) => format!("cannot read {path}: {error}\n"),
    }
}
