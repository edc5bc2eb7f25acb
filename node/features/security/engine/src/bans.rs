//! The bans of all virtual servers. They bypass Raft, so an attack cannot fill the history and a ban needs no quorum.
//!
//! The source of truth is a shared table with the keys `UID NETWORK`. Workers read an index that is derived from it.

use std::collections::{BTreeSet, HashMap};
use std::io::{self, Write};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::{fs, process};

use arc_swap::ArcSwap;
use ballast_model::Cidr;
use ballast_model::limits::{BAN_MAX_COUNT, SERVER_BAN_MAX_COUNT};
use ballast_model::security::Ban;
use ballast_shared_table::{Record, SharedTable};
use serde_json::Value;

use crate::lock;
use crate::store::Server;

/// How many records are read before workers get a turn at the table's lock.
const BATCH_COUNT: usize = 256;
/// The most automatic bans that one refresh logs.
const LOGGED_MAX_COUNT: usize = 10;
pub(crate) const CAUSES: [&str; 4] = ["waf_blocks", "rate_limit_hits", "login_failures", "manual"];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Term {
    pub(crate) cause: &'static str,
    since_ms: u64,
    pub(crate) until_ms: u64,
}

#[derive(Debug, Default)]
struct Index {
    terms: HashMap<Cidr, Term>,
    /// Whether the network is IPv4, and its prefix length.
    lengths: BTreeSet<(bool, u8)>,
    first_expiry_ms: u64,
}

/// The bans of one virtual server.
#[derive(Debug, Default)]
pub(crate) struct ServerBans {
    pub(crate) count: AtomicUsize,
    index: ArcSwap<Index>,
}

impl ServerBans {
    pub(crate) fn find(&self, client: IpAddr, now_ms: u64) -> Option<Term> {
        let index = self.index.load();
        let lengths = index.lengths.iter().filter(|it| it.0 == client.is_ipv4());
        let mut terms = lengths.filter_map(|it| index.terms.get(&Cidr::around(client, it.1)));
        terms.find(|term| term.until_ms > now_ms).copied()
    }

    fn update(&self, changes: Vec<(Cidr, Term)>, now_ms: u64) {
        let mut terms = self.index.load().terms.clone();
        terms.extend(changes);
        terms.retain(|_, term| term.until_ms > now_ms);
        terms.shrink_to(2 * terms.len());
        let lengths = terms.keys().map(|it| (it.address().is_ipv4(), it.prefix_length())).collect();
        let first_expiry_ms = terms.values().map(|term| term.until_ms).min().unwrap_or(0);
        self.count.store(terms.len(), Relaxed);
        self.index.store(Arc::new(Index { terms, lengths, first_expiry_ms }));
    }
}

/// This node's copy of the bans.
#[derive(Debug)]
pub struct Bans {
    table: Arc<SharedTable>,
    /// The position in the table that the indexes reflect, and the indexes by UID.
    indexes: Mutex<(u64, HashMap<String, Arc<ServerBans>>)>,
    count: AtomicUsize,
    version: AtomicU64,
    /// New automatic bans. Workers must not wait for the log.
    unlogged: Mutex<Vec<(String, Cidr, &'static str, u32)>>,
    /// The file, and the position that it reflects.
    file: Mutex<Option<(PathBuf, u64)>>,
}

impl Default for Bans {
    fn default() -> Self {
        let (table, indexes, count, version, file): (Arc<SharedTable>, _, _, _, _) =
            Default::default();
        table.set_capacity(BAN_MAX_COUNT);
        Self { table, indexes, count, version, unlogged: Mutex::default(), file }
    }
}

impl Bans {
    /// The table, for replication.
    pub fn table(&self) -> Arc<SharedTable> {
        Arc::clone(&self.table)
    }

    /// Reads the bans that were saved in `path`, and saves them there from then on.
    ///
    /// # Errors
    /// The file exists but cannot be read.
    pub fn load(&self, path: PathBuf, now_ms: u64) -> io::Result<()> {
        let content = fs::read(&path);
        *lock(&self.file) = Some((path, 0));
        let records: Vec<Record> = match content {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            content => serde_json::from_slice(&content?)?,
        };
        records.into_iter().for_each(|record| self.table.merge(record, now_ms));
        self.refresh(now_ms);
        Ok(())
    }

    /// Writes the file, if anything has changed.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn save(&self, now_ms: u64) -> io::Result<()> {
        let mut file = lock(&self.file);
        let Some((path, saved)) = file.as_mut().filter(|it| self.table.position() > it.1) else {
            return Ok(());
        };
        let (mut records, position) = self.changes(0);
        records.retain(|record| record.expires_at_ms() > now_ms);
        // During an upgrade, two processes write.
        let temporary = path.with_extension(process::id().to_string());
        let mut output = fs::File::create(&temporary)?;
        output.write_all(&serde_json::to_vec(&records)?)?;
        output.sync_all()?;
        fs::rename(temporary, &path)?;
        path.parent().map(|directory| fs::File::open(directory)?.sync_all()).transpose()?;
        *saved = position;
        Ok(())
    }

