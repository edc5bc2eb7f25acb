//! Collects a node's host details, metrics and recent log for the support bundle.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::node::NodeView;

/// Maximum number of bytes read from each system file.
const FILE_MAX_BYTES: u64 = 256 * 1024;
/// Maximum size of the metrics, in bytes.
const METRICS_MAX_BYTES: usize = 8 * 1024 * 1024;
/// The file with the node's metrics.
const METRICS: &str = "metrics.txt";
/// The file with the latest lines of the node's log.
pub(super) const LOG: &str = "log.txt";
/// The system files to include, as bundle name and source path. None contains the node's configuration or secrets.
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

/// One node's part of the bundle: contents by file name.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct NodeFacts {
    pub(super) files: BTreeMap<String, String>,
}

/// Collects the files of the local node.
pub(crate) async fn facts(node: Arc<dyn NodeView>) -> NodeFacts {
    // If this fails, the rest of the bundle is still useful.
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
