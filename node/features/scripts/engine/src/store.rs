//! The compiled scripts of a node.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use ballast_model::script::ScriptStatus;
use ballast_model::{Resource, ScriptSpec, Sealed, Table};
use ballast_policy::CompiledRegion;

use crate::exchange::Handler;
use crate::script::{Bindings, Lasting, Script};
use ballast_policy::ClusterLimiter;
use ballast_shared_table::{Record, SharedTable};

#[derive(Clone)]
struct Entry {
    revision: u64,
    lasting: Arc<Lasting>,
    compiled: Result<Arc<Script>, String>,
}

/// The compiled scripts of a node, with their shared tables and statistics.
#[derive(Default)]
pub struct ScriptStore {
    by_name: ArcSwap<BTreeMap<String, Entry>>,
    limiter: OnceLock<ClusterLimiter>,
    ban_table: OnceLock<Arc<SharedTable>>,
}

impl fmt::Debug for ScriptStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.by_name.load().keys()).finish()
    }
}

impl ScriptStore {
    /// Sets the rate limits that scripts use. Call it once, before the first update.
    pub fn set_limiter(&self, limiter: ClusterLimiter) {
        self.limiter.get_or_init(|| limiter);
    }

    /// Adds the bans to [`tables`](Self::tables), so that they are replicated and handed over in the same way.
    pub fn set_ban_table(&self, table: Arc<SharedTable>) {
        self.ban_table.get_or_init(|| table);
    }

    /// Compiles the scripts that have changed, and gives all of them their current regions.
    pub fn update(
        &self,
        scripts: &Table<ScriptSpec>,
        unseal: &dyn Fn(&Sealed) -> Option<Vec<u8>>,
        region: &dyn Fn(&str) -> Option<CompiledRegion>,
    ) {
        let (before, mut after) = (self.by_name.load(), BTreeMap::new());
        for resource in scripts.iter() {
            let known = before.get(&resource.name).filter(|it| it.lasting.uid == resource.uid);
            let entry = match known {
                Some(known) if known.revision == resource.revision => known.clone(),
                _ => self.compile(resource, known, unseal),
            };
            if let Ok(script) = &entry.compiled {
                let names = resource.spec.regions.iter();
                let regions = names.filter_map(|name| Some((name.clone(), region(name)?)));
                script.program.regions.store(Arc::new(regions.collect()));
            }
            after.insert(resource.name.clone(), entry);
        }
        self.by_name.store(Arc::new(after));
    }

    fn compile(
        &self,
        resource: &Resource<ScriptSpec>,
        previous: Option<&Entry>,
        unseal: &dyn Fn(&Sealed) -> Option<Vec<u8>>,
    ) -> Entry {
        let Resource { name, uid, spec, revision, .. } = resource;
        let lasting = match previous {
            Some(previous) => Arc::clone(&previous.lasting),
            None => Arc::new(Lasting { uid: uid.clone(), ..Lasting::default() }),
        };
        lasting.table.set_capacity(spec.limits.entry_max_count as usize);
        lasting.stats.forget_last_error();
        let bindings = Bindings {
            lasting: Arc::clone(&lasting),
            limiter: self.limiter.get().cloned(),
            secret: spec.secret_sealed.as_ref().and_then(unseal),
        };
        let compiled = Script::compile(name, spec, bindings, false).map(Arc::new);
        let compiled = compiled.map_err(|error| format!("script {name} cannot be loaded: {error}"));
        Entry { revision: *revision, lasting, compiled }
    }

    /// The scripts called `names`.
    ///
    /// # Errors
    /// One is missing, or cannot be loaded on this node.
    pub fn scripts(&self, names: &[String]) -> Result<Vec<Arc<Script>>, String> {
        let by_name = self.by_name.load();
        let find = |name: &String| match by_name.get(name) {
            Some(entry) => entry.compiled.clone(),
            None => Err(format!("script {name} does not exist")),
        };
        names.iter().map(find).collect()
    }

    /// The shared table of each script by its uid, and the bans.
    pub fn tables(&self) -> BTreeMap<String, Arc<SharedTable>> {
        let by_name = self.by_name.load();
        let own =
            by_name.values().map(|it| (it.lasting.uid.clone(), Arc::clone(&it.lasting.table)));
        own.chain(self.ban_table.get().map(|table| ("bans".to_owned(), Arc::clone(table))))
            .collect()
    }

    /// The changes to each table, by uid, for the process that replaces this one. `positions` records what was exported,
    /// so that the next call returns only later changes.
    pub fn export(&self, positions: &mut BTreeMap<String, u64>) -> BTreeMap<String, Vec<Record>> {
        let changes = |(uid, table): (String, Arc<SharedTable>)| {
            let position = positions.entry(uid.clone()).or_default();
            let records;
            (records, *position) = table.changes(*position, usize::MAX);
            (uid, records)
        };
        self.tables().into_iter().map(changes).filter(|(_, records)| !records.is_empty()).collect()
    }

    /// Merges another process's [`export`](Self::export).
    pub fn import(&self, mut changes: BTreeMap<String, Vec<Record>>) {
        let now_ms = ballast_clock::now_ms();
        for (uid, table) in self.tables() {
            changes.remove(&uid).into_iter().flatten().for_each(|it| table.merge(it, now_ms));
        }
    }

    /// The statistics of each script.
    pub fn statuses(&self) -> Vec<ScriptStatus> {
        let status = |(name, entry): (&String, &Entry)| {
            let defines = |it: &Handler| entry.compiled.as_ref().is_ok_and(|own| own.defines(*it));
            let mut status = entry.lasting.stats.status(Handler::ALL.into_iter().filter(defines));
            status.name.clone_from(name);
            (status.entry_count, status.refused_writes_total) = entry.lasting.table.counts();
            status
        };
        self.by_name.load().iter().map(status).collect()
    }
}
