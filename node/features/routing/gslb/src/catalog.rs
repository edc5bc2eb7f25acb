//! The zones and global names of a configuration, compiled for responding to queries.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use arc_swap::ArcSwap;
use ballast_geoip::Geoip;
use ballast_model::{Config, DnsZoneSpec, GlobalNameSpec, Location, RegionSpec, Resource};
use ballast_policy::CompiledRegion;
use hickory_proto::rr::rdata::{NS, SOA};
use hickory_proto::rr::{Name, RData, Record};
use rustc_hash::FxHashMap;

use crate::health::TargetHealth;
use crate::records::Records;
use crate::subnet::unroutable_part;

/// The TTL of NS, SOA and name server address records.
pub(crate) const ZONE_TTL_S: u32 = 3_600;

/// Everything that is needed to respond to a query. Clones of the `Arc`s inside survive a recompilation.
#[derive(Default)]
pub struct Catalog {
    pub(crate) zones: Vec<Zone>,
    pub(crate) names: BTreeMap<String, Arc<GlobalName>>,
    /// Every existing domain, including empty non-terminals, by [`key`].
    pub(crate) nodes: FxHashMap<Box<[u8]>, Node>,
    pub(crate) records: Records,
    /// The TXT records of open dns-01 orders.
    pub(crate) challenges: Arc<ArcSwap<Records>>,
    pub(crate) geoip: Arc<Geoip>,
    pub(crate) rejected: Arc<Rejected>,
    regions: BTreeMap<String, (Arc<Resource<RegionSpec>>, Region)>,
}

#[derive(Clone)]
pub(crate) struct Region {
    pub(crate) all: CompiledRegion,
    pub(crate) unroutable: CompiledRegion,
}

pub(crate) struct Zone {
    pub(crate) resource: Arc<Resource<DnsZoneSpec>>,
    pub(crate) serial: u32,
    pub(crate) soa: Record,
    pub(crate) name_servers: Vec<Record>,
    pub(crate) glue: Vec<Record>,
    pub(crate) responses: Arc<Responses>,
}

/// A domain in a zone.
#[derive(Default)]
pub(crate) struct Node {
    pub(crate) zone: usize,
    pub(crate) is_apex: bool,
    /// The addresses of a name server.
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) name: Option<Arc<GlobalName>>,
    /// The name for everything below this domain that does not exist (RFC 4592).
    pub(crate) wildcard: Option<Arc<GlobalName>>,
}

pub(crate) struct GlobalName {
    pub(crate) resource: Arc<Resource<GlobalNameSpec>>,
    pub(crate) targets: Vec<Target>,
    /// One for each target, or none before the first evaluation.
    pub(crate) health: ArcSwap<Vec<TargetHealth>>,
    pub(crate) fallbacks: Arc<AtomicU64>,
}

pub(crate) struct Target {
    pub(crate) location: Option<Location>,
    pub(crate) regions: Vec<Region>,
    /// The same on every node of every site, so that they all assign a sticky client alike.
    pub(crate) seed: u64,
    pub(crate) responses: Arc<WindowedCounter>,
}

/// A counter, with its values at the start of the current and the previous minute.
#[derive(Default)]
pub(crate) struct WindowedCounter {
    pub(crate) total: AtomicU64,
    marks: [AtomicU64; 2],
}

#[derive(Default)]
pub(crate) struct Responses {
    pub(crate) answer: AtomicU64,
    pub(crate) nodata: AtomicU64,
    pub(crate) nxdomain: AtomicU64,
    pub(crate) servfail: AtomicU64,
}

#[derive(Default)]
pub(crate) struct Rejected {
    pub(crate) malformed: AtomicU64,
    pub(crate) rate_limited: AtomicU64,
    pub(crate) refused: AtomicU64,
    pub(crate) too_many_connections: AtomicU64,
}

