//! The channels to the old processes, after several upgrades in a row.
//!
//! ```text
//! oldest ◄── middle ◄── newest      each process talks to the nearest older one that is alive,
//!    ▲┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┄┘         and holds an unused copy of the channels to the others
//! ```
//!
//! So a middle process can exit when it is idle, or be killed, and the oldest still gets changes and stays in the status.
//!
//! Invariant: only one process reads a channel, because the next one starts only after all those in between have exited.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use ballast_upgrade::{Channel, Hello, ToOld};
use tokio::time::timeout;

use super::END_LIMIT;

/// The channel to one old process.
pub(super) struct Link {
    pub(super) channel: Channel,
    /// How that process introduced itself.
    pub(super) hello: Hello,
}

pub(crate) struct Chain {
    /// The most recent first. Never empty.
    links: Vec<Link>,
    /// The index of the link in use.
    position: AtomicUsize,
    is_shared: AtomicBool,
}

impl Chain {
    pub(super) fn new(nearest: Link, earlier: Vec<Link>) -> Self {
        let links = std::iter::once(nearest).chain(earlier).collect();
        Self { links, position: AtomicUsize::new(0), is_shared: AtomicBool::new(false) }
    }

    /// The link in use.
    pub(super) fn current(&self) -> &Link {
        &self.links[self.position.load(Relaxed)]
    }

    /// Continues with the next older process, after the current one has exited. Returns false if there is none.
    pub(super) fn advance(&self) -> bool {
        let next = |index: usize| (index + 1 < self.links.len()).then_some(index + 1);
        self.position.try_update(Relaxed, Relaxed, next).is_ok()
    }

    /// The links to the processes that are still running.
    pub(super) fn alive(&self) -> impl Iterator<Item = &Link> {
        self.links.iter().filter(|link| !link.channel.is_closed())
    }

    /// The links that `successor` gets a copy of. None if it, or one of the processes, is too old for that.
    pub(super) fn shareable_with(&self, successor: &Hello) -> Option<Vec<&Link>> {
        let links: Vec<_> = self.alive().collect();
        let all_can = links.iter().all(|link| link.hello.shares_channels);
        (successor.shares_channels && all_can).then_some(links)
    }

    /// Tells the old processes that this one has been replaced, and whether its successor has their channels.
    pub(super) async fn announce_successor(&self, is_shared: bool) {
        self.is_shared.store(is_shared, Relaxed);
        self.tell_all(&ToOld::Succeeded).await;
        self.tell_all(&ToOld::ExitOnClose { is_on: is_shared }).await;
    }

    /// Tells the old processes that the node stops in order, so that they continue to drain.
    pub(crate) async fn announce_stop(&self) {
        self.tell_all(&ToOld::ExitOnClose { is_on: false }).await;
    }

    /// Whether the successor has these channels, so that the old processes no longer need this one.
    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared.load(Relaxed)
    }

    async fn tell_all(&self, message: &ToOld) {
        for link in self.alive() {
            // A process that does not get it has exited or hangs.
            let _told = timeout(END_LIMIT, link.channel.send(message, &[])).await;
        }
    }
}
