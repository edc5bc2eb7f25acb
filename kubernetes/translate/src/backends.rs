//! Pools from Services and their EndpointSlices.
//!
//! Invariant: a terminating pod stays in its pool with weight 0, so that its connections can finish. It gets new ones only
//! while no pod is ready.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};

use serde_json::{Value, json};

use crate::cluster::{Object, items};
use crate::mesh::Meshed;
use crate::objects::{Empty, Endpoint, Port, Service, Slice};
use crate::{Cluster, Context, Fault, Id, List, addresses};

const WEIGHT_MAX: u32 = 256;
/// On a Service, names a shared monitor for its pods.
const MONITOR: &str = "ballast.lb/monitor";

pub(crate) type SlicesByService<'a> = HashMap<(&'a str, &'a str), Vec<&'a Slice>>;
/// The weight and the name of the pod or node, by address.
type Members<'a> = BTreeMap<SocketAddr, (u32, &'a str)>;

/// A port of a Service.
#[derive(Clone, Copy)]
pub(crate) struct Backend<'a> {
    pub(crate) service: &'a Object<Service>,
    pub(crate) port: &'a Port,
    /// Replaces the Service's endpoints.
    pub(crate) mesh: Option<Meshed<'a>>,
}

pub(crate) fn slices_by_service(cluster: &Cluster) -> SlicesByService<'_> {
    let mut index = SlicesByService::new();
    for slice in cluster.slices.values() {
        if let Some(service) = slice.metadata.labels.get("kubernetes.io/service-name") {
            index.entry((&slice.id.namespace, service)).or_default().push(&slice.spec);
        }
    }
    index
}

