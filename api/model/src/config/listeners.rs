//! What virtual servers must keep to with regard to each other: an address and port has one of those that are enabled.
//!
//! Invariant: a range of ports is looked at in one piece, however many ports it has.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use super::{AnyDraft, Config};
use crate::base::kind::Kind;
use crate::base::limits::LISTENER_MAX_COUNT;
use crate::base::message::Message;
use crate::base::resource::Draft;
use crate::base::validate::FieldErrors;
use crate::config::edits::{Edit, EditAction};
use crate::config::rejection::Rejection;
use crate::message;
use crate::spec::virtual_server::{ListenerSpan, Transport, VirtualServerSpec};

/// The virtual servers at each address, by their ports.
#[derive(Default)]
pub(super) struct ListenerOwners<'a>(BTreeMap<(Transport, IpAddr), Vec<OwnedPorts<'a>>>);

/// Ports in a row that a virtual server has.
struct OwnedPorts<'a> {
    first: u16,
    last: u16,
    /// The last port of all that stand before this, and of this.
    reach: u16,
    owner: &'a str,
}

/// Ports that one virtual server wants and another one has.
struct Overlap<'a> {
    first: u16,
    port_count: usize,
    owner: &'a str,
}

impl<'a> ListenerOwners<'a> {
    fn new(servers: impl Iterator<Item = (&'a str, &'a VirtualServerSpec)>) -> Self {
        let mut owners = Self::default();
        for (owner, spec) in servers {
            for (transport, span) in spec.socket_spans() {
                let (first, last) = span.ports().into_inner();
                let at_address = owners.0.entry((transport, span.address())).or_default();
                at_address.push(OwnedPorts { first, last, reach: last, owner });
            }
        }
        for at_address in owners.0.values_mut() {
            at_address.sort_by_key(|ports| ports.first);
            let mut reach = 0;
            for ports in at_address {
                reach = reach.max(ports.last);
                ports.reach = reach;
            }
        }
        owners
    }

    /// Who else has ports of `span`, the lowest first.
    fn overlaps(&self, transport: Transport, span: ListenerSpan, but: &str) -> Vec<Overlap<'a>> {
        let (first, last) = span.ports().into_inner();
        let at_address = self.0.get(&(transport, span.address()));
        let at_address = at_address.map(Vec::as_slice).unwrap_or_default();
        let before_end = at_address.partition_point(|ports| ports.first <= last);
        let near = at_address[..before_end].iter().rev().take_while(|ports| ports.reach >= first);
        let shared = near.filter(|ports| ports.last >= first && ports.owner != but);
        let overlap = |ports: &OwnedPorts<'a>| {
            let (first, last) = (first.max(ports.first), last.min(ports.last));
            Overlap { first, port_count: usize::from(last - first) + 1, owner: ports.owner }
        };
        let mut overlaps: Vec<_> = shared.map(overlap).collect();
        overlaps.sort_by_key(|overlap| overlap.first);
        overlaps
    }
}

impl Config {
    pub(super) fn check_listener_count(&self) -> Result<(), Rejection> {
        let counts = self.virtual_servers.iter().map(|server| server.spec.listener_cost());
        if counts.sum::<usize>() > LISTENER_MAX_COUNT {
            let what = message!("rejection.limit_listeners", "listening addresses and ports");
            return Err(Rejection::too_many(what, LISTENER_MAX_COUNT));
        }
        Ok(())
    }

    pub(super) fn listener_owners(&self) -> ListenerOwners<'_> {
        self.owners(|spec| spec.enabled)
    }

    /// A sentence for each pair of enabled virtual servers that have a port in common.
    pub(super) fn shared_listeners(&self) -> Vec<String> {
        let owners = self.listener_owners();
        let mut shared = Vec::new();
        for server in self.virtual_servers.iter().filter(|server| server.spec.enabled) {
            for (transport, span) in server.spec.socket_spans() {
                for overlap in owners.overlaps(transport, span, &server.name) {
                    let address = SocketAddr::new(span.address(), overlap.first);
                    let (one, other) = (&server.name, overlap.owner);
                    shared.push(format!("{one} and {other} both listen on {address}"));
                }
            }
        }
        shared
    }

    fn owners(&self, counts: fn(&VirtualServerSpec) -> bool) -> ListenerOwners<'_> {
        let servers = self.virtual_servers.iter().filter(|server| counts(&server.spec));
        ListenerOwners::new(servers.map(|server| (server.name.as_str(), &server.spec)))
    }

    /// Refuses what `edits` made of this where it breaks the rule of nodes before format 3, for which virtual servers
    /// that are disabled count, too.
    pub(crate) fn check_disabled_listeners(&self, edits: &[Edit]) -> Result<(), Rejection> {
        let mut errors = FieldErrors::default();
        let mut owners = None;
        for edit in edits {
            let EditAction::Put { draft, .. } = &edit.action else { continue };
            let AnyDraft::VirtualServer(draft) = draft.as_ref() else { continue };
            let owners = owners.get_or_insert_with(|| self.owners(|_| true));
            errors.of(edit.resource(), |errors| push_conflicts(draft, owners, errors, true));
        }
        match errors.is_empty() {
            true => Ok(()),
            false => Err(Rejection::Invalid { errors: errors.into_vec() }),
        }
    }
}

pub(super) fn check(
    draft: &Draft<VirtualServerSpec>,
    owners: &ListenerOwners<'_>,
    errors: &mut FieldErrors,
) {
    if draft.spec.enabled {
        push_conflicts(draft, owners, errors, false);
    }
}

/// Names each virtual server that has what this one wants, once.
fn push_conflicts(
    draft: &Draft<VirtualServerSpec>,
    owners: &ListenerOwners<'_>,
    errors: &mut FieldErrors,
    includes_disabled: bool,
) {
    let mut conflicts = BTreeMap::<&str, (SocketAddr, usize, Transport)>::new();
    for (transport, span) in draft.spec.socket_spans() {
        for overlap in owners.overlaps(transport, span, &draft.name) {
            let listener = SocketAddr::new(span.address(), overlap.first);
            conflicts.entry(overlap.owner).or_insert((listener, 0, transport)).1 +=
                overlap.port_count;
        }
    }
    for (other, (listener, count, transport)) in conflicts {
        // TCP ports come first, so only the UDP ports are taken.
        let is_http3 = transport == Transport::Udp && draft.spec.has_http3();
        let field = if is_http3 { "/spec/http/http3" } else { "/spec/addresses" };
        errors.at(field, "listener_conflict", || {
            let server = Message::resource(Kind::VirtualServer, other);
            let conflict = match count - 1 {
                _ if is_http3 => message!(
                    "virtual_server.http3_conflict",
                    "needs {listener} over UDP, where {server} already listens",
                    server,
                    listener
                ),
                0 => message!(
                    "virtual_server.listener_conflict",
                    "conflicts with {server}, which already listens on {listener}",
                    server,
                    listener
                ),
                more => message!(
                    "virtual_server.listeners_conflict",
                    "conflicts with {server}, which already listens on {listener} and \
                     {more} more",
                    server,
                    listener,
                    more
                ),
            };
            match includes_disabled {
                true => message!(
                    "virtual_server.disabled_listener_conflict",
                    "{conflict}; disabled virtual servers also conflict until all nodes \
                     are upgraded",
                    conflict
                ),
                false => conflict,
            }
        });
    }
}

#[cfg(test)]
mod tests;
