//! An announce-only BGP speaker with BFD.
//!
//! ```text
//! route (flap damping) ─► Speaker ─► a task per peer ─► session (RFC 4271) ─► TCP
//!                                          ▲
//!                          thread "bfd": a task per peer ─► bfd (RFC 5880) ─► UDP
//! ```
//! [`bfd`], [`route`] and [`session`] are pure: they take the time as an argument, and have no sockets.
//!
//! Invariant: only host routes that the caller passes in are announced. Received routes are never stored or installed.

#![deny(unsafe_code)]

pub mod bfd;
pub mod route;
pub mod session;
mod speaker;

pub use speaker::{Handover, PeerSettings, Speaker};
