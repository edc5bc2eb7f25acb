//! Turns the registry into pool members, and selects the part of the configuration that a sidecar needs.
//!
//! Invariant: a sidecar receives nothing about services that it does not call, and no secret but its own monitors'.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::resource::{Labels, Resource};
use crate::config::{Config, Table};
use crate::log::mesh::{Workload, WorkloadState};
use crate::spec::mesh_service::MeshServiceSpec;
use crate::spec::pool::http2::MemberProtocol;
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

impl State {
    /// The configuration in which the pools of mesh services have their workloads as members. It is never stored.
    pub fn config_with_workloads(&self) -> Config {
        let mut by_pool = BTreeMap::<_, Vec<&Workload>>::new();
        for workload in self.mesh.workloads.values() {
            if let Some(pool) = &workload.registration.pool {
                by_pool.entry((&workload.service, pool)).or_default().push(workload);
            }
        }
        let mut config = self.config.clone();
        for service in self.config.mesh_services.iter() {
            for pool in service.spec.pools.iter().filter_map(|name| self.config.pools.get(name)) {
                let spec = PoolSpec {
                    members: members(
                        by_pool.remove(&(&service.name, &pool.name)).unwrap_or_default(),
                    ),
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
        let mut pools = Vec::new();
        for pool in service.pools.iter().filter_map(|name| declared.pools.get(name)) {
            let PoolSpec { protocol, monitors, idle_connection_timeout_ms, .. } = pool.spec.clone();
            copy(&mut resources.monitors, &declared.monitors, &monitors);
            pools.push(ApplicationPool {
                name: pool.name.clone(),
                protocol,
                monitors,
                idle_connection_timeout_ms,
            });
        }
        for callee in
            service.calls.iter().filter_map(|call| declared.mesh_services.get(&call.service))
        {
            // Any service can list any other in `calls`. One that is not allowed needs only enough to be denied.
            let is_admitted = callee.spec.admits(name);
            let spec = MeshServiceSpec {
                protocol: callee.spec.protocol,
                pools: callee.spec.pools.clone(),
                policies: if is_admitted { callee.spec.policies.clone() } else { Vec::new() },
                ..MeshServiceSpec::default()
            };
            copy(&mut resources.pools, &resolved.pools, &spec.pools);
            copy(&mut resources.policies, &declared.policies, &spec.policies);
            resources.mesh_services = resources.mesh_services.with(bare(callee, spec));
        }
        Some(Self { service, pools, resources })
    }
}

/// A workload that is cut off stays as a member that is forced offline, which closes the connections to it.
fn members(mut workloads: Vec<&Workload>) -> Vec<MemberSpec> {
    workloads.retain(|it| it.state() == WorkloadState::Healthy || it.is_cut_off());
    // An address belongs to the workload that became healthy there last.
    workloads.sort_by_key(|it| (it.is_cut_off(), u64::MAX - it.since_ms));
    let mut addresses = BTreeSet::new();
    let members = workloads.into_iter().filter_map(|workload| {
        let address = workload.registration.address.filter(|it| addresses.insert(*it))?;
        let admin_state = match workload.drained {
            _ if workload.is_cut_off() => AdminState::ForcedOffline,
            true => AdminState::Disabled,
            false => AdminState::Enabled,
        };
        Some(MemberSpec {
            name: Some(workload.name.clone()),
            admin_state,
            ..MemberSpec::new(address)
        })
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
