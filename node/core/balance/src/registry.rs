//! Keeps the compiled pools in step with the configuration.
//!
//! Invariant: a pool is compiled again only where its revision or spec changed, and a member that keeps
//! pool, name and address keeps its [`MemberState`], whatever else changes.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;

use ballast_model::config::Table;
use ballast_model::status::Health;
use ballast_model::{AdminState, Config, MemberSpec, PoolSpec, Resource};

use crate::drain::Learned;
use crate::failback::Failback;
use crate::hash::hash_bytes;
use crate::health::{WAITING, unmonitored_reason};
use crate::learner::Autopilot;
use crate::member::{HealthReport, Member, MemberState};
use crate::observed::{Observed, PoolObserved};
use crate::persistence::PersistenceKey;
use crate::persistence::group::Group;
use crate::persistence::identity::{MemberIdentity, PoolIdentity};
use crate::persistence::table::PersistenceTable;
use crate::pool::{Attachment, Lasting, Pool};
use crate::queue::{Clock, PoolQueue};
use crate::unix_socket::{SocketDirectories, UnixSocket};

mod renames;

/// Why a discovered member is draining.
const LEFT: &str = "in maintenance or deregistered at its source, or without a usable address";
/// The same for one that has lost its sessions too.
const FAILING: &str = "past its drain time, stopping, or failing its check at its source";

/// Every compiled pool, by name.
pub type PoolMap = Arc<BTreeMap<String, Arc<Pool>>>;

/// The compiled pools of this node.
#[derive(Debug)]
pub struct PoolRegistry {
    worker_count: usize,
    key: Arc<PersistenceKey>,
    clock: Clock,
    socket_directories: SocketDirectories,
    pools: PoolMap,
    /// What `pools` was compiled from.
    source: Option<Table<PoolSpec>>,
    observed: Observed,
    generation: u64,
    /// What is to take effect with the next [`PoolRegistry::settle`].
    orders: Vec<Order>,
    departed: renames::Departed,
    /// The persistence groups, by name.
    groups: HashMap<String, Arc<Group>>,
}

/// What a reconciliation changed, by pool name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PoolChanges {
    /// Pools that were compiled, because they are new or changed.
    pub compiled: Vec<String>,
    /// Pools that are no more.
    pub removed: Vec<String>,
}

impl PoolChanges {
    /// Whether nothing changed.
    pub fn is_empty(&self) -> bool {
        self.compiled.is_empty() && self.removed.is_empty()
    }
}

impl PoolRegistry {
    /// A registry without pools, for `worker_count` workers. `clock` is read where a slot at a member is freed while
    /// requests wait for it.
    pub fn new(worker_count: usize, key: PersistenceKey, clock: Clock) -> Self {
        Self {
            worker_count,
            key: Arc::new(key),
            clock,
            socket_directories: SocketDirectories::default(),
            pools: PoolMap::default(),
            source: None,
            observed: Observed::default(),
            generation: 0,
            orders: Vec::new(),
            departed: renames::Departed::default(),
            groups: HashMap::new(),
        }
    }

    /// Allows members on the Unix sockets in `directories`. Call it before the first reconciliation.
    pub fn set_socket_directories(&mut self, directories: SocketDirectories) {
        self.socket_directories = directories;
    }

    /// Compiles what changed in `config`. The time goes into the states of new members.
    pub fn reconcile(&mut self, config: &Config, now_ms: u64) -> PoolChanges {
        let changes = self.prepare(config, now_ms);
        self.settle();
        changes
    }

    /// As [`Self::reconcile`], but members that are taken away from new clients serve them until
    /// [`Self::settle`], so that requests in flight keep the old configuration.
    pub fn prepare(&mut self, config: &Config, now_ms: u64) -> PoolChanges {
        let mut changes = PoolChanges::default();
        if self.source.as_ref().is_some_and(|source| source.is_same(&config.pools)) {
            return changes;
        }
        let before = (!config.mesh_services.is_empty()).then(|| Arc::clone(&self.pools));
        for resource in config.pools.iter() {
            let existing = self.pools.get(&resource.name);
            if existing.is_some_and(|pool| is_current(pool, resource)) {
                continue;
            }
            let is_meshed = config.mesh_service_of(&resource.name).is_some();
            let (pool, orders) =
                self.compile(resource, existing.map(Arc::as_ref), is_meshed, now_ms);
            self.orders.extend(orders);
            self.generation += 1;
            self.put(pool);
            changes.compiled.push(resource.name.clone());
        }
        // Everything declared is compiled by now, so that a surplus can only be pools to remove.
        if self.pools.len() > config.pools.len() {
            let gone = self.pools.keys().filter(|name| config.pools.get(name).is_none());
            changes.removed = gone.cloned().collect();
            let mut deleted = Vec::new();
            for name in &changes.removed {
                if let Some(pool) = Arc::make_mut(&mut self.pools).remove(name) {
                    pool.members().iter().for_each(|member| member.state.remove());
                    pool.group().inspect(|it| it.set(name, None));
                    deleted.push(pool);
                }
            }
            renames::of_pools(&deleted, &self.pools, now_ms);
        }
        if let Some(before) = before {
            let earlier: Vec<_> = changes
                .compiled
                .iter()
                .chain(&changes.removed)
                .filter_map(|it| before.get(it))
                .cloned()
                .collect();
            let meshed = changes.compiled.iter().filter(|it| config.mesh_service_of(it).is_some());
            self.departed.follow(&earlier, meshed.filter_map(|it| self.pools.get(it)));
        }
        self.groups.retain(|_, group| !group.is_empty());
        self.source = Some(config.pools.clone());
        changes
    }

