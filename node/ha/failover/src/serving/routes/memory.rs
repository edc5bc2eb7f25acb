//! Remembers across a restart that a default route has worked. A node that starts without it could otherwise not tell a
//! fault from a network that needs none.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use tokio::fs;

use crate::Inner;

/// How long after the start the route is still expected.
const LIFE: Duration = Duration::from_secs(600);

/// An empty file in the state directory, for one address family.
pub(super) struct Memory {
    path: PathBuf,
    exists: bool,
    /// Since when the route has been expected only because of the file.
    expected_at: Option<Instant>,
}

impl Memory {
    pub(super) async fn load(inner: &Inner, family: &str) -> Self {
        let path = inner.state_dir.join(format!("default-route-{family}"));
        let exists = fs::try_exists(&path).await.unwrap_or_default();
        Self { path, exists, expected_at: exists.then(Instant::now) }
    }

    /// Takes in whether the route has worked in this process. Returns whether it is expected although it has not. A client
    /// that connects without it shows that it was removed on purpose.
    pub(super) async fn update(&mut self, inner: &Inner, has_worked: bool) -> bool {
        let has_clients = || inner.view.accepted_totals().values().any(|it| *it > 0);
        self.expected_at.take_if(|at| has_worked || at.elapsed() >= LIFE || has_clients());
        let is_expected = self.expected_at.is_some();
        let should_exist = has_worked || is_expected;
        // After an error, such as a full disk, the next turn tries again.
        match (self.exists, should_exist) {
            (false, true) => self.exists = fs::write(&self.path, "").await.is_ok(),
            (true, false) => self.exists = fs::remove_file(&self.path).await.is_err(),
            _ => {}
        }
        is_expected
    }
}
