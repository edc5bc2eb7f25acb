//! Counts the requests that match each policy rule, per virtual server.
//!
//! A rule is identified by its policy's uid and its own name. Its counter is handed from one revision to the next and
//! never copied or reused, so a configuration change neither loses a hit nor assigns it to another rule.
//!
//! Invariant: each worker writes only to cache lines of its own.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ballast_model::{Config, PolicySpec, Resource, VirtualServerSpec};

use crate::counters::Counter;

/// Maximum counted rules per node. A rule counts once for each virtual server that uses it.
pub const COUNTED_RULE_MAX_COUNT: usize = 500_000;
const LINE_COUNTER_COUNT: usize = 16;

/// The hit counters of all virtual servers that have policies. Never used on the request path.
#[derive(Debug)]
pub struct RuleHitRegistry {
    worker_count: usize,
    rule_max_count: usize,
    /// By the virtual server's uid.
    servers: Mutex<BTreeMap<String, Arc<ServerRules>>>,
}

/// The rules of one virtual server.
#[derive(Debug)]
pub struct ServerRules {
    /// The virtual server's uid.
    pub uid: String,
    /// The virtual server's name.
    pub name: String,
    policies: Vec<Policy>,
    /// None if the rules exceed the node's limit.
    counters: Option<RuleCounters>,
}

/// One counter for each rule of a virtual server, in evaluation order.
pub type RuleCounters = Arc<[RuleCounter]>;

/// The hit count of one rule on one virtual server. Clones share the count.
#[derive(Clone, Debug)]
pub struct RuleCounter {
    /// One for each worker; shared with other rules.
    lines: Arc<[Line]>,
    offset: usize,
}

type Policy = Arc<Resource<PolicySpec>>;

#[derive(Debug, Default)]
#[repr(align(128))]
struct Line([Counter; LINE_COUNTER_COUNT]);

impl RuleHitRegistry {
    pub(crate) fn new(worker_count: usize) -> Self {
        Self { worker_count, rule_max_count: COUNTED_RULE_MAX_COUNT, servers: Mutex::default() }
    }

    /// Creates counters for new rules and drops those of deleted ones. Disabled virtual servers keep their counts.
    pub fn reconcile(&self, config: &Config) {
        let mut known = self.lock().clone();
        let (mut servers, mut changed) = (BTreeMap::new(), Vec::new());
        let mut room = self.rule_max_count;
        for server in
            config.virtual_servers.iter().filter(|it| it.spec.all_policies().next().is_some())
        {
            match known.remove(&server.uid) {
                Some(rules) if rules.is_current(policies(config, server)) => {
                    room -= rules.counters.as_ref().map_or(0, |counters| counters.len());
                    servers.insert(server.uid.clone(), rules);
                }
                previous => changed.push((server, previous.filter(|it| it.counters.is_some()))),
            }
        }
        // At the limit, virtual servers that are already counted take precedence.
        changed.sort_by_key(|(_, previous)| previous.is_none());
        let mut unused = self.unused_counters();
        for (server, previous) in changed {
            let policies: Vec<_> = policies(config, server).cloned().collect();
            let rule_count = policies.iter().map(|policy| policy.spec.rules.len()).sum();
            let counters = room.checked_sub(rule_count).map(|left| {
                room = left;
                carry_over(previous.as_deref(), &policies, &mut unused)
            });
            let (uid, name) = (server.uid.clone(), server.name.clone());
            servers.insert(uid.clone(), Arc::new(ServerRules { uid, name, policies, counters }));
        }
        *self.lock() = servers;
    }

    /// The counters of the virtual server with that uid; none if it has no policies or is not counted.
    pub fn counters(&self, uid: &str) -> Option<RuleCounters> {
        self.lock().get(uid)?.counters.clone()
    }

    /// The counters of its `site_policies`, which are `names`.
    pub fn counters_for_sites(&self, uid: &str, names: &[String]) -> Option<RuleCounters> {
        let server = Arc::clone(self.lock().get(uid)?);
        let of_policy =
            |name: &String| server.policies().find(|(policy, _)| policy.name == *name)?.1;
        let lists = names.iter().map(of_policy).collect::<Option<Vec<_>>>()?;
        Some(lists.concat()).filter(|all| !all.is_empty()).map(Arc::from)
    }

    /// All virtual servers that have policies, sorted by name.
    pub fn all(&self) -> Vec<Arc<ServerRules>> {
        let mut all: Vec<_> = self.lock().values().cloned().collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    /// An endless supply of counters at zero.
    fn unused_counters(&self) -> impl Iterator<Item = RuleCounter> {
        let worker_count = self.worker_count;
        let lines = move || (0..worker_count).map(|_| Line::default()).collect::<Arc<[Line]>>();
        std::iter::repeat_with(lines).flat_map(|lines| {
            (0..LINE_COUNTER_COUNT)
                .map(move |offset| RuleCounter { lines: Arc::clone(&lines), offset })
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<ServerRules>>> {
        self.servers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ServerRules {
    /// Each policy with the counters of its rules, in order; none if the virtual server is not counted.
    pub fn policies(
        &self,
    ) -> impl Iterator<Item = (&Resource<PolicySpec>, Option<&[RuleCounter]>)> {
        let mut end = 0;
        self.policies.iter().map(move |policy| {
            let start = end;
            end += policy.spec.rules.len();
            (&**policy, self.counters.as_ref().and_then(|counters| counters.get(start..end)))
        })
    }

    /// Each counted rule as its policy, its name and its counter.
    pub fn rules(&self) -> impl Iterator<Item = (&Resource<PolicySpec>, &str, &RuleCounter)> {
        self.policies().flat_map(|(policy, counters)| {
            let rules = policy.spec.rules.iter().zip(counters.unwrap_or_default());
            rules.map(move |(rule, counter)| (policy, rule.name.as_str(), counter))
        })
    }

    fn is_current<'a>(&self, policies: impl Iterator<Item = &'a Policy>) -> bool {
        let known = self.policies.iter().map(|it| (&it.uid, it.revision));
        known.eq(policies.map(|it| (&it.uid, it.revision)))
    }
}

impl RuleCounter {
    /// Counts a hit. Only the worker with that index may call this.
    #[inline]
    pub fn count(&self, worker_index: usize) {
        if let Some(line) = self.lines.get(worker_index) {
            line.0[self.offset].add(1);
        }
    }

    /// The hits on all workers.
    pub fn total(&self) -> u64 {
        self.lines.iter().fold(0, |sum, line| sum.wrapping_add(line.0[self.offset].value()))
    }
}

fn policies<'a>(
    config: &'a Config,
    server: &'a Resource<VirtualServerSpec>,
) -> impl Iterator<Item = &'a Policy> {
    server.spec.all_policies().filter_map(|name| config.policies.get(name))
}

/// The counters for `policies`: the previous one for each rule that had one, otherwise an unused one.
fn carry_over(
    previous: Option<&ServerRules>,
    policies: &[Policy],
    unused: &mut impl Iterator<Item = RuleCounter>,
) -> RuleCounters {
    let known = previous.into_iter().flat_map(ServerRules::rules);
    let known: HashMap<_, _> =
        known.map(|(policy, rule, counter)| ((policy.uid.as_str(), rule), counter)).collect();
    let keys = policies.iter().flat_map(|policy| {
        policy.spec.rules.iter().map(|rule| (policy.uid.as_str(), rule.name.as_str()))
    });
    keys.filter_map(|key| known.get(&key).copied().cloned().or_else(|| unused.next())).collect()
}

#[cfg(test)]
mod tests;
