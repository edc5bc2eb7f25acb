//! Assigns the configured addresses to Gateways, IngressClasses and Services.
//!
//! Invariant: an object keeps its addresses until it asks for others. No request takes an address away.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::{IpAddrRange, IpNet, Ipv4AddrRange, Ipv6AddrRange};
use serde_json::Value;

use crate::cluster::items;
use crate::{Context, Fault, Id, Kind};

const RANGE_MAX_COUNT: usize = 4_096;
/// Asks for specific addresses, separated by commas.
pub(crate) const ANNOTATION: &str = "ballast.lb/addresses";

pub(crate) struct Claim<'a> {
    pub(crate) id: &'a Id,
    pub(crate) requested: Vec<IpAddr>,
    /// According to the status.
    pub(crate) held: Vec<IpAddr>,
    /// `IPv4` or `IPv6`. If empty, it gets one address of each configured family.
    pub(crate) families: &'a [String],
}

/// Expands an address, a network, or a range such as `192.0.2.10-192.0.2.19`.
///
/// # Errors
/// It is none of these, or too large.
pub fn parse_range(text: &str) -> Result<Vec<IpAddr>, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let ends = text.trim().parse().map(|it: IpNet| (it.network(), it.broadcast())).ok();
    let range: IpAddrRange = match ends.or(first.trim().parse().ok().zip(last.trim().parse().ok()))
    {
        Some((IpAddr::V4(first), IpAddr::V4(last))) => Ipv4AddrRange::new(first, last).into(),
        Some((IpAddr::V6(first), IpAddr::V6(last))) => Ipv6AddrRange::new(first, last).into(),
        _ => {
            return Err(
                "expected an address, a network, or a range such as 192.0.2.10-192.0.2.19".into()
            );
        }
    };
    let all: Vec<_> = range.take(RANGE_MAX_COUNT + 1).collect();
    Some(all)
        .filter(|it| (1..=RANGE_MAX_COUNT).contains(&it.len()))
        .ok_or_else(|| format!("a range must have 1 to {RANGE_MAX_COUNT} addresses"))
}

/// The addresses in one field of a status list.
pub(crate) fn in_status(list: &Value, field: &str) -> Vec<IpAddr> {
    items(list).filter_map(|it| it[field].as_str()?.parse().ok()).collect()
}

/// Returns `None` if the list is invalid.
pub(crate) fn requested(list: Option<&String>) -> Option<Vec<IpAddr>> {
    list.iter().flat_map(|it| it.split(',')).map(|it| it.trim().parse().ok()).collect()
}

/// Networks as Ballast accepts them: without host bits.
pub(crate) fn networks(list: &str) -> Option<Vec<String>> {
    let parse =
        |text: &str| text.parse::<IpNet>().ok().or(text.parse::<IpAddr>().ok().map(IpNet::from));
    list.split(',').map(|it| Some(parse(it.trim())?.trunc().to_string())).collect()
}

pub(crate) fn family(address: &IpAddr) -> &'static str {
    if address.is_ipv4() { "IPv4" } else { "IPv6" }
}

pub(crate) fn unassigned(is_requested: bool) -> Fault {
    match is_requested {
        true => Fault(
            "AddressNotUsable",
            "a requested address is invalid, in use, or not in the controller's --addresses".into(),
        ),
        false => Fault(
            "AddressNotAssigned",
            "the controller has no free address; extend its --addresses".into(),
        ),
    }
}

pub(crate) fn assign(cx: &mut Context<'_>, claims: &[Claim<'_>]) {
    enum Round {
        Remembered,
        Held,
        Requested,
        Any,
    }
    let mut free: BTreeSet<IpAddr> = cx.settings.addresses.iter().copied().collect();
    for round in [Round::Remembered, Round::Held, Round::Requested, Round::Any] {
        for claim in claims {
            if let Some(held) = cx.out.addresses.get_mut(claim.id) {
                let is_available = |it| free.contains(it) || held.contains(it);
                if matches!(round, Round::Requested)
                    && !claim.requested.is_empty()
                    && claim.requested.iter().all(is_available)
                {
                    free.extend(std::mem::replace(held, claim.requested.clone()));
                    held.retain(|it| free.remove(it));
                }
                continue;
            }
            let mut wanted = match round {
                Round::Remembered => cx.memory.addresses.get(claim.id).cloned().unwrap_or_default(),
                Round::Held => claim.held.clone(),
                Round::Requested => claim.requested.clone(),
                Round::Any => {
                    let families = ["IPv4", "IPv6"].into_iter().filter(|name| {
                        claim.families.is_empty() || claim.families.iter().any(|it| it == name)
                    });
                    families
                        .filter_map(|name| free.iter().find(|it| family(it) == name))
                        .copied()
                        .collect()
                }
            };
            // A Service keeps its addresses until it gets the requested ones. A Gateway must report that it has none.
            let keeps = claim.id.kind == Kind::Service && !matches!(round, Round::Any);
            let fits = keeps || claim.requested.is_empty() || claim.requested == wanted;
            if fits && !wanted.is_empty() && wanted.iter().all(|it| free.contains(it)) {
                wanted.retain(|it| free.remove(it));
                cx.out.addresses.insert(claim.id.clone(), wanted);
            }
        }
    }
}
