//! Warnings about BGP traffic groups and global names.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use super::Warning;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::{Draft, Spec};
use crate::config::{AnyDraft, Config, Table};
use crate::message;
use crate::spec::virtual_server::Mode;

pub(super) fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let groups = merged(&config.traffic_groups, drafts, |it| match it {
        AnyDraft::TrafficGroup(draft) => Some(draft),
        _ => None,
    });
    let peers = LazyCell::new(|| {
        merged(&config.bgp_peers, drafts, |it| match it {
            AnyDraft::BgpPeer(draft) => Some(draft),
            _ => None,
        })
    });
    let pools = LazyCell::new(|| {
        merged(&config.pools, drafts, |it| match it {
            AnyDraft::Pool(draft) => Some(draft),
            _ => None,
        })
    });
    for draft in drafts {
        match draft {
            AnyDraft::TrafficGroup(group) => {
                let Some(bgp) = &group.spec.bgp else { continue };
                let unannounced =
                    group.spec.addresses.iter().map(|it| it.address).find(|address| {
                        !peers.iter().any(|(name, it)| {
                            it.enabled
                                && bgp.has_peer(name)
                                && it.address.is_ipv4() == address.is_ipv4()
                        })
                    });
                warnings.extend(unannounced.map(|address| {
                    let message = message!(
                        "plan.bgp_peer_missing",
                        "{address} will not be announced, because the group has no enabled BGP peer of that address family",
                        address
                    );
                    Warning::about("bgp_peer_missing", Kind::TrafficGroup, &group.name, message)
                }));
            }
            AnyDraft::VirtualServer(server) if server.spec.mode == Mode::Nat => {
                let mut announced = groups.values().filter(|it| it.bgp.is_some());
                if announced
                    .any(|group| server.spec.addresses.iter().any(|it| group.has_address(*it)))
                {
                    let message = message!(
                        "plan.nat_with_ecmp",
                        "mode nat needs responses to return through the node that got the request, which ECMP does not \
                         ensure; use mode dr, tunnel or proxy with a BGP traffic group"
                    );
                    warnings.push(Warning::about(
                        "nat_with_ecmp",
                        Kind::VirtualServer,
                        &server.name,
                        message,
                    ));
                }
            }
            AnyDraft::GlobalName(name) => {
                let targets = name.spec.targets.iter().filter(|target| {
                    pools.get(target.pool.as_str()).is_some_and(|it| it.monitors.is_empty())
                });
                warnings.extend(targets.map(|target| {
                    let message = message!(
                        "plan.target_unmonitored",
                        "{pool} has no monitor, so nothing checks that clients can reach the location",
                        pool = Message::resource(Kind::Pool, &target.pool)
                    );
                    Warning::about("target_unmonitored", Kind::GlobalName, &name.name, message)
                        .naming(Kind::Pool, &target.pool)
                }));
            }
            _ => {}
        }
    }
    warnings
}

/// The specs of one kind after `drafts` are applied, by name.
pub(super) fn merged<'a, S: Spec>(
    table: &'a Table<S>,
    drafts: &'a [AnyDraft],
    of_kind: fn(&AnyDraft) -> Option<&Draft<S>>,
) -> BTreeMap<&'a str, &'a S> {
    let stored = table.iter().map(|it| (it.name.as_str(), &it.spec));
    stored.chain(drafts.iter().filter_map(of_kind).map(|it| (it.name.as_str(), &it.spec))).collect()
}
