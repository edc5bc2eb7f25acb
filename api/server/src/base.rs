//! What every other layer uses: errors, limits, and the interface to the node.

pub mod blocking;
pub mod constants;
pub mod controlled;
pub mod crypto;
pub mod failure;
pub mod node;
pub(crate) mod rule_hits;
pub mod schema;
pub(crate) mod tasks;
pub mod token_uses;