    /// Bans `network` at an operator's request, or lifts its ban if `duration_s` is 0. It writes to disk.
    ///
    /// # Errors
    /// There are too many bans, or they cannot be saved.
    pub fn set(
        &self,
        uid: &str,
        network: Cidr,
        duration_s: u32,
        now_ms: u64,
    ) -> Result<(), String> {
        // A deletion must outlast the ban, or a node that was down would bring the ban back.
        let (value, ttl_s) = match duration_s {
            0 => (Value::Null, ballast_model::limits::BAN_MAX_S),
            _ => ("manual".into(), duration_s),
        };
        let has_room = duration_s == 0 || self.of(uid).count.load(Relaxed) < SERVER_BAN_MAX_COUNT;
        if !has_room
            || self.table.set(&format!("{uid} {network}"), value, Some(ttl_s), now_ms).is_err()
        {
            return Err("there are too many bans; put large lists in a region".into());
        }
        self.refresh(now_ms);
        self.save(now_ms).map_err(|error| format!("in effect, but not saved to disk: {error}"))
    }

    /// Adds an automatic ban, unless that would leave too little room for manual ones.
    pub(crate) fn add(
        &self,
        Server { uid, name, bans: own, .. }: &Server,
        network: Cidr,
        cause: &'static str,
        duration_s: u32,
        now_ms: u64,
    ) {
        let limits = [(&self.count, BAN_MAX_COUNT), (&own.count, SERVER_BAN_MAX_COUNT)];
        if limits.iter().all(|(count, max)| count.load(Relaxed) < max / 10 * 9)
            && self
                .table
                .set(&format!("{uid} {network}"), cause.into(), Some(duration_s), now_ms)
                .is_ok()
        {
            let (mut unlogged, line) =
                (lock(&self.unlogged), (name.clone(), network, cause, duration_s));
            if unlogged.len() < LOGGED_MAX_COUNT && !unlogged.contains(&line) {
                unlogged.push(line);
            }
        }
    }

    /// The active bans of a virtual server that `keep` accepts.
    pub fn list(
        &self,
        (uid, name): (&str, &str),
        keep: impl Fn(Cidr) -> bool,
        now_ms: u64,
    ) -> Vec<Ban> {
        let ban = |(network, term): (&Cidr, &Term)| Ban {
            virtual_server: name.to_owned(),
            network: crate::guard::network_text(*network),
            cause: term.cause.to_owned(),
            since_ms: term.since_ms,
            until_ms: term.until_ms,
        };
        let index = self.of(uid).index.load_full();
        index.terms.iter().filter(|it| it.1.until_ms > now_ms && keep(*it.0)).map(ban).collect()
    }

    /// Changes whenever [`all`](Self::all) does.
    pub fn version(&self) -> u64 {
        self.version.load(Relaxed)
    }

    /// By UID, the banned networks and when their bans end.
    pub fn all(&self) -> HashMap<String, Vec<(Cidr, u64)>> {
        let terms = |bans: &ServerBans| {
            bans.index
                .load()
                .terms
                .iter()
                .map(|(network, term)| (*network, term.until_ms))
                .collect()
        };
        let indexes = &lock(&self.indexes).1;
        indexes
            .iter()
            .filter(|it| it.1.count.load(Relaxed) > 0)
            .map(|(uid, bans)| (uid.clone(), terms(bans)))
            .collect()
    }

    /// Whether the table has ever had an entry.
    pub fn is_used(&self) -> bool {
        self.table.position() > 0
    }

    /// Brings the indexes up to date with the table and the time.
    pub fn refresh(&self, now_ms: u64) {
        let unlogged = std::mem::take(&mut *lock(&self.unlogged));
        for (virtual_server, client, cause, duration_s) in unlogged {
            tracing::info!(virtual_server, %client, cause, duration_s, "client banned");
        }
        let (position, indexes) = &mut *lock(&self.indexes);
        if self.table.position() == *position && self.count.load(Relaxed) == 0 {
            return;
        }
        let (records, mut changes) = (self.changes(*position), HashMap::<&str, Vec<_>>::new());
        *position = records.1;
        for record in &records.0 {
            let Some((uid, Ok(network))) =
                record.key().split_once(' ').map(|it| (it.0, it.1.parse()))
            else {
                continue;
            };
            let cause = CAUSES.into_iter().find(|it| record.value() == it).unwrap_or("manual");
            let until_ms = if record.value().is_null() { 0 } else { record.expires_at_ms() };
            changes
                .entry(uid)
                .or_default()
                .push((network, Term { cause, since_ms: record.written_at_ms(), until_ms }));
        }
        for (uid, changes) in changes {
            indexes.entry(uid.to_owned()).or_default().update(changes, now_ms);
        }
        let active = indexes.values().filter(|it| it.count.load(Relaxed) > 0);
        let expired = active.clone().filter(|it| it.index.load().first_expiry_ms <= now_ms);
        expired.for_each(|bans| bans.update(Vec::new(), now_ms));
        let count = active.map(|it| it.count.load(Relaxed)).sum();
        if self.count.swap(count, Relaxed) != count || !records.0.is_empty() {
            self.version.fetch_add(1, Relaxed);
        }
    }

    pub(crate) fn of(&self, uid: &str) -> Arc<ServerBans> {
        Arc::clone(lock(&self.indexes).1.entry(uid.to_owned()).or_default())
    }

    pub(crate) fn forget_unused(&self) {
        lock(&self.indexes)
            .1
            .retain(|_, it| Arc::strong_count(it) > 1 || it.count.load(Relaxed) > 0);
    }

    fn changes(&self, mut position: u64) -> (Vec<Record>, u64) {
        let (mut all, end) = (Vec::new(), self.table.position());
        while position < end {
            let (records, last) = self.table.changes(position, BATCH_COUNT);
            position = if records.is_empty() { end } else { last };
            all.extend(records);
        }
        (all, position)
    }
}
