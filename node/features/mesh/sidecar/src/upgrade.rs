//! Upgrades a sidecar in place: the installed program starts with the listening sockets of the running one.
//!
//! ```text
//! old process                                    new process
//! SIGUSR2 ─► listeners, channels to older ─────► applies the configuration, accepts
//!            processes, state, lock
//!            ◄────────────────────────── serving
//!            stops accepting, and disconnects    connects to the cluster
//!            from the cluster
//! ```
//!
//! Invariant: the workload stays in its pool, and the old process gives up nothing until the new one is serving.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use ballast_model::status::MemberStatus;
use ballast_upgrade::channel::{DESCRIPTOR_MAX_COUNT, pack, unpack_bytes};
use ballast_upgrade::{Channel, Successor, manager};
use ballastd_process::signals::Signals;
use rustix::process::{Pid, Signal, getpid, kill_process};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::old_processes::{Activity, OldProcess};
use super::proxy::{Phase, Proxy};
use super::shutdown::next_stop;
use super::state_dir::Received;
use super::{Exclusive, Sidecar, enrollment};

const UPGRADE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a new process that has failed may take to exit before it is killed.
const EXIT_LIMIT: Duration = Duration::from_secs(5);
/// How long an upgrade may continue after a stop signal.
const STOP_LIMIT: Duration = Duration::from_secs(3);
/// Connections of a database pool can keep an old process running for months.
const OLD_PROCESS_MAX_COUNT: usize = 16;

/// The unit's `ExecReload` looks for these texts.
pub(super) const SERVING_STATUS: &str = "serving";
const FAILED_STATUS: &str = "serving; the last upgrade failed";

/// What an old process sends. Later versions must keep understanding it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ToNew {
    /// With listening sockets.
    Listeners,
    /// With the channels to older processes.
    OldProcesses,
    /// With the [`Handover`] in a parcel, the lock, and the admin socket if there is one.
    Go,
    /// After the upgrade, until the old process exits.
    Activity(Activity),
}

/// What the new process sends.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ToOld {
    Serving,
    /// With the latest [`Received`] in a parcel.
    Changed,
}

#[derive(Serialize, Deserialize)]
struct Handover {
    received: Received,
    members: Vec<MemberStatus>,
    /// Whether `sidecar-drain` has taken the workload out of its pool.
    has_left: bool,
    is_ready: bool,
}

/// What the new process has received from the old one.
pub(super) struct Inherited {
    channel: Channel,
    listeners: Vec<OwnedFd>,
    older: Vec<OwnedFd>,
    handover: Handover,
}

/// Starts the installed program. Returns the channel to it once it is serving, or none if this process must continue. A
/// stop signal that arrives meanwhile goes to whichever process then serves.
pub(super) async fn run(
    sidecar: &Sidecar,
    proxy: &Proxy,
    exclusive: &Exclusive,
    signals: &mut Signals,
) -> Option<Channel> {
    manager::upgrading();
    let result = start_successor(sidecar, proxy, exclusive, signals).await;
    if let Err(error) = &result {
        tracing::error!("upgrade failed; the current process keeps serving: {error:#}");
        sidecar.upgrade_error.replace(Some(format!("{error:#}")));
        manager::ready(FAILED_STATUS);
    }
    result.ok()
}

