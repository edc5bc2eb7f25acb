//! The digital twin of a pool. It answers what-if questions by replaying recorded arrivals through the real balancing
//! code, against members whose capacity is calibrated from the same recording.
//!
//! ```text
//! recording ─► calibrate ─► profiles ─┐
//!     └──────► arrivals ──────────────┼─► simulation × several fits ─► forecast ─► answer, headroom, recommendations
//! setup + question ─► scenario ───────┘
//! ```
//!
//! Everything here is pure and deterministic: the same input gives the same answer.

#![forbid(unsafe_code)]

mod answer;
mod calibrate;
mod describe;
mod forecast;
mod headroom;
mod recommend;
mod recording;
mod scenario;
mod setup;
mod simulation;
mod station;
mod verify;

#[cfg(test)]
mod tests;

pub use answer::{Twin, unanswered};
pub use describe::question;
pub use recording::{Recording, Row, Sample};
pub use setup::{Server, Setup, Signature};
pub use verify::exceeded;
