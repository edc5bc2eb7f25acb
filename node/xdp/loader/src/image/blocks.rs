//! Maps each IPv4 /24 to the list that contains it, so that the XDP program needs no LPM lookup for nearly all sources.
//!
//! Invariant: a block is set to [`block::MIXED`] before its networks change, and stays so until all blocks are rebuilt.

use ballast_l4_packet::layout::{BLOCK_MAX_COUNT, Block, block};
use ballast_model::Cidr;
use std::net::IpAddr;

/// Number of /24 networks.
const COUNT: usize = 1 << 24;
/// Number of /24 networks in one element of `BLOCKS`.
const ELEMENT_COUNT: usize = COUNT / BLOCK_MAX_COUNT as usize;

/// A copy of `BLOCKS`. It takes 16 MiB once there is a list.
#[derive(Debug, Default)]
pub(crate) struct Blocks {
    /// Indexed by the first 24 bits of an address. It is empty while there are no lists.
    written: Vec<u8>,
    /// Whether the map's contents are unknown, because another process wrote them.
    is_unknown: bool,
    is_stale: bool,
}

impl Blocks {
    /// `is_unknown` means that another process may have left entries in the map.
    pub(crate) fn new(is_unknown: bool) -> Self {
        Self { is_unknown, ..Self::default() }
    }

    /// Marks networks that are about to change as mixed, so that the XDP program looks them up in the trie.
    pub(crate) fn mix(&mut self, networks: &[Cidr], changes: &mut Vec<(u32, Block)>) {
        if networks.is_empty() {
            return;
        }
        self.is_stale = true;
        if self.written.is_empty() {
            self.written = vec![if self.is_unknown { block::MIXED } else { block::NOWHERE }; COUNT];
            if std::mem::take(&mut self.is_unknown) {
                changes.extend((0..BLOCK_MAX_COUNT).map(|at| (at, self.element(at as usize))));
            }
        }
        let mut elements = std::collections::BTreeSet::new();
        for (first, count, _) in networks.iter().filter_map(|network| covered(*network)) {
            let cells = &mut self.written[first..first + count];
            if cells.iter().any(|cell| *cell != block::MIXED) {
                cells.fill(block::MIXED);
                elements.extend(first / ELEMENT_COUNT..=(first + count - 1) / ELEMENT_COUNT);
            }
        }
        changes.extend(elements.into_iter().map(|at| (at as u32, self.element(at))));
    }

    /// Whether some blocks may be marked as mixed unnecessarily.
    pub(crate) fn is_stale(&self) -> bool {
        self.is_stale
    }

    /// Rebuilds all blocks, and returns the elements that changed.
    pub(crate) fn rebuild(&mut self, lists: &[(u32, Vec<Cidr>)]) -> Vec<(u32, Block)> {
        self.is_stale = false;
        let wanted = build_cells(lists);
        let pairs =
            self.written.chunks(ELEMENT_COUNT).zip(wanted.chunks(ELEMENT_COUNT)).zip(0_u32..);
        let differing = pairs.filter(|((old, new), _)| old != new);
        let elements = differing.map(|((_, new), at)| (at, element(new))).collect();
        self.written = if lists.is_empty() { Vec::new() } else { wanted };
        elements
    }

    fn element(&self, at: usize) -> Block {
        element(&self.written[at * ELEMENT_COUNT..(at + 1) * ELEMENT_COUNT])
    }
}

fn element(cells: &[u8]) -> Block {
    Block(cells.try_into().unwrap_or([block::MIXED; ELEMENT_COUNT]))
}

/// The first /24 of an IPv4 network, the number of /24s that it overlaps, and whether it covers them completely.
fn covered(network: Cidr) -> Option<(usize, usize, bool)> {
    let IpAddr::V4(address) = network.address() else { return None };
    let first = (address.to_bits() >> 8) as usize;
    let bits = u32::from(network.prefix_length());
    Some((first, 1 << 24_u32.saturating_sub(bits), bits <= 24))
}

fn build_cells(lists: &[(u32, Vec<Cidr>)]) -> Vec<u8> {
    let mut cells = vec![block::NOWHERE; COUNT];
    // Complete blocks come first, so that a longer prefix in the same list does not make them mixed.
    for wants_whole in [true, false] {
        for (number, networks) in lists {
            let own = u8::try_from(*number).ok().filter(|number| *number <= block::LIST_MAX);
            let own = own.unwrap_or(block::MIXED);
            let covered = networks.iter().filter_map(|network| covered(*network));
            for (first, count, is_whole) in
                covered.filter(|(.., is_whole)| *is_whole == wants_whole)
            {
                for cell in &mut cells[first..first + count] {
                    *cell = match *cell {
                        block::NOWHERE if is_whole => own,
                        cell if cell == own => own,
                        _ => block::MIXED,
                    };
                }
            }
        }
    }
    cells
}

#[cfg(test)]
mod tests;
