//! Digests of the configuration that must be equal at all locations, and how two locations differ.
//!
//! Invariant: a digest covers only what is declared, and is the same in every version. Locations are upgraded one at a time,
//! so a change to what is hashed needs a new field in the link's report.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use aws_lc_rs::digest::{SHA256, digest};
use ballast_model::config::Table;
use ballast_model::gslb::{DifferenceState, LocationDifference};
use ballast_model::{AnyResource, Config, Kind, PoolSpec, RegionSpec, ResourceRef, Sealed};
use serde_json::{Value, json};

/// How long a difference can last before it is a problem. Locations are changed one after the other.
const ROLLOUT: Duration = Duration::from_secs(10);
const DIFFERENCE_MAX_COUNT: usize = 256;
/// Every location must have these. Other kinds are compared only where the global names of both locations use them.
const REQUIRED: [Kind; 3] = [Kind::DnsZone, Kind::GlobalName, Kind::GlobalSite];

/// Decrypts a secret of this cluster.
pub(crate) type Decrypt = dyn Fn(&Sealed) -> Option<Vec<u8>> + Send + Sync;

/// The digests of one location.
#[derive(Default, PartialEq)]
pub(crate) struct Digests {
    /// Covers all resources.
    pub(crate) total: u64,
    /// By `kind/name`.
    pub(crate) resources: BTreeMap<String, u64>,
}

/// The digests of this cluster.
#[derive(Default)]
pub(crate) struct Content {
    pub(crate) digests: Arc<Digests>,
    /// The SOA serial of each zone.
    pub(crate) serials: BTreeMap<String, u32>,
    /// Revisions with their digests, because a large region is expensive to hash.
    hashed: HashMap<ResourceRef, (u64, u64)>,
}

/// Tracks the differences to one location.
#[derive(Default)]
pub(crate) struct Comparison {
    /// The totals that `found` is for.
    totals: Vec<u64>,
    found: BTreeMap<(Kind, String), (DifferenceState, Instant)>,
}

impl Content {
    /// The content of `config`, whose regions must be as declared.
    pub(crate) fn updated(&self, config: &Config) -> Self {
        let reference = |kind, name: &String| ResourceRef { kind, name: name.clone() };
        let mut next = Self::default();
        for zone in config.dns_zones.iter() {
            let names = config.global_names.iter().filter(|it| it.spec.zone == zone.name);
            let roots = names
                .map(|it| reference(Kind::GlobalName, &it.name))
                .chain([reference(Kind::DnsZone, &zone.name)]);
            let total = total(&next.add(self, config, roots.collect()));
            // Some tools mishandle 0, and serials that do not fit a signed integer.
            next.serials.insert(zone.name.clone(), ((total >> 33) as u32).max(1));
        }
        let locations = config.global_sites.iter().map(|it| reference(Kind::GlobalSite, &it.name));
        let all = locations.chain(next.hashed.keys().cloned()).collect();
        let resources = next.add(self, config, all);
        next.digests = Arc::new(Digests { total: total(&resources), resources });
        next
    }

    /// Adds the encrypted query strings of the regions' URLs, which can select a list. The serials are public, so they do
    /// not cover them.
    pub(crate) fn with_queries(mut self, regions: &Table<RegionSpec>, decrypt: &Decrypt) -> Self {
        let mut resources = self.digests.resources.clone();
        for region in regions.iter() {
            if let Some(sealed) = &region.spec.secrets_sealed
                && let Some(digest) =
                    resources.get_mut(&format!("{}/{}", Kind::Region.singular(), region.name))
            {
                let urls: BTreeMap<String, String> = decrypt(sealed)
                    .and_then(|it| serde_json::from_slice(&it).ok())
                    .unwrap_or_default();
                *digest =
                    hash(&json!([*digest, urls.values().collect::<BTreeSet<_>>()]).to_string());
            }
        }
        self.digests = Arc::new(Digests { total: total(&resources), resources });
        self
    }

    /// Hashes the `pending` resources and those that they depend on.
    fn add(
        &mut self,
        before: &Self,
        config: &Config,
        mut pending: Vec<ResourceRef>,
    ) -> BTreeMap<String, u64> {
        let (mut digests, mut seen) = (BTreeMap::new(), BTreeSet::new());
        while let Some(id) = pending.pop() {
            let resource = config.resource(id.kind, &id.name).filter(|_| seen.insert(id.clone()));
            let Some(resource) = resource else { continue };
            let references = resource.references().into_iter().map(|it| it.target);
            pending.extend(
                references.filter(|it| id.kind == Kind::GlobalName || it.kind == Kind::Monitor),
            );
            let revision = resource.revision();
            let known = self
                .hashed
                .get(&id)
                .or_else(|| before.hashed.get(&id))
                .filter(|it| it.0 == revision);
            let digest = known.map_or_else(|| hash(&canonical(shared_part(&resource))), |it| it.1);
            digests.insert(format!("{}/{}", id.kind.singular(), id.name), digest);
            self.hashed.insert(id, (revision, digest));
        }
        digests
    }
}

