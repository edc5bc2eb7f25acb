//! After an upgrade, an old process keeps its connections until they close. The current process sends it every change.
//!
//! Invariant: rules and revocations apply to those connections too. An old process that cannot receive changes
//! closes them.

use std::cell::Cell;
use std::convert::Infallible;
use std::future::pending;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use anyhow::{Result, bail};
use ballast_upgrade::channel::pack;
use ballast_upgrade::{Channel, ChannelError};
use ballastd_process::signals::Signals;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::Sidecar;
use super::proxy::Proxy;
use super::shutdown::next_stop;
use super::state_dir::{Received, StoredIdentity};
use super::upgrade::{ToNew, ToOld, open_parcel};

/// How often an old process reports its activity, and how soon a change that could not be sent is retried.
const INTERVAL: Duration = Duration::from_millis(500);

/// The calls that a drain waits for.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Activity {
    /// The calls in flight to the application.
    pub(super) in_flight_count: u64,
    /// Whether callers have connections open, or the application has HTTP requests in flight.
    pub(super) is_busy: bool,
}

/// An old process, as the current one sees it.
pub(super) struct OldProcess {
    channel: Channel,
    /// None once it has exited.
    activity: Cell<Option<Activity>>,
}

impl OldProcess {
    /// It counts as busy until its first report, so that no drain ends early.
    pub(super) fn new(channel: Channel) -> Self {
        Self { channel, activity: Cell::new(Some(Activity { in_flight_count: 1, is_busy: true })) }
    }

    /// The channel to it, unless it has exited.
    pub(super) fn channel(&self) -> Option<BorrowedFd<'_>> {
        self.activity.get().map(|_| self.channel.as_fd())
    }

    pub(super) fn activity(&self) -> Activity {
        self.activity.get().unwrap_or_default()
    }

    async fn send_changes(&self, mut received: watch::Receiver<Received>) {
        loop {
            let parcel = pack(&*received.borrow_and_update());
            let sending = async { self.channel.send(&ToOld::Changed, &[parcel?.as_fd()]).await };
            if sending.await.is_err() {
                sleep(INTERVAL).await;
            } else if received.changed().await.is_err() {
                return;
            }
        }
    }

    async fn receive_reports(&self) {
        loop {
            match self.channel.receive().await {
                Ok((ToNew::Activity(activity), _)) => self.activity.set(Some(activity)),
                Ok(_) | Err(ChannelError::Malformed(_)) => {}
                Err(_) => return self.activity.set(None),
            }
        }
    }
}

/// In the current process: keeps the old processes up to date.
pub(super) async fn update(sidecar: &Sidecar) -> Infallible {
    join_all(sidecar.old_processes.iter().map(async |process| {
        // Cancel-safe: either branch ends only when a process exits.
        tokio::select! {
            () = process.send_changes(sidecar.received.subscribe()) => {}
            () = process.receive_reports() => {}
        }
    }))
    .await;
    pending().await
}

/// In the old process: returns when its connections have closed, or must be closed.
pub(super) async fn linger(
    sidecar: &Sidecar,
    proxy: &Proxy,
    current: &Channel,
    signals: &mut Signals,
) {
    proxy.become_old(sidecar).await;
    let stopped = async {
        next_stop(signals, proxy).await;
        let _late = timeout(sidecar.arguments.drain_timeout(), next_stop(signals, proxy)).await;
    };
    // It still makes calls for the application's open connections, so it needs the certificates that the current process gets.
    let read_at = Cell::new(None);
    let reload_identity = || {
        let modified_at = sidecar.state_dir.modified_at::<StoredIdentity>();
        if read_at.replace(modified_at) != modified_at
            && let Some(stored) = sidecar.state_dir.read::<StoredIdentity>()
            && let Err(error) = sidecar.credentials.set(&stored.chain_pem, &stored.key_pem)
        {
            tracing::warn!(%error, "the old process keeps its certificate");
        }
    };
    let report = async {
        while current.send(&ToNew::Activity(proxy.activity(sidecar)), &[]).await.is_ok() {
            reload_identity();
            sleep(INTERVAL).await;
        }
        pending::<()>().await;
    };
    // Cancel-safe: the remaining connections are cut afterward.
    tokio::select! {
        biased;
        () = proxy.leave_to_successor(sidecar) => tracing::info!("old process finished draining connections"),
        Err(error) = apply_changes(sidecar, proxy, current, reload_identity) => {
            tracing::warn!("closing the old process's connections: {error:#}");
        }
        () = stopped => tracing::warn!("closing the old process's connections after a stop signal"),
        () = report => {}
    }
}

async fn apply_changes(
    sidecar: &Sidecar,
    proxy: &Proxy,
    current: &Channel,
    reload_identity: impl Fn(),
) -> Result<Infallible> {
    loop {
        match current.receive().await {
            Ok((ToOld::Changed, mut parcels)) => {
                let (received, phase) = (open_parcel(parcels.pop())?, *sidecar.phase.borrow());
                reload_identity();
                proxy.apply(sidecar, &received, phase).await;
                sidecar.received.send_replace(received);
            }
            // A newer version may send messages that this one does not know.
            Ok(_) | Err(ChannelError::Malformed(_)) => {}
            Err(_) => bail!("the current process has exited"),
        }
    }
}
