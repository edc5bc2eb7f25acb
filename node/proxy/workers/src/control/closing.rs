//! Listeners that are closed while others take their addresses over.
//!
//! Invariant: whoever has begun to connect, or has sent a datagram, is served by who has the address now.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use ballast_model::Transport;
use tokio::sync::oneshot;

use super::{CLOSE_TIMEOUT, Control, Open, send};
use crate::binding::is_http;
use crate::listener::{self, overlap};
use crate::reconcile::{Listener, Owners, any_address};
use crate::worker::{Command, Ending};

/// Listeners by their ports: of thousands a few are in each other's way.
#[derive(Default)]
pub(super) struct ByPort(BTreeMap<u16, Vec<Listener>>);

impl ByPort {
    pub(super) fn add(&mut self, listener: Listener) {
        self.0.entry(listener.1.port()).or_default().push(listener);
    }

    /// Those that have clients in common with `listener`.
    pub(super) fn at(&self, listener: Listener) -> impl Iterator<Item = Listener> + '_ {
        let there = self.0.get(&listener.1.port()).into_iter().flatten();
        there.copied().filter(move |open| overlap(*open, listener))
    }
}

impl Control {
    /// Closes listeners that no virtual server wants any more. Where another listener of ours takes clients of the same
    /// address from now on, handshakes that have begun end all the same: the kernel would reset them.
    pub(super) async fn close_unwanted(&mut self, listeners: &[Listener]) {
        let removed = listeners.iter().filter_map(|listener| self.open.remove_entry(listener));
        let removed: Vec<_> = removed.collect();
        let others = self.others();
        let (mut replaced, mut unwanted) = (Vec::new(), Vec::new());
        for (listener, open) in removed {
            if self.may_finish(listener)
                && others.at(listener).next().is_some()
                && self.hide(listener).await
            {
                self.replaced.push((listener, open.binding));
                replaced.push(listener);
            } else {
                self.open.insert(listener, open);
                unwanted.push(listener);
            }
        }
        self.close(&unwanted, Ending::Now).await;
        self.tell_to_close(&replaced, Ending::AfterHandshakes).await;
    }

    /// Closes UDP sockets at once whose clients go from HTTP/3 to layer 4 or the other way, because the handler that reads
    /// them can't serve those. They are then reopened.
    pub(super) async fn replace_other_protocols(&mut self, desired: &Owners) {
        let wants_other = |listener: Listener, was_http: bool| {
            let any = (listener.0, any_address(listener.1));
            let owner = desired.get(&listener).or_else(|| desired.get(&any));
            owner.and_then(|it| self.slots.get(it)).is_some_and(|it| is_http(it) != was_http)
        };
        let open = self.open.iter().map(|(listener, open)| (listener, &open.binding));
        let changed = open.chain(&self.closing).filter(|(listener, binding)| {
            listener.0 == Transport::Udp && wants_other(**listener, binding.is_http)
        });
        let changed: Arc<[Listener]> = changed.map(|(listener, _)| *listener).collect();
        if changed.is_empty() {
            return;
        }
        self.tell_to_close(&changed, Ending::Now).await;
        for listener in changed.iter() {
            let open = self.open.remove(listener).map(|open| open.binding);
            let binding = open.or_else(|| self.closing.remove(listener));
            // Until the workers have closed them, they must not be taken for another program's.
            self.replaced.extend(binding.map(|binding| (*listener, binding)));
        }
        for worker in &self.workers {
            send(worker, Command::Dismiss(Arc::clone(&changed))).await;
        }
    }

    /// Whether handshakes may end with a listener that is closed. Sockets that the service manager has open, too, are not
    /// ours alone to change.
    fn may_finish(&self, listener: Listener) -> bool {
        listener.0 == Transport::Tcp
            && !self.is_draining
            && self.inherited.kept(listener).is_empty()
    }

    /// The listeners that are open.
    fn others(&self) -> ByPort {
        let mut others = ByPort::default();
        self.open.keys().for_each(|listener| others.add(*listener));
        others
    }

