//! Serves the API: the list of routes, dispatch, the listener, the OpenAPI document and the console.

pub(crate) mod console;
pub mod dispatch;
pub mod openapi;
pub mod peer;
pub mod routes;
pub mod serve;
pub(crate) mod unread;
