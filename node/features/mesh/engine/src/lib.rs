//! The parts of the service mesh that nodes and sidecars share.
//!
//! ```text
//!  node: Authority ── certificates ──┐ protocol           caller's sidecar ── mTLS ──► called sidecar
//!        TrafficWindow ◄── reports ──┴── sidecar          Credentials                  Credentials, Gate
//! ```
//!
//! Invariant: a peer's identity comes only from a certificate that one of the mesh's CAs has signed. Nothing here opens a socket.

#![forbid(unsafe_code)]

mod authority;
mod credentials;
mod gate;
mod identity;
mod import;
pub mod metrics;
pub mod protocol;
mod rotation;
pub mod rules;
pub mod server_name;
mod token;
mod traffic;

pub use authority::{Authority, CertificateError, KeyRequest};
pub use credentials::Credentials;
pub use gate::{Caller, Gate};
pub use identity::{Identity, WorkloadId};
pub use rotation::Authorities;
pub use token::Token;
pub use traffic::{Counts, Denial, EdgeReport, TrafficReport, TrafficWindow, WINDOW_S};

/// The request header in which an application receives its caller's SPIFFE ID, in lowercase.
pub const IDENTITY_HEADER: &str = "x-mesh-identity";
/// The request header that tells an application which site has called it.
pub const SITE_HEADER: &str = "x-mesh-site";

#[cfg(test)]
mod tests;
