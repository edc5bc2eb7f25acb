//! Route lookups, and notifications of route changes.

use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd};

use netlink_packet_route::route::{RouteAttribute, RouteMessage};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use netlink_sys::{Socket, SocketAddr};

use crate::{Netlink, decode, receive};

const ROUTE_HEADER_BYTES: usize = 12;
/// `RTAX_MTU` (linux/rtnetlink.h), within the route's metrics.
const METRIC_MTU: u16 = 2;
/// Maximum number of requests in one datagram. All their responses must fit in the socket's receive buffer.
const REQUEST_MAX_COUNT: usize = 64;
// rtnetlink(7): `RTMGRP_IPV4_ROUTE` and `RTMGRP_IPV6_ROUTE`.
const GROUPS: u32 = 0x40 | 0x400;
/// Maximum number of notifications to read in one call, so that other work is not starved.
const NOTIFICATION_MAX_COUNT: usize = 1_024;

/// The route to an address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Route {
    /// Index of the egress interface.
    pub interface: u32,
    /// The gateway, or `None` if the destination is on-link.
    pub gateway: Option<IpAddr>,
    /// The preferred source address.
    pub source: Option<IpAddr>,
    /// The route's MTU in bytes, if it has one that is lower than the device's.
    pub mtu: Option<u32>,
    /// Whether the destination is a local address.
    pub is_local: bool,
}

impl Netlink {
    /// Looks up the route to each address, and returns the kernel's results in the same order.
    ///
    /// # Errors
    /// Fails if the kernel does not respond.
    pub fn routes_to(&mut self, addresses: &[IpAddr]) -> io::Result<Vec<io::Result<Route>>> {
        let mut routes = Vec::with_capacity(addresses.len());
        for some in addresses.chunks(REQUEST_MAX_COUNT) {
            self.ask_for_routes(some, &mut routes)?;
        }
        Ok(routes)
    }

    fn ask_for_routes(
        &mut self,
        addresses: &[IpAddr],
        routes: &mut Vec<io::Result<Route>>,
    ) -> io::Result<()> {
        let first = self.sequence.wrapping_add(1);
        let mut questions = Vec::new();
        for address in addresses {
            self.encode(route_request(*address), 0, &mut questions)?;
        }
        self.requests.send(&questions, 0)?;
        let mut answers: Vec<Option<io::Result<Route>>> = addresses.iter().map(|_| None).collect();
        let mut left = answers.len();
        while left > 0 {
            for message in decode::messages(&receive(&self.requests)?) {
                let at = message.sequence.wrapping_sub(first) as usize;
                let Some(answer) = answers.get_mut(at).filter(|answer| answer.is_none()) else {
                    // A late response to an abandoned request.
                    continue;
                };
                *answer = Some(if i32::from(message.kind) == libc::NLMSG_ERROR {
                    Err(io::Error::from_raw_os_error(decode::code(message.body).saturating_neg()))
                } else {
                    route(message.body).ok_or_else(|| io::ErrorKind::InvalidData.into())
                });
                left -= 1;
            }
        }
        routes.extend(answers.into_iter().flatten());
        Ok(())
    }
}

fn route_request(address: IpAddr) -> RouteNetlinkMessage {
    let mut message = RouteMessage::default();
    let (family, bits) =
        if address.is_ipv4() { (AddressFamily::Inet, 32) } else { (AddressFamily::Inet6, 128) };
    message.header.address_family = family;
    message.header.destination_prefix_length = bits;
    message.attributes.push(RouteAttribute::Destination(address.into()));
    RouteNetlinkMessage::GetRoute(message)
}

pub(crate) fn route(body: &[u8]) -> Option<Route> {
    let family = i32::from(*body.first()?);
    let mut route = Route { is_local: *body.get(7)? == libc::RTN_LOCAL, ..Route::default() };
    for (kind, value) in decode::attributes(body.get(ROUTE_HEADER_BYTES..)?) {
        match kind {
            libc::RTA_OIF => route.interface = decode::read_u32(value, 0)?,
            libc::RTA_GATEWAY => route.gateway = decode::ip(family, value),
            // An IPv4 route with an IPv6 next hop (RFC 8950). The value is the address family, followed by the address.
            libc::RTA_VIA => {
                let family = value.first_chunk().map(|bytes| u16::from_ne_bytes(*bytes))?;
                route.gateway = decode::ip(family.into(), value.get(2..)?);
            }
            libc::RTA_PREFSRC => route.source = decode::ip(family, value),
            libc::RTA_METRICS => {
                let mut metrics = decode::attributes(value);
                let mtu = metrics.find(|(kind, _)| *kind == METRIC_MTU);
                route.mtu = mtu.and_then(|(_, value)| decode::read_u32(value, 0));
            }
            _ => {}
        }
    }
    Some(route)
}

/// Listens for route changes. It becomes readable when there are notifications to [`RouteMonitor::drain`].
#[derive(Debug)]
pub struct RouteMonitor(Socket);

impl RouteMonitor {
    /// Subscribes to route notifications.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub fn open() -> io::Result<Self> {
        let socket = Socket::new(libc::NETLINK_ROUTE)?;
        socket.bind(&SocketAddr::new(0, GROUPS))?;
        socket.set_nonblocking(true)?;
        Ok(Self(socket))
    }

    /// Discards the pending notifications, and returns whether there were any.
    ///
    /// # Errors
    /// Returns the kernel's error.
    pub fn drain(&mut self) -> io::Result<bool> {
        let mut is_news = false;
        for _ in 0..NOTIFICATION_MAX_COUNT {
            match receive(&self.0) {
                Ok(_) => is_news = true,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                // The receive buffer overflowed, so something has changed.
                Err(error) if error.raw_os_error() == Some(libc::ENOBUFS) => is_news = true,
                Err(error) => return Err(error),
            }
        }
        Ok(is_news)
    }
}

impl AsFd for RouteMonitor {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

#[cfg(test)]
mod tests;
