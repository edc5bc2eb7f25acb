//! Which virtual server owns an open address.
//!
//! Invariant: all sockets of an address share one [`Binding`], for as long as any of them is there.

use std::net::{IpAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use arc_swap::ArcSwap;
use ballast_virtual_servers::VirtualServerSlot;

/// Who gets the connections of a listener; replaced where an address goes to another virtual
/// server, so that the socket stays open.
#[derive(Debug)]
pub(crate) struct Binding {
    pub(crate) slot: ArcSwap<VirtualServerSlot>,
    /// Whether its datagrams go to the HTTP data plane. That never changes: the sockets are replaced instead.
    pub(crate) is_http: bool,
    /// Sessions of datagrams, on all workers.
    pub(crate) session_count: AtomicUsize,
    /// Whether sessions may begin although the listener is closed, because its sockets still receive what is meant
    /// for the wildcard address of the same port.
    pub(crate) is_covered: AtomicBool,
    /// The present owners of the addresses of a listener that only finishes handshakes.
    successors: ArcSwap<Successors>,
    has_successors: AtomicBool,
}

/// Which virtual server serves each address.
pub(crate) type Successors = Vec<(IpAddr, Arc<VirtualServerSlot>)>;

/// Whether the virtual server in `slot` speaks HTTP.
pub(crate) fn is_http(slot: &VirtualServerSlot) -> bool {
    slot.current().load().as_ref().is_some_and(|server| server.protocol.is_http())
}

impl Binding {
    pub(crate) fn new(slot: &Arc<VirtualServerSlot>) -> Self {
        Self {
            slot: ArcSwap::new(Arc::clone(slot)),
            is_http: is_http(slot),
            session_count: AtomicUsize::new(0),
            is_covered: AtomicBool::new(false),
            successors: ArcSwap::default(),
            has_successors: AtomicBool::new(false),
        }
    }

    /// Sends clients to the present owners of their addresses from now on.
    pub(crate) fn leave_to(&self, successors: Successors) {
        self.successors.store(Arc::new(successors));
        self.has_successors.store(true, Ordering::Release);
    }

    /// Who serves a client that was accepted here.
    pub(crate) fn slot_of(&self, client: &TcpStream) -> Arc<VirtualServerSlot> {
        if !self.has_successors.load(Ordering::Acquire) {
            return self.slot.load_full();
        }
        let reached = client.local_addr().ok().map(|address| address.ip());
        let successors = self.successors.load();
        let is_at = |ip: &IpAddr| Some(*ip) == reached;
        let exact = successors.iter().find(|(ip, _)| is_at(ip));
        let successor = exact.or_else(|| successors.iter().find(|(ip, _)| ip.is_unspecified()));
        successor.map_or_else(|| self.slot.load_full(), |(_, slot)| Arc::clone(slot))
    }
}
