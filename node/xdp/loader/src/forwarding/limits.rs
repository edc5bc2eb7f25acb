//! Tells connection limits apart from pools without members: the XDP program counts both as `no_member`.

use std::time::{Duration, Instant};

use ballast_l4_packet::layout::{Drop, Drops, Explained, verdict};

use super::Forwarding;
use crate::image::Served;

/// How long after the last dropped client a virtual server that is still full is reported.
const REPORTED_FOR: Duration = Duration::from_secs(60);

impl Forwarding {
    /// Records which virtual servers have dropped new clients since the last call.
    pub(super) fn note_limit_drops(&mut self, drops: &[Drops]) {
        for (drops, index) in drops.iter().zip(0_u32..) {
            let (count, seen) = (drops.0[Drop::NoMember as usize], &mut self.watch.no_member_drops);
            if count == 0 {
                seen.remove(&index);
            } else if seen.get(&index).is_none_or(|(known, _)| *known != count) {
                seen.insert(index, (count, Instant::now()));
            }
        }
    }

    /// Whether a virtual server is at a limit, and clients have recently run into it.
    pub(super) fn drops_at_limit(&self, served: &Served) -> bool {
        let dropped = self.watch.no_member_drops.get(&served.index);
        dropped.is_some_and(|(_, at)| at.elapsed() < REPORTED_FOR)
            && (served.runtime_state.is_full || self.full_pools(served).next().is_some())
    }

    /// Whether an explained packet was dropped because of a limit.
    pub(super) fn is_dropped_at_limit(&self, explained: &Explained) -> bool {
        let is_its = |served: &Served| {
            served.index == explained.service
                && (served.runtime_state.is_full
                    || self.full_pools(served).any(|it| it == explained.pool))
        };
        explained.verdict == verdict::DROPPED
            && explained.reason == Drop::NoMember as u32
            && self.image.served().any(is_its)
    }

    /// The places of a virtual server's pools in which every available member is at its limit.
    fn full_pools<'a>(&'a self, served: &'a Served) -> impl Iterator<Item = u32> + 'a {
        let (pools, reach) = (self.image.pools(), served.part.reach(&served.resource.spec));
        let is_at_limit =
            |index| self.watch.full.contains(&index) && !self.watch.ejected.contains(&index);
        let full = served.pools.iter().filter(move |uid| {
            pools.is_full(uid, reach)
                && pools.members_of(uid).any(|(_, index, _)| is_at_limit(index))
        });
        full.filter_map(move |uid| pools.index(uid, reach))
    }
}
