//! The state that the task, the routes and the status share, and the ledger's file.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError, Weak};
use std::{fs, io};

use ballast_api::base::blocking::off_runtime;
use ballast_api::context::app::App;
use ballast_model::notifier::NotifierStatus;

use crate::deliver::Backlog;
use crate::ledger::{Ledger, Version};

pub(crate) struct Shared {
    path: Option<PathBuf>,
    inner: Mutex<Inner>,
}

#[derive(Default)]
pub(crate) struct Inner {
    pub(crate) ledger: Ledger,
    /// Set while this node has an enabled notifier and is ready to send.
    pub(crate) candidate: Weak<App>,
    /// Empty unless this node is the sender.
    pub(crate) statuses: Vec<NotifierStatus>,
    /// This node's attempts, by notifier.
    pub(crate) attempts: BTreeMap<String, Attempts>,
    /// This node's emails that wait for some recipients, by notifier.
    pub(crate) backlogs: BTreeMap<String, Backlog>,
    saved: Version,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Attempts {
    pub(crate) sent_total: u64,
    pub(crate) failed_total: u64,
}

impl Inner {
    /// Leaves the sending to other nodes.
    pub(crate) fn withdraw(&mut self) {
        self.candidate = Weak::new();
        self.statuses.clear();
    }
}

impl Shared {
    pub(crate) fn new(path: Option<PathBuf>) -> Self {
        Self { path, inner: Mutex::default() }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the file. If it is missing or damaged, the ledger comes from other nodes, or problems are sent again.
    pub(crate) async fn load(&self) {
        let Some(path) = self.path.clone() else { return };
        let read = move || serde_json::from_slice::<Ledger>(&fs::read(path).ok()?).ok();
        if let Some(ledger) = off_runtime(read).await {
            let mut inner = self.lock();
            inner.saved = ledger.version.clone();
            inner.ledger.merge(ledger);
        }
    }

    /// Writes the file if the ledger has a new version, or removes it if the ledger was cleared.
    pub(crate) async fn save(&self) {
        let Some(path) = self.path.clone() else { return };
        let ledger = {
            let mut inner = self.lock();
            if inner.saved == inner.ledger.version {
                return;
            }
            inner.saved = inner.ledger.version.clone();
            inner.ledger.clone()
        };
        let write = move || -> io::Result<()> {
            if ledger.version == Version::default() {
                return fs::remove_file(path);
            }
            let temporary = path.with_extension("tmp");
            fs::write(&temporary, serde_json::to_vec(&ledger)?)?;
            fs::rename(temporary, path)
        };
        if let Err(error) = off_runtime(write).await {
            tracing::warn!(%error, "cannot record sent notifications; a restart may repeat them");
        }
    }
}