    /// Hides the sockets of a listener from new clients, all in one moment: the kernel spreads clients over those that
    /// share an address, and one that went to a hidden socket would have to try again.
    async fn hide(&self, listener: Listener) -> bool {
        let mut sockets = Vec::new();
        for worker in &self.workers {
            let (done, answer) = oneshot::channel();
            send(worker, Command::Sockets { listener, done }).await;
            // An error: that worker has ended.
            sockets.extend(answer.await.unwrap_or_default());
        }
        let hidden = sockets.iter().try_for_each(listener::hide);
        if let Err(error) = &hidden {
            tracing::debug!(address = %listener.1, %error, "cannot drain the listener; handshakes in progress will be reset");
        }
        hidden.is_ok()
    }

    /// Gives what comes to sockets that stay for the sessions or handshakes of a closed listener to whoever has the
    /// address now, if somebody has. The kernel prefers sockets of datagrams that are bound to the address itself to
    /// those on the wildcard address.
    pub(super) fn cover(&mut self) {
        self.closing.retain(|_, binding| Arc::strong_count(binding) > 1);
        self.replaced.retain(|(_, binding)| Arc::strong_count(binding) > 1);
        if self.closing.is_empty() && self.replaced.is_empty() {
            return;
        }
        let others = self.others();
        for (listener, binding) in &self.closing {
            let mut over = others.at(*listener).filter(|open| open.1.ip().is_unspecified());
            let over = over.next().and_then(|open| self.open.get(&open));
            if let Some(open) = over {
                binding.slot.store(open.binding.slot.load_full());
            }
            binding.is_covered.store(over.is_some(), Relaxed);
        }
        for (listener, binding) in &self.replaced {
            let there = others.at(*listener).filter_map(|open| Some((open, self.open.get(&open)?)));
            let successors = there.map(|(open, by)| (open.1.ip(), by.binding.slot.load_full()));
            binding.leave_to(successors.collect());
        }
    }

    pub(super) async fn close(&mut self, listeners: &[Listener], ending: Ending) {
        for listener in listeners {
            if let Some(Open { binding, .. }) = self.open.remove(listener)
                && listener.0 == Transport::Udp
                && ending != Ending::HandedOver
            {
                self.closing.insert(*listener, binding);
            }
        }
        if ending != Ending::HandedOver {
            // Before they are closed: what comes in meanwhile is for others.
            self.cover();
        }
        self.tell_to_close(listeners, ending).await;
    }

    /// Returns when no new client comes to these listeners any more.
    async fn tell_to_close(&self, listeners: &[Listener], ending: Ending) {
        let mut closing = Vec::new();
        for listener in listeners {
            for worker in &self.workers {
                let (done, closed) = oneshot::channel();
                let listener = *listener;
                send(worker, Command::Close { listener, ending, done }).await;
                closing.push(closed);
            }
        }
        let all_closed = async {
            for closed in closing {
                // An error: that worker had no such listener.
                let _ = closed.await;
            }
        };
        if tokio::time::timeout(CLOSE_TIMEOUT, all_closed).await.is_err() {
            tracing::warn!("timed out waiting for a worker to close its listeners");
        }
    }

    /// Cuts these connections on every worker.
    pub(crate) async fn cut_some(&self, cut: &Arc<crate::connections::Cut>) {
        for worker in &self.workers {
            send(worker, Command::Cut(Arc::clone(cut))).await;
        }
    }

    /// Ends the handshakes of replaced listeners: the node goes, or another process opens its own.
    pub(super) async fn dismiss_replaced(&mut self) {
        let dismissed = self.replaced.drain(..).map(|(listener, _)| listener);
        let dismissed: Arc<[Listener]> = dismissed.collect();
        if dismissed.is_empty() {
            return;
        }
        for worker in &self.workers {
            send(worker, Command::Dismiss(Arc::clone(&dismissed))).await;
        }
    }
}
