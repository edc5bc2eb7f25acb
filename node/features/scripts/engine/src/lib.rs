//! Runs users' Lua scripts in a Luau sandbox.
//!
//! ```text
//! ScriptSpec ── compile ──► Script (bytecode, shared by all threads)
//!                              │ first use on a thread
//!                              ▼
//!                           Vm (one per thread and revision) ◄── Run (one per request) ── Exchange
//! ```
//! A handler runs in a coroutine, which is suspended while it waits for a subrequest and abandoned when it exceeds a
//! limit. The API that scripts see is declared in `ballast.d.luau`.
//!
//! Invariant: a script reaches nothing but its [`Exchange`], its shared table and the rate limits. This crate opens no
//! files or sockets, so live traffic, `explain` and test runs use the same code.

#![forbid(unsafe_code)]

mod api;
mod budget;
mod exchange;
mod failure;
mod names;
mod run;
mod sample;
mod script;
mod stats;
mod store;
mod syntax;
mod vm;

pub use ballast_shared_table::{Full, Record, SharedTable};
pub use exchange::{Client, Decision, Exchange, Handler, Reply, Subrequest, Tls, Upstream};
pub use failure::{Cause, Failure};
pub use run::{Mode, Run};
pub use sample::{TestError, test};
pub use script::{CompileError, Needs, Script, check};
pub use store::ScriptStore;

/// Luau type definitions of the API, for editors.
pub const DEFINITIONS: &str = include_str!("../ballast.d.luau");

#[cfg(test)]
mod tests;
