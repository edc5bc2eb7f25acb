//! Members' places in `MEMBERS`, and what stands there.
//!
//! Invariant: a pool's members are all in one half of the array, so that slots, which have 16 bits, can name them by their
//! distance from its beginning. One that has left keeps its place while it may have flows; whoever gets it then has another
//! generation.

use std::collections::HashMap;

use ballast_balance::{Member as PoolMember, hash_bytes};
use ballast_l4_packet::layout::{Address, MEMBER_MAX_COUNT, Member, member_flags};

use super::places::{Places, Taken};
use crate::ways::{Reached, Ways};

/// As many places as a slot can name.
const HALF_COUNT: u32 = 1 << 16;

/// Who has which place in `MEMBERS`.
#[derive(Debug)]
pub(crate) struct MemberPlaces {
    halves: [Places; 2],
    /// By place.
    generations: Vec<u32>,
    /// Those that have left: their names, and the round of ageing that began before they did.
    leaving: HashMap<u32, (u64, u64)>,
}

/// A place that a member has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemberPlace {
    pub(crate) place: u32,
    pub(crate) generation: u32,
    /// Whether it was taken just now.
    pub(crate) is_new: bool,
    /// Whether it was taken just now and somebody else had it before.
    pub(crate) is_reused: bool,
}

impl MemberPlaces {
    /// With what another process has given out: names and generations by place.
    pub(crate) fn new(names: &[u64], generations: Vec<u32>) -> Self {
        let restored = |first: u32, end: u32| {
            let taken = names.iter().zip(0_u32..).map(|(name, place)| (place, *name));
            Places::restored(first..end, taken)
        };
        // Place 0 is nobody's.
        let halves = [restored(1, HALF_COUNT), restored(HALF_COUNT, MEMBER_MAX_COUNT)];
        let leaving = halves.iter().flat_map(Places::names);
        let leaving = leaving.map(|(name, place)| (place, (name, 0))).collect();
        Self { halves, generations, leaving }
    }

    /// The half that has more room.
    pub(crate) fn emptier_half(&self) -> usize {
        usize::from(self.halves[1].free_count() > self.halves[0].free_count())
    }

    /// The half that has the place of that name.
    pub(crate) fn half_of(&self, name: u64) -> Option<usize> {
        self.halves.iter().position(|half| half.find(name).is_some())
    }

    /// The first place of a half.
    pub(crate) fn first_of(half: usize) -> u32 {
        if half == 0 { 0 } else { HALF_COUNT }
    }

    pub(crate) fn take(&mut self, half: usize, name: u64) -> Option<MemberPlace> {
        let taken = self.halves[half].take(name)?;
        let at = taken.place as usize;
        if self.generations.len() <= at {
            self.generations.resize(at + 1, 0);
        }
        if taken.is_new {
            // Never 0, which is that of an empty element.
            self.generations[at] = self.generations[at].wrapping_add(1).max(1);
        }
        self.leaving.remove(&taken.place);
        let generation = self.generations[at];
        let Taken { place, is_new, is_reused } = taken;
        Some(MemberPlace { place, generation, is_new, is_reused })
    }

    /// Notes that a member has left, in that round of ageing.
    pub(crate) fn leave(&mut self, place: u32, name: u64, round: u64) {
        self.leaving.insert(place, (name, round));
    }

    /// Gives the places back of those that had left before `round` began, and had no flows in it; which ones.
    pub(crate) fn release(&mut self, round: u64, has_flows: impl Fn(u32) -> bool) -> Vec<u32> {
        let ended =
            self.leaving.iter().filter(|(place, (_, left))| *left < round && !has_flows(**place));
        let ended: Vec<_> = ended.map(|(place, (name, _))| (*place, *name)).collect();
        for (place, name) in &ended {
            self.leaving.remove(place);
            self.halves.iter_mut().for_each(|half| {
                half.release(*name);
            });
        }
        ended.into_iter().map(|(place, _)| place).collect()
    }

    /// Whether this member has left and still has its place.
    pub(crate) fn is_leaving(&self, place: u32, generation: u32) -> bool {
        self.leaving.contains_key(&place)
            && self.generations.get(place as usize) == Some(&generation)
    }

    /// Whether somebody has left and may have flows still.
    pub(crate) fn is_any_leaving(&self) -> bool {
        !self.leaving.is_empty()
    }
}

/// What tells a member from all others, in this process and the next: pool, name and address.
pub(crate) fn name_of(pool_uid: &str, member: &PoolMember) -> u64 {
    hash_bytes(format!("{pool_uid}\0{}\0{}", member.name, member.address).as_bytes())
}

/// What `MEMBERS` has of a member.
///
/// It counts as up where it takes new clients, though it may be down: so a pool does that fails open.
pub(crate) fn element(
    member: &PoolMember,
    generation: u32,
    takes_new: bool,
    ways: &Ways,
    now_ms: u64,
) -> Member {
    let way = match ways.to(member.address.ip()) {
        Reached::By(way) => Some(way),
        Reached::Never | Reached::Unknown => None,
    };
    let state = &member.state;
    let mut flags = 0;
    if !state.admin.is_cut(now_ms) && !state.is_reset(now_ms) {
        flags |= member_flags::SERVES;
    }
    if takes_new || state.is_available(now_ms) {
        flags |= member_flags::IS_UP;
    }
    Member {
        address: Address::from(member.address.ip()),
        node_address: way.and_then(|way| way.source).map(Address::from).unwrap_or_default(),
        generation,
        port: member.address.port().to_be(),
        flags,
        mtu: way.map_or(1_500, |way| way.mtu),
        zero: 0,
    }
}
