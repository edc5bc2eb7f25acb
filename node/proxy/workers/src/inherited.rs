//! Listening sockets that this process did not open: of the process before it, or of the service manager.
//!
//! Invariant: a socket is used for the very address that it is bound to, or closed; and where one is used,
//! it is the same socket, so that what waits in its queue is served.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd, OwnedFd};

use ballast_model::Transport;
use socket2::{SockRef, Type};

use crate::listener::{ListenSocket, make_ready};
use crate::reconcile::Listener;

/// Sockets, by where they are bound.
#[derive(Debug, Default)]
pub struct Inherited {
    sockets: BTreeMap<Listener, Vec<ListenSocket>>,
    /// Those that the service manager has open, too, for good: their addresses can't be opened anew.
    kept: BTreeMap<Listener, Vec<TcpListener>>,
}

/// The listening sockets that one process leaves to the next.
#[derive(Debug, Default)]
pub struct HandoverSockets {
    /// Those that virtual servers listen with.
    pub open: Vec<OwnedFd>,
    /// Those that the service manager has open, too, whether a virtual server wants them or not.
    pub kept: Vec<OwnedFd>,
}

/// What a data plane starts with.
#[derive(Debug, Default)]
pub struct Inheritance {
    /// Sockets to go on with.
    pub sockets: Inherited,
    /// Nothing is accepted before [`DataPlane::open`](crate::DataPlane::open) says so.
    pub is_held: bool,
}

impl Inherited {
    /// Of these sockets; what can't be used of them is closed.
    pub fn of(sockets: Vec<OwnedFd>) -> Self {
        let mut inherited = Self::default();
        inherited.take_in(sockets);
        inherited
    }

    /// Of sockets that the service manager has opened; what can't be used of them is closed.
    pub fn of_manager(sockets: Vec<OwnedFd>) -> Self {
        let mut inherited = Self::default();
        inherited.keep(sockets);
        inherited
    }

    /// Takes in those of these sockets that can be used, which the service manager has open, too.
    pub(crate) fn keep(&mut self, sockets: Vec<OwnedFd>) {
        for socket in sockets {
            match recognize(socket) {
                Ok((listener, ListenSocket::Stream(socket))) => {
                    self.kept.entry(listener).or_default().push(socket);
                }
                // Sessions may go on with it after it was closed: it must not be read by two workers.
                Ok((listener, socket)) => self.sockets.entry(listener).or_default().push(socket),
                Err(error) => {
                    tracing::warn!(%error, "closed an unusable inherited socket");
                }
            }
        }
    }

    /// Takes in those of these sockets that can be used.
    pub(crate) fn take_in(&mut self, sockets: Vec<OwnedFd>) {
        for socket in sockets {
            if let Err(error) = self.insert(socket) {
                tracing::warn!(%error, "closed an unusable inherited socket");
            }
        }
    }

    /// Takes a socket in.
    ///
    /// # Errors
    /// It is no listening TCP socket and no UDP socket of an IP address; it is closed then.
    pub fn insert(&mut self, socket: OwnedFd) -> io::Result<Listener> {
        let (listener, socket) = recognize(socket)?;
        self.sockets.entry(listener).or_default().push(socket);
        Ok(listener)
    }

    /// Whether there are any.
    pub fn is_empty(&self) -> bool {
        self.sockets.is_empty() && self.kept.is_empty()
    }

    /// Takes out what is bound to this address. Sockets that the service manager has open, too, can be taken
    /// again.
    pub fn take(&mut self, listener: Listener) -> Vec<ListenSocket> {
        let sockets = self.sockets.remove(&listener).unwrap_or_default();
        if !sockets.is_empty() {
            return sockets;
        }
        self.kept(listener).into_iter().map(ListenSocket::Stream).collect()
    }

    /// Takes out what is bound to this address, for good.
    pub fn remove(&mut self, listener: Listener) -> Vec<ListenSocket> {
        let sockets = self.take(listener);
        self.kept.remove(&listener);
        sockets
    }

    /// A second descriptor of each socket there that the service manager has open, too.
    pub(crate) fn kept(&self, listener: Listener) -> Vec<TcpListener> {
        let sockets = self.kept.get(&listener).into_iter().flatten();
        // An error: the process has no descriptor left.
        sockets.filter_map(|socket| socket.try_clone().ok()).collect()
    }

    /// Where the service manager has sockets open, too.
    pub(crate) fn kept_listeners(&self) -> Vec<Listener> {
        self.kept.keys().copied().collect()
    }

    /// Closes what nobody wants; says where that was.
    pub(crate) fn close_all(&mut self) -> impl Iterator<Item = Listener> + use<> {
        std::mem::take(&mut self.sockets).into_keys()
    }
}

/// What is bound where.
fn recognize(socket: OwnedFd) -> io::Result<(Listener, ListenSocket)> {
    let refused = |why: &str| io::Error::new(io::ErrorKind::InvalidInput, why);
    let shown = SockRef::from(&socket);
    let address = shown.local_addr()?.as_socket();
    let address = address.ok_or_else(|| refused("the socket is not bound to an IP address"))?;
    let kind = shown.r#type()?;
    let listening = shown.is_listener()?;
    if address.port() == 0 {
        return Err(refused("the socket is not bound to a port"));
    }
    match kind {
        Type::STREAM if listening => {
            make_ready(&socket, Transport::Tcp)?;
            Ok(((Transport::Tcp, address), ListenSocket::Stream(socket.into())))
        }
        Type::STREAM => Err(refused("the socket is not listening")),
        Type::DGRAM => {
            make_ready(&socket, Transport::Udp)?;
            Ok(((Transport::Udp, address), ListenSocket::Datagram(socket.into())))
        }
        _ => Err(refused("the socket is neither TCP nor UDP")),
    }
}

/// Where a socket is bound.
///
/// # Errors
/// The kernel does not say, or it is no address of IP.
pub fn address_of(socket: &impl AsFd) -> io::Result<SocketAddr> {
    let address = SockRef::from(socket).local_addr()?.as_socket();
    address
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the socket has no IP address"))
}

#[cfg(test)]
mod tests;
