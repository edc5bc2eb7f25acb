//! The HTTP filter chain, and the filters.
//!
//! ```text
//!            request_head, request_body ──►          select_upstream
//! client ─ rules ─ filter 1 ─ filter 2 ─ … ─ filter n ─────────────── member
//!            ◄── response_head, response_body
//! ```
//! A filter that responds or rejects ends the request phases. Only the filters before it see that response.
//!
//! To add a filter, add its settings to `ballast_model::spec::filters`, implement [`Filter`] in a module of this
//! crate, and add a line to `registry.rs`.
//!
//! Invariant: filters open no sockets and know no protocol version. They reach the network through [`Context`], so
//! `explain` and tests run the same code as live traffic.

#![forbid(unsafe_code)]

mod buffer;
mod chain;
mod conditional;
mod context;
mod dependencies;
pub mod files;
mod filter;
mod registry;
mod services;
#[cfg(test)]
mod testing;

mod auth;
mod bandwidth;
mod cache;
mod challenge;
mod compression;
mod cors;
mod error_pages;
mod lua;
mod static_files;
mod substitution;
mod transform;
mod url_mapping;
mod waf;

pub use auth::{CredentialStore, DecisionCounters};
pub use ballast_script::{ScriptStore, Tls};
pub use buffer::{Buffered, Overflow};
pub use cache::{
    CacheDisk, CacheResult, CacheStore, CachingSites, POOL_TAG, PeerPurge, PurgeLease, PurgeQueue,
};
pub use chain::{Chain, Outcome};
pub use challenge::remove_challenge_cookie;
pub use compression::CompressionCounters;
pub use context::{
    Client, Context, Destination, FetchError, Fetched, Fetcher, Host, MemberId, Need, PathCheck,
    Reservation, Route, Upstream,
};
pub use dependencies::Dependencies;
pub use error_pages::{ErrorPageSet, expand_ids};
pub use filter::{Environment, Filter, Flow, Layer, LogFields, Rejection, RunsFor, Selection};
pub use registry::FilterSet;
pub use services::Services;
pub use waf::{BLOCK_ID_HEADER, InspectionThreads};
