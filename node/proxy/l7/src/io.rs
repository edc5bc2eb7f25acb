//! Buffers and sockets. This layer knows nothing about HTTP.

pub(crate) mod buffer;
pub(crate) mod peer;
pub(crate) mod spares;
