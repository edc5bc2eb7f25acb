//! Decides whether another node is better for a group than this one. Pure.
//!
//! Invariant: a node that gets a group's traffic yields only to one that serves more, and nothing less. The exception
//! is a [`Trade`].

use std::collections::BTreeSet;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::needs::{Need, Needs};

/// What a node says when it is asked about the needs that fail on another.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// Those of them that it has found to work since it was first asked.
    pub(super) served: BTreeSet<Need>,
    /// What fails there.
    pub(super) failing: BTreeSet<Need>,
    /// The groups that it could take, or that it announces.
    pub(super) groups: BTreeSet<String>,
    /// The groups that it takes only as a last resort: it is in maintenance, or its listeners were unreachable.
    pub(super) in_maintenance: BTreeSet<String>,
    /// For IPv4 and IPv6, whether it replies to clients without a source-based routing rule.
    #[serde(default)]
    pub(super) uses_main_table: [bool; 2],
}

/// What is known of another traffic node.
#[derive(Debug, Default)]
pub(super) struct Peer {
    pub(super) name: String,
    /// Whether its heartbeats arrive.
    pub(super) is_heard: bool,
    pub(super) report: Report,
    /// What it did not serve when it last responded.
    pub(super) unserved: BTreeSet<Need>,
    pub(super) asked_at: Option<Instant>,
    pub(super) is_being_asked: bool,
}

/// This node's part in a group.
pub(super) struct Own<'a, 't> {
    pub(super) group: &'a str,
    pub(super) needs: &'a Needs,
    pub(super) failing: &'a BTreeSet<Need>,
    /// Whether it owns the group, or the group is announced by BGP.
    pub(super) attracts: bool,
    /// Whether it has left the group to a node in maintenance. It takes it back only when it has fully recovered.
    pub(super) is_relieved: bool,
    /// What it may give up. Only the owner of a VRRP group has this, so that no two nodes trade with each other.
    pub(super) trade: Option<Trade<'t>>,
    /// Whether the owner has decided that this node is better, whatever it lacks.
    pub(super) is_chosen: bool,
}

/// Lets the owner yield to a standby that lacks some pools, if clients fail now and those pools are idle or one team's. One
/// team could otherwise turn failover off for the others.
#[derive(Clone, Copy)]
pub(super) struct Trade<'a> {
    /// Whether a pool has clients on this node. None if that is not known.
    pub(super) is_used: &'a dyn Fn(&str) -> Option<bool>,
}

impl Trade<'_> {
    fn is_worthwhile(self, needs: &Needs, gain: &[&Need], loss: &[&Need]) -> bool {
        let is_used = |need: &&Need| need.pool_behind().and_then(self.is_used);
        gain.iter().any(|it| is_used(it) == Some(true))
            && loss.iter().all(|it| it.pool_behind().is_some())
            && (loss.iter().all(|it| is_used(it) == Some(false))
                || needs.would_harm_others(loss) && !needs.would_harm_others(gain))
    }
}

/// How another node is better.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Advantage<'a> {
    pub(super) node: &'a str,
    /// What fails here and not there.
    pub(super) gain: Vec<&'a Need>,
    /// False if the node is only presumed to be better, because it cannot be asked.
    pub(super) is_confirmed: bool,
    /// False if something else keeps that node from the group.
    pub(super) can_take: bool,
    /// Whether that node is in maintenance, and takes the group only because this one serves nobody.
    pub(super) is_last_resort: bool,
}

impl Own<'_, '_> {
    /// Whether the node should withdraw its BGP routes. Otherwise they become least preferred, which loses no client
    /// if the other node has failed too.
    pub(super) fn should_withdraw(&self, advantage: &Advantage<'_>) -> bool {
        advantage.is_confirmed || self.serves_nobody(advantage)
    }

    fn serves_nobody(&self, advantage: &Advantage<'_>) -> bool {
        let is_of_route = |need: &&Need| matches!(need, Need::LargePackets(path) if matches!(**path, Need::Route { .. }));
        advantage.routes().next().is_some()
            || self.needs.has_only(self.failing)
            || advantage.is_confirmed && advantage.gain.iter().any(is_of_route)
    }
}

