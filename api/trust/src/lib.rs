//! Certificate verification for every TLS connection of the node and its clients.
//!
//! webpki treats any trust anchor as a CA, whatever its certificate says. This crate decides which certificates become
//! trust anchors, and holds the only custom rustls verifiers.
//!
//! Invariant: a trusted certificate that is not a CA matches only itself.

#![forbid(unsafe_code)]

mod client;
mod crl;
mod legacy;
mod pinned_ca;
mod server;
mod store;

pub use crl::{CrlMismatch, current_crls};
pub use pinned_ca::pinned_ca_client_verifier;
pub use server::{ServerChain, accept_any_server, client_builder, fingerprint, server_verifier};
pub use store::{TrustError, TrustStore};

#[cfg(test)]
mod tests;
