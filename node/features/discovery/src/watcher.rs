//! Runs the feeds that the configuration needs, and publishes the members of each pool.
//!
//! Invariant: nothing here needs a quorum, and a feed that fails changes no member unless another node relays its listing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ballast_balance::{DiscoveredMap, PoolDiscovered, PoolMap};
use ballast_clock::now_ms;
use ballast_model::discovery::{AVAILABLE_MAX_COUNT, DiscoveryStatus};
use ballast_model::spec::site::rollout::RolloutState;
use ballast_model::status::Health;
use ballast_model::{Config, Kind, Message, PoolService, Protocol, Snapshot};
use ballast_raft_store::ClusterKey;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::sleep_until;

use crate::feed::{Feed, FeedKey, FeedState};
use crate::members::{Members, Occupants};
use crate::relay::Relayed;
use crate::removed::Removed;
use crate::sources::{Latest, Source};
use crate::stored;

/// Watches the discovery sources for a traffic node.
pub struct Watcher {
    snapshot: watch::Sender<Arc<Snapshot>>,
    members: watch::Receiver<DiscoveredMap>,
    report: watch::Receiver<Report>,
    relayed: mpsc::Sender<Vec<Relayed>>,
    task: AbortHandle,
}

#[derive(Default)]
struct Report {
    sources: Vec<DiscoveryStatus>,
    feeds: Vec<FeedState>,
    /// The services of sources that have local addresses.
    local: stored::Services,
    removed: Removed,
    has_queried_all: bool,
}

/// One service of one pool.
struct Entry {
    service: PoolService,
    feed: FeedKey,
    /// None until there is a result, unless the previous process had members.
    members: Option<Members>,
    /// Whether the members are still those from before an edit of the tags, port or source.
    is_borrowed: bool,
    /// The instances that an operator has taken out of service.
    held: BTreeSet<String>,
    /// The other pool of a rollout, which takes the clients if this one has no member.
    substitute: Option<String>,
    /// Whether a promoted rollout has replaced the pool, and nothing else uses it.
    is_replaced: bool,
    is_udp: bool,
    is_new: bool,
}

struct Task {
    keys: ClusterKey,
    pools: watch::Receiver<PoolMap>,
    wake: Arc<Notify>,
    feeds: BTreeMap<FeedKey, Feed>,
    /// By pool and [`PoolService::key`].
    entries: BTreeMap<(String, String), Entry>,
    removed: Removed,
    /// Whether a change is waiting for its confirmation.
    may_roll_back: bool,
    members: watch::Sender<DiscoveredMap>,
    report: watch::Sender<Report>,
}

impl Watcher {
    /// Starts with the members that are stored in `state_dir`. No source is queried before [`Watcher::apply`].
    /// `is_successor` says whether this process takes over from a running one, as in a reload.
    pub fn start(
        keys: ClusterKey,
        pools: watch::Receiver<PoolMap>,
        state_dir: &Path,
        is_successor: bool,
    ) -> Self {
        let (discovered, removed) = stored::load(state_dir, is_successor);
        let (snapshot, snapshots) = watch::channel(Arc::default());
        let (sender, members) = watch::channel(discovered);
        let (reporter, report) = watch::channel(Report::default());
        let (feeds, entries, wake, may_roll_back) = Default::default();
        let task = Task {
            keys,
            pools,
            wake,
            feeds,
            entries,
            removed,
            may_roll_back,
            members: sender,
            report: reporter,
        };
        let reported = report.clone();
        let keep = stored::keep(state_dir.to_owned(), members.clone(), move || {
            let report = reported.borrow();
            (report.local.clone(), report.removed.clone())
        });
        let (relayed, inbox) = mpsc::channel(1);
        let task = tokio::spawn(async { tokio::join!(task.run(snapshots, inbox), keep) });
        Self { snapshot, members, report, relayed, task: task.abort_handle() }
    }

    /// Watches the sources and services of `snapshot` from now on.
    pub fn apply(&self, snapshot: &Arc<Snapshot>) {
        self.snapshot.send_replace(Arc::clone(snapshot));
    }

