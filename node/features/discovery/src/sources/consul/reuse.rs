//! Searches Consul's catalog for other registrations at the addresses of members whose instances have left, or are not ready.
//!
//! Such a member is kept or still has sessions, so its clients would reach whatever now runs at its address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use ballast_balance::DiscoveredMember;
use ballast_model::Message;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::super::endpoint::encoded;
use super::{Catalog, Client, Entry, SHORT_WAIT, index_of};
use crate::listing::{Condition, Instance, has_tags};

/// Most addresses that are searched for. The filter has to fit into a URL.
const ADDRESS_MAX_COUNT: usize = 64;
/// Most services that are queried at once. Consul limits the connections of one client.
const QUERY_MAX_COUNT: usize = 4;
/// The pause after a search, for each service that it has queried. Older versions of Consul cannot filter the list of
/// services, so a search then queries all of them.
const PAUSE_PER_SERVICE: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(super) struct Reuse {
    /// The instances in the last listing.
    listed: BTreeMap<String, Condition>,
    /// The addresses to search for, each with its member's instance and Consul's index when that stopped being ready.
    vacated: BTreeMap<SocketAddr, (String, u64)>,
    /// The registrations that may be at those addresses, as instances of no service.
    others: Vec<Instance>,
    /// The catalog's index when `others` was read for these addresses.
    index: Option<u64>,
    paused_until: Option<Instant>,
}

impl Reuse {
    pub(super) fn is_searching(&self) -> bool {
        !self.vacated.is_empty()
    }

    /// Adds the other registrations to the `instances` of the watched service.
    pub(super) fn complete(&mut self, instances: &mut Vec<Instance>) {
        self.listed = instances.iter().map(|it| (it.name.clone(), it.condition)).collect();
        instances
            .extend(self.others.iter().filter(|it| !self.listed.contains_key(&it.name)).cloned());
    }

    /// Searches if the catalog or the vacated addresses have changed. Returns whether it has a new result.
    pub(super) async fn search(
        &mut self,
        client: &Client<'_>,
        query: &(String, Vec<String>),
        members: &[DiscoveredMember],
    ) -> bool {
        let is_ready =
            |it: &DiscoveredMember| self.listed.get(&it.instance) == Some(&Condition::Ready);
        let kept = members.iter().filter(|it| !it.is_leaving && !is_ready(it));
        let left = kept.chain(members.iter().filter(|it| it.is_leaving && !it.is_failing));
        let vacated = left.take(ADDRESS_MAX_COUNT).map(|it| {
            let since = self.vacated.get(&it.address).map_or(client.index, |it| it.1);
            (it.address, (it.instance.clone(), since))
        });
        let vacated: BTreeMap<_, _> = vacated.collect();
        if !vacated.keys().all(|it| self.vacated.contains_key(it)) {
            self.index = None;
        }
        self.vacated = vacated;
        if self.vacated.is_empty() {
            self.others.clear();
            return false;
        }
        // The query for the service reports a source that fails.
        self.paused_until.is_none_or(|it| it <= Instant::now())
            && self.read(client, query).await.unwrap_or(false)
    }

    async fn read(
        &mut self,
        client: &Client<'_>,
        (service, tags): &(String, Vec<String>),
    ) -> Result<bool, Message> {
        let (endpoint, common) = (client.endpoint, client.parameters());
        let target = format!("/v1/catalog/services?{common}{}", self.filter("Service"));
        let (catalog, headers) = endpoint.get::<Catalog>(&target, Duration::ZERO).await?;
        let index = Some(index_of(&headers)?);
        if index == self.index {
            return Ok(false);
        }
        let pause = PAUSE_PER_SERVICE.saturating_mul(catalog.len().try_into().unwrap_or(u32::MAX));
        self.paused_until = Some(Instant::now() + pause);
        let parameters = format!("{common}{}", self.filter("Service."));
        let queries = stream::iter(catalog.into_keys()).map(|name| {
            let target = format!("/v1/health/service/{}?{parameters}", encoded(&name));
            async move { endpoint.get::<Vec<Entry>>(&target, Duration::ZERO).await.map(|it| it.0) }
        });
        let mut entries = queries.buffered(QUERY_MAX_COUNT).try_concat().await?;
        entries.retain(|Entry { service: it, .. }| {
            !it.name.eq_ignore_ascii_case(service)
                || !has_tags(it.tags.as_deref().unwrap_or_default(), tags)
        });
        let created: Vec<_> = entries.iter().map(|it| it.service.create_index).collect();
        let all = client.resolve(entries, "").await.into_iter().zip(created);
        let (siblings, others): (Vec<_>, Vec<_>) =
            all.partition(|(it, index)| self.is_sibling(it, *index));
        self.others = others.into_iter().map(|it| it.0).collect();
        // The catalog's index does not change with the checks of a sibling.
        self.index = index.filter(|_| siblings.is_empty());
        if !siblings.is_empty() {
            self.paused_until = self.paused_until.max(Some(Instant::now() + SHORT_WAIT));
        }
        Ok(true)
    }

    /// Whether `other` is probably the same server as a member that is still registered. It then is older than the member's
    /// maintenance, or older than its failure and fails too.
    fn is_sibling(&self, other: &Instance, create_index: u64) -> bool {
        let mut same = self.vacated.iter().filter(|it| other.occupies(*it.0));
        same.any(|(_, (instance, since))| {
            create_index <= *since
                && match self.listed.get(instance) {
                    Some(Condition::Maintenance) => true,
                    Some(Condition::NotReady) => other.condition != Condition::Ready,
                    Some(Condition::Ready) | None => false,
                }
        })
    }

    /// Selects the registrations that have one of the ports, unless they name another IPv4 address. The rest have a host
    /// name, an IPv6 address or their node's address. `prefix` starts the names of the fields.
    fn filter(&self, prefix: &str) -> String {
        let any = |terms: BTreeSet<String>| Vec::from_iter(terms).join(" or ");
        let all = || self.vacated.keys();
        let ports = any(all().map(|it| format!("{prefix}Port == {}", it.port())).collect());
        let ips = any(all().map(|it| format!(r#"{prefix}Address == "{}""#, it.ip())).collect());
        let filter = format!(r#"({ports}) and ({ips} or {prefix}Address not matches "^[0-9.]+$")"#);
        format!("filter={}", encoded(&filter))
    }
}
