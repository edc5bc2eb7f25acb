//! Connects the bans to the XDP program, the rate limiter and their file.

use std::path::Path;
use std::sync::Arc;

use ballast_clock::now_ms;
use ballast_filters::Services;
use ballast_l4_kernel::{ActiveBans, Defenses};
use ballast_model::Kind;
use ballast_policy::ClusterLimiter;
use ballast_raft_store::ClusterKey;
use ballast_security::SecurityStore;
use ballast_workers::Applied;
use tokio::sync::watch;

/// Gives the XDP program the bans, and takes its counts.
#[derive(Debug)]
pub(super) struct KernelDefenses(
    pub(super) Arc<SecurityStore>,
    pub(super) watch::Receiver<Applied>,
);

impl Defenses for KernelDefenses {
    fn version(&self) -> u64 {
        self.0.bans.version()
    }

    fn bans(&self) -> ActiveBans {
        self.0.bans.all()
    }

    fn unbound(&self) -> Vec<String> {
        let refused = &self.1.borrow().refused;
        refused
            .iter()
            .filter(|it| it.kind == Kind::VirtualServer)
            .map(|it| it.name.clone())
            .collect()
    }

    fn count(&self, uid: &str, attempts: [u64; 3]) {
        self.0.count_in_kernel(uid, attempts);
    }
}

/// Loads the saved bans, and has them replicated like a script's shared table.
pub(super) fn start(
    services: &Services,
    limiter: ClusterLimiter,
    keys: &ClusterKey,
    state_dir: &Path,
) {
    let (security, path) = (&services.security, state_dir.join("bans.json"));
    security.join(limiter, &keys.derive("browser-challenge")[..]);
    services.scripts.set_ban_table(security.bans.table());
    if let Err(error) = security.bans.load(path.clone(), now_ms()) {
        tracing::warn!(
            "cannot read {}, so only the other nodes' bans apply: {error}",
            path.display()
        );
    }
}