    /// The discovered members of all pools.
    pub fn members(&self) -> watch::Receiver<DiscoveredMap> {
        self.members.clone()
    }

    /// Whether every query of the first configuration has succeeded or failed.
    pub fn has_queried_all(&self) -> bool {
        self.report.borrow().has_queried_all
    }

    /// Ends all queries.
    pub fn stop(&self) {
        self.task.abort();
    }

    /// What this node sees of each source.
    pub fn statuses(&self) -> Vec<DiscoveryStatus> {
        self.report.borrow().sources.clone()
    }

    pub(crate) fn feeds(&self) -> Vec<FeedState> {
        self.report.borrow().feeds.clone()
    }

    /// Waits until a feed fails.
    pub(crate) async fn failing_feeds(&self) -> Vec<FeedState> {
        if self.report.clone().wait_for(|it| it.feeds.iter().any(|it| it.has_failed)).await.is_err()
        {
            std::future::pending::<()>().await;
        }
        self.feeds().into_iter().filter(|it| it.has_failed).collect()
    }

    pub(crate) async fn relay(&self, listings: Vec<Relayed>) {
        if !listings.is_empty() {
            let _stopped = self.relayed.send(listings).await;
        }
    }
}

impl Task {
    async fn run(
        mut self,
        mut snapshots: watch::Receiver<Arc<Snapshot>>,
        mut inbox: mpsc::Receiver<Vec<Relayed>>,
    ) {
        let mut expires_at = None::<Instant>;
        loop {
            let expiry = sleep_until(expires_at.unwrap_or_else(Instant::now).into());
            // Cancel-safe: all branches only wait.
            tokio::select! {
                changed = snapshots.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let snapshot = Arc::clone(&snapshots.borrow_and_update());
                    self.may_roll_back = !snapshot.state.cluster.provisional.is_empty();
                    self.follow(&snapshot.state.config);
                }
                () = self.wake.notified() => {}
                Some(listings) = inbox.recv() => {
                    for relayed in listings {
                        if let Some(feed) = self.feeds.get_mut(&relayed.feed) {
                            feed.accept(relayed);
                        }
                    }
                }
                () = expiry, if expires_at.is_some() => {}
            }
            expires_at = self.update(Instant::now());
            self.publish_members();
            self.publish_report();
        }
    }

    /// Starts and stops feeds. A service keeps its members when its source is edited.
    fn follow(&mut self, config: &Config) {
        let sources = config.discovery_sources.iter().map(|it| {
            let certificate =
                it.spec.client_certificate.as_ref().and_then(|name| config.certificates.get(name));
            (&it.name, Source { resource: Arc::clone(it), certificate: certificate.cloned() })
        });
        let sources: BTreeMap<_, _> = sources.collect();
        let mut wanted: BTreeMap<_, _> =
            sources.iter().map(|(name, it)| (((*name).clone(), None), it)).collect();
        let (entries, published) =
            (std::mem::take(&mut self.entries), Arc::clone(&self.members.borrow()));
        let rollouts = config.sites.iter().filter_map(|it| it.spec.rollout.as_deref());
        let substitutes: BTreeMap<_, _> = rollouts
            .filter(|it| it.state.is_active() && it.percent() > 0)
            .flat_map(|it| {
                [(&it.stable_pool, &it.settings.pool), (&it.settings.pool, &it.stable_pool)]
            })
            .collect();
        let replaced = replaced_pools(config);
        for pool in config.pools.iter() {
            let substitute = substitutes.get(&pool.name).or(replaced.get(&pool.name)).copied();
            for service in &pool.spec.services {
                let Some(source) = sources.get(&service.source) else { continue };
                let (key, feed) = (
                    (pool.name.clone(), service.key()),
                    (service.source.clone(), source.query_for(service)),
                );
                let stored = || inherit(&published, &key.0, service);
                // An entry whose tags, port or source were edited keeps its members until the source responds.
                let mut of_pool = entries
                    .range((pool.name.clone(), String::new())..)
                    .take_while(|it| it.0.0 == pool.name);
                let is_replaced =
                    |it: &Entry| pool.spec.services.iter().all(|new| new.key() != it.service.key());
                let edited = || {
                    Some(
                        of_pool
                            .find(|it| {
                                it.1.service.service == service.service && is_replaced(it.1)
                            })?
                            .1,
                    )
                };
                let before = entries.get(&key).or_else(edited);
                let is_borrowed =
                    before.is_some_and(|it| it.is_borrowed || it.service.key() != key.1);
                let members = before.map_or_else(stored, |before| {
                    let mut members = before.members.clone()?;
                    members.is_edited |= before.service.tags != service.tags;
                    Some(members)
                });
                wanted.insert(feed.clone(), source);
                let held = pool
                    .spec
                    .discovered_states
                    .iter()
                    .map(|it| pool.spec.identity_of(&it.member).to_owned())
                    .collect();
                let mut servers = config.virtual_servers.iter().map(|it| &it.spec);
                let is_udp = servers.any(|it| it.pool == pool.name && it.protocol == Protocol::Udp);
                self.entries.insert(
                    key,
                    Entry {
                        service: service.clone(),
                        feed,
                        members,
                        is_borrowed,
                        held,
                        substitute: substitute.cloned(),
                        is_replaced: replaced.contains_key(&pool.name),
                        is_udp,
                        is_new: true,
                    },
                );
            }
        }
        // One list of containers serves all services, so the feed's last listing has theirs.
        let gone = entries.into_iter().filter(|it| {
            it.1.feed.1.is_some() && !it.1.is_borrowed && !self.entries.contains_key(&it.0)
        });
        for ((_, key), Entry { feed, members, .. }) in gone {
            if let Some(members) = members {
                self.removed.add(key, feed.0, members.last_known(), now_ms());
            }
        }
        self.feeds.retain(|key, feed| wanted.get(key).is_some_and(|it| it.is_same(&feed.source)));
        for (key, source) in wanted {
            let feed = self.feeds.entry(key).or_insert_with_key(|key| {
                let entries = self.entries.values().filter(|it| it.feed == *key);
                let members = entries.flat_map(|it| &it.members).flat_map(Members::all).collect();
                Feed::start(source, (&key.1, members), &self.keys, &self.wake)
            });
            // A new label changes only the revision.
            feed.source = source.clone();
        }
    }

    /// Applies the new results. Returns when the next drain ends.
    fn update(&mut self, now: Instant) -> Option<Instant> {
        let stopped: BTreeMap<_, _> = self
            .feeds
            .iter()
            .map(|(key, feed)| (key.clone(), feed.stopped.borrow().clone()))
            .collect();
        let results = self.feeds.iter_mut().map(|(key, feed)| (key.clone(), feed.take(key)));
        let results: BTreeMap<_, _> = results.collect();
        self.recall(&results, now);
        let pools = Arc::clone(&self.pools.borrow());
        let healthy = self.entries.iter().filter(|((pool, _), entry)| {
            let all = pools.get(pool).into_iter().flat_map(|it| it.members());
            let down: BTreeSet<_> = all
                .filter(|it| it.state.health.current() == Health::Down)
                .map(|it| it.address)
                .collect();
            entry.members.as_ref().is_some_and(|it| it.has_healthy_except(&down))
        });
        let healthy: Vec<_> = healthy.map(|it| it.0.clone()).collect();
        for (key, entry) in &mut self.entries {
            let Some((Some(result), is_changed)) = results.get(&entry.feed) else { continue };
            let members = entry.members.get_or_insert_default();
            members.held.clone_from(&entry.held);
            members.is_udp = entry.is_udp;
            let of_pool = &healthy[healthy.partition_point(|it| it.0 < key.0)..];
            let is_healthy = |pool: &String| healthy.binary_search_by(|it| it.0.cmp(pool)).is_ok();
            let has_substitute = entry.substitute.as_ref().is_some_and(is_healthy);
            members.has_others =
                has_substitute || of_pool.iter().take(2).any(|it| it.0 == key.0 && it != key);
            members.is_replaced = has_substitute && entry.is_replaced;
            let listing = result.as_deref().ok();
            if let Some(listing) = listing
                && (std::mem::take(&mut entry.is_new) || *is_changed)
            {
                members.update(&entry.service, listing, now);
                entry.is_borrowed &= !members.has_healthy();
            }
            members.remove_stopped(&stopped[&entry.feed], listing);
            let Some(listing) = listing else { continue };
            let others =
                results.iter().filter(|(key, _)| key.0 == entry.feed.0 && **key != entry.feed);
            members.remove_reused(
                (&entry.service, listing),
                &others.filter_map(|(_, it)| it.0.as_ref()?.as_deref().ok()),
            );
        }
        let mut occupants = Occupants::new();
        let all = self.entries.values().flat_map(|it| &it.members);
        all.for_each(|it| it.add_occupants(&mut occupants));
        let all = self.entries.values_mut().flat_map(|it| &mut it.members);
        all.for_each(|it| it.note_aliases(&occupants, now));
        let ends = self.entries.iter_mut().filter_map(|((pool, _), entry)| {
            entry.members.as_mut()?.expire(now, |member| {
                let mut all = pools.get(pool).into_iter().flat_map(|it| it.members());
                all.any(|it| it.address == member.address && it.state.traffic.in_flight() > 0)
            })
        });
        ends.min()
    }

    /// Gives the entries that are new or edited while their source fails what was last known of their service.
    fn recall(&mut self, results: &BTreeMap<FeedKey, (Latest, bool)>, now: Instant) {
        let result = |key: &FeedKey| results.get(key).and_then(|it| it.0.as_ref());
        // A Consul that has lost its data, or that rejects the token, lists at most its own service.
        let is_down = |source: &String| {
            let catalog = result(&(source.clone(), None));
            catalog.is_some_and(|it| {
                !it.as_ref().is_ok_and(|it| it.available.keys().any(|it| it != "consul"))
            })
        };
        let (lacking, others): (Vec<_>, Vec<_>) =
            self.entries.iter_mut().partition(|it| it.1.members.is_none() || it.1.is_borrowed);
        for ((_, key), entry) in lacking {
            // A new feed takes seconds to notice a source that hangs.
            let own = result(&entry.feed);
            let has_failed = is_down(&entry.feed.0) || own.is_some_and(Result::is_err);
            if own.is_none() && !has_failed {
                continue;
            }
            let mut same = others.iter().filter(|it| it.0.1 == *key);
            let last = same.find_map(|it| it.1.members.as_ref()).map(Members::last_known);
            let last = last.or_else(|| self.removed.get(key).cloned());
            // Members that were kept because Consul listed none are needed again while it responds, too.
            let last = last.filter(|it| match it.is_healthy {
                true => has_failed,
                false => entry.members.is_none(),
            });
            if let Some(last) = last {
                let present = last.instances.into_iter().map(stored::member);
                let present = present.take(entry.service.instance_max_count as usize).collect();
                (entry.members, entry.is_borrowed) = (Some(Members::remembered(present)), false);
            } else if let Some(listing) = self.feeds.get(&entry.feed).and_then(Feed::last_listing) {
                let members = entry.members.get_or_insert_default();
                members.is_udp = entry.is_udp;
                members.update(&entry.service, &listing, now);
                entry.is_borrowed &= !members.has_healthy();
            }
        }
        let is_unread = |source: &String| {
            results.get(&(source.clone(), None)).is_some_and(|it| !matches!(it.0, Some(Ok(_))))
        };
        if self.removed.expire(now_ms(), |source| self.may_roll_back || is_unread(source)) {
            // The stored copy must lose them too.
            self.members.send_modify(|_| ());
        }
    }

    /// A pool whose members are unchanged keeps its `Arc`, so that it is not compiled again.
    fn publish_members(&self) {
        let mut pools = BTreeMap::<&String, PoolDiscovered>::new();
        let mut in_use = BTreeMap::<_, Vec<_>>::new();
        for ((pool, key), entry) in &self.entries {
            if let Some(members) = &entry.members {
                pools.entry(pool).or_default().insert(key.clone(), members.all());
                in_use.entry(&entry.feed).or_default().extend(members.all());
            }
        }
        for (key, feed) in &self.feeds {
            feed.members.send_replace(in_use.remove(key).unwrap_or_default());
        }
        self.members.send_if_modified(|published| {
            let mut is_changed = published.len() != pools.len();
            let pools = pools.into_iter().map(|(pool, services)| {
                let same = published.get(pool).filter(|it| ***it == services).cloned();
                if same.is_none() {
                    let count = services.values().flatten().filter(|it| !it.is_leaving).count();
                    tracing::info!(pool, members = count, "discovered members changed");
                    is_changed = true;
                }
                (pool.clone(), same.unwrap_or_else(|| Arc::new(services)))
            });
            *published = Arc::new(pools.collect());
            is_changed
        });
    }

    fn publish_report(&self) {
        let (mut sources, mut is_waiting) = (BTreeMap::new(), false);
        for ((name, _), feed) in &self.feeds {
            let new = || DiscoveryStatus {
                name: name.clone(),
                is_connected: true,
                ..DiscoveryStatus::default()
            };
            let status = sources.entry(name).or_insert_with(new);
            match &*feed.latest.borrow() {
                Some(Ok(listing)) => {
                    status
                        .available
                        .extend(listing.available.keys().take(AVAILABLE_MAX_COUNT).cloned());
                    status.sites.extend(listing.claims.iter().cloned());
                }
                Some(Err(Message { text, key, .. })) => {
                    (status.is_connected, status.error, status.error_key) =
                        (false, Some(text.clone()), key.clone());
                    status.relayed_by = feed.relaying_node();
                }
                None => (status.is_connected, is_waiting) = (false, true),
            }
        }
        for ((pool, key), entry) in &self.entries {
            if let Some((status, members)) =
                sources.get_mut(&entry.feed.0).zip(entry.members.as_ref())
            {
                status.services.push(members.status(pool, key, entry.is_borrowed));
            }
        }
        let sources = sources.into_values().collect();
        let feeds = self.feeds.iter().map(|(key, feed)| feed.state(key)).collect();
        let is_local =
            |it: &Entry| self.feeds.get(&it.feed).is_some_and(|it| it.source.has_local_addresses());
        let local =
            self.entries.iter().filter(|it| is_local(it.1)).map(|it| it.0.clone()).collect();
        self.report.send_modify(|it| {
            *it = Report {
                sources,
                feeds,
                local,
                removed: self.removed.clone(),
                has_queried_all: it.has_queried_all || !is_waiting,
            }
        });
    }
}

