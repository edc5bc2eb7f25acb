//! Which addresses are to be listened on, and what to do about those that are.
//!
//! Invariant: `apply(actual, diff(actual, desired)) == desired`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ballast_model::{Config, Resource, Transport, VirtualServerSpec};
use ballast_virtual_servers::GroupId;

/// Who gets the connections of each address: the `id` of a virtual server's slot.
pub type Owners = BTreeMap<Listener, GroupId>;

/// What is listened on: a port of an address, of streams or of datagrams.
pub type Listener = (Transport, SocketAddr);

/// What `0.0.0.0` and `::` mean on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnyAddress {
    /// For `0.0.0.0`; itself means every IPv4 address of the node.
    pub ipv4: Ipv4Addr,
    /// For `::`; itself means every IPv6 address of the node.
    pub ipv6: Ipv6Addr,
}

impl Default for AnyAddress {
    fn default() -> Self {
        Self { ipv4: Ipv4Addr::UNSPECIFIED, ipv6: Ipv6Addr::UNSPECIFIED }
    }
}

impl AnyAddress {
    /// Where this node listens when `address` is declared.
    pub fn resolve(self, address: SocketAddr) -> SocketAddr {
        let ip = match address.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => self.ipv4.into(),
            IpAddr::V6(ip) if ip.is_unspecified() => self.ipv6.into(),
            ip => ip,
        };
        SocketAddr::new(ip, address.port())
    }
}

/// Where clients came who would come to another virtual server now, or to none; by whose they were.
pub type Displaced = BTreeMap<GroupId, Vec<SocketAddr>>;

/// Who is to get the connections of each address; `slot_id` tells a virtual server's slot by its `uid`,
/// none where it can't be served. Of two that want one address the one that was made first gets it, on
/// every node and after every restart: a new one takes nothing from one that serves. That can arise only
/// where [`AnyAddress`] gives `0.0.0.0` another meaning.
pub fn desired(
    config: &Config,
    any: AnyAddress,
    slot_id: impl Fn(&str) -> Option<GroupId>,
) -> Owners {
    let mut owners = Owners::new();
    let mut made_at = BTreeMap::new();
    for server in config.virtual_servers.iter().filter(|server| server.spec.enabled) {
        let Some(slot_id) = slot_id(&server.uid) else { continue };
        for address in listeners(server, any) {
            let first_ms = made_at.entry(address).or_insert(u64::MAX);
            if server.created_at_ms < *first_ms {
                *first_ms = server.created_at_ms;
                owners.insert(address, slot_id);
            }
        }
    }
    owners
}

/// Where a virtual server listens on this node: nowhere, where the kernel alone can serve it.
pub fn listeners(
    server: &Resource<VirtualServerSpec>,
    any: AnyAddress,
) -> impl Iterator<Item = Listener> + '_ {
    let sockets = server.spec.is_listened_for().then(|| server.spec.sockets());
    let sockets = sockets.into_iter().flatten();
    sockets.map(move |(transport, address)| (transport, any.resolve(address)))
}

/// What turns the listeners that are into those that shall be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diff {
    /// Addresses to open, first of all.
    pub open: Vec<(Listener, GroupId)>,
    /// Addresses whose connections go to another virtual server from now on.
    pub rebind: Vec<(Listener, GroupId)>,
    /// Addresses to close, last of all.
    pub close: Vec<Listener>,
}

/// What turns `actual` into `desired`.
pub fn diff(actual: &Owners, desired: &Owners) -> Diff {
    let mut diff = Diff::default();
    for (address, owner) in desired {
        match actual.get(address) {
            None => diff.open.push((*address, *owner)),
            Some(present) if present != owner => diff.rebind.push((*address, *owner)),
            Some(_) => {}
        }
    }
    diff.close.extend(actual.keys().filter(|address| !desired.contains_key(address)));
    debug_assert_eq!(apply(actual, &diff), *desired);
    diff
}

impl Diff {
    /// Every address that it concerns.
    pub fn listeners(&self) -> Vec<Listener> {
        let owned = self.open.iter().chain(&self.rebind).map(|(listener, _)| *listener);
        owned.chain(self.close.iter().copied()).collect()
    }
}

/// Whose clients of streams are no longer theirs, now that `changed` is listened on as `now` says, and no longer
/// as `before`.
pub fn displaced(changed: &[Listener], before: &Owners, now: &Owners) -> Displaced {
    let mut displaced = Displaced::new();
    for listener in changed.iter().filter(|(transport, _)| *transport == Transport::Tcp) {
        if let Some(former) = owner(before, *listener)
            && owner(now, *listener) != Some(former)
        {
            displaced.entry(former).or_default().push(listener.1);
        }
    }
    displaced
}

/// Whose the clients are that come there: a socket on the address itself gets them before one on the wildcard
/// address.
fn owner(owners: &Owners, (transport, address): Listener) -> Option<GroupId> {
    let any = any_address(address);
    owners.get(&(transport, address)).or_else(|| owners.get(&(transport, any))).copied()
}

/// The wildcard address of the same family, with the same port.
pub fn any_address(address: SocketAddr) -> SocketAddr {
    let any = match address {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    SocketAddr::new(any, address.port())
}

/// `actual` after `diff`.
pub fn apply(actual: &Owners, diff: &Diff) -> Owners {
    let mut owners = actual.clone();
    owners.extend(diff.open.iter().chain(&diff.rebind).cloned());
    owners.retain(|address, _| !diff.close.contains(address));
    owners
}

#[cfg(test)]
mod tests;