async fn start_successor(
    sidecar: &Sidecar,
    proxy: &Proxy,
    exclusive: &Exclusive,
    signals: &mut Signals,
) -> Result<Channel> {
    ensure!(
        std::process::id() != 1,
        "the container would stop when this process exits; replace the container instead"
    );
    // The new process reads its identity from the state directory.
    enrollment::save(sidecar).await;
    if let Some(error) = &*sidecar.save_error.borrow() {
        bail!("{error}");
    }
    let older: Vec<_> = sidecar.old_processes.iter().filter_map(OldProcess::channel).collect();
    ensure!(
        older.len() < OLD_PROCESS_MAX_COUNT,
        "{OLD_PROCESS_MAX_COUNT} old processes had connections, which is the limit; upgrade again after some have ended or got SIGTERM, or restart the sidecar"
    );
    let line = &sidecar.command_line;
    let mut successor = Successor::start(line)
        .with_context(|| format!("cannot start {}", line.program().display()))?;
    let pid = successor.pid();
    tracing::info!(pid, "starting upgrade");
    let channel = successor.channel();
    let handing_over = async {
        let sockets = proxy.share_listeners().await;
        let listeners: Vec<_> = sockets.iter().map(AsFd::as_fd).collect();
        for part in listeners.chunks(DESCRIPTOR_MAX_COUNT) {
            channel.send(&ToNew::Listeners, part).await?;
        }
        channel.send(&ToNew::OldProcesses, &older).await?;
        let parcel = pack(&Handover {
            received: sidecar.received.borrow().clone(),
            members: proxy.members(),
            has_left: *sidecar.phase.borrow() > Phase::Serving,
            is_ready: sidecar.has_valid_certificate() && proxy.is_ready(),
        })?;
        let mut descriptors: Vec<BorrowedFd<'_>> = vec![parcel.as_fd(), exclusive.lock.as_fd()];
        descriptors.extend(exclusive.admin.as_ref().map(AsFd::as_fd));
        channel.send(&ToNew::Go, &descriptors).await?;
        channel.receive::<ToOld>().await
    };
    let mut must_stop = false;
    let stopping = async {
        next_stop(signals, proxy).await;
        must_stop = true;
        sleep(STOP_LIMIT).await;
    };
    // Cancel-safe: the new process is killed unless the handover has completed.
    let result = tokio::select! {
        biased;
        () = stopping => Err(anyhow!("the sidecar was asked to stop")),
        result = timeout(UPGRADE_TIMEOUT, handing_over) => match result {
            Ok(result) => result.context("the new process has failed; its error is in the sidecar's log"),
            Err(elapsed) => Err(elapsed).context("the new process did not start serving in time"),
        },
    };
    if let Err(error) = result {
        if must_stop {
            let _exited = kill_process(getpid(), Signal::TERM);
        } else {
            // It logs its error after it has closed the channel.
            let _late = timeout(EXIT_LIMIT, successor.ended()).await;
        }
        successor.kill().await;
        return Err(error);
    }
    tracing::info!(pid, "the new process is serving; draining the old process's connections");
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw).filter(|_| must_stop) {
        let _exited = kill_process(pid, Signal::TERM);
    }
    Ok(successor.into_channel())
}

/// Receives everything from the old process, if this one was started by an upgrade.
pub(super) async fn inherit() -> Result<Option<(Exclusive, Inherited)>> {
    let Some(end) = ballast_upgrade::predecessor()? else { return Ok(None) };
    let (channel, mut listeners, mut older) = (Channel::new(end)?, Vec::new(), Vec::new());
    let mut descriptors = loop {
        match channel.receive().await? {
            (ToNew::Listeners, sockets) => listeners.extend(sockets),
            (ToNew::OldProcesses, channels) => older.extend(channels),
            (ToNew::Go, descriptors) => break descriptors.into_iter(),
            (ToNew::Activity(_), _) => {}
        }
    };
    let handover = open_parcel(descriptors.next())?;
    let lock = descriptors.next().context("the old process sent no lock")?.into();
    let exclusive = Exclusive { lock, admin: descriptors.next().map(Into::into) };
    Ok(Some((exclusive, Inherited { channel, listeners, older, handover })))
}

impl Inherited {
    /// Starts serving, and returns the old processes.
    pub(super) async fn take_over(
        self,
        sidecar: &Sidecar,
        proxy: &Proxy,
    ) -> Result<Vec<OldProcess>> {
        let Handover { received, members, has_left, is_ready: was_ready } = self.handover;
        let phase = if has_left { Phase::Closed } else { Phase::Serving };
        sidecar.phase.send_replace(phase);
        proxy.apply(sidecar, &received, phase).await;
        sidecar.received.send_replace(received);
        ensure!(
            !was_ready || sidecar.has_valid_certificate(),
            "cannot take over: the state directory has no valid certificate"
        );
        let older = self.older.into_iter().map(Channel::new).collect::<Result<Vec<_>, _>>()?;
        proxy.take_over(self.listeners, &members).await;
        if let Some(error) = proxy.first_error().filter(|_| was_ready) {
            bail!("cannot take over: {error}");
        }
        // Before the old process can exit, or systemd would stop the service.
        manager::ready(SERVING_STATUS);
        self.channel.send(&ToOld::Serving, &[]).await?;
        Ok(older.into_iter().chain([self.channel]).map(OldProcess::new).collect())
    }
}

pub(super) fn open_parcel<T: DeserializeOwned>(parcel: Option<OwnedFd>) -> Result<T> {
    let bytes = unpack_bytes(parcel.context("the other process sent no state")?)?;
    ballast_model::json::from_slice(&bytes).context("cannot read the state of the other process")
}
