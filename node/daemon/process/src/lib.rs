//! What the node and the sidecar both need as processes: logging, signals and resource limits.

#![deny(unsafe_code)]

pub mod access_log;
pub mod logging;
pub mod machine;
pub mod memory;
pub mod signals;
