//! The security state of all virtual servers on a node. It outlives configuration changes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock};

use aws_lc_rs::hmac;
use ballast_model::security::{DefenseStatus, SecurityReport, WafEvent};
use ballast_model::{Resource, VirtualServerSpec};
use ballast_script::Limiter;
use ballast_telemetry::prometheus::{Metrics, families};

use crate::activity::{Activity, Counter, merge_reports};
use crate::bans::{Bans, ServerBans};
use crate::{Guard, MatchGroup, RuleSets, lock};

/// How much of each list a node contributes to a response.
const TOP_COUNT: usize = 50;
const EVENT_COUNT: usize = 100;
const GROUP_COUNT: usize = 1_000;

#[derive(Debug, Default)]
pub(crate) struct Server {
    pub(crate) uid: String,
    pub(crate) name: String,
    pub(crate) bans: Arc<ServerBans>,
    /// Allocated when something is first counted.
    pub(crate) activity: OnceLock<Box<Activity>>,
}

impl Server {
    pub(crate) fn activity(&self) -> &Activity {
        self.activity.get_or_init(Box::default)
    }
}

/// Created once by the node.
#[derive(Default)]
pub struct SecurityStore {
    /// The compiled WAF rule sets.
    pub rule_sets: RuleSets,
    /// The bans.
    pub bans: Arc<Bans>,
    servers: Mutex<BTreeMap<String, Arc<Server>>>,
    cluster: OnceLock<(Limiter, hmac::Key)>,
}

impl SecurityStore {
    /// Sets the cluster-wide rate limits, and the key of the browser challenge. Call it once, before the first guard.
    pub fn join(&self, limiter: Limiter, challenge_key: &[u8]) {
        self.cluster.get_or_init(|| (limiter, hmac::Key::new(hmac::HMAC_SHA256, challenge_key)));
    }

    /// The key that signs the cookies of the browser challenge.
    pub fn challenge_key(&self) -> Option<hmac::Key> {
        self.cluster.get().map(|it| it.1.clone())
    }

    /// Compiles a virtual server's settings.
    pub fn guard(&self, Resource { uid, name, spec, .. }: &Resource<VirtualServerSpec>) -> Guard {
        let new = || Server {
            uid: uid.clone(),
            name: name.clone(),
            bans: self.bans.of(uid),
            activity: OnceLock::new(),
        };
        let server =
            Arc::clone(lock(&self.servers).entry(uid.clone()).or_insert_with(|| new().into()));
        Guard::new(server, spec, self.cluster.get().map(|it| &it.0), &self.bans)
    }

    /// Forgets the virtual servers whose UIDs `keep` rejects.
    pub fn retain(&self, keep: impl Fn(&str) -> bool) {
        lock(&self.servers).retain(|uid, _| keep(uid));
        self.bans.forget_unused();
    }

    /// Updates the counts per minute, and expires old data. Call it every few seconds.
    pub fn sample(&self, now_ms: u64) {
        let active = self.active(None);
        let has_waf = |it: &&Arc<Server>| it.activity().totals()[Counter::Inspected as usize] > 0;
        let share_count = active.iter().filter(has_waf).count();
        for server in &active {
            server.activity().sample(now_ms);
            lock(&server.activity().matches).expire(share_count, now_ms);
        }
    }

    /// The virtual servers that are inspecting, blocking or challenging.
    pub fn statuses(&self, now_ms: u64) -> Vec<DefenseStatus> {
        let all = self.active(None).into_iter().map(|it| it.activity().status(&it.name, now_ms));
        all.filter(|it| it.recent_request_count > 0 || it.is_challenging).collect()
    }

    /// This node's report on the virtual servers with these UIDs.
    pub fn report(&self, uids: &BTreeSet<String>, now_ms: u64) -> SecurityReport {
        let servers = self.active(Some(uids));
        merge_reports(servers.iter().map(|it| it.activity().report(&it.name, now_ms)), TOP_COUNT)
    }

    /// Their newest WAF events that `keep` accepts.
    pub fn events(
        &self,
        uids: &BTreeSet<String>,
        keep: impl Fn(&WafEvent) -> bool,
    ) -> Vec<WafEvent> {
        let mut events = Vec::new();
        for server in self.active(Some(uids)) {
            for list in &lock(&server.activity().matches).events {
                events.extend(list.iter().filter(|it| keep(it)).take(EVENT_COUNT).cloned());
            }
            events.sort_by_key(|event| Reverse(event.at_ms));
            events.truncate(EVENT_COUNT);
        }
        events
    }

    /// Their match groups with the most clients, each with the name of its virtual server.
    pub fn groups(&self, uids: &BTreeSet<String>) -> Vec<(String, MatchGroup)> {
        let mut groups = Vec::new();
        for server in self.active(Some(uids)) {
            let matches = lock(&server.activity().matches);
            groups.extend(matches.groups.values().map(|it| (server.name.clone(), it.clone())));
        }
        groups.sort_by_key(|(_, group)| Reverse(group.rank()));
        groups.truncate(GROUP_COUNT);
        groups
    }

    /// Writes the Prometheus metrics.
    pub fn write_metrics(&self, metrics: &mut Metrics) {
        let active = self.active(None);
        let mut blocked = metrics.family(families::SECURITY_BLOCKED_TOTAL);
        for server in &active {
            for (layer, total) in Counter::LAYERS.into_iter().zip(server.activity().totals()) {
                blocked.sample(&[("virtual_server", &server.name), ("layer", layer)], total);
            }
        }
        let mut inspected = metrics.family(families::WAF_REQUESTS_TOTAL);
        for server in &active {
            let total = server.activity().totals()[Counter::Inspected as usize];
            inspected.sample(&[("virtual_server", &server.name)], total);
        }
        let mut bans = metrics.family(families::SECURITY_BANS);
        for server in &active {
            bans.sample(
                &[("virtual_server", &server.name)],
                server.bans.count.load(Relaxed) as u64,
            );
        }
    }

    fn active(&self, uids: Option<&BTreeSet<String>>) -> Vec<Arc<Server>> {
        let is_active =
            |it: &&Arc<Server>| it.activity.get().is_some() || it.bans.count.load(Relaxed) > 0;
        let is_wanted = |it: &&Arc<Server>| uids.is_none_or(|uids| uids.contains(&it.uid));
        lock(&self.servers).values().filter(is_active).filter(is_wanted).cloned().collect()
    }
}

impl fmt::Debug for SecurityStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecurityStore").finish_non_exhaustive()
    }
}
