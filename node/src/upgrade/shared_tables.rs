//! Hands the shared tables of scripts to the new process.
//!
//! Invariant: a failure loses the tables, but does not fail the upgrade.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use anyhow::Result;
use ballast_upgrade::channel::{pack, unpack};
use ballastd_traffic::Traffic;
use tokio::task::spawn_blocking;

/// What the old process has sent of each table.
#[derive(Default)]
pub(super) struct Sender(BTreeMap<String, u64>);

impl Sender {
    /// Packs what was not packed before. Returns `None` if there is nothing.
    pub(super) async fn pack(&mut self, traffic: Option<&Traffic>) -> Option<OwnedFd> {
        let (scripts, mut positions) = (Arc::clone(&traffic?.filters.scripts), self.0.clone());
        let packing = spawn_blocking(move || {
            let changes = scripts.export(&mut positions);
            anyhow::Ok(((!changes.is_empty()).then(|| pack(&changes)).transpose()?, positions))
        });
        let parcel;
        (parcel, self.0) = warn_on_failure(packing.await)?;
        parcel
    }
}

/// Merges what a [`Sender`] has packed.
pub(super) async fn receive(traffic: &Traffic, parcel: Option<OwnedFd>) {
    let Some(parcel) = parcel else { return };
    let scripts = Arc::clone(&traffic.filters.scripts);
    let importing = spawn_blocking(move || {
        scripts.import(unpack(parcel)?);
        Ok(())
    });
    warn_on_failure(importing.await);
}

fn warn_on_failure<T>(result: Result<Result<T>, tokio::task::JoinError>) -> Option<T> {
    let result = result.unwrap_or_else(|error| Err(error.into()));
    result.inspect_err(|error| tracing::warn!("cannot hand over shared tables: {error:#}")).ok()
}