/// The members that a previous process had for this service of `pool`, or else those of another pool, as after a rename.
fn inherit(published: &DiscoveredMap, pool: &str, service: &PoolService) -> Option<Members> {
    let key = service.key();
    let found =
        published.get(pool).into_iter().chain(published.values()).find_map(|it| it.get(&key))?;
    let present = found.iter().filter(|it| !it.is_leaving);
    let present = present.take(service.instance_max_count as usize).cloned().collect();
    let own = published.get(pool).and_then(|it| it.get(&key)).into_iter().flatten();
    let until = Instant::now() + Duration::from_secs(service.drain_s.into());
    Some(
        Members::remembered(present)
            .with_leaving(own.filter(|it| it.is_leaving).map(|it| (it.clone(), until)).collect())
            .with_aliases(published.values().flat_map(|it| it.values().flatten())),
    )
}

/// The pools that only promoted rollouts still refer to, each with the pool that has replaced it.
fn replaced_pools(config: &Config) -> BTreeMap<&String, &String> {
    let rollouts = config.sites.iter().filter_map(|it| it.spec.rollout.as_deref());
    let promoted = rollouts.filter(|it| it.state == RolloutState::Promoted);
    let mut pools: BTreeMap<_, _> =
        promoted.map(|it| (&it.stable_pool, &it.settings.pool)).collect();
    if !pools.is_empty() {
        config.visit_references(|kind, name, reference| {
            let rollout = config
                .sites
                .get(name)
                .filter(|_| kind == Kind::Site)
                .and_then(|it| it.spec.rollout.as_ref());
            let is_replaced = reference.pointer.ends_with("/stable_pool")
                && rollout.is_some_and(|it| !it.state.is_active());
            if reference.target.kind == Kind::Pool && !is_replaced {
                pools.remove(&reference.target.name);
            }
        });
    }
    pools
}
