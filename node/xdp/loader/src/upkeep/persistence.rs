//! Expires and evicts entries of the source persistence table.
//!
//! Invariant: an entry stays while its client has an open connection to its member, and for `idle_timeout_s` after that. Only a
//! table that is over its limit loses idle entries sooner, the oldest first.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use ballast_balance::Pool;
use ballast_l4_packet::layout::{
    Address, CLIENT_PROTOCOL, Client, ClientKey, Flow, FlowEvent, FlowKey, event, flow_flags,
    flow_state,
};
use ballast_model::Persistence;
use ballast_model::status::PersistenceTableStatus;
use rustc_hash::FxHashMap;

use crate::image::Image;
use crate::maps::raw::{Cursor, NO_EXIST, RawMap};
use crate::store::FlowStore;

/// Entries that are read or evicted at once.
const BATCH_COUNT: usize = 512;
/// An entry with open connections is rewritten and synced every sixteenth of its timeout, and at least this often, in s.
const RENEWAL_MAX_S: u32 = 60;
/// How much longer an entry from another node lasts, in s: that node syncs activity with a delay.
const PEER_GRACE_S: u32 = 15;
/// The timeout of entries whose table is unknown, in s. Another node may be ahead with the configuration.
const UNKNOWN_S: u32 = 5;

type Table = RawMap<ClientKey, Client>;

/// What the configuration says about persistence.
#[derive(Debug, Default)]
pub(super) struct Policy {
    /// By index in `SERVICES`.
    services: FxHashMap<u32, Rule>,
    /// The pool of each table, and the longest timeout of its virtual servers.
    tables: FxHashMap<[u32; 2], (Arc<Pool>, u32)>,
}

#[derive(Clone, Copy, Debug)]
struct Rule {
    ipv4_bits: u8,
    ipv6_bits: u8,
    timeout_s: u32,
}

/// What outlasts a sweep, by the uid of each pool.
#[derive(Debug, Default)]
pub(super) struct Counts {
    entries: HashMap<String, usize>,
    evicted: HashMap<String, u64>,
    /// The most entries of all pools together that are kept; the rest of the map is room for new clients.
    shared_limit: usize,
}

/// One pass over the table.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    /// By client network and member. Clients choose these keys, so the hash is keyed.
    activity: HashMap<(Address, u32), Activity>,
    cursor: Option<Cursor>,
    has_found_any: bool,
    /// By table.
    found: FxHashMap<[u32; 2], Found>,
    /// What is left to evict, once all entries were read.
    evicting: Option<Vec<ClientKey>>,
}

/// What the flows of one client to one member show.
#[derive(Clone, Copy, Debug, Default)]
struct Activity {
    seen_s: u32,
    is_open: bool,
    /// Whether this node forwards any of them.
    is_here: bool,
}

#[derive(Debug, Default)]
struct Found {
    count: usize,
    /// The entries that may be evicted, with their last activity; none while the pool is within its limit.
    idle: Option<Vec<(u32, ClientKey)>>,
}

/// What becomes of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Keep,
    Renew(Client),
    Expire,
}

impl Policy {
    pub(super) fn of(image: &Image) -> Self {
        let mut policy = Self::default();
        for served in image.served() {
            let spec = &served.resource.spec;
            let Persistence::Source { ipv4_prefix_bits, ipv6_prefix_bits, idle_timeout_s } =
                spec.persistence
            else {
                continue;
            };
            let rule = Rule {
                ipv4_bits: ipv4_prefix_bits,
                ipv6_bits: ipv6_prefix_bits,
                timeout_s: idle_timeout_s,
            };
            policy.services.insert(served.index, rule);
            let table =
                |uid: &Arc<str>| image.pools().persistence_table(uid, served.part.reach(spec));
            for (pool, id) in served.pools.iter().filter_map(table) {
                let (_, longest_s) =
                    policy.tables.entry(id).or_insert_with(|| (Arc::clone(pool), 0));
                *longest_s = idle_timeout_s.max(*longest_s);
            }
        }
        policy
    }

    pub(super) fn is_empty(&self) -> bool {
        self.services.is_empty()
    }

    fn pool(&self, table: [u32; 2]) -> Option<&Pool> {
        self.tables.get(&table).map(|(pool, _)| &**pool)
    }

