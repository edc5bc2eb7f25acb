//! The path of every write: prepare, check, warn, propose and wait.

pub(crate) mod capacity;
pub(crate) mod contention;
pub(crate) mod outlook;
pub mod prepare;
pub(crate) mod released;
pub mod warnings;
pub mod write;
