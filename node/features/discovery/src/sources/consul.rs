//! Watches Consul with blocking queries.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::{Duration, Instant};

use ballast_balance::DiscoveredMember;
use ballast_model::spec::pool::dns::is_remote;
use ballast_model::{DiscoverySourceSpec, Message, message};
use futures_util::{StreamExt, stream};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use tokio::time::sleep;

use super::endpoint::{Endpoint, encoded, resolve};
use super::{Outlet, QUERY_PAUSE, Query, RETRY_PAUSE};
use crate::listing::{Condition, Instance, Listing, Location, has_tags, instance_name};

/// How long Consul may hold a query. A server that hangs is noticed only after that.
const WAIT: Duration = Duration::from_secs(10);
/// The same for a minute after an instance has left, and while the last members are kept. The reuse of their ports does not
/// end the query.
const SHORT_WAIT: Duration = Duration::from_secs(1);
/// How long a node is checked for reused ports after an instance has left it, because that member may still have sessions.
const VACATED_TIME: Duration = Duration::from_secs(600);
/// Most of those nodes that are queried at once. Consul limits the connections of one client.
const QUERY_MAX_COUNT: usize = 4;
/// Most nodes that are checked for reused ports, and most concurrent lookups of host names.
const NODE_MAX_COUNT: usize = 32;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    node: Node,
    service: Service,
    checks: Option<Vec<Check>>,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node {
    #[serde(rename = "Node")]
    name: String,
    #[serde(default, rename = "Datacenter")]
    datacenter: String,
    address: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Service {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "Service")]
    name: String,
    tags: Option<Vec<String>>,
    address: String,
    port: u16,
    weights: Option<Weights>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Weights {
    passing: u64,
    warning: u64,
}

#[derive(Deserialize)]
struct Check {
    #[serde(rename = "CheckID")]
    id: String,
    #[serde(rename = "Status")]
    status: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NodeServices {
    node: Node,
    services: BTreeMap<String, Service>,
}

struct Client<'a> {
    endpoint: &'a Endpoint,
    spec: &'a DiscoverySourceSpec,
    /// The index of the last response, or 0 to get a response at once.
    index: u64,
    /// The node and ID of each instance, when there last were ready ones.
    ready: BTreeSet<(String, String)>,
    /// When one of those was last missed on each node.
    vacated: BTreeMap<String, Instant>,
    /// The members from before this client started, until the nodes of those that have left are known.
    inherited: Vec<DiscoveredMember>,
}

pub(super) async fn watch(
    endpoint: &Endpoint,
    spec: &DiscoverySourceSpec,
    (query, inherited): (&Query, Vec<DiscoveredMember>),
    outlet: &Outlet,
) -> Infallible {
    let mut client = Client {
        endpoint,
        spec,
        index: 0,
        ready: BTreeSet::new(),
        vacated: BTreeMap::new(),
        inherited,
    };
    loop {
        let result = match query {
            Some((service, tags)) => client.instances(service, tags).await,
            None => client.catalog().await,
        };
        let pause = if result.is_ok() { QUERY_PAUSE } else { RETRY_PAUSE };
        outlet.send(result);
        sleep(pause).await;
    }
}