    /// None where the entry's pool is gone, or has forgotten its clients.
    fn timeout_s(&self, key: &ClientKey, client: &Client) -> Option<u32> {
        let (_, longest_s) = self.tables.get(&key.table)?;
        Some(self.services.get(&client.service).map_or(*longest_s, |rule| rule.timeout_s))
    }
}

impl Counts {
    pub(super) fn status(&self, policy: &Policy) -> Vec<PersistenceTableStatus> {
        let pools: HashMap<&str, &Pool> =
            policy.tables.values().map(|(it, _)| (it.uid(), &**it)).collect();
        let tables = pools.into_iter().map(|(uid, pool)| PersistenceTableStatus {
            pool: pool.name().to_owned(),
            entry_count: self.entries.get(uid).copied().unwrap_or(0) as u64,
            entry_max_count: declared_limit(pool).min(self.shared_limit) as u64,
            evicted_total: self.evicted.get(uid).copied().unwrap_or(0),
        });
        tables.collect()
    }

    /// How many entries of a pool are too many. Where the map is nearly full, all pools give up the same share.
    fn excess(&self, pool: &Pool, total: usize) -> usize {
        let count = self.entries.get(pool.uid()).copied().unwrap_or(0);
        let share = count * self.shared_limit / total.max(self.shared_limit).max(1);
        count - share.min(declared_limit(pool))
    }

    fn total(&self) -> usize {
        self.entries.values().sum()
    }
}

impl Sweep {
    /// Notes a flow, in the client's direction. All flows come before the first [`step`](Self::step).
    pub(super) fn note_flow(&mut self, policy: &Policy, key: &FlowKey, flow: &Flow, now_s: u32) {
        let Some(rule) = policy.services.get(&flow.service) else { return };
        let bits = if key.source.is_ipv4() { rule.ipv4_bits } else { rule.ipv6_bits };
        // Only NAT sees both sides close. In the other modes the client's FIN ends a connection.
        let is_half_closed =
            flow.state == flow_state::CLOSING && flow.flags & flow_flags::TRANSLATED != 0;
        let is_open = flow.state == flow_state::OPEN || is_half_closed;
        let activity = self.activity.entry((key.source.network(bits), flow.member)).or_default();
        activity.seen_s = activity.seen_s.max(if is_open { now_s } else { flow.seen_s });
        activity.is_open |= is_open;
        activity.is_here |= flow.flags & flow_flags::FROM_PEER == 0;
    }

    pub(super) fn is_table_empty(&self) -> bool {
        !self.has_found_any
    }

    /// Handles some more entries; whether they were the last.
    pub(super) fn step(
        &mut self,
        table: &Table,
        policy: &Policy,
        counts: &mut Counts,
        store: &FlowStore,
        now_s: u32,
    ) -> io::Result<bool> {
        if let Some(evicting) = &mut self.evicting {
            table.remove_all(&evicting.split_off(evicting.len().saturating_sub(BATCH_COUNT)))?;
            return Ok(evicting.is_empty());
        }
        let (entries, next) = table.read(self.cursor, BATCH_COUNT)?;
        for (key, client) in entries {
            self.has_found_any = true;
            let activity = self.activity.get(&(key.network, client.member)).copied();
            match outcome(&client, policy.timeout_s(&key, &client), activity, now_s) {
                Outcome::Keep => {}
                Outcome::Renew(renewed) => renew(table, store, &key, &client, &renewed)?,
                Outcome::Expire => match table.take(&key)? {
                    // The client came back after it was read. Where this fails, the XDP program has entered it again.
                    Some(newer) if newer != client => _ = table.set(&key, &newer, NO_EXIST),
                    _ => continue,
                },
            }
            let Some(pool) = policy.pool(key.table) else { continue };
            let found = self.found.entry(key.table).or_insert_with(|| Found {
                count: 0,
                idle: (counts.excess(pool, counts.total()) > 0).then(Vec::new),
            });
            found.count += 1;
            if let Some(idle) =
                found.idle.as_mut().filter(|_| !activity.is_some_and(|it| it.is_open))
            {
                idle.push((client.seen_s, key));
            }
        }
        self.cursor = next;
        if next.is_none() {
            counts.shared_limit = table.max_count() as usize / 8 * 7;
            self.evicting = Some(self.select_evictions(policy, counts));
        }
        Ok(false)
    }

