//! Searches Consul's catalog for other registrations at the addresses of members whose instances have left.
//!
//! Such a member is kept or still has sessions, so its clients would reach whatever now runs at its address.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use ballast_balance::DiscoveredMember;
use ballast_model::Message;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::super::endpoint::encoded;
use super::{Catalog, Client, Entry, index_of};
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
    /// The names of the ready instances in the last listing.
    ready: BTreeSet<String>,
    vacated: BTreeSet<SocketAddr>,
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
        let ready = instances.iter().filter(|it| it.condition == Condition::Ready);
        self.ready = ready.map(|it| it.name.clone()).collect();
        let mut others = self.others.clone();
        others.retain(|other| instances.iter().all(|it| it.name != other.name));
        instances.extend(others);
    }

    /// Searches if the catalog or the vacated addresses have changed. Returns whether it has a new result.
    pub(super) async fn search(
        &mut self,
        client: &Client<'_>,
        query: &(String, Vec<String>),
        members: &[DiscoveredMember],
    ) -> bool {
        let kept = members.iter().filter(|it| !it.is_leaving && !self.ready.contains(&it.instance));
        let left = kept.chain(members.iter().filter(|it| it.is_leaving && !it.is_failing));
        let vacated: BTreeSet<_> = left.map(|it| it.address).take(ADDRESS_MAX_COUNT).collect();
        if !vacated.is_subset(&self.vacated) {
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
        let (endpoint, datacenter) = (client.endpoint, client.datacenter());
        let target = format!("/v1/catalog/services?{datacenter}{}", self.filter("Service"));
        let (catalog, headers) = endpoint.get::<Catalog>(&target, Duration::ZERO).await?;
        let index = Some(index_of(&headers)?);
        if index == self.index {
            return Ok(false);
        }
        let pause = PAUSE_PER_SERVICE.saturating_mul(catalog.len().try_into().unwrap_or(u32::MAX));
        self.paused_until = Some(Instant::now() + pause);
        let parameters = format!("{datacenter}{}", self.filter("Service."));
        let queries = stream::iter(catalog.into_keys()).map(|name| {
            let target = format!("/v1/health/service/{}?{parameters}", encoded(&name));
            async move { endpoint.get::<Vec<Entry>>(&target, Duration::ZERO).await.map(|it| it.0) }
        });
        let mut entries = queries.buffered(QUERY_MAX_COUNT).try_concat().await?;
        entries.retain(|Entry { service: it, .. }| {
            !it.name.eq_ignore_ascii_case(service)
                || !has_tags(it.tags.as_deref().unwrap_or_default(), tags)
        });
        (self.others, self.index) = (client.resolve(entries, "").await, index);
        Ok(true)
    }

    /// Selects the registrations that have one of the ports, unless they name another IPv4 address. The rest have a host
    /// name, an IPv6 address or their node's address. `prefix` starts the names of the fields.
    fn filter(&self, prefix: &str) -> String {
        let any = |terms: BTreeSet<String>| Vec::from_iter(terms).join(" or ");
        let all = || self.vacated.iter();
        let ports = any(all().map(|it| format!("{prefix}Port == {}", it.port())).collect());
        let ips = any(all().map(|it| format!(r#"{prefix}Address == "{}""#, it.ip())).collect());
        let filter = format!(r#"({ports}) and ({ips} or {prefix}Address not matches "^[0-9.]+$")"#);
        format!("filter={}", encoded(&filter))
    }
}
