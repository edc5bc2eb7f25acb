//! The QUIC endpoint of one worker, for all its sockets: it takes each datagram to its connection.
//!
//! Invariant: a stateless reset is sent only if the connection ID is one of this cluster's, and its owner is not a running
//! worker of this node. During a planned failover, the kernel passes the old owner's packets on before they get here.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use ballast_l4_packet::quic::LONG_HEADER;
use ballast_workers::reconcile::any_address;
use quinn_proto::{
    ConnectionHandle, DatagramEvent, EndpointConfig, Incoming, ServerConfig, crypto,
};

use crate::connection::Connection;
use crate::forward::{self, Forwarded, Links};
use crate::ids::{Ids, Owner};
use crate::socket::{Datagram, Socket};
use crate::{QuicNode, tls};

/// The shortest time between two stateless resets of a worker. After a failover, every client needs one.
const RESET_INTERVAL: Duration = Duration::from_micros(10);

/// The QUIC endpoint of one worker.
pub struct Endpoint {
    pub(crate) node: Arc<QuicNode>,
    own: Owner,
    pub(crate) ids: Ids,
    pub(crate) quinn: RefCell<quinn_proto::Endpoint>,
    pub(crate) initial_crypto: Arc<dyn crypto::ServerConfig>,
    /// By handle.
    connections: RefCell<Vec<Weak<Connection>>>,
    /// By the address that they are bound to.
    pub(crate) sockets: RefCell<HashMap<SocketAddr, Weak<Socket>>>,
    /// Handshakes with clients that have not proved their address.
    pub(crate) unvalidated_count: Cell<u32>,
    links: Links,
    pub(crate) receive_buffer: RefCell<Vec<u8>>,
    pub(crate) send_buffer: RefCell<Vec<u8>>,
}

impl Endpoint {
    /// The endpoint of the worker with that index. Call it on the worker's thread.
    ///
    /// # Errors
    /// Its socket for forwarded datagrams can't be opened.
    pub fn new(node: Arc<QuicNode>, worker: usize) -> io::Result<Rc<Self>> {
        let own = Owner { server_id: node.server_id, process: node.process, worker: worker as u16 };
        let ids = Ids::new(own).map_err(io::Error::other)?;
        let mut config = EndpointConfig::new(Arc::new(ids.clone()));
        let generator = ids.clone();
        config
            .cid_generator(move || Box::new(generator.clone()))
            .supported_versions(vec![tls::VERSION])
            .min_reset_interval(RESET_INTERVAL)
            // Some firewalls and load balancers recognize QUIC by that bit.
            .grease_quic_bit(false);
        let initial_crypto = tls::initial_crypto()?;
        let server = ServerConfig::new(Arc::clone(&initial_crypto), Arc::new(ids.clone()));
        let quinn =
            quinn_proto::Endpoint::new(Arc::new(config), Some(Arc::new(server)), true, None);
        let endpoint = Rc::new(Self {
            node,
            own,
            ids,
            quinn: RefCell::new(quinn),
            initial_crypto,
            connections: RefCell::default(),
            sockets: RefCell::default(),
            unvalidated_count: Cell::new(0),
            links: Links::default(),
            receive_buffer: RefCell::default(),
            send_buffer: RefCell::default(),
        });
        let weak = Rc::downgrade(&endpoint);
        forward::listen(own, move |datagram| {
            if let Some(endpoint) = weak.upgrade() {
                endpoint.take_forwarded(&datagram);
            }
        })?;
        Ok(endpoint)
    }

    /// Releases what has been idle since the last call. Returns whether another call is needed.
    pub fn tick(&self) -> bool {
        self.links.sweep()
    }

    /// Handles a datagram from a socket. Returns it if it asks for a new connection.
    pub(crate) fn take(&self, datagram: &Datagram<'_>, now: Instant) -> Option<Incoming> {
        let is_long = datagram.bytes.first()? & LONG_HEADER != 0;
        let Some(owner) = self.ids.owner(datagram.bytes, datagram.local) else {
            return if is_long { self.handle(datagram, now) } else { None };
        };
        if owner == self.own {
            self.deliver(datagram, now);
            return None;
        }
        let totals = &self.node.totals;
        let is_here = owner.server_id == self.own.server_id;
        match if is_here { self.links.send(owner, datagram) } else { Forwarded::OwnerGone } {
            Forwarded::Sent => _ = totals.forwarded_datagrams.fetch_add(1, Relaxed),
            Forwarded::Dropped => _ = totals.dropped_datagrams.fetch_add(1, Relaxed),
            Forwarded::OwnerGone => self.deliver(datagram, now),
        }
        None
    }

    fn take_forwarded(&self, datagram: &Datagram<'_>) {
        if self.ids.owner(datagram.bytes, datagram.local) == Some(self.own) {
            self.deliver(datagram, Instant::now());
        }
    }

    /// Handles a datagram with an ID that a server issued. It can't start a connection.
    fn deliver(&self, datagram: &Datagram<'_>, now: Instant) {
        if let Some(incoming) = self.handle(datagram, now) {
            self.quinn.borrow_mut().ignore(incoming);
        }
    }

    fn handle(&self, datagram: &Datagram<'_>, now: Instant) -> Option<Incoming> {
        let Datagram { peer, local, ecn, bytes } = *datagram;
        let mut response = Vec::new();
        let event = self.quinn.borrow_mut().handle(
            now,
            peer,
            Some(local.ip()),
            ecn,
            bytes.into(),
            &mut response,
        );
        match event? {
            DatagramEvent::NewConnection(incoming) => return Some(incoming),
            DatagramEvent::ConnectionEvent(handle, event) => {
                let connection = self.connections.borrow().get(handle.0)?.upgrade()?;
                connection.take(event);
            }
            DatagramEvent::Response(transmit) => {
                let sockets = self.sockets.borrow();
                let socket = [local, any_address(local)].into_iter();
                let socket = socket.filter_map(|it| sockets.get(&it)).find_map(Weak::upgrade)?;
                socket.send(&transmit, &response);
                if bytes[0] & LONG_HEADER == 0 {
                    self.node.totals.stateless_resets.fetch_add(1, Relaxed);
                }
            }
        }
        None
    }

    pub(crate) fn register(&self, handle: ConnectionHandle, connection: Weak<Connection>) {
        let mut connections = self.connections.borrow_mut();
        if connections.len() <= handle.0 {
            connections.resize(handle.0 + 1, Weak::new());
        }
        connections[handle.0] = connection;
    }

    /// Wakes the connections of a socket, so that they notice that it has closed.
    pub(crate) fn wake_connections(&self, socket: &Rc<Socket>) {
        let connections = self.connections.borrow();
        let all = connections.iter().filter_map(Weak::upgrade);
        all.filter(|it| it.uses(socket)).for_each(|it| it.wake());
    }
}

impl std::fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Endpoint").field("own", &self.own).finish_non_exhaustive()
    }
}
