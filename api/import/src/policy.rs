//! Builds policies from the request processing of other products.
//!
//! Those products change the request step by step, and later steps see the changes. Ballast's rules always see the
//! original request. So a converter executes the steps symbolically: each value is an [`Expr`] and each test a [`Cond`],
//! both in terms of the original request. [`Rules`] turns them into conditions and templates, and adds rules that set
//! variables only where neither can express them.

mod actions;
mod cond;
mod expr;
mod lower;
mod paths;
pub(crate) mod regex;
mod request;
mod rules;

pub(crate) use actions::{Edit, Side, Url, describe_escaping, edit_header};
pub(crate) use cond::{Cond, Pattern, StreamTest};
pub(crate) use expr::{Expr, Field, Part, without_query};
pub(crate) use lower::server_name;
pub use paths::for_encoded_path;
pub(crate) use paths::{has_parameters, on_sent_path};
pub(crate) use request::Request;
pub(crate) use rules::{Rules, Step, denial};
