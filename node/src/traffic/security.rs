//! Keeps the bans and the security statistics up to date.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ballast_clock::now_ms;
use ballast_filters::Services;
use ballast_l4_kernel::{ActiveBans, Defenses};
use ballast_model::Kind;
use ballast_raft_store::ClusterKey;
use ballast_script::Limiter;
use ballast_security::SecurityStore;
use ballast_workers::Applied;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// How soon a new ban takes effect, and how soon the very first one does.
const INTERVAL: Duration = Duration::from_millis(100);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// How often statistics are sampled and automatic bans are saved.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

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
pub(super) fn start(services: &Services, limiter: Limiter, keys: &ClusterKey, state_dir: &Path) {
    let (security, path) = (&services.security, state_dir.join("bans.json"));
    security.join(limiter, &keys.derive_lasting("browser-challenge")[..]);
    services.scripts.set_ban_table(security.bans.table());
    if let Err(error) = security.bans.load(path.clone(), now_ms()) {
        tracing::warn!(
            "cannot read {}, so only the other nodes' bans apply: {error}",
            path.display()
        );
    }
}

/// Runs until `stop`.
pub(crate) async fn maintain(security: Arc<SecurityStore>, stop: CancellationToken) {
    let (mut sampled_at, mut is_failing) = (Instant::now(), false);
    while !stop.is_cancelled() {
        let interval = if security.bans.is_used() { INTERVAL } else { IDLE_INTERVAL };
        stop.run_until_cancelled(tokio::time::sleep(interval)).await;
        security.bans.refresh(now_ms());
        if sampled_at.elapsed() < SAMPLE_INTERVAL && !stop.is_cancelled() {
            continue;
        }
        sampled_at = Instant::now();
        security.sample(now_ms());
        let bans = Arc::clone(&security.bans);
        if bans.is_used()
            && let Ok(saved) = tokio::task::spawn_blocking(move || bans.save(now_ms())).await
        {
            if let (Err(error), false) = (&saved, is_failing) {
                tracing::warn!("cannot save the bans: {error}");
            }
            is_failing = saved.is_err();
        }
    }
}
