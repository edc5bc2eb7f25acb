//! The security state of all virtual servers on a node. It outlives configuration changes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};

use aws_lc_rs::hmac;
use ballast_model::security::{DefenseStatus, SecurityReport, WafEvent};
use ballast_model::spec::site::{self, SiteSpec};
use ballast_model::{Resource, VirtualServerSpec};
use ballast_policy::ClusterLimiter;
use ballast_telemetry::prometheus::{Metrics, families};

use crate::activity::{Activity, Counter, merge_reports};
use crate::bans::{Bans, ServerBans};
use crate::{Guard, LocationKeys, MatchGroup, RuleSets, lock};

/// How much of each list a node contributes to a response.
const TOP_COUNT: usize = 50;
const EVENT_COUNT: usize = 100;
const GROUP_COUNT: usize = 1_000;
const METRIC_TOP_COUNT: usize = 10;

#[derive(Debug, Default)]
pub(crate) struct Server {
    pub(crate) uid: String,
    pub(crate) name: String,
    pub(crate) bans: Arc<ServerBans>,
    /// Allocated when something is first counted.
    pub(crate) activity: OnceLock<Box<Activity>>,
    pub(crate) exports_top_lists: AtomicBool,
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
    /// The keys for challenge cookies that are valid at all locations.
    pub location_keys: Arc<LocationKeys>,
    servers: Mutex<BTreeMap<String, Arc<Server>>>,
    cluster: OnceLock<(ClusterLimiter, hmac::Key)>,
}

impl SecurityStore {
    /// Sets the cluster-wide rate limits, and the key of the browser challenge. Call it once, before the first guard.
    pub fn join(&self, limiter: ClusterLimiter, challenge_key: &[u8]) {
        self.cluster.get_or_init(|| (limiter, hmac::Key::new(hmac::HMAC_SHA256, challenge_key)));
    }

    /// The key that signs the cookies of the browser challenge.
    pub fn challenge_key(&self) -> Option<hmac::Key> {
        self.cluster.get().map(|it| it.1.clone())
    }

    /// The challenge key to share with a set of locations. Every node of the cluster derives the same one.
    pub fn shared_challenge_key(&self, locations: &str) -> Option<[u8; 32]> {
        // The message of a cookie never starts with a null byte.
        let message = format!("\0locations {locations}");
        hmac::sign(&self.cluster.get()?.1, message.as_bytes()).as_ref().try_into().ok()
    }

    /// Compiles a virtual server's settings.
    pub fn guard(&self, Resource { uid, name, spec, .. }: &Resource<VirtualServerSpec>) -> Guard {
        let server = self.server(uid, name);
        server.exports_top_lists.store(spec.security.export_top_lists, Relaxed);
        Guard::new(server, spec, self.cluster.get().map(|it| &it.0), &self.bans)
    }

    /// Compiles the settings of a site on a virtual server, whose settings and guard are `host`.
    pub fn site_guard(
        &self,
        site: &Resource<SiteSpec>,
        host: (&VirtualServerSpec, &Arc<Guard>),
    ) -> Guard {
        let server = self.server(&site.uid, &site::key(&site.name));
        Guard::of_site(server, &site.spec, host, self.cluster.get().map(|it| &it.0), &self.bans)
    }

    fn server(&self, uid: &str, name: &str) -> Arc<Server> {
        let (bans, name) = (|| self.bans.of(uid), name.to_owned());
        let new = || Server { uid: uid.to_owned(), name, bans: bans(), ..Server::default() }.into();
        Arc::clone(lock(&self.servers).entry(uid.to_owned()).or_insert_with(new))
    }

    /// Forgets the virtual servers and sites whose UIDs `keep` rejects.
    pub fn retain(&self, keep: impl Fn(&str) -> bool) {
        lock(&self.servers).retain(|uid, _| keep(uid));
        self.bans.forget_unused();
    }

    /// Adds the connection attempts that XDP has seen.
    pub fn count_in_kernel(&self, uid: &str, [admitted, banned, refused]: [u64; 3]) {
        let Some(server) = lock(&self.servers).get(uid).cloned() else { return };
        let counts = [
            (Counter::Admitted, admitted),
            (Counter::Ban, banned),
            (Counter::AccessRule, refused),
            (Counter::RefusedName, refused),
        ];
        counts.into_iter().for_each(|(counter, count)| server.activity().add(counter, count));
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
    pub fn write_metrics(&self, metrics: &mut Metrics, now_ms: u64) {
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
        let mut top = metrics.family(families::SECURITY_TOP_BLOCKED);
        for server in active.iter().filter(|it| it.exports_top_lists.load(Relaxed)) {
            let report = std::iter::once(server.activity().report(&server.name, now_ms));
            let SecurityReport { sources, paths, fingerprints, .. } =
                merge_reports(report, METRIC_TOP_COUNT);
            for (by, entries) in [("source", sources), ("path", paths), ("ja4", fingerprints)] {
                for entry in entries {
                    top.sample(
                        &[("virtual_server", &server.name), ("by", by), ("value", &entry.value)],
                        entry.count,
                    );
                }
            }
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
