//! Root works as whoever owns the node's state.
//!
//! A package gives the state to an account of its own, which the service runs as. What root writes beside it, by a
//! command or by running the node by hand, would be closed to the service.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, Result};
use rustix::process::{DumpableBehavior, geteuid, set_dumpable_behavior};
use rustix::thread::{
    CapabilitySet, CapabilitySets, Gid, Uid, capabilities, configure_capability_in_ambient_set,
    set_capabilities, set_keep_capabilities, set_thread_gid, set_thread_groups, set_thread_uid,
};

/// What a node may do beside what every process may; `packaging/systemd/ballast.service` has the same list.
const RIGHTS: [CapabilitySet; 7] = [
    CapabilitySet::NET_ADMIN,
    CapabilitySet::NET_RAW,
    CapabilitySet::BPF,
    CapabilitySet::PERFMON,
    CapabilitySet::NET_BIND_SERVICE,
    CapabilitySet::SYS_NICE,
    CapabilitySet::IPC_LOCK,
];

/// Goes on as the owner of `state_dir`, with the rights of a node, where root has started this process and another
/// account owns that directory. To be called while there is one thread.
pub(crate) fn adopt_owner(state_dir: &Path) -> Result<()> {
    let Ok(found) = fs::metadata(state_dir) else { return Ok(()) };
    if !geteuid().is_root() || found.uid() == 0 {
        return Ok(());
    }
    become_account(found.uid(), found.gid())
        .with_context(|| format!("cannot switch to the user that owns {}", state_dir.display()))
}

fn become_account(user: u32, group: u32) -> rustix::io::Result<()> {
    let (user, group) = (Uid::from_raw(user), Gid::from_raw(group));
    set_keep_capabilities(true)?;
    set_thread_groups(&[group])?;
    set_thread_gid(group)?;
    set_thread_uid(user)?;
    // In a container root may lack some.
    let held = capabilities(None)?.permitted;
    let rights = RIGHTS.iter().filter(|right| held.contains(**right));
    let set = rights.clone().fold(CapabilitySet::empty(), |all, right| all | *right);
    set_capabilities(None, CapabilitySets { effective: set, permitted: set, inheritable: set })?;
    // The program that takes over at an upgrade has them too.
    for right in rights {
        configure_capability_in_ambient_set(*right, true)?;
    }
    // As in a process that was started by that account: it may look at itself.
    set_dumpable_behavior(DumpableBehavior::Dumpable)
}
