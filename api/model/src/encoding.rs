//! Reads, writes and compares text formats. Nothing here knows the specs.

pub mod diff;
pub mod hex;
pub(crate) mod json;
pub(crate) mod merge;
pub mod pem;
pub mod yaml;
