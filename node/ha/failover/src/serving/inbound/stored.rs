//! Keeps unreachable listeners in the state directory. A new process has never seen them pass, so it would take their
//! failure for a firewall that shuts out the other nodes by design.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::{FALL_COUNT, Key, Server};
use crate::Inner;

const NAME: &str = "ha-unreachable.json";

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    key: Key,
    tested_by: String,
    listeners: Vec<SocketAddr>,
}

/// The file, and what was last written to it.
pub(super) struct File {
    path: PathBuf,
    entries: Vec<Entry>,
}

impl File {
    /// Restores the faults that the previous process knew. A file that cannot be read counts as empty.
    pub(super) fn load(inner: &Inner) -> Self {
        let path = inner.state_dir.join(NAME);
        let bytes = fs::read(&path).unwrap_or_default();
        let entries: Vec<Entry> = serde_json::from_slice(&bytes).unwrap_or_default();
        let inbound = &mut inner.serving().inbound;
        inbound.index = None;
        for Entry { key, tested_by, listeners } in &entries {
            let failures = listeners.iter().map(|it| (*it, Some(FALL_COUNT))).collect();
            let server = Server { failures, tested_by: tested_by.clone(), ..Server::default() };
            inbound.servers.insert(key.clone(), server);
        }
        Self { path, entries }
    }

    /// Writes the current faults if they have changed.
    pub(super) async fn update(&mut self, inner: &Inner) {
        let entry = |(key, server): (&Key, &Server)| {
            let listeners: Vec<_> = server.unreached().collect();
            (!listeners.is_empty()).then(|| Entry {
                key: key.clone(),
                tested_by: server.tested_by.clone(),
                listeners,
            })
        };
        let entries: Vec<_> = inner.serving().inbound.servers.iter().filter_map(entry).collect();
        if entries == self.entries {
            return;
        }
        let (path, bytes) = (self.path.clone(), serde_json::to_vec(&entries));
        self.entries = entries;
        let written = tokio::task::spawn_blocking(move || fs::write(path, bytes?)).await;
        if let Err(error) = written.unwrap_or_else(|error| Err(io::Error::other(error))) {
            tracing::warn!(%error, path = %self.path.display(), "cannot store the unreachable listeners");
        }
    }
}
