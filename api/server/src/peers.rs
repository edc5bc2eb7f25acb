//! Calls to the other nodes, over the cluster's mTLS.

pub(crate) mod clocks;
pub(crate) mod delegate;
pub mod gather;
pub mod protocol;
pub mod reports;
pub(crate) mod wait;