impl<'a> Context<'a> {
    pub(crate) fn backend(
        &self,
        id: &Id,
        is_wanted: impl Fn(&Port) -> bool,
    ) -> Result<Backend<'a>, Fault> {
        let fault = |why| Fault("BackendNotFound", format!("{id} {why}"));
        let service = self.cluster.services.get(id).ok_or_else(|| fault("does not exist"))?;
        // The Gateway API advises against it, because it can name another namespace's pods (CVE-2021-25740).
        if service.spec.r#type == "ExternalName" {
            return Err(fault(
                "is of type ExternalName, which only the backend of an Ingress can be",
            ));
        }
        let port = service
            .spec
            .ports
            .iter()
            .find(|it| is_wanted(it))
            .ok_or_else(|| fault("has no such port for this protocol"))?;
        let mesh = self.meshed(service, port)?;
        if self.settings.uses_node_ports && port.node_port.is_none() && mesh.is_none() {
            return Err(fault(
                "has no node port; use the type NodePort, or LoadBalancer with allocateLoadBalancerNodePorts",
            ));
        }
        Ok(Backend { service, port, mesh })
    }

    /// Adds a pool with the settings in `spec`. Users with other settings must pass another `variant`.
    pub(crate) fn pool(
        &mut self,
        backend: Backend<'_>,
        variant: &str,
        mut spec: Value,
    ) -> Result<String, Fault> {
        if let Some(mesh) = backend.mesh {
            return self.mesh_pool(&backend.service.id, mesh, &spec);
        }
        let (id, part) = (&backend.service.id, format!("{}-{variant}", backend.port.port));
        let key = (List::Pools, self.name(id, &part));
        if self.out.resources.contains_key(&key) {
            return Ok(key.1);
        }
        self.report_problems(&key, id);
        if spec.get("outlier_ejection").is_none() {
            spec["outlier_ejection"] = ejection();
        }
        spec["members"] = self.to_json(self.members(backend));
        if let Some(monitor) = backend.service.metadata.annotations.get(MONITOR) {
            let mut checked = spec.clone();
            checked["monitors"] = json!([monitor]);
            match self.put(List::Pools, id, &part, checked) {
                Ok(name) => return Ok(name),
                Err(why) => {
                    self.warn(
                        id,
                        Fault("UnsupportedValue", format!("{MONITOR} is ignored: {why}")),
                    );
                }
            }
        }
        self.put(List::Pools, id, &part, spec).map_err(|why| Fault("UnsupportedValue", why))
    }

    /// Whether a pool can take new connections. That of a mesh service is not in the output, and is assumed to.
    pub(crate) fn has_members(&self, pool: &str) -> bool {
        let pool = self.out.resources.get(&(List::Pools, pool.to_owned()));
        pool.is_none_or(|it| items(&it.spec["members"]).any(|member| member["weight"] != 0))
    }

    /// Layer 4 has no splits, so one pool has the members of all backends, with weights that give each its share.
    pub(crate) fn merged_pool(
        &mut self,
        source: &Id,
        backends: &[(Backend<'_>, u32)],
    ) -> Result<String, Fault> {
        let backends: Vec<_> =
            backends.iter().filter(|it| it.0.mesh.is_none() || it.1 > 0).collect();
        if let Some((backend, _)) = backends.iter().find(|it| it.0.mesh.is_some()) {
            if backends.iter().filter(|it| it.1 > 0).count() > 1 {
                let why = "at layer 4, a mesh service must be the route's only backend";
                return Err(Fault("UnsupportedValue", why.into()));
            }
            return self.pool(*backend, "", Value::Null);
        }
        let mut shares = BTreeMap::<SocketAddr, (f64, &str)>::new();
        for (backend, share) in backends {
            let members = self.members(*backend);
            let total = f64::from(members.values().map(|it| it.0).sum::<u32>().max(1));
            for (address, (weight, name)) in members {
                shares.entry(address).or_insert((0.0, name)).0 +=
                    f64::from(*share) * f64::from(weight) / total;
            }
        }
        let largest = shares.values().map(|it| it.0).fold(f64::MIN_POSITIVE, f64::max);
        let members = shares.into_iter().map(|(address, (share, name))| {
            (address, ((share / largest * f64::from(WEIGHT_MAX)).ceil() as u32, name))
        });
        self.put(
            List::Pools,
            source,
            "",
            json!({"members": self.to_json(members.collect()), "outlier_ejection": ejection()}),
        )
        .map_err(|why| Fault("UnsupportedValue", why))
    }

    fn members(&self, Backend { service, port, .. }: Backend<'_>) -> Members<'a> {
        let key = self
            .cluster
            .services
            .get(&service.id)
            .map(|it| (&it.id.namespace[..], &it.id.name[..]));
        let slices = key.and_then(|it| self.slices.get(&it)).map_or(&[][..], Vec::as_slice);
        // A dual-stack pod is in a slice of each family.
        let family = service.spec.ip_families.iter().find(|name| {
            slices.iter().any(|it| it.address_type == **name && !it.endpoints.is_empty())
        });
        let mut endpoints = Vec::new();
        for slice in
            slices.iter().copied().filter(|it| family.is_none_or(|name| it.address_type == *name))
        {
            let Some(target) = slice.ports.iter().find(|it| it.name == port.name && it.port != 0)
            else {
                continue;
            };
            let listed =
                slice.endpoints.iter().filter(|it| is_ready(it) || it.conditions.terminating);
            endpoints.extend(listed.filter_map(|it| {
                Some((SocketAddr::new(it.addresses.first()?.parse().ok()?, target.port), it))
            }));
        }
        let has_ready = endpoints.iter().any(|it| is_ready(it.1));
        let weight = |it: &Endpoint| {
            u32::from(is_ready(it) || (!has_ready && it.conditions.serving != Some(false)))
        };
        // While a pod moves between slices it is in both, and the ready entry counts.
        endpoints.sort_by_key(|it| weight(it.1));
        let Some(node_port) = port.node_port.filter(|_| self.settings.uses_node_ports) else {
            return endpoints
                .into_iter()
                .map(|(address, it)| (address, (weight(it), &it.target_ref.name[..])))
                .collect();
        };
        let member = |node: &'a Object<Empty>| {
            let weight = match service.spec.external_traffic_policy.as_str() {
                "Local" => endpoints
                    .iter()
                    .filter(|it| it.1.node_name == node.id.name)
                    .map(|it| weight(it.1))
                    .reduce(|a, b| a + b)?,
                _ => endpoints.last().map(|it| weight(it.1))?,
            };
            Some((
                SocketAddr::new(node_address(node, family)?, node_port),
                (weight, &node.id.name[..]),
            ))
        };
        self.cluster.nodes.values().filter_map(member).collect()
    }

    fn to_json(&self, members: Members<'_>) -> Value {
        // A StatefulSet's new pod has the name of the one that is still terminating.
        let mut counts = HashMap::<&str, usize>::new();
        members.values().filter(|it| it.0 > 0).for_each(|it| *counts.entry(it.1).or_default() += 1);
        let mut taken = HashSet::new();
        let members = members.into_iter().map(|(at, (weight, name))| {
            let is_current = weight > 0 || !counts.contains_key(name);
            let is_named = is_current && is_member_name(name) && !self.memory.unnamed_members.contains(&at);
            let name = (is_named && taken.insert(name)).then_some(name);
            json!({"name": name, "address": at.ip(), "port": at.port(), "weight": weight.min(WEIGHT_MAX)})
        });
        members.collect()
    }
}

/// Kubernetes takes about a minute to remove the pods of a failed node.
fn ejection() -> Value {
    json!({"base_ejection_ms": 5_000, "max_ejection_ms": 30_000, "max_ejected_percent": 50, "success_rate_deviations_percent": 0})
}

fn is_ready(endpoint: &Endpoint) -> bool {
    endpoint.conditions.ready != Some(false)
}

/// The address of a node that takes load balancer traffic.
fn node_address(node: &Object<Empty>, family: Option<&String>) -> Option<IpAddr> {
    items(&node.status["conditions"]).find(|it| it["type"] == "Ready" && it["status"] == "True")?;
    let is_excluded = node
        .metadata
        .labels
        .contains_key("node.kubernetes.io/exclude-from-external-load-balancers");
    let internal =
        items(&node.status["addresses"]).filter(|it| !is_excluded && it["type"] == "InternalIP");
    internal
        .filter_map(|it| it["address"].as_str()?.parse().ok())
        .find(|it| family.is_none_or(|name| name == addresses::family(it)))
}

fn is_member_name(name: &str) -> bool {
    let mut errors = ballast_model::FieldErrors::default();
    ballast_model::validate::name(&mut errors, "name", name);
    errors.is_empty()
}