    /// Updates the counts, and returns the oldest idle entries of pools that have too many.
    fn select_evictions(&mut self, policy: &Policy, counts: &mut Counts) -> Vec<ClientKey> {
        // A pool has a table for each address family.
        let mut pools = HashMap::<&str, (&Pool, Vec<(u32, ClientKey)>)>::new();
        counts.entries.clear();
        for (table, found) in self.found.drain() {
            let Some(pool) = policy.pool(table) else { continue };
            *counts.entries.entry(pool.uid().to_owned()).or_default() += found.count;
            let (_, idle) = pools.entry(pool.uid()).or_insert((pool, Vec::new()));
            idle.extend(found.idle.unwrap_or_default());
        }
        counts.evicted.retain(|uid, _| policy.tables.values().any(|(pool, _)| pool.uid() == uid));
        let (total, mut evicting) = (counts.total(), Vec::new());
        for (uid, (pool, mut idle)) in pools {
            let count = counts.excess(pool, total).min(idle.len());
            if count > 0 {
                idle.select_nth_unstable(count - 1);
                evicting.extend(idle[..count].iter().map(|(_, key)| *key));
                *counts.evicted.entry(uid.to_owned()).or_default() += count as u64;
            }
        }
        evicting
    }
}

fn outcome(
    client: &Client,
    timeout_s: Option<u32>,
    activity: Option<Activity>,
    now_s: u32,
) -> Outcome {
    let activity = activity.filter(|_| timeout_s.is_some()).unwrap_or_default();
    let timeout_s = timeout_s.unwrap_or(UNKNOWN_S);
    let renewal_s = (timeout_s / 16).min(RENEWAL_MAX_S);
    if activity.seen_s > client.seen_s.saturating_add(renewal_s) {
        let is_from_peer = u32::from(!activity.is_here);
        return Outcome::Renew(Client { seen_s: activity.seen_s, is_from_peer, ..*client });
    }
    // `seen_s` lags behind the last activity by up to one renewal.
    let lasts_s = timeout_s + renewal_s + if client.is_from_peer == 0 { 0 } else { PEER_GRACE_S };
    if !activity.is_open && now_s.saturating_sub(client.seen_s) > lasts_s {
        return Outcome::Expire;
    }
    Outcome::Keep
}

/// Rewrites an entry unless the XDP program has changed it since it was read, and syncs it.
fn renew(
    table: &Table,
    store: &FlowStore,
    key: &ClientKey,
    read: &Client,
    renewed: &Client,
) -> io::Result<()> {
    if table.get(key)? != Some(*read) {
        return Ok(());
    }
    table.set(key, renewed, 0)?;
    if renewed.is_from_peer == 0 {
        let (key, flow) = (key.to_flow(), renewed.to_flow());
        store.tell([FlowEvent { kind: event::FLOW, protocol: CLIENT_PROTOCOL.into(), key, flow }]);
    }
    Ok(())
}

fn declared_limit(pool: &Pool) -> usize {
    pool.spec().persistence_table.clone().unwrap_or_default().entry_max_count as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: Client =
        Client { member: 1, generation: 1, service: 1, seen_s: 1_000, is_from_peer: 0 };

    #[test]
    fn an_idle_entry_lasts_at_least_its_timeout() {
        assert_eq!(outcome(&CLIENT, Some(160), None, 1_170), Outcome::Keep);
        assert_eq!(outcome(&CLIENT, Some(160), None, 1_171), Outcome::Expire);
        let synced = Client { is_from_peer: 1, ..CLIENT };
        assert_eq!(outcome(&synced, Some(160), None, 1_171), Outcome::Keep);
        assert_eq!(outcome(&synced, Some(160), None, 1_171 + PEER_GRACE_S), Outcome::Expire);
    }

    #[test]
    fn an_open_connection_renews_its_entry_unless_the_pool_forgot_its_clients() {
        let open = |seen_s| Some(Activity { seen_s, is_open: true, is_here: true });
        assert_eq!(outcome(&CLIENT, Some(160), open(1_010), 1_010), Outcome::Keep);
        let renewed = Outcome::Renew(Client { seen_s: 5_000, ..CLIENT });
        assert_eq!(outcome(&CLIENT, Some(160), open(5_000), 5_000), renewed);
        assert_eq!(outcome(&CLIENT, None, open(5_000), 5_000), Outcome::Expire);
    }
}
