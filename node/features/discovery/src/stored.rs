//! Keeps the members in the state directory, so that a node that restarts while a source is down still has them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ballast_balance::{DiscoveredMap, DiscoveredMember};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use crate::removed::Removed;

const NAME: &str = "discovered-members.json";

/// The name, address and weight of an instance.
pub(crate) type Instance = (String, SocketAddr, u16);

/// Services by their pool and key.
pub(crate) type Services = BTreeSet<(String, String)>;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Document {
    /// By pool and service.
    pools: BTreeMap<String, BTreeMap<String, Vec<Instance>>>,
    /// The members that have left and still have sessions, each with its pool and service.
    leaving: Vec<(String, String, Instance)>,
    /// The services of sources that have local addresses.
    local: Services,
    removed: Removed,
}

pub(crate) fn instance(member: &DiscoveredMember) -> Instance {
    (member.instance.clone(), member.address, member.weight)
}

pub(crate) fn member((instance, address, weight): Instance) -> DiscoveredMember {
    DiscoveredMember { instance, address, weight, is_leaving: false, is_failing: false }
}

/// A file that cannot be read counts as empty. `is_successor` says whether the process that wrote it is still running.
pub(crate) fn load(state_dir: &Path, is_successor: bool) -> (DiscoveredMap, Removed) {
    let bytes = std::fs::read(state_dir.join(NAME)).unwrap_or_default();
    let mut document: Document = serde_json::from_slice(&bytes).unwrap_or_default();
    // While no process was watching, another container may have taken a member's address.
    for (pool, key) in document.local.iter().filter(|_| !is_successor) {
        document.pools.get_mut(pool).and_then(|it| it.remove(key));
    }
    let leaving = document.leaving;
    let pools = document.pools.into_iter().map(|(pool, services)| {
        let services = services.into_iter().map(|(key, all)| {
            let leaving = leaving.iter().filter(|it| is_successor && it.0 == pool && it.1 == key);
            let leaving =
                leaving.map(|it| DiscoveredMember { is_leaving: true, ..member(it.2.clone()) });
            let members = all.into_iter().map(member).chain(leaving).collect();
            (key, members)
        });
        let services = Arc::new(services.collect());
        (pool, services)
    });
    (Arc::new(pools.collect()), document.removed)
}

/// Writes the members whenever they change. `rest` returns the services of sources that have local addresses, and the removed ones.
pub(crate) async fn keep(
    state_dir: PathBuf,
    mut members: watch::Receiver<DiscoveredMap>,
    rest: impl Fn() -> (Services, Removed),
) {
    while members.changed().await.is_ok() {
        let (pools, state_dir) = (Arc::clone(&members.borrow_and_update()), state_dir.clone());
        let (local, removed) = rest();
        let document = Document { local, removed, ..Document::default() };
        let written = spawn_blocking(move || write(&state_dir, document, &pools)).await;
        if let Err(error) = written.unwrap_or_else(|error| Err(io::Error::other(error))) {
            tracing::warn!(%error, "cannot store the discovered members");
        }
    }
}

fn write(state_dir: &Path, mut document: Document, pools: &DiscoveredMap) -> io::Result<()> {
    for (pool, services) in pools.iter() {
        for (key, members) in services.iter() {
            let present = members.iter().filter(|it| !it.is_leaving).map(instance);
            document.pools.entry(pool.clone()).or_default().insert(key.clone(), present.collect());
            let leaving = members.iter().filter(|it| it.is_leaving && !it.is_failing);
            document.leaving.extend(leaving.map(|it| (pool.clone(), key.clone(), instance(it))));
        }
    }
    let mut file = tempfile::NamedTempFile::new_in(state_dir)?;
    file.write_all(&serde_json::to_vec(&document)?)?;
    file.as_file().sync_data()?;
    file.persist(state_dir.join(NAME))?;
    Ok(())
}