impl Client<'_> {
    async fn catalog(&mut self) -> Result<Listing, Message> {
        let all: BTreeMap<String, IgnoredAny> =
            self.blocking("/v1/catalog/services?", WAIT).await?;
        Ok(Listing { available: all.into_keys().collect(), ..Listing::default() })
    }

    async fn instances(&mut self, service: &str, tags: &[String]) -> Result<Listing, Message> {
        let filters: Vec<_> = tags.iter().map(|it| format!("tag={}&", encoded(it))).collect();
        let target = format!("/v1/health/service/{}?{}", encoded(service), filters.concat());
        let is_recent = self.vacated.values().any(|it| it.elapsed().as_secs() < 60);
        let mut entries: Vec<Entry> =
            self.blocking(&target, if is_recent { SHORT_WAIT } else { WAIT }).await?;
        self.find_inherited(&entries).await;
        self.note_departures(&entries);
        // Consul ignores the case of a service's name.
        entries.iter_mut().for_each(|it| service.clone_into(&mut it.service.name));
        let is_other = |it: &Service| {
            !it.name.eq_ignore_ascii_case(service)
                || !has_tags(it.tags.as_deref().unwrap_or_default(), tags)
        };
        entries.extend(self.neighbors(is_other).await);
        let allows_loopback = self.spec.allow_loopback;
        let instances = stream::iter(entries).map(|it| it.into_instance(allows_loopback));
        let instances: Vec<_> = instances.buffered(NODE_MAX_COUNT).collect().await;
        let is_local = instances
            .iter()
            .any(|it| matches!(it.location, Location::Shared(ip) if ip.is_loopback()));
        Ok(Listing { instances, is_local, ..Listing::default() })
    }

    /// Finds the nodes of the inherited members that are not in `entries`, so that the reuse of their ports is still noticed.
    async fn find_inherited(&mut self, entries: &[Entry]) {
        if self.inherited.is_empty() {
            return;
        }
        let listed: BTreeSet<_> = entries.iter().map(Entry::instance_name).collect();
        self.inherited.retain(|it| !listed.contains(&it.instance));
        let target = format!("/v1/catalog/nodes?{}", self.datacenter());
        if !self.inherited.is_empty()
            && let Ok((nodes, _)) = self.endpoint.get::<Vec<Node>>(&target, Duration::ZERO).await
        {
            let members = std::mem::take(&mut self.inherited);
            let own = nodes.into_iter().filter(|node| {
                let (part, ip) = (format!(".{}.", node.name), node.address.parse());
                members.iter().any(|it| it.instance.contains(&part) || ip == Ok(it.address.ip()))
            });
            self.ready.extend(own.map(|it| (it.name, String::new())));
        }
    }

    fn note_departures(&mut self, entries: &[Entry]) {
        let ready = entries.iter().filter(|it| it.condition().0 == Condition::Ready);
        let ready: BTreeSet<_> =
            ready.map(|it| (it.node.name.clone(), it.service.id.clone())).collect();
        self.vacated.retain(|_, at| at.elapsed() < VACATED_TIME);
        for (node, _) in self.ready.difference(&ready) {
            if self.vacated.len() < NODE_MAX_COUNT || self.vacated.contains_key(node) {
                self.vacated.insert(node.clone(), Instant::now());
            }
        }
        if !ready.is_empty() {
            self.ready = ready;
        }
    }

    /// The other registrations on the nodes that instances have left, as entries of no service.
    async fn neighbors(&self, is_other: impl Fn(&Service) -> bool) -> Vec<Entry> {
        let queries = self.vacated.keys().map(|name| {
            let target = format!("/v1/catalog/node/{}?{}", encoded(name), self.datacenter());
            async move { self.endpoint.get::<Option<NodeServices>>(&target, Duration::ZERO).await }
        });
        let queries: Vec<_> = queries.collect();
        let (mut responses, mut entries) =
            (stream::iter(queries).buffered(QUERY_MAX_COUNT), Vec::new());
        while let Some(Ok((found, _))) = responses.next().await {
            for NodeServices { node, services } in found.into_iter() {
                let entry = |it| Entry {
                    node: node.clone(),
                    service: Service { name: String::new(), ..it },
                    checks: None,
                };
                entries.extend(services.into_values().filter(&is_other).map(entry));
            }
        }
        entries
    }

    fn datacenter(&self) -> String {
        self.spec.datacenter.as_ref().map(|it| format!("dc={}&", encoded(it))).unwrap_or_default()
    }

    /// Gets `target` when it has changed, or after `wait`. The target ends with `?` or `&`.
    async fn blocking<T: DeserializeOwned + Send + 'static>(
        &mut self,
        target: &str,
        wait: Duration,
    ) -> Result<T, Message> {
        let before = std::mem::take(&mut self.index);
        let target =
            format!("{target}{}index={before}&wait={}s", self.datacenter(), wait.as_secs());
        let (value, headers) =
            self.endpoint.get(&target, if before == 0 { Duration::ZERO } else { wait }).await?;
        let index =
            headers.get("x-consul-index").and_then(|it| it.to_str().ok()?.parse::<u64>().ok());
        let index = index.ok_or_else(|| {
            message!(
                "discovery.unexpected_response",
                "the response is not what this type of source sends; check type and url"
            )
        })?;
        // The index goes back when Consul is restored from a snapshot.
        self.index = if index < before { 0 } else { index.max(1) };
        Ok(value)
    }
}

