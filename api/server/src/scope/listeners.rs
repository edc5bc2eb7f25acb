//! Keeps a scoped account from listening where another team's clients connect.
//!
//! Invariant: only addresses and ports that a change adds are checked, so a team can still edit a virtual server whose
//! overlap an administrator created.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ballast_model::{
    AnyDraft, Config, Edit, EditAction, FieldErrors, Kind, Precondition, Scope, Snapshot, State,
    Transport, VirtualServerSpec, message,
};

use crate::base::failure::{Answer, Failure};

const SSH_PORT: u16 = 22;

/// Refuses virtual servers in `after` that would take connections meant for another team or for a node.
pub(super) fn check(scope: &Scope, before: &State, edits: &[Edit], after: &Config) -> Answer<()> {
    let edited = edits.iter().filter(|edit| edit.kind == Kind::VirtualServer);
    let servers = edited.filter_map(|edit| Some((edit, after.virtual_servers.get(&edit.name)?)));
    let mut reserved = None;
    let mut errors = FieldErrors::default();
    for (edit, server) in servers.filter(|(_, server)| server.spec.enabled) {
        let reserved = reserved.get_or_insert_with(|| reserved_for_others(scope, before, after));
        let was = before.config.virtual_servers.get(&server.name).map(|it| &it.spec);
        errors.of(edit.resource(), |errors| {
            if let Some(taken) = first_taken(reserved, was, &server.spec) {
                errors.at("/spec/addresses", "listener_conflict", || {
                    message!(
                        "scope.listener_taken",
                        "conflicts with a resource outside your scope on {taken}; choose another \
                         address or port",
                        taken
                    )
                });
            } else if takes_ssh(after, &server.spec) && !was.is_some_and(|it| takes_ssh(after, it))
            {
                errors.at("/spec/addresses", "address_conflict", || {
                    message!(
                        "scope.ssh_port",
                        "would forward a node's SSH port, which scoped accounts cannot do"
                    )
                });
            }
        });
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

/// Makes edits that change listeners depend on all virtual servers being as [`check`] saw them. Otherwise two teams that
/// write at the same time could both pass it.
pub(super) fn pin(before: &Snapshot, edits: &mut [Edit]) {
    if !before.state.knows_kind_preconditions() {
        return;
    }
    // One is enough: a command is applied whole or not at all.
    let first = edits.iter_mut().find_map(|edit| {
        let EditAction::Put { draft, .. } = &edit.action else { return None };
        let AnyDraft::VirtualServer(draft) = &**draft else { return None };
        let was = before.state.config.virtual_servers.get(&edit.name).map(|it| &it.spec);
        let is_same =
            was.is_some_and(|was| was.enabled && was.socket_spans().eq(draft.spec.socket_spans()));
        (draft.spec.enabled && !is_same).then_some((edit, was.is_some()))
    });
    if let Some((edit, exists)) = first {
        edit.precondition = Precondition::KindUnchanged { since: before.index, exists };
    }
}

/// Decides which errors of a virtual server a scoped account may read. Nodes report them as plain text, so this goes
/// by the configuration: an error can only name what shares the server's ports, or what the server refers to.
pub(crate) struct ErrorFilter<'a> {
    scope: &'a Scope,
    config: &'a Config,
    hidden_ports: OnceCell<Ports>,
}

impl<'a> ErrorFilter<'a> {
    pub(crate) fn new(scope: &'a Scope, config: &'a Config) -> Self {
        Self { scope, config, hidden_ports: OnceCell::new() }
    }

    /// The text to show instead of the errors of this virtual server, if they could name a hidden resource.
    pub(crate) fn replacement(&self, name: &str) -> Option<&'static str> {
        let hidden_ports = self.hidden_ports.get_or_init(|| {
            let mut ports = Ports::default();
            let servers = self.config.virtual_servers.iter();
            servers
                .filter(|it| !self.scope.sees(&it.labels))
                .for_each(|it| ports.add_server(&it.spec));
            ports.merged()
        });
        // A virtual server that a team may use is among the hidden ones itself.
        let server = self.config.virtual_servers.get(name).filter(|it| self.scope.sees(&it.labels));
        if server.is_some_and(|it| first_taken(hidden_ports, None, &it.spec).is_some()) {
            return Some("the address is in use by a virtual server outside your scope");
        }
        self.uses_hidden(Kind::VirtualServer, name).then_some(
            "the error may involve a resource outside your scope; an administrator can see the details",
        )
    }

    /// Whether the resource is hidden or depends on one that is. References between kinds have no cycles.
    pub(crate) fn uses_hidden(&self, kind: Kind, name: &str) -> bool {
        let Some(resource) = self.config.resource(kind, name) else { return true };
        // A certificate's ACME account plays no part in serving it.
        let mut targets = resource
            .references()
            .into_iter()
            .map(|it| it.target)
            .filter(|it| it.kind != Kind::AcmeAccount)
            // A site's errors belong to the site, even if another team owns its virtual servers.
            .filter(|it| kind != Kind::Site || it.kind != Kind::VirtualServer);
        !self.scope.sees(resource.labels()) || targets.any(|it| self.uses_hidden(it.kind, &it.name))
    }
}

