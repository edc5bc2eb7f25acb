//! Source address filters: allow and deny lists, and martian addresses.
//!
//! Invariant: the filters apply only to packets that are addressed to a virtual server.

use crate::layout::{Address, NetworkData, Service, block};
use crate::world::World;

/// Whether the allow and deny lists of a virtual server permit a source address.
#[inline(always)]
pub(crate) fn is_allowed(world: &impl World, service: &Service, source: &Address) -> bool {
    if service.deny_list | service.allow_list == 0 {
        return true;
    }
    let block = if source.is_ipv4() { world.block(source.0[3]) } else { block::MIXED };
    passes_lists(service, |list| match block {
        block::MIXED => world.network(&NetworkData { list, address: *source }).is_some(),
        only => u32::from(only) == list,
    })
}

/// Like [`is_allowed`], but uses only `BLOCKS`. Returns `None` if the answer needs a lookup in `NETWORKS`.
#[inline(always)]
pub(crate) fn is_allowed_by_block(
    world: &impl World,
    service: &Service,
    source: &Address,
) -> Option<bool> {
    let block = if source.is_ipv4() { world.block(source.0[3]) } else { block::MIXED };
    (block != block::MIXED).then(|| passes_lists(service, |list| u32::from(block) == list))
}

/// `has` returns whether a list contains the source. No list has the ID [`block::NOWHERE`].
#[inline(always)]
fn passes_lists(service: &Service, has: impl Fn(u32) -> bool) -> bool {
    (service.deny_list == 0 || !has(service.deny_list))
        && (service.allow_list == 0 || has(service.allow_list))
}

/// Whether the source is a martian address, to which a reply would loop back or reach many hosts (RFC 1122 §3.2.1.3,
/// RFC 4291 §2.7).
#[inline(always)]
pub(crate) fn is_martian(source: &Address, destination: &Address) -> bool {
    let first = source.0[3].to_ne_bytes()[0];
    let is_reserved = if source.is_ipv4() {
        first == 0 || first == 127 || first >= 224
    } else {
        // `==` would make the address a 128-bit integer, whose alignment wastes much of the BPF stack.
        source.0[0].to_ne_bytes()[0] == 0xff || source.is(&Address([0; 4]))
    };
    is_reserved || source.is(destination)
}