    /// A pool without a name or members, which stands in for the default pool of a virtual server that has none. It is
    /// not registered, so it appears in no status.
    pub fn placeholder(&mut self) -> Arc<Pool> {
        let resource = Resource {
            name: String::new(),
            labels: BTreeMap::new(),
            description: String::new(),
            spec: PoolSpec::default(),
            uid: String::new(),
            revision: 0,
            created_at_ms: 0,
            updated_at_ms: 0,
        };
        let (pool, _) = self.compile(&Arc::new(resource), None, false, 0);
        self.generation += 1;
        Arc::new(pool)
    }

    /// Compiles anew the pools of whose members something else is seen than before; their names.
    pub fn observe(&mut self, observed: Observed, now_ms: u64) -> Vec<String> {
        self.observed = observed;
        let is_stale = |pool: &Pool| !pool.observed().is_same(&self.observed.of(pool.name()));
        let stale: Vec<_> = self.pools.values().filter(|pool| is_stale(pool)).cloned().collect();
        for previous in &stale {
            // Nothing is observed of mesh workloads.
            let (pool, orders) = self.compile(previous.resource(), Some(previous), false, now_ms);
            self.orders.extend(orders);
            let pool = pool.with_attachment(previous.attachment().cloned(), self.generation);
            self.generation += 1;
            self.put(pool);
        }
        self.settle();
        stale.iter().map(|pool| pool.name().to_owned()).collect()
    }

    fn compile(
        &self,
        resource: &Arc<Resource<PoolSpec>>,
        previous: Option<&Pool>,
        is_meshed: bool,
        now_ms: u64,
    ) -> (Pool, Vec<Order>) {
        let with = Compilation {
            key: &self.key,
            socket_directories: &self.socket_directories,
            clock: self.clock,
            worker_count: self.worker_count,
            now_ms,
            generation: self.generation,
            observed: self.observed.of(&resource.name),
            is_news: self.source.is_some(),
            is_meshed,
        };
        compile(resource, previous, &with)
    }

    /// Keeps `attachment` with that pool, until its declaration changes.
    pub fn attach(&mut self, name: &str, attachment: Attachment) {
        let Some(pool) = self.pools.get(name) else { return };
        let pool = pool.with_attachment(Some(attachment), self.generation);
        self.generation += 1;
        self.put(pool);
    }

    fn put(&mut self, pool: Pool) {
        let name = pool.spec().persistence_table.as_ref().and_then(|it| it.group.clone());
        let group = name.map(|name| Arc::clone(self.groups.entry(name).or_default()));
        let pool = Arc::new(pool.in_group(group));
        pool.queue().serve(&pool);
        pool.group().inspect(|it| it.set(pool.name(), Some(&pool)));
        let before =
            Arc::make_mut(&mut self.pools).insert(pool.name().to_owned(), Arc::clone(&pool));
        let has_left = |old: &&Arc<Group>| pool.group().is_none_or(|it| !Arc::ptr_eq(it, old));
        if let Some(old) = before.as_ref().and_then(|it| it.group()).filter(has_left) {
            old.set(pool.name(), None);
        }
    }

    /// Stops sending new clients to members that the operator has disabled, drained or forced offline.
    pub fn settle(&mut self) {
        self.orders.drain(..).for_each(|order| order.carry_out(0));
    }

    /// The pool of that name.
    pub fn pool(&self, name: &str) -> Option<&Arc<Pool>> {
        self.pools.get(name)
    }

    /// Every pool. Cheap: shares the map.
    pub fn pools(&self) -> PoolMap {
        Arc::clone(&self.pools)
    }
}

