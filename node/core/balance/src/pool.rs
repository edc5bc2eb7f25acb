//! A pool as the data planes use it: declared settings, members in order, tables made once.
//!
//! Invariant: immutable once compiled; whatever changes while it serves lives in
//! [`MemberState`](crate::MemberState).

use std::any::Any;
use std::cmp::Reverse;
use std::sync::{Arc, OnceLock};

use ballast_model::diagnostic::MemberProblem;
use ballast_model::status::{Health, MemberStatus};
use ballast_model::{
    AdminState, Algorithm, HashKey, PoolSetting, PoolSpec, ProxyProtocolVersion, Resource,
};

use crate::eject::OutlierDetector;
use crate::failback::Failback;
use crate::gate::Gate;
use crate::learner::Autopilot;
use crate::maglev::Maglev;
use crate::member::Member;
use crate::observed::PoolObserved;
use crate::persistence::group::Group;
use crate::persistence::identity::PoolIdentity;
use crate::persistence::table::PersistenceTable;
use crate::persistence::{CookieTag, MemberKey};
use crate::queue::PoolQueue;
use crate::retry::RetryBudget;

/// What the owner of a pool keeps with it, such as how connections to its members are secured. Nothing here looks
/// into it.
pub type Attachment = Arc<dyn Any + Send + Sync>;

/// A compiled pool.
#[derive(Clone, Debug)]
pub struct Pool {
    resource: Arc<Resource<PoolSpec>>,
    members: Box<[Arc<Member>]>,
    /// Sorted by key; made when it is first needed.
    by_key: OnceLock<Box<[(MemberKey, u32)]>>,
    /// Sum of the weights before and including each member's.
    cumulative_weights: Box<[u64]>,
    /// For [`Algorithm::ConsistentHash`].
    maglev: Option<Arc<Maglev>>,
    /// Outlives recompilation, as the members' states do.
    queue: Arc<PoolQueue>,
    /// As the queue.
    outlier_detector: Arc<OutlierDetector>,
    /// As the queue.
    retry_budget: Arc<RetryBudget>,
    /// Requests that were sent to members that it has no more.
    former_requests: u64,
    /// As the queue, while it has limits.
    gate: Option<Arc<Gate>>,
    /// As the queue.
    table: Arc<PersistenceTable>,
    /// The pools that it shares persistence with.
    group: Option<Arc<Group>>,
    /// Indices of the members by priority, the highest first; empty where priorities are not looked
    /// at.
    by_priority: Box<[u32]>,
    priority_min_members: Option<u32>,
    /// Differs between any two pools of a process.
    generation: u64,
    attachment: Option<Attachment>,
    /// What was seen of its members, beside what is declared.
    observed: PoolObserved,
    identity: Arc<PoolIdentity>,
    /// Present while `failback` is false.
    failback: Option<Arc<Failback>>,
    autopilot: Autopilot,
}

/// What a pool has for as long as it is the same, whatever else of it changes.
pub(crate) struct Lasting {
    pub(crate) queue: Arc<PoolQueue>,
    pub(crate) table: Arc<PersistenceTable>,
    pub(crate) identity: Arc<PoolIdentity>,
    pub(crate) failback: Option<Arc<Failback>>,
    pub(crate) autopilot: Autopilot,
}

impl Pool {
    pub(crate) fn new(
        resource: Arc<Resource<PoolSpec>>,
        members: Vec<Arc<Member>>,
        lasting: Lasting,
        previous: Option<&Self>,
        generation: u64,
    ) -> Self {
        let maglev = maglev(&resource.spec, &members, previous);
        let same = previous.filter(|pool| pool.uid() == resource.uid);
        let retry_budget = same.map_or_else(Arc::default, |pool| Arc::clone(&pool.retry_budget));
        let outlier_detector =
            same.map_or_else(Arc::default, |pool| Arc::clone(&pool.outlier_detector));
        let gate = Gate::of(&resource.spec, same.and_then(|pool| pool.gate.as_ref()));
        // Clients of a service go to the hosts of the best priority that they can reach (RFC 2782).
        let has_backups = members.windows(2).any(|two| two[0].priority != two[1].priority);
        let priority_min_members = resource.spec.priority_min_members.or(has_backups.then_some(1));
        let mut by_priority: Vec<u32> = match priority_min_members {
            Some(_) => (0..members.len() as u32).collect(),
            None => Vec::new(),
        };
        by_priority.sort_by_key(|index| Reverse(members[*index as usize].priority));
        let by_priority = by_priority.into();
        let cumulative_weights = members
            .iter()
            .scan(0, |sum, member| {
                *sum += u64::from(member.weight);
                Some(*sum)
            })
            .collect();
        let Lasting { queue, table, identity, failback, autopilot } = lasting;
        let needs_keys = same.is_some_and(|pool| pool.by_key.get().is_some());
        let pool = Self {
            resource,
            members: members.into(),
            by_key: OnceLock::new(),
            cumulative_weights,
            maglev,
            queue,
            outlier_detector,
            retry_budget,
            former_requests: 0,
            gate,
            table,
            group: None,
            by_priority,
            priority_min_members,
            generation,
            attachment: None,
            observed: PoolObserved::default(),
            identity,
            failback,
            autopilot,
        };
        pool.resume_failback(same.is_some_and(|pool| pool.failback.is_some()));
        if needs_keys {
            pool.make_keys();
        }
        pool
    }

