//! Watches Consul with blocking queries.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use ballast_model::spec::pool::dns::is_remote;
use ballast_model::{DiscoverySourceSpec, Message, message};
use futures_util::{StreamExt, stream};
use hyper::HeaderMap;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use super::endpoint::{Endpoint, encoded, resolve};
use super::{InUse, Outlet, QUERY_PAUSE, Query, RETRY_PAUSE};
use crate::listing::{Condition, Instance, Listing, Location, instance_name};

mod reuse;

use reuse::Reuse;

/// How long Consul may hold a query. A server that hangs is noticed only after that.
const WAIT: Duration = Duration::from_secs(10);
/// The same while a member's instance has left. The reuse of its address does not end the query.
const SHORT_WAIT: Duration = Duration::from_secs(1);
/// Most concurrent lookups of host names.
const LOOKUP_MAX_COUNT: usize = 32;

/// The tags of each service.
type Catalog = BTreeMap<String, Option<BTreeSet<String>>>;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    node: Node,
    service: Service,
    checks: Option<Vec<Check>>,
}

#[derive(Deserialize)]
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
    create_index: u64,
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

struct Client<'a> {
    endpoint: &'a Endpoint,
    spec: &'a DiscoverySourceSpec,
    /// The index of the last response, or 0 to get a response at once.
    index: u64,
}

pub(super) async fn watch(
    endpoint: &Endpoint,
    spec: &DiscoverySourceSpec,
    (query, members): (&Query, InUse),
    outlet: &Outlet,
) -> Infallible {
    let (mut client, mut reuse) = (Client { endpoint, spec, index: 0 }, Reuse::default());
    loop {
        let result = match query {
            Some(query) => client.instances(query, &mut reuse).await,
            None => client.catalog().await,
        };
        let is_read = result.is_ok();
        outlet.send(result);
        sleep(if is_read { QUERY_PAUSE } else { RETRY_PAUSE }).await;
        if let Some(query) = query.as_ref().filter(|_| is_read) {
            let members = members.borrow().clone();
            if reuse.search(&client, query, &members).await {
                client.index = 0;
            }
        }
    }
}

impl Client<'_> {
    async fn catalog(&mut self) -> Result<Listing, Message> {
        let all: Catalog = self.blocking("/v1/catalog/services?", WAIT).await?;
        let available = all.into_iter().map(|(name, tags)| (name, tags.unwrap_or_default()));
        Ok(Listing { available: available.collect(), ..Listing::default() })
    }

    async fn instances(
        &mut self,
        (service, tags): &(String, Vec<String>),
        reuse: &mut Reuse,
    ) -> Result<Listing, Message> {
        let filters: Vec<_> = tags.iter().map(|it| format!("tag={}&", encoded(it))).collect();
        let target = format!("/v1/health/service/{}?{}", encoded(service), filters.concat());
        let entries =
            self.blocking(&target, if reuse.is_searching() { SHORT_WAIT } else { WAIT }).await?;
        // Consul ignores the case of a service's name.
        let mut instances = self.resolve(entries, service).await;
        reuse.complete(&mut instances);
        let is_local = instances
            .iter()
            .any(|it| matches!(it.location, Location::Shared(ip) if ip.is_loopback()));
        Ok(Listing { instances, is_local, ..Listing::default() })
    }

    /// The `entries` as instances of `service`.
    async fn resolve(&self, entries: Vec<Entry>, service: &str) -> Vec<Instance> {
        let allows_loopback = self.spec.allow_loopback;
        let instances = stream::iter(entries).map(|mut entry| {
            service.clone_into(&mut entry.service.name);
            entry.into_instance(allows_loopback)
        });
        instances.buffered(LOOKUP_MAX_COUNT).collect().await
    }

    /// The parameters of every query. Without `consistent`, a server that has just restarted responds with earlier states of the
    /// catalog while it replays its log.
    fn parameters(&self) -> String {
        let datacenter = self.spec.datacenter.as_ref().map(|it| format!("dc={}&", encoded(it)));
        format!("consistent&{}", datacenter.unwrap_or_default())
    }

    /// Gets `target` when it has changed, or after `wait`. The target ends with `?` or `&`.
    async fn blocking<T: DeserializeOwned + Send + 'static>(
        &mut self,
        target: &str,
        wait: Duration,
    ) -> Result<T, Message> {
        let before = std::mem::take(&mut self.index);
        let target =
            format!("{target}{}index={before}&wait={}s", self.parameters(), wait.as_secs());
        let (value, headers) =
            self.endpoint.get(&target, if before == 0 { Duration::ZERO } else { wait }).await?;
        let index = index_of(&headers)?;
        // The index goes back when Consul is restored from a snapshot.
        self.index = if index < before { 0 } else { index.max(1) };
        Ok(value)
    }
}

fn index_of(headers: &HeaderMap) -> Result<u64, Message> {
    headers.get("x-consul-index").and_then(|it| it.to_str().ok()?.parse().ok()).ok_or_else(|| {
        message!(
            "discovery.unexpected_response",
            "the response is not what this type of source sends; check type and url"
        )
    })
}

impl Entry {
    fn instance_name(&self) -> String {
        instance_name(&self.service.id, &[&self.node.name, &self.node.datacenter])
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
        assert_eq!(instance_name("a.1", &["n", "dc1"]), "a.1.n.dc1");
        assert!(instance_name("a", &["1.n", "dc1"]).starts_with("a.1_n.dc1.h"));
        let long = "a".repeat(200);
        for [one, other] in [["商店-甲", "商店-乙"], ["a:1", "a_1"], [&long, &long[1..]]] {
            assert_ne!(instance_name(one, &["n"]), instance_name(other, &["n"]));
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