fn is_current(pool: &Pool, resource: &Resource<PoolSpec>) -> bool {
    // The revision stays when member states change without a quorum, and when workloads join a mesh service's pool.
    let has_same_spec =
        || std::ptr::eq(&**pool.resource(), resource) || pool.resource().spec == resource.spec;
    pool.revision() == resource.revision && pool.uid() == resource.uid && has_same_spec()
}

/// What the operator wants of a member that serves.
#[derive(Debug)]
struct Order {
    state: Arc<MemberState>,
    admin_state: AdminState,
    /// By this node's clock.
    drain_until_ms: Option<u64>,
}

impl Order {
    /// Whether the member would get clients that it does not get now. It may have been redeployed meanwhile.
    fn restores_traffic(&self, now_ms: u64) -> bool {
        let admin = &self.state.admin;
        match self.admin_state {
            AdminState::Enabled => admin.state() != AdminState::Enabled,
            AdminState::Disabled => admin.is_cut(now_ms),
            AdminState::Draining => {
                admin.is_cut(now_ms) && self.drain_until_ms.is_none_or(|until_ms| now_ms < until_ms)
            }
            AdminState::ForcedOffline => false,
        }
    }

    fn carry_out(self, now_ms: u64) {
        let Self { state, admin_state, drain_until_ms } = self;
        if admin_state == AdminState::Enabled && state.admin.state() != AdminState::Enabled {
            state.ramp_from(now_ms);
        }
        state.follow(admin_state, drain_until_ms);
    }
}

struct Compilation<'a> {
    key: &'a Arc<PersistenceKey>,
    socket_directories: &'a SocketDirectories,
    clock: Clock,
    worker_count: usize,
    now_ms: u64,
    generation: u64,
    observed: PoolObserved,
    /// Whether the process has carried a configuration out before: what is there now was written a moment ago.
    is_news: bool,
    /// Whether the members are the workloads of a mesh service.
    is_meshed: bool,
}

