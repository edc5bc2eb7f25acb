//! Assigns the configured addresses to Gateways, IngressClasses and Services.
//!
//! Invariant: an object keeps its addresses until it asks for others. No request takes an address away.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::{IpAddrRange, IpNet, Ipv4AddrRange, Ipv6AddrRange};
use serde_json::Value;

use crate::cluster::items;
use crate::{Context, Fault, Id, Kind};

const RANGE_MAX_COUNT: usize = 4_096;
/// Asks for specific addresses, separated by commas.
pub(crate) const ANNOTATION: &str = "ballast.lb/addresses";
/// Name a pool of addresses. The others are MetalLB's.
const POOL_ANNOTATIONS: [&str; 3] =
    ["ballast.lb/address-pool", "metallb.io/address-pool", "metallb.universe.tf/address-pool"];

pub(crate) struct Claim<'a> {
    pub(crate) id: &'a Id,
    pub(crate) requested: Vec<IpAddr>,
    /// According to the status.
    pub(crate) held: Vec<IpAddr>,
    /// `IPv4` or `IPv6`. If empty, it gets one address of each configured family.
    pub(crate) families: &'a [String],
    /// Objects with the same key and different ports can have the same address.
    pub(crate) sharing: Option<(&'a String, Vec<(u16, &'a str)>)>,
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

pub(crate) fn sharing_key(annotations: &BTreeMap<String, String>) -> Option<&String> {
    let names = [
        "ballast.lb/allow-shared-ip",
        "metallb.io/allow-shared-ip",
        "metallb.universe.tf/allow-shared-ip",
    ];
    names.iter().find_map(|it| annotations.get(*it))
}

/// Networks as Ballast accepts them: without host bits.
pub(crate) fn networks(list: &str) -> Option<Vec<String>> {
    let parse =
        |text: &str| text.parse::<IpNet>().ok().or(text.parse::<IpAddr>().ok().map(IpNet::from));
    list.trim_end_matches([',', ' '])
        .split(',')
        .map(|it| Some(parse(it.trim())?.trunc().to_string()))
        .collect()
}

pub(crate) fn family(address: &IpAddr) -> &'static str {
    if address.is_ipv4() { "IPv4" } else { "IPv6" }
}

/// The address pool that an object asks for. MetalLB's annotation counts only if the controller has pools.
fn wanted_pool<'a>(cx: &Context<'a>, id: &Id) -> Option<&'a String> {
    let count = if cx.settings.address_pools.is_empty() { 1 } else { POOL_ANNOTATIONS.len() };
    let annotations = &cx.cluster.metadata(id)?.annotations;
    POOL_ANNOTATIONS[..count].iter().find_map(|it| annotations.get(*it))
}

/// Whether `address` is in this pool. `None` stands for the addresses that are in no pool.
fn is_in_pool(cx: &Context<'_>, pool: Option<&String>, address: &IpAddr) -> bool {
    let mut pools = cx.settings.address_pools.iter();
    pools.find(|it| it.1.contains(address)).map(|it| it.0) == pool
}

fn pool_shortage(cx: &Context<'_>, pool: &String) -> String {
    match cx.settings.address_pools.contains_key(pool) {
        true => format!(
            "the address pool {pool} has no free address; extend it in the chart's addressPools"
        ),
        false => format!("the chart's addressPools has no pool {pool:.64}"),
    }
}

/// Why `id` lacks an address. `requested` is `None` if its request cannot be parsed.
pub(crate) fn unassigned(cx: &Context<'_>, id: &Id, requested: Option<&[IpAddr]>) -> Fault {
    let obstacle = |address: &IpAddr| {
        let mut holders = cx.out.addresses.iter().filter(|it| it.0 != id && it.1.contains(address));
        match holders.next() {
            Some((holder, _)) => Some(format!(
                "{address} is in use by {holder}; only Services and IngressClasses can share one, with the same allow-shared-ip and different ports"
            )),
            None if !cx.settings.addresses.contains(address) => {
                Some(format!("{address} is not in the chart's addresses"))
            }
            None => cx
                .memory
                .rejections
                .avoids(id, address)
                .then(|| format!("a virtual server in Ballast uses the port on {address}")),
        }
    };
    match requested {
        Some([]) => Fault(
            "AddressNotAssigned",
            wanted_pool(cx, id).map_or_else(
                || "the controller has no free address; extend the chart's addresses".into(),
                |pool| pool_shortage(cx, pool),
            ),
        ),
        _ => {
            let why = requested.into_iter().flatten().find_map(obstacle);
            Fault(
                "AddressNotUsable",
                why.unwrap_or_else(|| "the requested addresses are invalid".into()),
            )
        }
    }
}

