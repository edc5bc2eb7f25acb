//! Chaos tests in the manner of Jepsen: real nodes, real clients, and a seeded schedule of faults and operator actions.
//!
//! ```text
//! seed ──► schedule ──► run ──► faults, actions ──► world (a layout in a lab)
//!                        │                            │ clients, path probes, status, writes
//!                        └──────────► history ◄── observe
//!                                        └──► check ──► violations ──► timeline
//! ```
//!
//! Invariant: the checker sees only the history, which says when a fault was active but gives it no meaning.

#![forbid(unsafe_code)]

mod actions;
pub mod check;
mod faults;
pub mod healthy;
pub mod history;
pub mod layout;
mod observe;
pub mod run;
pub mod schedule;
pub mod timeline;
mod world;
