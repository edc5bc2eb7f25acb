//! Tasks in the background that one owner stops together.
//!
//! Invariant: no task outlives its group, and none fails silently.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Tasks that are stopped together. Dropping it aborts those that still run.
#[derive(Default)]
pub struct TaskGroup {
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

impl TaskGroup {
    /// Starts a task that goes on until the token is cancelled that it is given. A panic is logged at once, and so is
    /// an end before that. `name` identifies the task in those log lines.
    pub fn spawn<F>(&mut self, name: &'static str, task: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (task, stop) = (task(self.stop.clone()), self.stop.clone());
        self.tasks.spawn(async move {
            if ran(name, task).await && !stop.is_cancelled() {
                tracing::error!("background task {name:?} exited unexpectedly; restart ballastd");
            }
        });
    }

    /// Starts a task that may have done its work before the token is cancelled. A panic is logged at once.
    pub fn spawn_finite<F>(&mut self, name: &'static str, task: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let task = task(self.stop.clone());
        self.tasks.spawn(async move {
            let _panicked = ran(name, task).await;
        });
    }

    /// The token that ends the tasks.
    pub fn stop_token(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Tells all tasks to end, and does not wait for them.
    pub fn cancel(&self) {
        self.stop.cancel();
    }

    /// Ends all tasks; returns when they have ended.
    pub async fn stop(mut self) {
        self.stop.cancel();
        // Panics were logged where they happened.
        while self.tasks.join_next().await.is_some() {}
    }
}

/// Runs a task; whether it ended without a panic.
async fn ran(name: &str, task: impl Future<Output = ()>) -> bool {
    // Nobody sees what the task had in hand afterwards.
    let ended = AssertUnwindSafe(task).catch_unwind().await;
    if ended.is_err() {
        tracing::error!("background task {name:?} panicked; restart ballastd");
    }
    ended.is_ok()
}

#[cfg(test)]
mod tests;