fn compile(
    resource: &Arc<Resource<PoolSpec>>,
    previous: Option<&Pool>,
    with: &Compilation<'_>,
) -> (Pool, Vec<Order>) {
    let specs = with.observed.members(&resource.spec);
    let names: Vec<Arc<str>> = specs.iter().map(|spec| Arc::from(&*spec.name())).collect();
    let mut kept: HashMap<(&str, SocketAddr), &Arc<MemberState>> = HashMap::new();
    for member in previous.iter().flat_map(|pool| pool.members()) {
        if previous.is_some_and(|pool| pool.uid() == resource.uid) {
            kept.insert((&member.name, member.address), &member.state);
        } else {
            // Deleted and made anew under the same name: another pool.
            member.state.remove();
        }
    }
    let same = previous.filter(|pool| pool.uid() == resource.uid);
    let queue = match same {
        Some(pool) => Arc::clone(pool.queue()),
        None => Arc::new(PoolQueue::new(with.clock)),
    };
    let remembering = resource.spec.persistence_table.clone().unwrap_or_default();
    let capacity = remembering.entry_max_count;
    let table = match same {
        Some(pool) => Arc::clone(pool.persistence_table()),
        None => Arc::new(PersistenceTable::new(with.key, capacity as usize)),
    };
    let identity = match same {
        Some(pool) => Arc::clone(pool.identity()),
        None => Arc::new(PoolIdentity::new(with.key, &resource.uid)),
    };
    table.set_capacity(capacity as usize);
    table.clear_until(remembering.forgotten_until_ms.unwrap_or(0), with.now_ms);
    // A member that joins others waits for its first check. Where none serves yet, as after a start, all begin at
    // once, because the first to be found up would otherwise get all requests.
    let serves = |(spec, name): (&MemberSpec, &Arc<str>)| {
        let state = kept.get(&(&**name, spec.socket_address()));
        spec.weight > 0
            && spec.admin_state == AdminState::Enabled
            && state.is_some_and(|state| state.health.is_up())
    };
    let is_any_serving = specs.iter().zip(&names).any(serves);
    let (mut orders, leaving) = (Vec::new(), with.observed.leaving());
    let members = specs.iter().zip(&names).map(|(spec, name)| {
        let kept = kept.remove(&(&**name, spec.socket_address()));
        let is_new = kept.is_none();
        let unmonitored = !resource.spec.is_monitored(spec);
        let first_report =
            || first_report(&resource.spec, unmonitored, with.is_meshed, with.now_ms);
        let state = match kept {
            Some(state) => Arc::clone(state),
            None => Arc::new(MemberState::new(
                with.worker_count,
                MemberIdentity::new(&identity, name),
                Arc::clone(&queue),
                first_report(),
            )),
        };
        if is_new && !is_any_serving {
            state.health.presume_up();
        }
        if unmonitored && state.health.current() != Health::Unmonitored {
            state.set_health(first_report());
        }
        if resource.spec.outlier_ejection.is_none() {
            state.clear_ejection();
        }
        if is_new && same.is_some() {
            // The others carry the load while it warms up.
            state.ramp_from(with.now_ms);
        }
        let advice = with.observed.advice(name, spec.socket_address());
        let is_failing = leaving.get(&**name).copied().filter(|_| spec.weight == 0);
        let left = is_failing.map(|it| if it { FAILING } else { LEFT }.to_owned());
        let mut spec = spec.clone();
        let weight_fraction = advice.map_or(1.0, |advice| advice.follow(&mut spec));
        state.notes.set_agent(left.or_else(|| advice.map(|advice| advice.to_string())));
        let learned = Learned {
            at_ms: with.now_ms,
            // A change without a quorum keeps the pool's revision and time. It was made on this node, by this clock.
            written_at_ms: match same.filter(|it| it.revision() == resource.revision) {
                Some(_) => with.now_ms,
                None => resource.updated_at_ms,
            },
            is_news: with.is_news,
        };
        let order = Order {
            admin_state: spec.admin_state,
            drain_until_ms: spec.drain_until_ms.map(|told_ms| state.drain.own(told_ms, learned)),
            state: Arc::clone(&state),
        };
        let is_cut_off = with.is_meshed && spec.admin_state == AdminState::ForcedOffline;
        state.set_reset_policy(&resource.spec, is_cut_off);
        if !is_new && !unmonitored && order.restores_traffic(with.now_ms) {
            state.recheck(first_report(), with.now_ms);
        }
        if is_new || spec.admin_state == AdminState::Enabled {
            order.carry_out(with.now_ms);
        } else {
            orders.push(order);
        }
        Arc::new(Member {
            weight_fraction,
            is_cut_off,
            refuses_sessions: is_failing == Some(true)
                || with.is_meshed && spec.admin_state == AdminState::Disabled,
            ..compile_member(&spec, name, state, with.socket_directories)
        })
    });
    let members: Vec<_> = members.collect();
    renames::of_members(&kept, &members, with.now_ms);
    let mut former_requests = same.map_or(0, Pool::former_requests);
    for state in kept.values() {
        state.remove();
        former_requests += state.traffic.requests_total();
    }
    // Who waits for a member, and which are left out, goes by their identities.
    let needs_keys = resource.spec.outlier_ejection.is_some()
        || specs.iter().any(|spec| spec.connection_limit.is_some());
    let failback = (!resource.spec.failback).then(|| match same {
        Some(pool) => pool.failback().cloned().unwrap_or_default(),
        None => Arc::new(Failback::new(with.key.active_member(&resource.uid))),
    });
    let autopilot =
        Autopilot::of(&resource.spec, with.worker_count, same.map(Pool::autopilot), with.now_ms);
    let lasting = Lasting { queue, table, identity, failback, autopilot };
    let pool = Pool::new(Arc::clone(resource), members, lasting, previous, with.generation);
    if needs_keys {
        pool.make_keys();
    }
    (pool.observing(with.observed.clone()).with_former_requests(former_requests), orders)
}

fn compile_member(
    spec: &MemberSpec,
    name: &Arc<str>,
    state: Arc<MemberState>,
    directories: &SocketDirectories,
) -> Member {
    state.set_limit(spec.connection_limit);
    Member {
        address: spec.socket_address(),
        socket: spec.path.as_ref().map(|path| {
            Arc::new(UnixSocket { path: path.into(), directories: Arc::clone(directories) })
        }),
        weight: spec.weight,
        weight_fraction: 1.0,
        refuses_sessions: false,
        is_cut_off: false,
        priority: spec.priority,
        quic_server_id: spec.quic_server_id,
        monitors: spec.monitors.as_slice().into(),
        opt_out: spec.opt_out.as_slice().into(),
        // The name only: two pools of the same members send a client to the same one, and a member
        // that moves to another address keeps its clients.
        hash_seed: hash_bytes(name.as_bytes()),
        name: Arc::clone(name),
        state,
    }
}

/// What is known of a member before the first probe.
fn first_report(pool: &PoolSpec, unmonitored: bool, is_meshed: bool, now_ms: u64) -> HealthReport {
    let (health, reason) = match (unmonitored, is_meshed) {
        (true, true) => {
            (Health::Unmonitored, "its sidecar checks it; see `ballastctl mesh workloads`")
        }
        (true, false) => (Health::Unmonitored, unmonitored_reason(pool)),
        (false, _) => (Health::Checking, WAITING),
    };
    let reason = reason.to_owned();
    HealthReport { health, reason, failure: None, since_ms: now_ms, last_probe_us: None }
}

#[cfg(test)]
mod tests;
