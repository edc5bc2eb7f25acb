//! BGP and global DNS.

pub mod bgp;
pub mod gslb;
