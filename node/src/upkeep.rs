//! Background tasks that maintain the cluster, and those that act on commands run on this machine.

pub(crate) mod alone;
pub(crate) mod backups;
pub(crate) mod exposed_keys;
pub(crate) mod leaving;
pub(crate) mod tickets;
