//! What sidecars are sent for one snapshot. It is encoded once per service, however many sidecars that has.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use ballast_clock::since_epoch;
use ballast_mesh::Authorities;
use ballast_mesh::protocol::{self, FromNode};
use ballast_model::mesh::{MeshCas, SidecarConfig, Workload};
use ballast_model::{AdminState, Config, MemberSpec, MeshProtocol, Resource, Sealed, Snapshot};
use ballast_raft_store::{ClusterKey, Store};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// Keeps the feed of the latest snapshot.
#[derive(Default)]
pub(super) struct Feeds(Mutex<Option<Arc<Feed>>>);

pub(super) struct Feed {
    pub(super) snapshot: Arc<Snapshot>,
    /// The encoded [`FromNode::Revoked`].
    pub(super) revoked: Arc<[u8]>,
    resolved: Config,
    cas: Option<MeshCas>,
    by_service: Mutex<HashMap<String, Option<Arc<[u8]>>>>,
}

impl Feeds {
    pub(super) fn latest(&self, store: &Store) -> Arc<Feed> {
        let mut latest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let snapshot = store.snapshot();
        latest.take_if(|feed| !Arc::ptr_eq(&feed.snapshot, &snapshot));
        Arc::clone(latest.get_or_insert_with(|| {
            let revoked = FromNode::Revoked(snapshot.state.mesh.revoked().cloned().collect());
            let rotated = snapshot.state.config.mesh().filter(|it| it.spec.ca_generation > 0);
            let open = |sealed: &Sealed| store.keys().open(sealed).ok();
            Arc::new(Feed {
                cas: rotated.and_then(|it| Authorities::of(&it.spec, open).ok()?.published()),
                revoked: protocol::encode(&revoked).into(),
                resolved: snapshot.state.config_with_workloads(),
                snapshot,
                by_service: Mutex::default(),
            })
        }))
    }
}

impl Feed {
    /// The encoded [`FromNode::Configuration`] of `service`.
    pub(super) fn configuration(&self, service: &str, keys: &ClusterKey) -> Option<Arc<[u8]>> {
        let mut by_service = self.by_service.lock().unwrap_or_else(PoisonError::into_inner);
        let encode = || {
            let mut config =
                SidecarConfig::of(service, &self.snapshot.state.config, &self.resolved)?;
            config.cas.clone_from(&self.cas);
            config.confirmed = self.snapshot.state.confirmed_for(&config, since_epoch().as_secs());
            decrypt_passwords(&mut config.resources, keys);
            Some(protocol::encode(&FromNode::Configuration(Box::new(config))).into())
        };
        by_service.entry(service.to_owned()).or_insert_with(encode).clone()
    }

    /// The workload's pools in which no other workload takes calls. A TCP service's standby does not count, because it is
    /// often read-only, and connections would stay there.
    pub(super) fn last_in(&self, workload: &Workload) -> BTreeSet<String> {
        let is_own = |it: &MemberSpec| it.name.as_ref() == Some(&workload.name);
        let pools = workload.memberships(&self.resolved).filter_map(|membership| {
            let is_tcp = self.resolved.mesh_services.get(membership.service)?.spec.protocol
                == MeshProtocol::Tcp;
            let members = &self.resolved.pools.get(membership.pool)?.spec.members;
            let enabled = || members.iter().filter(|it| it.admin_state == AdminState::Enabled);
            let priority = enabled().find(|it| is_own(it)).map_or(0, |it| it.priority);
            enabled()
                .all(|it| is_own(it) || is_tcp && it.priority < priority)
                .then(|| membership.pool.clone())
        });
        pools.collect()
    }
}

/// A sidecar has no cluster key, so the passwords of its own monitors reach it only base64-encoded.
fn decrypt_passwords(config: &mut Config, keys: &ClusterKey) {
    for monitor in config.monitors.clone().iter() {
        let Some(sealed) = &monitor.spec.password_sealed else { continue };
        let ciphertext = STANDARD.encode(keys.open(sealed).unwrap_or_default());
        let mut monitor = Resource::clone(monitor);
        monitor.spec.password_sealed = Some(Sealed { key_id: 0, nonce: String::new(), ciphertext });
        config.monitors = config.monitors.clone().with(Arc::new(monitor));
    }
}