impl Catalog {
    /// An empty catalog that locates clients with `geoip`.
    pub fn new(geoip: Arc<Geoip>) -> Self {
        Self { geoip, ..Self::default() }
    }

    /// The catalog of `config`, with the counters of this one.
    #[must_use]
    pub fn compile(&self, config: &Config) -> Self {
        self.compile_with(config, &BTreeMap::new())
    }

    /// Like [`Self::compile`], with the SOA serial of each zone.
    pub(crate) fn compile_with(&self, config: &Config, serials: &BTreeMap<String, u32>) -> Self {
        let mut next = Self {
            challenges: Arc::clone(&self.challenges),
            rejected: Arc::clone(&self.rejected),
            ..Self::new(Arc::clone(&self.geoip))
        };
        for resource in config.dns_zones.iter().filter(|it| it.spec.enabled) {
            let before = self.zones.iter().find(|it| it.resource.uid == resource.uid);
            let serial = serials.get(&resource.name).copied().unwrap_or(1);
            let Some(zone) =
                Zone::new(resource, serial, before.map(|it| Arc::clone(&it.responses)))
            else {
                continue;
            };
            let index = next.zones.len();
            next.zones.push(zone);
            resource.spec.records.iter().for_each(|it| next.records.insert(it));
            next.node(index, &resource.spec.domain).is_apex = true;
            for server in resource.spec.name_servers.iter().filter(|it| !it.addresses.is_empty()) {
                next.node(index, &server.host).addresses.clone_from(&server.addresses);
            }
        }
        for resource in config.global_names.iter() {
            let name = Arc::new(next.compile_name(self, config, resource));
            next.names.insert(resource.name.clone(), Arc::clone(&name));
            let domain = resource.spec.domain.as_str();
            let is_parent = |it: &Zone| {
                it.resource.name == resource.spec.zone && it.resource.spec.contains(domain)
            };
            let Some(zone) = next.zones.iter().position(is_parent) else { continue };
            match domain.strip_prefix("*.") {
                Some(parent) => next.node(zone, parent).wildcard = Some(name),
                None => next.node(zone, domain).name = Some(name),
            }
        }
        next
    }

    /// Each address that a zone listens on, with its UDP rate limit.
    pub(crate) fn listeners(&self) -> BTreeMap<SocketAddr, u32> {
        let mut listeners = BTreeMap::new();
        for spec in self.zones.iter().map(|zone| &zone.resource.spec) {
            let limit = if spec.rate_limit_per_s == 0 { u32::MAX } else { spec.rate_limit_per_s };
            for address in &spec.addresses {
                let highest = listeners.entry(SocketAddr::new(*address, spec.port)).or_default();
                *highest = limit.max(*highest);
            }
        }
        listeners
    }

    /// Creates the node of `domain`, and those between it and the zone's apex.
    fn node(&mut self, zone: usize, domain: &str) -> &mut Node {
        let parent = domain.split_once('.').map(|it| it.1);
        if let Some(parent) = parent.filter(|it| self.zones[zone].resource.spec.contains(it)) {
            self.node(zone, parent);
        }
        let key = key(domain.split('.').map(str::as_bytes));
        self.nodes.entry(key.as_slice().into()).or_insert_with(|| Node { zone, ..Node::default() })
    }

    fn compile_name(
        &mut self,
        before: &Self,
        config: &Config,
        resource: &Arc<Resource<GlobalNameSpec>>,
    ) -> GlobalName {
        let old = before.names.get(&resource.name).filter(|it| it.resource.uid == resource.uid);
        let targets = resource.spec.targets.iter().map(|target| {
            let mut old =
                old.into_iter().flat_map(|it| it.resource.spec.targets.iter().zip(&it.targets));
            Target {
                location: config.global_sites.get(&target.site).and_then(|it| it.spec.location),
                regions: target
                    .regions
                    .iter()
                    .filter_map(|it| Some(self.region(before, config.regions.get(it)?)))
                    .collect(),
                seed: target
                    .site
                    .bytes()
                    .fold(0, |seed, byte| crate::select::mix(seed ^ u64::from(byte))),
                responses: old
                    .find(|it| it.0.site == target.site)
                    .map(|it| Arc::clone(&it.1.responses))
                    .unwrap_or_default(),
            }
        });
        GlobalName {
            resource: Arc::clone(resource),
            targets: targets.collect(),
            health: ArcSwap::default(),
            fallbacks: old.map(|it| Arc::clone(&it.fallbacks)).unwrap_or_default(),
        }
    }

