//! What every other module uses: kinds, the resource envelope, messages, validation and limits.

#[macro_use]
mod api_enum;
#[macro_use]
pub(crate) mod kind;

pub mod catalog;
pub mod limits;
pub(crate) mod log_format;
pub mod message;
pub(crate) mod reason;
pub mod resource;
#[cfg(feature = "openapi")]
pub(crate) mod schema;
pub(crate) mod settings;
pub mod validate;
pub mod words;
