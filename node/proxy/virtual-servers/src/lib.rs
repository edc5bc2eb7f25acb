//! What is served: virtual servers, pools, policies and TLS as the data plane uses them, compiled from a snapshot.
//!
//! ```text
//!  snapshot ──► compile ──► slots ──► whoever serves: one atomic load for each request or connection
//! ```
//!
//! Invariant: nothing here opens a socket, starts a thread or needs a runtime. Who serves is in `node/proxy/workers`.

#![forbid(unsafe_code)]

pub mod challenges;
pub mod client_tls;
pub mod compile;
pub mod connection_rules;
pub mod connection_scripts;
mod filters;
pub mod member_tls;
pub mod passthrough;
pub mod policy;
pub mod pressure;
mod rate_limits;
pub mod server_names;
pub mod site;
pub mod slot;
pub mod sources;
pub mod tls;
mod via;

pub use ballast_filters::Services;
pub use ballast_geoip::Geoip;
pub use challenges::Challenges;
pub use filters::CompiledFilters;
pub use passthrough::Passthrough;
pub use policy::{PolicySet, ProviderMap, ProviderSlot};
pub use pressure::{Pressure, PressureGauge, PressureLevel};
pub use rate_limits::{RATE_LIMIT_KEY_COUNT, RateLimits};
pub use site::{Site, Sites};
pub use slot::{Admission, ClientIdentity, GroupId, PoolSlot, VirtualServer, VirtualServerSlot};
pub use tls::tickets::{RotationError, rotation, rotation_due};
pub use tls::{Certificate, CertificateMap, Unseal};
pub use via::ViaName;
