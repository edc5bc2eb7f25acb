//! What a traffic node fetches from outside and keeps fresh: keys of JWT providers, answers of OCSP.
//!
//! Invariant: each node fetches for itself, on the control runtime. What was good is used until something newer is
//! there.

pub mod jwks;
pub mod ocsp;
