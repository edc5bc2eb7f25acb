//! Helpers for the tests of any crate. They panic instead of returning errors.
//!
//! Invariant: the only product crate that this one depends on is the model. Helpers that run Ballast's programs belong
//! in `tests/support`.

#![forbid(unsafe_code)]

pub mod application_servers;
pub mod certificates;
pub mod namespace;
pub mod wait;
