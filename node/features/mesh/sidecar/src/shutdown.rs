//! How a sidecar leaves its pool and stops.
//!
//! Invariant: inbound traffic stops first, because the application needs its own calls to finish its requests.

use std::future::pending;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_model::mesh::WorkloadState;
use ballastd_process::signals::{SignalEvent, Signals};
use tokio::net::UnixListener;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::Sidecar;
use super::proxy::{Phase, Proxy};

/// In the state directory. Connecting asks the sidecar to leave its pool, and it closes the connection when it has.
const SOCKET: &str = "drain.sock";
/// How long a stopping sidecar waits for the cluster to take it out of its pool.
const DEREGISTRATION_LIMIT: Duration = Duration::from_secs(3);
/// How long callers then get to learn of that.
const PROPAGATION_TIME: Duration = Duration::from_secs(1);
/// How long they then get to finish with the connections that they already have.
const LAST_REQUESTS_TIME: Duration = Duration::from_millis(500);
/// How long the remaining connections get at the end. It is short, because the local ports are closed by then.
const CLOSING_TIME: Duration = Duration::from_millis(500);

/// Asks the sidecar that uses `state_dir` to leave its pool for good, and waits until it takes no more calls.
pub(crate) fn request_leave(state_dir: &Path) -> Result<()> {
    let stream = std::os::unix::net::UnixStream::connect(state_dir.join(SOCKET));
    let mut stream = stream.with_context(|| {
        format!(
            "cannot reach a sidecar with --state-dir {}; run this as the sidecar's user",
            state_dir.display()
        )
    })?;
    // A reset means that the sidecar has exited.
    let _reset = stream.read_to_end(&mut Vec::new());
    Ok(())
}

/// Returns when the sidecar has drained after a signal, or at a second signal.
pub(super) async fn run(
    sidecar: &Sidecar,
    proxy: &Proxy,
    phase: &watch::Sender<Phase>,
    signals: &mut Signals,
) {
    let mut next_stop = async || loop {
        match signals.next().await {
            SignalEvent::Stop(stop) => return stop,
            SignalEvent::ReopenLogs => proxy.reopen_log(),
            SignalEvent::Upgrade => {
                tracing::warn!("ignoring SIGUSR2: restart a sidecar to upgrade it");
            }
        }
    };
    // Cancel-safe: `drain` continues what `leave` has begun.
    let stop = tokio::select! {
        stop = next_stop() => stop,
        never = leave_on_request(sidecar, phase) => match never {},
    };
    tracing::info!(reason = stop.as_str(), "stopping");
    // Cancel-safe: what has not drained is cut afterward.
    tokio::select! {
        () = drain(sidecar, proxy, phase) => {}
        _ = next_stop() => tracing::warn!("received a second stop signal; closing the remaining connections"),
    }
}

async fn leave_on_request(
    sidecar: &Sidecar,
    phase: &watch::Sender<Phase>,
) -> std::convert::Infallible {
    let path = sidecar.arguments.state_dir.join(SOCKET);
    // This process holds the directory's lock, so the socket is left over.
    let _missing = std::fs::remove_file(&path);
    let serve = async || -> io::Result<()> {
        let listener = UnixListener::bind(&path)?;
        loop {
            let _waiting = listener.accept().await?;
            tracing::info!("leaving the pool on request");
            leave(sidecar, phase).await;
        }
    };
    if let Err(error) = serve().await {
        tracing::warn!(%error, path = %path.display(), "`ballastd sidecar-drain` cannot reach this sidecar");
    }
    pending().await
}

async fn leave(sidecar: &Sidecar, phase: &watch::Sender<Phase>) {
    let before = *phase.borrow();
    if before == Phase::Closed {
        return;
    }
    let was_healthy =
        before > Phase::Serving || sidecar.status.borrow().state == Some(WorkloadState::Healthy);
    phase.send_replace(before.max(Phase::Deregistering));
    let mut registered = sidecar.registered.subscribe();
    let deregistered = registered.wait_for(|state| !state.is_some_and(WorkloadState::is_running));
    let _late = timeout(DEREGISTRATION_LIMIT, deregistered).await.map(drop);
    if was_healthy && sidecar.arguments.app.is_some() {
        sleep(PROPAGATION_TIME).await;
        phase.send_replace(Phase::Refusing);
        sleep(LAST_REQUESTS_TIME).await;
    }
    phase.send_replace(Phase::Closed);
}

async fn drain(sidecar: &Sidecar, proxy: &Proxy, phase: &watch::Sender<Phase>) {
    let deadline = Instant::now() + Duration::from_secs(sidecar.arguments.drain_timeout_s.into());
    leave(sidecar, phase).await;
    while proxy.is_busy(sidecar) && Instant::now() < deadline {
        sleep(Duration::from_millis(50)).await;
    }
    let cut = proxy.drain(CLOSING_TIME).await;
    tracing::info!(cut, "drained");
}
