//! What a handler works with: the shared state, the request, its caller, and the audit trail.

pub mod accesses;
pub mod app;
pub(crate) mod auth;
pub mod call;
pub(crate) mod event_hub;
pub mod feature;
pub(crate) mod grant;
pub(crate) mod recent;
pub mod refusals;
pub mod route;
