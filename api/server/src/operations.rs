//! The endpoints that act on the cluster: failover, membership and cache purges.

pub(crate) mod alone;
pub(crate) mod cluster;
pub(crate) mod ha;
pub(crate) mod incident;
pub(crate) mod nodes;
