//! How a sidecar leaves its pool and stops.
//!
//! Invariant: inbound traffic stops first, because the application needs its own calls to finish its requests.

use std::future::pending;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_model::mesh::WorkloadState;
use ballast_upgrade::Channel;
use ballastd_process::signals::{SignalEvent, Signals};
use tokio::io::AsyncWriteExt;
use tokio::net::UnixListener;
use tokio::time::{Instant, sleep, timeout};

use super::old_processes::Activity;
use super::proxy::{Phase, Proxy};
use super::{Exclusive, Sidecar, upgrade};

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
/// Returns the pools in which it was the last workload.
pub(crate) fn request_leave(state_dir: &Path) -> Result<String> {
    let stream = std::os::unix::net::UnixStream::connect(state_dir.join(SOCKET));
    let mut stream = stream.with_context(|| {
        format!(
            "cannot reach a sidecar with --state-dir {}; run this as the sidecar's user",
            state_dir.display()
        )
    })?;
    // A reset means that the sidecar has exited.
    let mut pools = String::new();
    let _reset = stream.read_to_string(&mut pools);
    Ok(pools)
}

/// Handles signals. Returns the channel to a new process that has taken over, or none when the sidecar has stopped.
pub(super) async fn run(
    sidecar: &Sidecar,
    proxy: &Proxy,
    exclusive: &Exclusive,
    signals: &mut Signals,
) -> Option<Channel> {
    let handle_signals = async {
        loop {
            match signals.next().await {
                SignalEvent::Stop(stop) => {
                    tracing::info!(reason = stop.as_str(), "stopping");
                    return None;
                }
                SignalEvent::ReopenLogs => proxy.reopen_log(),
                SignalEvent::Upgrade => {
                    if let Some(successor) = upgrade::run(sidecar, proxy, exclusive, signals).await
                    {
                        return Some(successor);
                    }
                }
            }
        }
    };
    // Cancel-safe: `drain`, or the new process, continues what `leave` has begun.
    let successor = tokio::select! {
        successor = handle_signals => successor,
        never = leave_on_request(sidecar) => match never {},
    };
    if successor.is_none() {
        // Cancel-safe: what has not drained is cut afterward.
        tokio::select! {
            () = drain(sidecar, proxy) => {}
            () = next_stop(signals, proxy) => tracing::warn!("received a second stop signal; closing the remaining connections"),
        }
    }
    successor
}

/// Waits for a stop signal, in a process that is already draining.
pub(super) async fn next_stop(signals: &mut Signals, proxy: &Proxy) {
    loop {
        match signals.next().await {
            SignalEvent::Stop(_) => return,
            SignalEvent::ReopenLogs => proxy.reopen_log(),
            SignalEvent::Upgrade => tracing::warn!("ignoring SIGUSR2: this process is draining"),
        }
    }
}

async fn leave_on_request(sidecar: &Sidecar) -> std::convert::Infallible {
    let path = sidecar.arguments.state_dir.join(SOCKET);
    // This process holds the directory's lock, so the socket is left over.
    let _missing = std::fs::remove_file(&path);
    let serve = async || -> io::Result<()> {
        let listener = UnixListener::bind(&path)?;
        loop {
            let (mut waiting, _) = listener.accept().await?;
            let last_in = Vec::from_iter(sidecar.last_in.borrow().iter().cloned()).join(", ");
            tracing::info!(last_in, "leaving the pool on request");
            let _gone = waiting.write_all(last_in.as_bytes()).await;
            leave(sidecar).await;
        }
    };
    if let Err(error) = serve().await {
        tracing::warn!(%error, path = %path.display(), "`ballastd sidecar-drain` cannot reach this sidecar");
    }
    pending().await
}

async fn leave(sidecar: &Sidecar) {
    let phase = &sidecar.phase;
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
    if was_healthy && sidecar.arguments.app.is_some() && !sidecar.is_last() {
        sleep(PROPAGATION_TIME).await;
        phase.send_replace(Phase::Refusing);
        sleep(LAST_REQUESTS_TIME).await;
    }
    phase.send_replace(Phase::Closed);
}

async fn drain(sidecar: &Sidecar, proxy: &Proxy) {
    let deadline = Instant::now() + sidecar.arguments.drain_timeout();
    let wait_while = async |condition: &dyn Fn(Activity) -> bool| {
        while condition(proxy.activity(sidecar)) && Instant::now() < deadline {
            sleep(Duration::from_millis(50)).await;
        }
    };
    // New calls have nowhere else to go, so the last workload accepts them for as long as it waits for others.
    let is_needed = |it: Activity| sidecar.is_last() && it.in_flight_count > 0;
    if is_needed(proxy.activity(sidecar)) {
        sidecar.is_stopping.set(true);
        sidecar.status.send_modify(|_| {});
        wait_while(&is_needed).await;
    }
    leave(sidecar).await;
    wait_while(&|it| it.is_busy).await;
    let cut = proxy.drain(CLOSING_TIME).await;
    tracing::info!(cut, "drained");
}
