//! Turns the registry into pool members, and selects the part of the configuration that a sidecar needs.
//!
//! Invariant: a sidecar receives nothing about services that it does not call, and no secret but its own monitors'.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::restored::Confirmed;
use crate::base::resource::{Labels, Resource};
use crate::config::{Config, Table};
use crate::log::mesh::{Workload, WorkloadState};
use crate::spec::mesh_service::MeshServiceSpec;
use crate::spec::pool::http2::MemberProtocol;
use crate::spec::pool::member_down::OnMemberDown;
use crate::spec::pool::{AdminState, MemberSpec, PoolSpec};
use crate::state::State;

/// What the sidecars of one service receive.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SidecarConfig {
    /// The service.
    pub service: MeshServiceSpec,
    /// Its pools, in order.
    pub pools: Vec<ApplicationPool>,
    /// The services that it calls, with their pools and policies; and the monitors of its own pools.
    pub resources: Config,
    /// The services that are further ports of this one, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ports: BTreeMap<String, PortConfig>,
    /// The mesh's CAs. None if the CA has never been rotated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cas: Option<MeshCas>,
    /// After a restore, the workloads whose membership the cluster knows. The sidecar keeps what it knows of the others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmed: Option<Confirmed>,
}

/// A service that is a further port of a sidecar's own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PortConfig {
    /// The service.
    pub service: MeshServiceSpec,
    /// Its pools, in order.
    pub pools: Vec<ApplicationPool>,
}

/// The CAs of a mesh, by their SHA-256 fingerprints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeshCas {
    /// The mesh's `ca_generation`.
    pub generation: u32,
    /// The one that issues certificates.
    pub issuing: String,
    /// Those whose certificates are accepted, oldest first.
    pub trusted: Vec<String>,
}

impl MeshCas {
    /// Whether a certificate from this CA needs no replacement. After the restore of a backup from the first step of a
    /// rotation, sidecars have one from the new CA before that CA issues any.
    pub fn is_current(&self, fingerprint: &str) -> bool {
        self.issuing == fingerprint || self.trusted.last().is_some_and(|it| it == fingerprint)
    }
}

/// How a sidecar in a pool reaches and checks its application.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ApplicationPool {
    /// The pool's name.
    pub name: String,
    /// The pool's `protocol`.
    pub protocol: MemberProtocol,
    /// The pool's `monitors`.
    pub monitors: Vec<String>,
    /// The pool's `idle_connection_timeout_ms`.
    pub idle_connection_timeout_ms: u64,
}

/// A pool that a workload has registered for.
#[derive(Clone, Copy, Debug)]
pub struct Membership<'a> {
    /// The workload's own service, or a port of it.
    pub service: &'a String,
    /// The pool.
    pub pool: &'a String,
    /// The mTLS port for that pool.
    pub address: Option<SocketAddr>,
}

impl Workload {
    /// The pools whose calls it takes while it is healthy.
    pub fn memberships<'a>(&'a self, config: &'a Config) -> impl Iterator<Item = Membership<'a>> {
        self.registered_pools(config)
            .filter(|it| !self.registration.failing_pools.contains(it.pool))
    }

    /// The pools that it has registered for: that of its service, and one for each further port.
    pub fn registered_pools<'a>(
        &'a self,
        config: &'a Config,
    ) -> impl Iterator<Item = Membership<'a>> {
        let (service, address) = (&self.service, self.registration.address);
        let own =
            self.registration.pool.iter().map(move |pool| Membership { service, pool, address });
        let ports = self.registration.ports.iter().filter(|it| config.is_port_of(it.0, service));
        own.chain(ports.map(move |(service, served)| Membership {
            service,
            pool: &served.pool,
            address: address.map(|it| SocketAddr::new(it.ip(), served.port)),
        }))
    }
}

