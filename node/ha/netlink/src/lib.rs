//! Devices, addresses, routes and neighbours by netlink (rtnetlink(7)).
//!
//! Invariant: only what the caller names is ever changed. The kernel answers once nobody else changes devices or lists
//! them, on the whole machine (RTNL): that may take seconds. Only what a [`Monitor`] tells comes without a wait.

#![forbid(unsafe_code)]

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use netlink_packet_core::{
    Emitable, NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_DUMP_INTR, NLM_F_REPLACE, NLM_F_REQUEST,
    NetlinkMessage,
};
use netlink_packet_route::address::{
    AddressAttribute, AddressCacheInfo, AddressFlags, AddressMessage, AddressScope,
};
use netlink_packet_route::link::LinkMessage;
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use netlink_sys::{Socket, SocketAddr};
use rustix::buffer::spare_capacity;
use rustix::io::retry_on_intr;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{RecvFlags, recv};

mod abort;
mod decode;
mod filter;
mod link;
mod macvlan;
mod monitor;
mod neighbour;
mod policy;
mod route;

pub use abort::{
    Handshake, Retransmitting, abort_connection, abort_unaccepted, handshake, retransmitting,
};
pub use link::Link;
pub use monitor::Monitor;
pub use neighbour::Neighbour;
pub use route::{Route, RouteMonitor};

/// Longest wait for an answer of the kernel, which is there once a request is sent.
const ANSWER_LIMIT: Duration = Duration::from_millis(500);
const ANSWER_MAX_BYTES: usize = 64 * 1024;
/// How often a list is asked for that changes while it is read.
const DUMP_MAX_COUNT: usize = 4;

/// A network device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Device {
    /// Its number.
    pub index: u32,
    /// Its name, such as `eth0`.
    pub name: String,
    /// Its hardware address; zeros where it has none.
    pub mac: [u8; 6],
    /// Whether it is set up and has a carrier.
    pub up: bool,
    /// Whether it carries multicast.
    pub multicast: bool,
    /// Whether it is the loopback device.
    pub loopback: bool,
    /// Its addresses.
    pub addresses: Vec<DeviceAddress>,
    /// What it is on top of, where it is a macvlan.
    pub macvlan: Option<Macvlan>,
}

/// A device with a hardware address of its own on top of another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Macvlan {
    /// Number of the device below.
    pub parent: u32,
    /// A text for people, by which its maker knows it again.
    pub alias: String,
    /// Whether it is set up, whatever the device below is.
    pub set_up: bool,
}

/// An address of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeviceAddress {
    /// The address.
    pub address: IpAddr,
    /// Length of its prefix.
    pub prefix_length: u8,
    /// Whether the kernel will take it away by itself: as it does with floating ones, and with those of
    /// DHCP and of router advertisements.
    pub leased: bool,
}

/// A way to the kernel's devices, addresses, routes and neighbours.
#[derive(Debug)]
pub struct Netlink {
    requests: Socket,
    sequence: u32,
}

impl Netlink {
    /// Opens it.
    ///
    /// # Errors
    /// What the kernel said.
    pub fn open() -> io::Result<Self> {
        let requests = Socket::new(libc::NETLINK_ROUTE)?;
        requests.bind_auto()?;
        requests.connect(&SocketAddr::new(0, 0))?;
        set_socket_timeout(&requests, Timeout::Recv, Some(ANSWER_LIMIT))?;
        Ok(Self { requests, sequence: 0 })
    }

    /// Every device with its addresses.
    ///
    /// # Errors
    /// What the kernel said; [`io::ErrorKind::Interrupted`] when devices change faster than they can be
    /// read.
    pub fn devices(&mut self) -> io::Result<Vec<Device>> {
        let mut devices = BTreeMap::new();
        let links = RouteNetlinkMessage::GetLink(LinkMessage::default());
        for answer in self.list(&links)? {
            if answer.kind == libc::RTM_NEWLINK
                && let Some(device) = decode::device(&answer.body)
            {
                devices.insert(device.index, device);
            }
        }
        let addresses = RouteNetlinkMessage::GetAddress(AddressMessage::default());
        for answer in self.list(&addresses)? {
            if answer.kind == libc::RTM_NEWADDR
                && let Some((index, address)) = decode::address(&answer.body)
                && let Some(device) = devices.get_mut(&index)
            {
                device.addresses.push(address);
            }
        }
        Ok(devices.into_values().collect())
    }

    /// Adds an address, or renews it; the kernel takes it away after `lease`.
    ///
    /// # Errors
    /// What the kernel said, such as a lack of `CAP_NET_ADMIN`.
    pub fn add_address(
        &mut self,
        device: u32,
        address: IpAddr,
        prefix_length: u8,
        lease: Duration,
    ) -> io::Result<()> {
        self.put_address(device, address, prefix_length, lease, AddressFlags::empty())
    }

    /// Renews an address with the kernel; whether it was there. One that was removed, be it at this very moment, does
    /// not come back.
    ///
    /// # Errors
    /// What the kernel said.
    pub fn renew_address(
        &mut self,
        device: u32,
        address: IpAddr,
        prefix_length: u8,
        lease: Duration,
    ) -> io::Result<bool> {
        // The kernel adds what it does not find, without NLM_F_CREATE too. But before it adds an address with this flag
        // it joins the multicast group of that name, which none of ours is, and refuses (inet_rtm_newaddr(),
        // inet6_addr_add(), since Linux 4.1). On an address that is there the flag does nothing but be shown.
        let flags = AddressFlags::McAutoJoin;
        match self.put_address(device, address, prefix_length, lease, flags) {
            Err(error) if error.raw_os_error() == Some(libc::EINVAL) => Ok(false),
            renewed => renewed.map(|()| true),
        }
    }