    pub(crate) fn in_group(self, group: Option<Arc<Group>>) -> Self {
        Self { group, ..self }
    }

    pub(crate) fn group(&self) -> Option<&Arc<Group>> {
        self.group.as_ref()
    }

    /// Its name.
    pub fn name(&self) -> &str {
        &self.resource.name
    }

    /// Its identity, never used again.
    pub fn uid(&self) -> &str {
        &self.resource.uid
    }

    /// The Raft index that last changed it.
    pub fn revision(&self) -> u64 {
        self.resource.revision
    }

    /// What was declared.
    pub fn spec(&self) -> &PoolSpec {
        &self.resource.spec
    }

    /// The members, in the order of the declaration.
    pub fn members(&self) -> &[Arc<Member>] {
        &self.members
    }

    /// The member at `index`.
    pub fn member(&self, index: u32) -> Option<&Arc<Member>> {
        self.members.get(index as usize)
    }

    /// The position of the member with that keyed identity.
    pub fn index_of(&self, key: MemberKey) -> Option<u32> {
        let by_key = self.by_key();
        let found = by_key.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        Some(by_key[found].1)
    }

    /// Makes the identities of all members before anybody waits for them.
    pub fn make_keys(&self) {
        self.by_key();
    }

    fn by_key(&self) -> &[(MemberKey, u32)] {
        if let Some(by_key) = self.by_key.get() {
            return by_key;
        }
        let keys = self.members.iter().map(|member| member.key());
        let mut by_key: Box<[_]> = keys.zip(0..).collect();
        by_key.sort_unstable();
        // Made outside the lock: nobody waits for another worker that does the same.
        self.by_key.get_or_init(|| by_key)
    }