    fn region(&mut self, before: &Self, resource: &Arc<Resource<RegionSpec>>) -> Region {
        let entry = self.regions.entry(resource.name.clone()).or_insert_with(|| {
            let known =
                before.regions.get(&resource.name).filter(|it| Arc::ptr_eq(&it.0, resource));
            // The leader removes expired networks from the resource, which recompiles it.
            known.cloned().unwrap_or_else(|| {
                let all = CompiledRegion::new(&resource.spec, 0);
                (Arc::clone(resource), Region { all, unroutable: unroutable_part(&resource.spec) })
            })
        });
        entry.1.clone()
    }
}

impl Zone {
    fn new(
        resource: &Arc<Resource<DnsZoneSpec>>,
        serial: u32,
        responses: Option<Arc<Responses>>,
    ) -> Option<Self> {
        let spec = &resource.spec;
        let name = |domain: &str| Name::from_labels(domain.split('.').map(str::as_bytes)).ok();
        let apex = name(&spec.domain)?;
        let contact =
            spec.contact.as_deref().and_then(|it| it.trim_end_matches('.').split_once('@'));
        let (user, domain) = contact.unwrap_or(("hostmaster", &spec.domain));
        let contact =
            Name::from_labels([user].into_iter().chain(domain.split('.')).map(str::as_bytes));
        let primary = name(&spec.name_servers.first()?.host)?;
        let soa = SOA::new(
            primary,
            contact.unwrap_or_else(|_| apex.clone()),
            serial,
            7_200,
            900,
            1_209_600,
            spec.negative_ttl_s,
        );
        let (mut name_servers, mut glue) = (Vec::new(), Vec::new());
        for server in &spec.name_servers {
            let host = name(&server.host)?;
            glue.extend(
                server
                    .addresses
                    .iter()
                    .map(|it| Record::from_rdata(host.clone(), ZONE_TTL_S, RData::from(*it))),
            );
            name_servers.push(Record::from_rdata(apex.clone(), ZONE_TTL_S, RData::NS(NS(host))));
        }
        Some(Self {
            resource: Arc::clone(resource),
            serial,
            // RFC 2308 §3: its TTL is the time for which negative responses are cached.
            soa: Record::from_rdata(apex, spec.negative_ttl_s, RData::SOA(soa)),
            name_servers,
            glue,
            responses: responses.unwrap_or_default(),
        })
    }
}

impl WindowedCounter {
    /// Starts a new minute.
    pub(crate) fn rotate(&self) {
        self.marks[0].store(self.marks[1].swap(self.total.load(Relaxed), Relaxed), Relaxed);
    }

    pub(crate) fn recent(&self) -> u64 {
        self.total.load(Relaxed).saturating_sub(self.marks[0].load(Relaxed))
    }
}

/// The labels in lower case, each after its length. Every parent's key is a suffix of it.
pub(crate) fn key<'a>(labels: impl Iterator<Item = &'a [u8]>) -> smallvec::SmallVec<u8, 256> {
    let mut key = smallvec::SmallVec::new();
    for label in labels {
        key.push(label.len() as u8);
        key.extend(label);
    }
    // Lengths are below 64, and so below the letters.
    key.make_ascii_lowercase();
    key
}

/// A key, followed by the keys of its parents.
pub(crate) fn suffixes(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::successors(Some(key), |rest| rest.get(1 + usize::from(*rest.first()?)..))
}