impl Entry {
    fn instance_name(&self) -> String {
        let place = format!("{}.{}", self.node.name, self.node.datacenter);
        instance_name(&self.service.id, place.trim_end_matches('.'))
    }

    /// Its condition and weight. As in Consul's DNS, a warning only changes the weight.
    fn condition(&self) -> (Condition, u16) {
        let checks = || self.checks.iter().flatten();
        let weights = self.service.weights.as_ref();
        let weight = match checks().any(|it| it.status == "warning") {
            true => weights.map_or(1, |it| it.warning),
            false => weights.map_or(1, |it| it.passing),
        };
        let condition = if checks()
            .any(|it| it.id == "_node_maintenance" || it.id.starts_with("_service_maintenance:"))
        {
            Condition::Maintenance
        } else if weight == 0 || checks().any(|it| it.status == "critical") {
            Condition::NotReady
        } else {
            Condition::Ready
        };
        (condition, u16::try_from(weight).unwrap_or(u16::MAX))
    }

    async fn into_instance(self, allows_loopback: bool) -> Instance {
        let (name, (condition, weight)) = (self.instance_name(), self.condition());
        let Self { node, service, .. } = self;
        let host = if service.address.is_empty() { &node.address } else { &service.address };
        let location = match resolve(host).await {
            Ok(ip)
                if is_remote(ip) && !ip.is_multicast() || ip.is_loopback() && allows_loopback =>
            {
                Location::Shared(ip)
            }
            Ok(address) => Location::Unknown(message!(
                "discovery.local_address",
                "{address} is not the address of another machine; for a loopback address, set allow_loopback in the source",
                address
            )),
            Err(why) => Location::Unknown(why),
        };
        Instance {
            name,
            service: service.name,
            tags: service.tags.unwrap_or_default(),
            condition,
            weight,
            location,
            ips: Vec::new(),
            port: Some(service.port),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    async fn instance(address: &str, check: Value) -> Instance {
        let service = json!({ "ID": "a/1", "Service": "a", "Address": address, "Port": 80, "Weights": { "Passing": 5, "Warning": 2 } });
        let entry = json!({ "Node": { "Node": "n", "Datacenter": "dc2", "Address": "10.0.0.1" }, "Service": service, "Checks": [check] });
        serde_json::from_value::<Entry>(entry).unwrap().into_instance(false).await
    }

    #[tokio::test]
    async fn checks_decide_the_condition_and_the_weight() {
        for (id, status, expected) in [
            ("http", "passing", (Condition::Ready, 5)),
            ("http", "warning", (Condition::Ready, 2)),
            ("serfHealth", "critical", (Condition::NotReady, 5)),
            ("_service_maintenance:a/1", "critical", (Condition::Maintenance, 5)),
        ] {
            let found = instance("", json!({ "CheckID": id, "Status": status })).await;
            assert_eq!((found.condition, found.weight), expected, "{id}");
            assert_eq!(
                format!("{}@{}", found.name, found.address(None, false).unwrap()),
                "a_1.n.dc2.h0351aebf@10.0.0.1:80"
            );
        }
    }

    #[test]
    fn different_ids_give_different_names() {
        assert_eq!(instance_name("a-1", "n.dc1"), "a-1.n.dc1");
        let long = "a".repeat(200);
        for [one, other] in [["商店-甲", "商店-乙"], ["a:1", "a_1"], [&long, &long[1..]]] {
            assert_ne!(instance_name(one, "n"), instance_name(other, "n"));
        }
    }

    #[tokio::test]
    async fn a_registration_cannot_point_at_the_node_itself() {
        for address in ["127.0.0.1", "::ffff:127.0.0.1", "0.0.0.0", "fe80::1"] {
            let found = instance(address, json!({ "CheckID": "http", "Status": "passing" })).await;
            assert!(found.address(None, false).is_err(), "{address}");
        }
    }
}
