//! Networking that the control plane's servers share. The data plane has its own listeners, in `ballast-workers`.

#![forbid(unsafe_code)]

mod channel;
mod listener;
pub mod source;

pub use channel::{Channel, encode};
pub use listener::{Limits, Listener, Permit};