impl State {
    /// The configuration in which the pools of mesh services have their workloads as members. It is never stored.
    pub fn config_with_workloads(&self) -> Config {
        let (mut by_pool, mut orphans) =
            (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
        for workload in self.mesh.workloads.values() {
            for Membership { service, pool, address } in workload.registered_pools(&self.config) {
                let pools = self.config.mesh_services.get(service).map(|it| &it.spec.pools);
                if pools.is_some_and(|it| !it.contains(pool))
                    && self.config.mesh_service_of(pool).is_none()
                    && !workload.registration.failing_pools.contains(pool)
                {
                    orphans.entry(service).or_default().extend(address.map(|it| (&**workload, it)));
                }
                by_pool
                    .entry((service, pool))
                    .or_default()
                    .extend(address.map(|it| (&**workload, it)));
            }
        }
        let mut config = self.config.clone();
        for service in self.config.mesh_services.iter() {
            for pool in service.spec.pools.iter().filter_map(|name| self.config.pools.get(name)) {
                let mut workloads =
                    by_pool.remove(&(&service.name, &pool.name)).unwrap_or_default();
                // After the first pool was renamed, its workloads must not wait until their sidecars have joined it.
                let serves = |it: &Workload| {
                    it.state() == WorkloadState::Healthy
                        && !it.registration.failing_pools.contains(&pool.name)
                };
                let is_empty = !workloads.iter().any(|it| serves(it.0));
                let moves = |it: &Workload| {
                    is_empty || it.registration.follows_first_pool || it.service != service.name
                };
                let renamed = orphans.remove(&service.name).into_iter().flatten();
                workloads.extend(renamed.filter(|it| moves(it.0)));
                let members = members(workloads, pool);
                let has_standby = members.iter().any(|it| it.priority > 0);
                let spec = PoolSpec {
                    members,
                    priority_min_members: pool
                        .spec
                        .priority_min_members
                        .or(has_standby.then_some(1)),
                    // Each sidecar checks its own application, so callers only watch their own requests.
                    monitors: Vec::new(),
                    outlier_ejection: Some(pool.spec.outlier_ejection.clone().unwrap_or_default()),
                    ..pool.spec.clone()
                };
                config.pools =
                    config.pools.with(Arc::new(Resource { spec, ..Resource::clone(pool) }));
            }
        }
        config
    }
}

impl SidecarConfig {
    /// The configuration of the service `name`. `resolved` is [`State::config_with_workloads`] of `declared`.
    pub fn of(name: &str, declared: &Config, resolved: &Config) -> Option<Self> {
        let service =
            MeshServiceSpec { kubernetes: None, ..declared.mesh_services.get(name)?.spec.clone() };
        let mut resources = Config::default();
        let pools = application_pools(&service, declared, &mut resources);
        let ports =
            declared.mesh_services.iter().filter(|it| it.spec.port_of.as_deref() == Some(name));
        let ports = ports.map(|port| {
            let pools = application_pools(&port.spec, declared, &mut resources);
            (port.name.clone(), PortConfig { service: port.spec.clone(), pools })
        });
        let ports = ports.collect();
        for callee in
            service.calls.iter().filter_map(|call| declared.mesh_services.get(&call.service))
        {
            // Any service can list any other in `calls`. One that is not allowed needs only enough to be denied.
            let is_admitted = callee.spec.admits(name);
            let spec = MeshServiceSpec {
                protocol: callee.spec.protocol,
                pools: callee.spec.pools.clone(),
                policies: if is_admitted { callee.spec.policies.clone() } else { Vec::new() },
                port_of: callee.spec.port_of.clone(),
                ..MeshServiceSpec::default()
            };
            copy(&mut resources.pools, &resolved.pools, &spec.pools);
            copy(&mut resources.policies, &declared.policies, &spec.policies);
            resources.mesh_services = resources.mesh_services.with(bare(callee, spec));
        }
        Some(Self { service, pools, resources, ports, cas: None, confirmed: None })
    }
}

/// The pools of `service`. Adds their monitors to `resources`.
fn application_pools(
    service: &MeshServiceSpec,
    declared: &Config,
    resources: &mut Config,
) -> Vec<ApplicationPool> {
    let pools = service.pools.iter().filter_map(|name| declared.pools.get(name)).map(|pool| {
        let PoolSpec { protocol, monitors, idle_connection_timeout_ms, .. } = pool.spec.clone();
        copy(&mut resources.monitors, &declared.monitors, &monitors);
        ApplicationPool { name: pool.name.clone(), protocol, monitors, idle_connection_timeout_ms }
    });
    pools.collect()
}

/// A workload that is cut off stays as a member that is forced offline, which closes the connections to it. With `reset`,
/// so does one that fails its health checks.
fn members(
    mut workloads: Vec<(&Workload, SocketAddr)>,
    pool: &Resource<PoolSpec>,
) -> Vec<MemberSpec> {
    let state = |it: &Workload| match it.state() {
        WorkloadState::Healthy if it.registration.failing_pools.contains(&pool.name) => {
            WorkloadState::Unhealthy
        }
        state => state,
    };
    let resets = pool.spec.on_member_down == OnMemberDown::Reset;
    let is_closed =
        |it: &Workload| it.is_cut_off() || resets && state(it) == WorkloadState::Unhealthy;
    // The connections to an address that a running sidecar has taken over are its own, even while it is not a member.
    let running =
        workloads.iter().filter(|(it, _)| it.state().is_running() && !it.registration.is_restored);
    let taken: BTreeSet<_> = running.map(|(_, address)| *address).collect();
    workloads.retain(|(it, address)| !(it.is_cut_off() && taken.contains(address)));
    workloads.retain(|(it, _)| state(it) == WorkloadState::Healthy || is_closed(it));
    // An address belongs to the workload that became healthy there last.
    workloads.sort_by_key(|(it, _)| (is_closed(it), u64::MAX - it.since_ms));
    let mut addresses = BTreeSet::new();
    workloads.retain(|(_, address)| addresses.insert(*address));
    let has_standby = workloads.iter().any(|(it, _)| it.registration.standby);
    let members = workloads.into_iter().map(|(workload, address)| {
        let admin_state = match workload.is_out_of_service() {
            _ if is_closed(workload) => AdminState::ForcedOffline,
            true => AdminState::Disabled,
            false => AdminState::Enabled,
        };
        MemberSpec {
            name: Some(workload.name.clone()),
            admin_state,
            priority: u32::from(has_standby && !workload.registration.standby),
            ..MemberSpec::new(address)
        }
    });
    let mut members: Vec<_> = members.take(crate::base::limits::POOL_MEMBER_MAX_COUNT).collect();
    members.sort_by(|a, b| a.name.cmp(&b.name));
    members
}

fn copy<S: Clone>(to: &mut Table<S>, from: &Table<S>, names: &[String]) {
    for resource in names.iter().filter_map(|name| from.get(name)) {
        *to = std::mem::take(to).with(bare(resource, resource.spec.clone()));
    }
}

/// `resource` with `spec`, and without its labels and description.
fn bare<S>(resource: &Resource<S>, spec: S) -> Arc<Resource<S>> {
    Arc::new(Resource {
        name: resource.name.clone(),
        labels: Labels::new(),
        description: String::new(),
        spec,
        uid: resource.uid.clone(),
        revision: resource.revision,
        created_at_ms: 0,
        updated_at_ms: 0,
    })
}