impl Advantage<'_> {
    pub(super) fn pools(&self) -> impl Iterator<Item = &str> {
        self.gain.iter().filter_map(|it| it.pool())
    }

    /// For each route, whether it is the IPv6 one.
    pub(super) fn routes(&self) -> impl Iterator<Item = bool> {
        self.gain
            .iter()
            .filter_map(|it| if let Need::Route { is_ipv6 } = it { Some(*is_ipv6) } else { None })
    }
}

/// The node that is better by the most, if any is. `had_route` tells whether this node had the default route that it lacks.
pub(super) fn best<'a>(
    own: &Own<'a, '_>,
    others: impl Iterator<Item = &'a Peer>,
    had_route: impl Fn(bool) -> bool,
) -> Option<Advantage<'a>> {
    let better = others.filter_map(|peer| match peer.is_heard {
        true => confirmed(own, peer),
        false => Some(presumed(own, peer, &had_route)),
    });
    better
        .filter(|it| !it.gain.is_empty())
        .max_by_key(|it| (it.can_take, it.is_confirmed, !it.is_last_resort, it.gain.len()))
}

fn failing<'a>(own: &Own<'a, '_>) -> impl Iterator<Item = &'a Need> {
    let (needs, attracts) = (own.needs, own.attracts);
    own.failing
        .iter()
        .filter(move |it| needs.all.contains_key(it) || !attracts && needs.paused.contains(it))
}

fn confirmed<'a>(own: &Own<'a, '_>, peer: &'a Peer) -> Option<Advantage<'a>> {
    let gain = failing(own).filter(|it| peer.report.served.contains(it)).collect();
    let can_take = peer.report.groups.contains(own.group);
    let mut advantage =
        Advantage { node: &peer.name, gain, is_confirmed: true, can_take, is_last_resort: false };
    if peer.report.in_maintenance.contains(own.group)
        && (own.is_relieved || own.serves_nobody(&advantage))
    {
        (advantage.can_take, advantage.is_last_resort) = (true, true);
    }
    // A node without a route serves only the clients on its own subnet. That outweighs any pool, but not all of them.
    let has_no_pools = [own.failing, &peer.report.failing].map(|it| own.needs.has_only(it));
    let gains_route = advantage.routes().next().is_some();
    let loss: Vec<_> = peer
        .report
        .failing
        .difference(own.failing)
        .filter(|it| own.needs.all.contains_key(it) || own.needs.paused.contains(it))
        .collect();
    let is_traded =
        || own.trade.is_some_and(|it| it.is_worthwhile(own.needs, &advantage.gain, &loss));
    let is_route = |need: &&Need| matches!(need, Need::Route { .. });
    let is_worse = match has_no_pools {
        [true, false] if loss.iter().all(is_route) => false,
        [false, true] => true,
        _ => {
            loss.iter().any(is_route)
                || !loss.is_empty()
                    && (own.attracts || own.is_chosen)
                    && !gains_route
                    && !is_traded()
        }
    };
    (!is_worse).then_some(advantage)
}

