//! Networking that the control plane's servers share. The data plane has its own listeners, in `ballast-workers`.

#![forbid(unsafe_code)]

pub mod source;
