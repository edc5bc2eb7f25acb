//! Typed client of Ballast's REST API, native and WebAssembly.
//!
//! [`Client`] is cheap to clone. Every answer that is not a success is a [`ClientError::Problem`]
//! with the server's own explanation; nothing is retried behind the caller's back.
//!
//! ```no_run
//! use ballast_client::{Client, Trust, WriteOptions};
//! use ballast_model::PoolSpec;
//! # async fn example() -> Result<(), ballast_client::ClientError> {
//! let client = Client::builder("https://10.0.0.1:8443")
//!     .trust(Trust::CaFingerprint("9f86d081884c7d65…".to_owned()))
//!     .bearer("blst_…")
//!     .build()?;
//! let web = client.get::<PoolSpec>("web").await?;
//! client.put(&web.to_draft(), &WriteOptions::new().wait_applied()).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Compatibility
//!
//! A program built with this crate keeps working against later servers. Fields, kinds, enum values and events that
//! it does not know are [skipped](tolerant) in responses, and typed writes keep them on the server.
//!
//! Public items are not renamed or removed, and new structs and enums are `#[non_exhaustive]`. Where a new field or
//! variant of an older type can break a struct literal or an exhaustive `match`, the version of this crate and of
//! `ballast-model` rises as semver requires.

#![forbid(unsafe_code)]

mod backup;
mod cache;
mod certificates;
mod cluster;
mod conversion;
mod declaration;
mod error;
#[cfg(not(target_arch = "wasm32"))]
mod events;
mod explain;
mod ha;
mod history;
mod incident;
mod measurements;
mod members;
mod mesh;
mod notifier;
mod options;
mod packets;
mod preserve;
mod requests;
mod resources;
mod rollout;
mod script;
mod security;
mod server_test;
mod servers;
mod sessions;
mod sign_in;
mod simulation;
pub mod sse;
mod tail;
#[cfg(not(target_arch = "wasm32"))]
mod tls;
pub mod tolerant;
mod transport;
mod unconfirmed;

pub use backup::RestoreOptions;
pub use error::ClientError;
#[cfg(not(target_arch = "wasm32"))]
pub use events::EventStream;
pub use history::HistoryQuery;
pub use http::Method;
pub use incident::ActionOptions;
pub use measurements::MeasurementsQuery;
pub use members::{MemberAction, MemberGuard};
pub use options::{
    ApplyOptions, ExportOptions, HaEventsQuery, ListQuery, Match, WriteOptions, Written,
};
pub use packets::{CaptureQuery, ConnectionQuery};
pub use tail::TailEvent;
#[cfg(not(target_arch = "wasm32"))]
pub use tail::TailStream;
#[cfg(target_arch = "wasm32")]
pub use transport::FetchError;
pub use transport::{Answer, Client, Request};
#[cfg(not(target_arch = "wasm32"))]
pub use {
    sign_in::SignInSecret,
    tls::{Trust, observe_fingerprints},
    transport::ClientBuilder,
};