/// The fault may have cut the cluster connection too. With VRRP, a standby that has the same fault is degraded as well, and
/// takes nothing over.
fn presumed<'a>(
    own: &Own<'a, '_>,
    peer: &'a Peer,
    had_route: impl Fn(bool) -> bool,
) -> Advantage<'a> {
    let gain = failing(own).filter(|it| match it {
        Need::Route { is_ipv6 } if !had_route(*is_ipv6) => false,
        _ => !peer.unserved.contains(it),
    });
    Advantage {
        node: &peer.name,
        gain: gain.collect(),
        is_confirmed: false,
        can_take: true,
        is_last_resort: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `r` is the route, and any other letter a pool.
    fn set(letters: &str) -> BTreeSet<Need> {
        let need = |it: char| {
            if it == 'r' { Need::Route { is_ipv6: false } } else { Need::Pool(it.to_string()) }
        };
        letters.chars().map(need).collect()
    }

    /// Whether a node yields for a group that needs `a`, `b` and `r`, and `p` for a site in maintenance. `role` is `owner`, `standby`,
    /// `trader` for an owner with clients only for `a`, `chosen` for its standby, or `bgp` for whether it withdraws.
    fn yields(role: &str, here: &str, there: &str, is_heard: bool) -> bool {
        let trade = (role == "trader").then_some(Trade { is_used: &|pool| Some(pool == "a") });
        let needs = Needs {
            all: set("abr").into_iter().map(|it| (it, None)).collect(),
            paused: set("p"),
            ..Needs::default()
        };
        let (failing, there) = (set(here), set(there));
        let report = Report {
            served: &failing - &there,
            failing: there.clone(),
            groups: ["g".to_owned()].into(),
            ..Report::default()
        };
        let peer = Peer { is_heard, report, unserved: there, ..Peer::default() };
        let (attracts, is_chosen) = (!["standby", "chosen"].contains(&role), role == "chosen");
        let own = Own {
            group: "g",
            needs: &needs,
            failing: &failing,
            attracts,
            is_relieved: false,
            trade,
            is_chosen,
        };
        best(&own, [&peer].into_iter(), |_| true)
            .is_some_and(|it| role != "bgp" || own.should_withdraw(&it))
    }

    #[test]
    fn a_node_yields_only_to_one_that_serves_more() {
        for (here, there, [owner, standby]) in [
            ("a", "", [true, true]),
            ("x", "", [false, false]),
            ("a", "a", [false, false]),
            ("ab", "a", [true, true]),
            ("a", "ab", [false, false]),
            ("a", "b", [false, true]),
            ("p", "", [false, true]),
            ("a", "p", [false, true]),
            ("a", "x", [true, true]),
            ("r", "b", [true, true]),
            ("a", "r", [false, false]),
            ("ar", "r", [true, true]),
            ("ab", "r", [true, true]),
            ("r", "ab", [false, false]),
        ] {
            let found = ["owner", "standby", "bgp"].map(|role| yields(role, here, there, true));
            assert_eq!(found, [owner, standby, owner], "{here} here, {there} there");
        }
    }

    #[test]
    fn an_idle_pool_or_one_team_does_not_hold_the_group() {
        assert!(yields("trader", "a", "b", true) && !yields("chosen", "b", "a", true));
        assert!(!yields("trader", "b", "a", true) && !yields("trader", "a", "r", true));
        let all: Vec<_> = set("abc").into_iter().collect();
        let teams = ["web", "db", "db"].map(|it| Some(it.to_owned()));
        let needs = Needs {
            all: all.iter().cloned().zip(teams.clone()).collect(),
            tenants: teams.into(),
            ..Needs::default()
        };
        let (trade, [a, b, c]) = (Trade { is_used: &|_| Some(true) }, [&all[0], &all[1], &all[2]]);
        assert!(trade.is_worthwhile(&needs, &[a, b], &[c]));
        assert!(
            !trade.is_worthwhile(&needs, &[c], &[a, b]) && !trade.is_worthwhile(&needs, &[a], &[c])
        );
    }

    #[test]
    fn a_silent_node_is_presumed_to_serve_what_it_served() {
        for (here, there, expected) in [
            ("a", "", [true, false]),
            ("a", "a", [false, false]),
            ("ab", "a", [true, true]),
            ("r", "", [true, true]),
        ] {
            let found = ["owner", "bgp"].map(|role| yields(role, here, there, false));
            assert_eq!(found, expected, "{here} here, {there} there");
        }
    }

    #[test]
    fn a_node_in_maintenance_keeps_the_group_until_the_other_has_fully_recovered() {
        let all = set("ab").into_iter().map(|it| (it, None)).collect();
        let (needs, failing) = (Needs { all, ..Needs::default() }, set("a"));
        let report = Report {
            served: set("a"),
            in_maintenance: ["g".to_owned()].into(),
            ..Report::default()
        };
        let peer = Peer { is_heard: true, report, ..Peer::default() };
        for is_relieved in [false, true] {
            let own = Own {
                group: "g",
                needs: &needs,
                failing: &failing,
                attracts: false,
                is_relieved,
                trade: None,
                is_chosen: false,
            };
            assert_eq!(best(&own, [&peer].into_iter(), |_| true).unwrap().can_take, is_relieved);
        }
    }

    #[test]
    fn one_team_does_not_move_what_others_use() {
        let team = |name: &str| Some(name.to_owned());
        let all: Vec<_> = set("abc").into_iter().collect();
        let mut needs = Needs {
            all: all.iter().cloned().zip([team("web"), team("db"), None]).collect(),
            tenants: [team("web"), team("db")].into(),
            ..Needs::default()
        };
        assert!(needs.would_harm_others(&[&all[0]]));
        assert!(!needs.would_harm_others(&[&all[0], &all[1]]));
        assert!(!needs.would_harm_others(&[&all[2]]));
        needs.tenants = [team("web")].into();
        assert!(!needs.would_harm_others(&[&all[0]]));
    }
}