/// The holders of each configured address.
struct Ledger<'c, 'a>(BTreeMap<IpAddr, Vec<&'c Claim<'a>>>);

impl<'c, 'a> Ledger<'c, 'a> {
    fn is_available(&self, cx: &Context<'_>, claim: &Claim<'_>, address: &IpAddr) -> bool {
        // A conflict that arises later costs only the new port.
        let had_it = |id: &Id| cx.memory.addresses.get(id).is_some_and(|it| it.contains(address));
        let has_it = had_it(claim.id);
        let can_share = |other: &&Claim<'_>| {
            let keys = claim.sharing.as_ref().zip(other.sharing.as_ref());
            // Editing one object's key must not evict the other.
            other.id == claim.id
                || (has_it && had_it(other.id))
                || keys.is_some_and(|(a, b)| {
                    a.0 == b.0 && (has_it || !a.1.iter().any(|it| b.1.contains(it)))
                })
        };
        self.0.get(address).is_some_and(|holders| holders.iter().all(can_share))
    }

    /// Replaces the addresses of a claim, if all of the new ones are available.
    fn take(&mut self, cx: &mut Context<'_>, claim: &'c Claim<'a>, mut wanted: Vec<IpAddr>) {
        if wanted.is_empty() || !wanted.iter().all(|it| self.is_available(cx, claim, it)) {
            return;
        }
        wanted.dedup();
        for old in cx.out.addresses.insert(claim.id.clone(), wanted.clone()).unwrap_or_default() {
            self.0.entry(old).or_default().retain(|it| it.id != claim.id);
        }
        wanted.into_iter().for_each(|it| self.0.entry(it).or_default().push(claim));
    }

    /// The lowest address of a family, preferring one that works and then one that is shared.
    fn choose(&self, cx: &Context<'_>, claim: &Claim<'_>, name: &str) -> Option<IpAddr> {
        let is_suspect = |it| {
            cx.memory.rejections.avoids(claim.id, it) || cx.memory.problems.unrouted.contains(it)
        };
        let available =
            self.0.iter().filter(|it| family(it.0) == name && self.is_available(cx, claim, it.0));
        let pool = wanted_pool(cx, claim.id);
        available
            .filter(|it| is_in_pool(cx, pool, it.0))
            .min_by_key(|(address, holders)| (is_suspect(address), holders.is_empty()))
            .map(|it| *it.0)
    }
}

pub(crate) fn assign(cx: &mut Context<'_>, claims: &[Claim<'_>]) {
    let mut ledger = Ledger(cx.settings.addresses.iter().map(|it| (*it, Vec::new())).collect());
    let remembered = claims.iter().filter_map(|it| Some((it, cx.memory.addresses.get(it.id)?)));
    for (claim, had) in remembered.chain(claims.iter().map(|it| (it, &it.held))) {
        // A Gateway must report that it lacks the requested addresses. Others keep theirs until they get them.
        let keeps =
            claim.id.kind != Kind::Gateway || claim.requested.is_empty() || claim.requested == *had;
        if keeps && !cx.out.addresses.contains_key(claim.id) {
            ledger.take(
                cx,
                claim,
                had.iter().copied().filter(|it| ledger.0.contains_key(it)).collect(),
            );
        }
    }
    for claim in claims {
        if !claim.requested.iter().any(|it| cx.memory.rejections.avoids(claim.id, it)) {
            ledger.take(cx, claim, claim.requested.clone());
        }
    }
    for claim in claims.iter().filter(|it| it.requested.is_empty()) {
        let held = cx.out.addresses.get(claim.id).map_or(&[][..], Vec::as_slice);
        let families = ["IPv4", "IPv6"]
            .into_iter()
            .filter(|name| claim.families.is_empty() || claim.families.iter().any(|it| it == name));
        let pool = wanted_pool(cx, claim.id);
        let is_wanted = |address: &IpAddr| pool.is_none() || is_in_pool(cx, pool, address);
        let wanted = families.filter_map(|name| {
            let held = held.iter().copied().find(|it| family(it) == name);
            held.filter(is_wanted).or_else(|| ledger.choose(cx, claim, name)).or(held)
        });
        let wanted: Vec<_> = wanted.collect();
        if let Some((pool, kept)) = pool.zip(wanted.iter().find(|it| !is_wanted(it))) {
            let why = format!("{}; it keeps {kept}", pool_shortage(cx, pool));
            cx.warn(claim.id, Fault("AddressNotUsable", why));
        }
        ledger.take(cx, claim, wanted);
    }
}
