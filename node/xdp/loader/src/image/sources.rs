//! The source addresses for full NAT (SNAT), and this node's share of their ports.
//!
//! Invariant: nodes that agree on the cluster membership have disjoint port ranges, so they need no coordination.

use std::collections::HashMap;
use std::net::IpAddr;

use ballast_l4_packet::layout::{Address, SOURCE_MAX_COUNT, SourceAddress};
use ballast_model::{Config, NodeRole};

use super::changes::Changes;
use super::spans::{Span, Spans};

/// Lower ports are reserved for servers.
const FIRST_PORT: u32 = 1_024;

/// The port range that a node uses on every SNAT address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PortShare {
    pub(crate) port_at: u16,
    pub(crate) port_count: u16,
}

/// The addresses in `SOURCES`.
#[derive(Debug)]
pub(crate) struct Sources {
    free: Spans,
    /// The allocated spans, keyed by their ordered addresses.
    placed: HashMap<Vec<IpAddr>, Span>,
    share: PortShare,
}

impl Sources {
    pub(crate) fn new() -> Self {
        Self {
            free: Spans::new(1..SOURCE_MAX_COUNT),
            placed: HashMap::new(),
            share: PortShare::default(),
        }
    }

    /// Sets this node's port range.
    pub(crate) fn set_share(&mut self, share: PortShare, changes: &mut Changes) {
        if self.share != share {
            self.share = share;
            self.placed
                .iter()
                .for_each(|(addresses, span)| write(addresses, *span, share, changes));
        }
    }

    /// Finds or allocates the span for these addresses. Returns `None` if they do not fit.
    pub(crate) fn allocate(&mut self, addresses: &[IpAddr], changes: &mut Changes) -> Option<Span> {
        if let Some(span) = self.placed.get(addresses) {
            return Some(*span);
        }
        let span = self.free.take(addresses.len() as u32)?;
        write(addresses, span, self.share, changes);
        self.placed.insert(addresses.to_vec(), span);
        Some(span)
    }

    /// Releases the spans that no virtual server uses any more.
    pub(crate) fn keep(&mut self, is_used: impl Fn(Span) -> bool) {
        let free = &mut self.free;
        self.placed.retain(|_, span| {
            let stays = is_used(*span);
            if !stays {
                free.release(*span);
            }
            stays
        });
    }

    /// All SNAT addresses.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.placed.keys().flatten().copied()
    }
}

fn write(addresses: &[IpAddr], span: Span, share: PortShare, changes: &mut Changes) {
    let PortShare { port_at, port_count } = share;
    let elements = addresses.iter().map(|address| SourceAddress {
        address: Address::from(*address),
        port_at,
        port_count,
    });
    changes.sources.extend((span.at..).zip(elements));
}

/// The port range of a node. When a node joins, existing ranges can only shrink: no node gets a port that it did not
/// have.
pub(crate) fn port_share(config: &Config, node_id: u64) -> PortShare {
    let nodes = config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic);
    let mut ids: Vec<u64> = nodes.map(|node| node.spec.node_id).chain([node_id]).collect();
    ids.sort_unstable();
    ids.dedup();
    let rank = ids.iter().position(|id| *id == node_id).unwrap_or(0) as u32;
    // Split into halves, quarters and so on: the second node gets the second half, and the third gets the second
    // quarter.
    let bits = (ids.len() as u32).next_power_of_two().trailing_zeros();
    let place = if bits == 0 { 0 } else { rank.reverse_bits() >> (32 - bits) };
    let port_count = ((1 << 16) - FIRST_PORT) >> bits;
    let port_at = FIRST_PORT + place * port_count;
    PortShare { port_at: port_at as u16, port_count: port_count as u16 }
}

#[cfg(test)]
mod tests;