/// The addresses that a set of ports is recorded for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    /// This address, which may be a wildcard.
    Address(IpAddr),
    /// Any address that this wildcard covers.
    Below(IpAddr),
}

/// Inclusive port ranges by transport and place; sorted and disjoint once merged.
#[derive(Default)]
struct Ports(BTreeMap<(Transport, Place), Vec<(u16, u16)>>);

impl Ports {
    fn add_server(&mut self, spec: &VirtualServerSpec) {
        for (transport, span) in spec.socket_spans().filter(|_| spec.enabled) {
            let address = span.address().to_canonical();
            for place in [Place::Address(address), Place::Below(wildcard_of(address))] {
                self.0.entry((transport, place)).or_default().push(span.ports().into_inner());
            }
        }
    }

    /// A listener on a member's address would get that member's traffic. Only loopback is known to be local.
    fn add_member(&mut self, member: SocketAddr) {
        let (address, port) = (member.ip().to_canonical(), member.port());
        let below = address.is_loopback().then(|| Place::Below(wildcard_of(address)));
        for place in below.into_iter().chain([Place::Address(address)]) {
            for transport in [Transport::Tcp, Transport::Udp] {
                self.0.entry((transport, place)).or_default().push((port, port));
            }
        }
    }

    fn merged(mut self) -> Self {
        for ranges in self.0.values_mut() {
            ranges.sort_unstable();
            ranges.dedup_by(|next, kept| {
                let touches = next.0 <= kept.1.saturating_add(1);
                if touches {
                    kept.1 = kept.1.max(next.1);
                }
                touches
            });
        }
        self
    }

    /// The parts of `first..=last` that are recorded.
    fn within(
        &self,
        key: (Transport, Place),
        (first, last): (u16, u16),
    ) -> impl Iterator<Item = (u16, u16)> {
        let ranges = self.0.get(&key).map(Vec::as_slice).unwrap_or_default();
        let near = ranges[ranges.partition_point(|range| range.1 < first)..].iter();
        let overlapping = near.take_while(move |range| range.0 <= last);
        overlapping.map(move |range| (range.0.max(first), range.1.min(last)))
    }
}

/// Listeners and members of other teams, including the listeners that an automatic rollback would bring back.
fn reserved_for_others(scope: &Scope, before: &State, after: &Config) -> Ports {
    let mut reserved = Ports::default();
    for server in after.virtual_servers.iter().filter(|it| !scope.owns(&it.labels)) {
        reserved.add_server(&server.spec);
    }
    for edit in before.cluster.provisional.iter().flat_map(|change| change.rollback_edits()) {
        if let EditAction::Put { draft, .. } = &edit.action
            && let AnyDraft::VirtualServer(draft) = &**draft
            && !scope.owns(&draft.labels)
        {
            reserved.add_server(&draft.spec);
        }
    }
    let pools = after.pools.iter().filter(|it| !scope.owns(&it.labels));
    for member in pools.flat_map(|pool| &pool.spec.members) {
        reserved.add_member(member.socket_address());
    }
    reserved.merged()
}

/// The first reserved listener that `is` has and `was` did not have.
fn first_taken(
    reserved: &Ports,
    was: Option<&VirtualServerSpec>,
    is: &VirtualServerSpec,
) -> Option<SocketAddr> {
    let mut had = Ports::default();
    was.into_iter().for_each(|spec| had.add_server(spec));
    let had = had.merged();
    is.socket_spans().find_map(|(transport, span)| {
        let (address, ports) = (span.address().to_canonical(), span.ports().into_inner());
        let other = match address.is_unspecified() {
            true => Place::Below(address),
            false => Place::Address(wildcard_of(address)),
        };
        let own = Place::Address(address);
        let places = [own, other].into_iter();
        let mut overlaps = places.flat_map(|place| reserved.within((transport, place), ports));
        let port =
            overlaps.find_map(|overlap| match had.within((transport, own), overlap).next() {
                Some(kept) if kept == overlap => None,
                Some(kept) if kept.0 == overlap.0 => Some(kept.1 + 1),
                _ => Some(overlap.0),
            });
        Some(SocketAddr::new(address, port?))
    })
}

/// Kernel modes take packets before the node's own sockets see them.
fn takes_ssh(config: &Config, spec: &VirtualServerSpec) -> bool {
    let mut own = config.nodes.iter().flat_map(|node| node.spec.own_addresses());
    spec.enabled
        && spec.mode.forwards_packets()
        && spec.protocol.transport() == Transport::Tcp
        && spec.has_port(SSH_PORT)
        && own.any(|(_, address)| spec.addresses.contains(&address))
}

/// IPv6 listeners set `IPV6_V6ONLY`, so a wildcard covers one address family.
fn wildcard_of(address: IpAddr) -> IpAddr {
    if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() }
}
