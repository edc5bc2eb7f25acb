//! What enters the Raft log: commands, and the data that they carry.

pub(crate) mod acme;
pub mod check;
pub mod command;
pub(crate) mod history;
pub mod key_change;
pub(crate) mod mesh;
