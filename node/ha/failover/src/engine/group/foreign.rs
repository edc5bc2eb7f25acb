//! Detects a foreign router that acts as an owner without taking part in the election, because one side rejects the
//! other's VRRP version or checksum.

use std::net::IpAddr;
use std::time::Duration;

use ballast_vrrp::Time;

/// A router that advertises for longer than this beside an owner has not lost an election.
const ELECTION_MAX_TIME: Duration = Duration::from_millis(1_500);
/// The silence after which the router counts as gone: more than three of VRRP's default intervals.
const GONE_TIME: Duration = Duration::from_secs(4);

#[derive(Debug, Default)]
pub(super) struct ForeignOwner(Option<Rival>);

#[derive(Clone, Copy, Debug)]
struct Rival {
    address: IpAddr,
    first_at: Time,
    last_at: Time,
}

impl ForeignOwner {
    /// Notes a message from a foreign router. `is_rival`: this node is the owner, or cannot read the message.
    pub(super) fn note(&mut self, address: IpAddr, is_rival: bool, now: Time) {
        let first_at = self.current(now).map_or(now, |rival| rival.first_at);
        self.0 = is_rival.then_some(Rival { address, first_at, last_at: now });
    }

    /// The router, while the conflict lasts.
    pub(super) fn address(&self, now: Time) -> Option<IpAddr> {
        let rival = self.current(now)?;
        (rival.last_at.since(rival.first_at) > ELECTION_MAX_TIME).then_some(rival.address)
    }

    fn current(&self, now: Time) -> Option<Rival> {
        self.0.filter(|rival| now.since(rival.last_at) < GONE_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_router_is_reported_while_it_keeps_advertising_as_a_rival() {
        let (at, router) = (|s: u64| Time(s * 1_000_000), IpAddr::from([10, 0, 0, 9]));
        let mut foreign = ForeignOwner::default();
        for (second, expected) in [(0, None), (1, None), (2, Some(router))] {
            foreign.note(router, true, at(second));
            assert_eq!(foreign.address(at(second)), expected);
        }
        assert_eq!(foreign.address(at(6)), None);
        foreign.note(router, false, at(3));
        assert_eq!(foreign.address(at(3)), None);
    }
}
