//! Checks the root directories of static files, for the status and for plan warnings.
//!
//! Invariant: checks run on threads that nothing joins, so a stalled disk delays neither the API nor a shutdown.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use arc_swap::ArcSwap;
use ballast_filters::files::Directories;
use ballast_model::Config;
use ballast_model::status::UnavailableRoot;
use tokio::sync::oneshot;

/// The pause between checks of all roots.
pub(crate) const INTERVAL: Duration = Duration::from_secs(2);
/// How long a plan waits for the disk.
const PLAN_TIMEOUT: Duration = Duration::from_millis(500);

/// The result of the last check.
#[derive(Default)]
pub(crate) struct FileRoots(ArcSwap<Vec<UnavailableRoot>>);

impl FileRoots {
    pub(crate) fn unavailable(&self) -> Vec<UnavailableRoot> {
        Vec::clone(&self.0.load())
    }

    /// Checks `roots`, which are all that are configured.
    pub(crate) async fn refresh(&self, directories: &Arc<Directories>, roots: BTreeSet<String>) {
        let (sender, receiver) = oneshot::channel();
        start(directories, roots, move |unavailable| drop(sender.send(unavailable)));
        if let Ok(unavailable) = receiver.await {
            self.0.store(Arc::new(unavailable));
        }
    }
}

/// The roots in `config`. This visits every rule.
pub(crate) fn configured(config: &Config) -> BTreeSet<String> {
    config.file_roots().into_iter().map(|(_, _, root)| root.to_owned()).collect()
}

/// Checks `roots` now. Reports nothing if the disk does not respond in time.
pub(crate) fn check(
    directories: &Arc<Directories>,
    roots: BTreeSet<String>,
) -> Vec<UnavailableRoot> {
    let (sender, receiver) = mpsc::sync_channel(1);
    start(directories, roots, move |unavailable| drop(sender.send(unavailable)));
    receiver.recv_timeout(PLAN_TIMEOUT).unwrap_or_default()
}

fn start(
    directories: &Arc<Directories>,
    roots: BTreeSet<String>,
    done: impl FnOnce(Vec<UnavailableRoot>) + Send + 'static,
) {
    if roots.is_empty() {
        return done(Vec::new());
    }
    let directories = Arc::clone(directories);
    let check = move || {
        let unavailable = roots.into_iter().filter_map(|root| {
            directories.check(Path::new(&root)).map(|cause| UnavailableRoot::new(root, cause))
        });
        done(unavailable.collect());
    };
    if let Err(error) = std::thread::Builder::new().name("file-roots".to_owned()).spawn(check) {
        tracing::warn!(%error, "cannot start the check of static file roots");
    }
}
