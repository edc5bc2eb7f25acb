//! Global load balancing: an authoritative DNS responder that sends each client to the best healthy site.
//!
//! ```text
//! configuration ─► catalog ◄─ health ◄─ plane ◄─┬─ pools: this node's probes of the sites
//!                     │                         └─ link: the reports of every site's nodes, over mTLS
//! listen ─► respond ─►┴─► select
//! ```
//! [`Catalog`], its responses and the selection are pure: they take the time and random numbers as arguments.
//!
//! Invariant: every node decides alone, from what it sees. Sites share no Raft log, so a partition stops none of them, and
//! a configured name never gets NXDOMAIN.

#![forbid(unsafe_code)]

mod catalog;
mod challenges;
mod digest;
mod health;
mod link;
mod listen;
mod plane;
mod rate_limit;
mod records;
mod respond;
mod rtt;
mod select;
mod subnet;
#[cfg(test)]
mod testing;

pub use catalog::Catalog;
pub use link::{Credentials, LocalNode};
pub use plane::{Gslb, GslbOptions, GslbView};
pub use respond::Query;