    /// What this node reports of its members.
    pub fn statuses(&self, now_ms: u64) -> impl Iterator<Item = MemberStatus> + '_ {
        let serving = self.failback.as_ref().and_then(|_| self.serving_member(now_ms));
        let mut enabled = self.members.iter().filter_map(|member| member.taking_new());
        let is_any_up =
            enabled.any(|state| state.health.current() == Health::Up && state.is_available(now_ms));
        self.members.iter().filter(|it| !it.is_cut_off).map(move |member| {
            let mut status = member.status(self.name(), now_ms);
            // Having another role is a problem if no member has the required one.
            if !is_any_up && let Some(diagnostic) = &mut status.diagnostic {
                diagnostic.set_standby(false);
            }
            let is_available = || member.taking_new().is_some_and(|it| it.is_available(now_ms));
            if let Some(serving) = serving.filter(|it| it.priority < member.priority)
                && is_available()
            {
                let problem = MemberProblem::AwaitingFailback { active: serving.name.to_string() };
                status.reason = format!("{problem}; {}", status.reason);
                status.diagnostic = Some(Box::new(problem.into()));
            }
            status
        })
    }

    /// The PROXY protocol header that `member` receives, if any.
    pub fn proxy_protocol_for(&self, member: &Member) -> Option<ProxyProtocolVersion> {
        self.spec().send_proxy_protocol.filter(|_| member.uses(PoolSetting::SendProxyProtocol))
    }

    /// The [`attachment`](Self::attachment), which holds the TLS settings, unless `member` opts out of TLS.
    pub fn attachment_for(&self, member: &Member) -> Option<&Attachment> {
        self.attachment.as_ref().filter(|_| member.uses(PoolSetting::Tls))
    }

    pub(crate) fn failback(&self) -> Option<&Arc<Failback>> {
        self.failback.as_ref()
    }

    /// Whether at least `count` members can take new clients. Fail open and the panic threshold do not count.
    pub fn has_available(&self, count: usize, now_ms: u64) -> bool {
        let is_available = |it: &&Arc<Member>| {
            it.weight > 0 && it.state.admin.takes_new() && it.state.is_available(now_ms)
        };
        self.members.iter().filter(is_available).take(count).count() == count
    }

    /// How many of its members take traffic, in percent, rounded down: those that are up or
    /// unmonitored among those that should be. None where no member counts.
    pub fn up_percent(&self) -> Option<u8> {
        let states = self.members.iter().map(|member| &member.state);
        let (mut counted, mut up): (usize, usize) = (0, 0);
        for state in states {
            let is_counted = match state.admin.state() {
                // Enabling a member must not lower the share and trigger a failover.
                _ if state.is_rechecking() => false,
                AdminState::Enabled => true,
                // It serves its sessions, and is drained to be stopped: then nothing is wrong.
                AdminState::Draining => state.health.is_up(),
                AdminState::Disabled | AdminState::ForcedOffline => false,
            };
            if is_counted {
                counted += 1;
                up += usize::from(state.health.is_up());
            }
        }
        // At most 100, as `up` is at most `counted`.
        (up * 100).checked_div(counted).map(|percent| percent as u8)
    }

    /// Differs between any two pools of a process, also between two compilations of one pool.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Rises when a member may take other clients than before: by its health, an ejection, or the operator's word. What
    /// the time alone changes is told by [`Shares::until_ms`](crate::Shares).
    pub fn member_changes(&self) -> u64 {
        self.queue.member_changes()
    }

    /// The requests that wait for a free slot at its members.
    pub fn queue(&self) -> &Arc<PoolQueue> {
        &self.queue
    }

    /// What it remembers of its clients.
    pub fn persistence_table(&self) -> &Arc<PersistenceTable> {
        &self.table
    }

    /// What of a request the algorithm goes by; none where it goes by none.
    pub fn hash_key(&self) -> Option<&HashKey> {
        self.maglev.as_ref()?;
        self.spec().consistent_hash.as_ref().map(|settings| &settings.key)
    }

    /// Whether the algorithm goes by how long members take: see
    /// [`MemberState::observe_latency`](crate::MemberState::observe_latency).
    pub fn measures_time(&self) -> bool {
        self.spec().algorithm.measures_time()
    }

    #[inline]
    pub(crate) fn autopilot(&self) -> &Autopilot {
        &self.autopilot
    }

    pub(crate) fn gate(&self) -> Option<&Arc<Gate>> {
        self.gate.as_ref()
    }

    pub(crate) fn retry_budget(&self) -> &RetryBudget {
        &self.retry_budget
    }

    pub(crate) fn outlier_detector(&self) -> &OutlierDetector {
        &self.outlier_detector
    }

    /// Members of lower priority serve only while fewer than this many of the higher ones can. None: priorities are
    /// not looked at.
    pub(crate) fn priority_min_members(&self) -> Option<u32> {
        self.priority_min_members
    }

    /// Indices of the members, the highest priority first; empty where priorities are not looked at.
    pub(crate) fn by_priority(&self) -> &[u32] {
        &self.by_priority
    }

    pub(crate) fn maglev(&self) -> Option<&Maglev> {
        self.maglev.as_deref()
    }

    /// What its owner keeps with it; see [`PoolRegistry::attach`](crate::PoolRegistry::attach).
    pub fn attachment(&self) -> Option<&Attachment> {
        self.attachment.as_ref()
    }

    pub(crate) fn resource(&self) -> &Arc<Resource<PoolSpec>> {
        &self.resource
    }

    pub(crate) fn observed(&self) -> &PoolObserved {
        &self.observed
    }

    pub(crate) fn observing(self, observed: PoolObserved) -> Self {
        Self { observed, ..self }
    }

    pub(crate) fn with_former_requests(self, former_requests: u64) -> Self {
        Self { former_requests, ..self }
    }

    /// Requests or connections sent to its members, also to those that it had before. Looks at all of them.
    pub(crate) fn requests_total(&self) -> u64 {
        let members = self.members.iter().map(|member| member.state.traffic.requests_total());
        self.former_requests + members.sum::<u64>()
    }

    /// Those of them that were sent to members that it has no more.
    pub(crate) fn former_requests(&self) -> u64 {
        self.former_requests
    }

    /// What its cookie is called besides its name where a virtual server has other pools too.
    pub fn cookie_tag(&self) -> CookieTag {
        self.identity.cookie_tag()
    }

    pub(crate) fn identity(&self) -> &Arc<PoolIdentity> {
        &self.identity
    }

    pub(crate) fn with_attachment(&self, attachment: Option<Attachment>, generation: u64) -> Self {
        Self { attachment, generation, ..self.clone() }
    }

    pub(crate) fn total_weight(&self) -> u64 {
        self.cumulative_weights.last().copied().unwrap_or(0)
    }

    /// The member on whose stretch of the summed weights `point` lies.
    pub(crate) fn index_at_weight(&self, point: u64) -> u32 {
        self.cumulative_weights.partition_point(|sum| *sum <= point) as u32
    }
}

/// The lookup table of a pool that needs one; that of `previous` where it is the same.
fn maglev(
    spec: &PoolSpec,
    members: &[Arc<Member>],
    previous: Option<&Pool>,
) -> Option<Arc<Maglev>> {
    if spec.algorithm != Algorithm::ConsistentHash {
        return None;
    }
    let size = spec.consistent_hash.clone().unwrap_or_default().table_size;
    let source: Vec<_> = members.iter().map(|m| (Arc::clone(&m.name), m.weight)).collect();
    let kept = previous.and_then(|pool| pool.maglev.as_ref());
    match kept.filter(|table| table.is_of(&source, size)) {
        Some(table) => Some(Arc::clone(table)),
        None => Maglev::new(source, size).map(Arc::new),
    }
}