impl Comparison {
    /// The differences to the location whose nodes have reported `theirs`.
    pub(crate) fn update(
        &mut self,
        own: &Digests,
        theirs: &[Arc<Digests>],
        now: Instant,
    ) -> Vec<LocationDifference> {
        // The ages are kept while a location is unreachable, so that a flapping link cannot hide a difference.
        if theirs.is_empty() {
            return Vec::new();
        }
        let totals: Vec<_> = theirs.iter().map(|it| it.total).chain([own.total]).collect();
        if totals != self.totals {
            let all: BTreeMap<_, _> = theirs.iter().flat_map(|it| differences(own, it)).collect();
            let found = all.into_iter().take(DIFFERENCE_MAX_COUNT).map(|(id, state)| {
                let since = self.found.get(&id).map_or(now, |it| it.1);
                (id, (state, since))
            });
            (self.found, self.totals) = (found.collect(), totals);
        }
        let found = self.found.iter().map(|((kind, name), (state, since))| LocationDifference {
            kind: *kind,
            name: name.clone(),
            state: *state,
            overdue: now.saturating_duration_since(*since) >= ROLLOUT,
        });
        found.collect()
    }
}

/// The first 64 bits of SHA-256.
pub(crate) fn hash(text: &str) -> u64 {
    digest(&SHA256, text.as_bytes()).as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

fn differences<'a>(
    own: &'a Digests,
    theirs: &'a Digests,
) -> impl Iterator<Item = ((Kind, String), DifferenceState)> + 'a {
    own.resources.keys().chain(theirs.resources.keys()).filter_map(|key| {
        let state = match (own.resources.get(key), theirs.resources.get(key)) {
            (here, there) if here == there => return None,
            (None, _) => DifferenceState::MissingHere,
            (_, None) => DifferenceState::MissingThere,
            _ => DifferenceState::Different,
        };
        let (kind, name) = key.split_once('/')?;
        let kind = Kind::from_noun(kind)?;
        (state == DifferenceState::Different || REQUIRED.contains(&kind))
            .then(|| ((kind, name.to_owned()), state))
    })
}

fn total(digests: &BTreeMap<String, u64>) -> u64 {
    hash(&json!(digests).to_string())
}

/// The settings that affect DNS responses. Incident actions, secrets and listening addresses belong to one cluster.
fn shared_part(resource: &AnyResource) -> Value {
    match resource {
        AnyResource::DnsZone(it) => {
            let mut zone =
                unordered(without(json!(it.spec), &["addresses", "port", "rate_limit_per_s"]));
            // The SOA record names the first one.
            zone["primary"] = json!(it.spec.name_servers.first().map(|it| &it.host));
            zone
        }
        AnyResource::GlobalName(it) => {
            let mut name = unordered(json!(it.spec));
            name["order"] = it.spec.targets.iter().map(|it| it.site.as_str()).collect();
            name
        }
        AnyResource::GlobalSite(it) => unordered(without(json!(it.spec), &["drained"])),
        AnyResource::Monitor(it) => without(json!(it.spec), &["password", "password_sealed"]),
        AnyResource::Pool(it) => unordered(pool_part(&it.spec)),
        AnyResource::Region(it) => {
            unordered(without(json!(it.spec), &["loaded", "secrets_sealed", "temporary"]))
        }
        _ => Value::Null,
    }
}

fn pool_part(pool: &PoolSpec) -> Value {
    let members =
        pool.members.iter().map(|it| json!(it)).chain(pool.dns_members.iter().map(|it| json!(it)));
    let members = members.chain(pool.services.iter().map(|it| json!(it)));
    let local = ["admin_state", "connection_limit", "drain_until_ms", "name", "resolvers"];
    json!({
        "members": members.map(|it| without(it, &local)).collect::<Value>(),
        "monitors": pool.monitors,
        "priority_min_members": pool.priority_min_members,
        "tls": pool.tls,
    })
}

fn without(mut value: Value, fields: &[&str]) -> Value {
    if let Some(object) = value.as_object_mut() {
        object.retain(|key, _| !fields.contains(&key.as_str()));
    }
    value
}

/// Sorts all lists.
fn unordered(value: Value) -> Value {
    match value {
        Value::Array(items) => {
            let mut items: Vec<_> = items.into_iter().map(unordered).collect();
            items.sort_by_cached_key(|it| canonical(it.clone()));
            items.into()
        }
        Value::Object(fields) => fields.into_iter().map(|(key, it)| (key, unordered(it))).collect(),
        other => other,
    }
}

fn canonical(mut value: Value) -> String {
    value.sort_all_objects();
    value.to_string()
}

#[cfg(test)]
mod tests;
