//! Other people's routers, run on hosts of the lab: what Ballast must agree with.

pub mod consul;
pub mod docker;
pub mod frr;
pub mod haproxy;
pub mod keepalived;
pub mod knot;
pub mod pebble;
pub mod podman;
pub mod router;
pub mod slapd;

pub use frr::{Frr, FrrOptions};
pub use haproxy::Haproxy;
pub use keepalived::{Keepalived, KeepalivedOptions};
pub use knot::Knot;
pub use pebble::Pebble;
pub use router::{Router, Software};
pub use slapd::Slapd;
