//! Selects the member for a new flow from the pool's lookup table.
//!
//! Invariant: nodes with the same tables and the same key select the same member for the same packet.

use crate::layout::{Address, FlowKey, NetworkData, Pool, Service, Settings, service_flags};
use crate::world::World;

/// Hashes a flow to a slot of the lookup table, and returns the index into `MEMBERS` of that slot's member. Returns
/// `None` if no member accepts new clients.
#[inline(always)]
pub(crate) fn choose(
    world: &impl World,
    settings: &Settings,
    service: &Service,
    key: &FlowKey,
) -> Option<u32> {
    let pool = world.pool(pool_of(world, service, &key.source))?;
    let chance = if service.flags & service_flags::ONE_WAY != 0 { world.random() } else { 0 };
    choose_in(world, settings, service, pool, key, chance)
}

/// Like [`choose`], for a given pool. `chance` is random with one-packet scheduling, and 0 otherwise.
#[inline(always)]
pub(crate) fn choose_in(
    world: &impl World,
    settings: &Settings,
    service: &Service,
    pool: &Pool,
    key: &FlowKey,
    chance: u32,
) -> Option<u32> {
    if pool.slot_count == 0 {
        return None;
    }
    let slot = slot(pool, hash(settings.cookie_key[0], service, key) ^ chance);
    Some(pool.member_at + u32::from(world.slot(pool, slot)?))
}

/// The pool for a client: the pool of its region if one matches, or else the default pool.
#[inline(always)]
pub(crate) fn pool_of(world: &impl World, service: &Service, client: &Address) -> u32 {
    if service.region_list == 0 {
        return service.pool;
    }
    let network = NetworkData { list: service.region_list, address: *client };
    world.network(&network).unwrap_or(service.pool)
}

/// Maps a hash uniformly to a slot, without a division.
#[inline(always)]
const fn slot(pool: &Pool, hash: u32) -> u32 {
    ((hash as u64 * pool.slot_count as u64) >> 32) as u32
}

/// Hashes the client's address and both ports, or only the client's network with `BY_SOURCE`.
///
/// The secret key prevents outsiders from computing which ports map to the same member.
#[inline(always)]
fn hash(key: u64, service: &Service, flow: &FlowKey) -> u32 {
    let (source, ports) = if service.flags & service_flags::BY_SOURCE == 0 {
        let ports = u32::from(u16::from_le(flow.source_port)) << 16
            | u32::from(u16::from_le(flow.destination_port));
        (flow.source, ports)
    } else {
        let is_ipv4 = flow.source.is_ipv4();
        let bits = if is_ipv4 { service.ipv4_sticky_bits } else { service.ipv6_sticky_bits };
        (flow.source.network(bits), 0)
    };
    let [a, b, c, d] = source.0.map(|word| u64::from(u32::from_le(word)));
    // The rounds run serially and the rest of the packet's processing depends on them, so IPv4 uses only one.
    let key = if source.is_ipv4() { key } else { mixed(mixed(key ^ (a << 32 | b)) ^ c) };
    (mixed(key ^ (d << 32 | u64::from(ports))) >> 32) as u32
}

/// Makes each output bit depend on every input bit (the MurmurHash3 finalizer, with the constants of David Stafford's
/// variant 13).
#[inline(always)]
const fn mixed(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

#[cfg(test)]
mod tests;
