//! The other nodes as this one last knew them, kept beside the identity for when the store can't tell: before a new node has
//! caught up, after damage, and after the node was dropped.
//!
//! Invariant: the list is only a hint. Whoever is at a listed address must still present the cluster's certificate.

use std::path::Path;

use ballast_model::State;
use serde::{Deserialize, Serialize};

use super::files::IdentityFiles;
use super::{Identity, IdentityError};
use crate::storage::quarantine;

const PEERS: &str = "peers.json";
/// Exists once the node has heard that the cluster continued alone without it.
const DROPPED: &str = "dropped.json";
/// Exists once the node has heard that it was removed from the cluster or replaced.
const REMOVED: &str = "removed.json";

/// Another node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownPeer {
    pub(crate) node_id: u64,
    pub(crate) name: String,
    pub(crate) address: String,
}

/// The cluster addresses of the nodes that the node in `state_dir` last knew, also after its store was set aside.
pub fn peer_addresses(state_dir: &Path) -> Vec<String> {
    let peers = read(state_dir).or_else(|| read(&quarantine::newest(state_dir)?));
    peers.into_iter().flatten().map(|peer| peer.address).collect()
}

/// How the node whose store was set aside in `quarantine` gets back.
pub(crate) fn advice_after_damage(quarantine: &Path) -> String {
    const SALVAGE: &str = "run `ballastd recover --sole-survivor` to continue with the readable \
         data, which may lack the latest changes, or run `ballastd init` and restore a backup \
         with `ballastctl restore`";
    let steps = match read(quarantine).as_deref() {
        Some([]) => format!("recover this node, the only node in its cluster: {SALVAGE}"),
        Some([peer]) => format!(
            "run `ballastctl cluster continue-alone` on {}, which has no quorum without this \
             node, and `ballastd rejoin` on this machine",
            peer.name
        ),
        Some(_) => "run `ballastd rejoin` while a majority of the nodes is up".to_owned(),
        None => format!(
            "run `ballastd rejoin --peer HOST:7400` (in a two-node cluster, first run \
             `ballastctl cluster continue-alone` on the other node). If there is no other node, \
             {SALVAGE}"
        ),
    };
    format!("Check the disk; then {steps}")
}

fn read(state_dir: &Path) -> Option<Vec<KnownPeer>> {
    IdentityFiles::existing(state_dir).ok()?.read_json(PEERS)
}

impl KnownPeer {
    /// The nodes of `state` other than `node_id`.
    pub(crate) fn all_but(state: &State, node_id: u64) -> Vec<Self> {
        let others = state.config.nodes.iter().filter(|node| node.spec.node_id != node_id);
        let peers = others.map(|node| Self {
            node_id: node.spec.node_id,
            name: node.name.clone(),
            address: node.spec.cluster_address.clone(),
        });
        peers.collect()
    }
}

impl Identity {
    pub(crate) fn known_peers(&self) -> Option<Vec<KnownPeer>> {
        self.0.files.read_json(PEERS)
    }

    pub(crate) fn note_peers(&self, peers: &[KnownPeer]) -> Result<(), IdentityError> {
        self.0.files.write_json(PEERS, &peers)
    }

    pub(crate) fn is_dropped(&self) -> bool {
        self.0.files.read_json(DROPPED) == Some(true)
    }

    pub(crate) fn note_dropped(&self, peers: &[KnownPeer]) -> Result<(), IdentityError> {
        self.0.files.write_json(DROPPED, &true)?;
        if self.known_peers().is_none() { self.note_peers(peers) } else { Ok(()) }
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.0.files.read_json(REMOVED) == Some(true)
    }

    pub(crate) fn note_removed(&self) -> Result<(), IdentityError> {
        self.0.files.write_json(REMOVED, &true)
    }

    /// Lets the node start again, although it was dropped or removed.
    pub(crate) fn forget_exclusion(&self) -> Result<(), IdentityError> {
        if self.is_removed() {
            self.0.files.remove(REMOVED)?;
        }
        if self.is_dropped() { self.0.files.remove(DROPPED) } else { Ok(()) }
    }
}
