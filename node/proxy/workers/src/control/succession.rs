//! Listeners and sessions that come from the process before, and go to the one after.
//!
//! Invariant: no socket stays open here that the kernel would give another process's clients to, unless that process
//! reads it, too.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use ballast_model::Transport;
use tokio::sync::oneshot;

use super::{Control, send};
use crate::inherited::HandoverSockets;
use crate::listener::overlap;
use crate::moved::{MOVED_SESSION_MAX_COUNT, MovedSession};
use crate::reconcile::{Listener, Owners};
use crate::worker::{Command, Ending};

impl Control {
    /// Takes in listening sockets of the process before; before their listeners are opened.
    pub(crate) fn inherit(&mut self, sockets: HandoverSockets) {
        self.inherited.take_in(sockets.open);
        self.inherited.keep(sockets.kept);
    }

    /// Takes in sessions of the process before; before their listeners are opened.
    pub(crate) fn adopt_sessions(&mut self, sessions: Vec<MovedSession>) {
        self.moved.insert(sessions);
    }

    /// Leaves the listeners of datagrams to another process that was given their sockets, with as many of
    /// their sessions as may go along.
    pub(crate) async fn give_sessions(&mut self) -> Vec<MovedSession> {
        // They are not opened again: that process reads.
        self.held.push(Transport::Udp);
        let open = self.open.keys().filter(|(transport, _)| *transport == Transport::Udp);
        let open: Vec<_> = open.copied().collect();
        self.close(&open, Ending::HandedOver).await;
        self.has_successor = true;
        self.make_way(&self.wanted()).await;
        let mut sessions = Vec::new();
        for worker in &self.workers {
            let (done, given) = oneshot::channel();
            let max_count = MOVED_SESSION_MAX_COUNT.saturating_sub(sessions.len());
            send(worker, Command::Give { max_count, done }).await;
            // An error: that worker has ended.
            sessions.extend(given.await.unwrap_or_default());
        }
        sessions
    }

    /// A second descriptor of every listening socket.
    pub(crate) async fn share(&self) -> HandoverSockets {
        let mut open = Vec::new();
        for worker in &self.workers {
            let (done, shared) = oneshot::channel();
            send(worker, Command::Share { done }).await;
            // An error: that worker has ended.
            open.extend(shared.await.unwrap_or_default());
        }
        let kept = self.inherited.kept_listeners().into_iter();
        let kept = kept.flat_map(|listener| self.inherited.kept(listener));
        HandoverSockets { open, kept: kept.map(OwnedFd::from).collect() }
    }

    /// See [`DataPlane::leave_to_successor`](crate::DataPlane::leave_to_successor).
    pub(crate) async fn leave_to_successor(&mut self) {
        (self.is_draining, self.has_successor) = (true, true);
        let open: Vec<_> = self.open.keys().copied().collect();
        self.close(&open, Ending::HandedOver).await;
        self.reconcile().await;
    }

    /// Closes the sockets that have stayed for sessions where another process listens by now: the kernel would go on
    /// giving them what is meant for it, and it could not even open its own.
    pub(super) async fn make_way(&mut self, wanted: &Owners) {
        if self.has_successor || self.is_draining {
            self.dismiss_replaced().await;
        }
        if !self.has_successor || self.closing.is_empty() {
            return;
        }
        let is_wanted = |closed: Listener| wanted.keys().any(|wanted| overlap(*wanted, closed));
        let dismissed = self.closing.extract_if(.., |closed, _| is_wanted(*closed));
        let dismissed: Arc<[Listener]> = dismissed.map(|(listener, _)| listener).collect();
        if dismissed.is_empty() {
            return;
        }
        for worker in &self.workers {
            send(worker, Command::Dismiss(Arc::clone(&dismissed))).await;
        }
    }
}