    fn put_address(
        &mut self,
        device: u32,
        address: IpAddr,
        prefix_length: u8,
        lease: Duration,
        mut flags: AddressFlags,
    ) -> io::Result<()> {
        let mut message = address_message(device, address, prefix_length);
        let lease_s = u32::try_from(lease.as_secs()).unwrap_or(u32::MAX);
        let mut lifetime = AddressCacheInfo::default();
        lifetime.ifa_valid = lease_s;
        // Never the source of connections of the machine's own (RFC 6724 rule 3).
        lifetime.ifa_preferred = if address.is_ipv6() { 0 } else { lease_s };
        message.attributes.push(AddressAttribute::CacheInfo(lifetime));
        if address.is_ipv6() {
            // Another node may have had it until this moment: it is no duplicate.
            flags |= AddressFlags::NoDad;
        }
        if prefix_length == if address.is_ipv4() { 32 } else { 128 } {
            flags |= AddressFlags::NoPrefixRoute;
        }
        message.attributes.push(AddressAttribute::Flags(flags));
        let request = RouteNetlinkMessage::NewAddress(message);
        self.tell(&request, NLM_F_CREATE | NLM_F_REPLACE)
    }

    /// Removes an address; one that is not there is removed already.
    ///
    /// # Errors
    /// What the kernel said.
    pub fn remove_address(
        &mut self,
        device: u32,
        address: IpAddr,
        prefix_length: u8,
    ) -> io::Result<()> {
        let message = address_message(device, address, prefix_length);
        absent_is_fine(self.tell(&RouteNetlinkMessage::DelAddress(message), 0))
    }

    /// Asks for something to be done.
    fn tell(&mut self, request: &RouteNetlinkMessage, flags: u16) -> io::Result<()> {
        self.ask(request, NLM_F_ACK | flags).map(drop)
    }

    /// Asks for a list, again where it changed while it was read (`NLM_F_DUMP_INTR`, netlink(7)).
    fn list(&mut self, request: &RouteNetlinkMessage) -> io::Result<Vec<Answer>> {
        for _ in 0..DUMP_MAX_COUNT {
            let answers = self.ask(request, NLM_F_DUMP)?;
            if !answers.is_interrupted {
                return Ok(answers.list);
            }
        }
        let why = "network interfaces kept changing while they were being listed";
        Err(io::Error::new(io::ErrorKind::Interrupted, why))
    }

    fn ask(&mut self, request: &RouteNetlinkMessage, flags: u16) -> io::Result<Answers> {
        let mut bytes = Vec::new();
        self.encode(request.clone(), flags, &mut bytes)?;
        self.requests.send(&bytes, 0)?;
        let mut answers = Answers::default();
        while !answers.take(&receive(&self.requests)?, self.sequence)? {}
        Ok(answers)
    }

    /// Appends a request with the next sequence number to `bytes`.
    fn encode(
        &mut self,
        request: RouteNetlinkMessage,
        flags: u16,
        bytes: &mut Vec<u8>,
    ) -> io::Result<()> {
        self.sequence = self.sequence.wrapping_add(1);
        let mut message = NetlinkMessage::from(request);
        message.header.flags = NLM_F_REQUEST | flags;
        message.header.sequence_number = self.sequence;
        message.emit(bytes).map_err(io::Error::other)
    }
}

/// Receives one datagram. Unlike [`Socket::recv`], it does not need a buffer that was zeroed first.
fn receive(socket: &Socket) -> io::Result<Vec<u8>> {
    let mut buffer = Vec::with_capacity(ANSWER_MAX_BYTES);
    retry_on_intr(|| recv(socket, spare_capacity(&mut buffer), RecvFlags::empty()))?;
    Ok(buffer)
}

/// What the kernel answered to one request.
#[derive(Debug, Default)]
struct Answers {
    list: Vec<Answer>,
    is_interrupted: bool,
}

#[derive(Debug)]
struct Answer {
    kind: u16,
    body: Vec<u8>,
}

impl Answers {
    /// Takes a datagram in; whether it was the last one.
    fn take(&mut self, datagram: &[u8], sequence: u32) -> io::Result<bool> {
        for message in decode::messages(datagram) {
            if message.sequence != sequence {
                // The late answer of a request that was given up.
                continue;
            }
            self.is_interrupted |= message.flags & NLM_F_DUMP_INTR != 0;
            // The numbers of netlink(7)'s own messages are small.
            if i32::from(message.kind) == libc::NLMSG_DONE
                || i32::from(message.kind) == libc::NLMSG_ERROR
            {
                return match decode::code(message.body) {
                    0.. => Ok(true),
                    code => Err(io::Error::from_raw_os_error(code.saturating_neg())),
                };
            }
            self.list.push(Answer { kind: message.kind, body: message.body.to_vec() });
        }
        Ok(false)
    }
}

fn address_message(device: u32, address: IpAddr, prefix_length: u8) -> AddressMessage {
    let mut message = AddressMessage::default();
    message.header.index = device;
    message.header.prefix_len = prefix_length;
    message.header.scope = AddressScope::Universe;
    message.header.family =
        if address.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
    message.attributes.push(AddressAttribute::Local(address));
    message.attributes.push(AddressAttribute::Address(address));
    message
}

fn absent_is_fine(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if matches!(error.raw_os_error(), Some(libc::EADDRNOTAVAIL | libc::ENODEV)) => {
            Ok(())
        }
        other => other,
    }
}

#[cfg(test)]
mod tests;
