//! The HTTP/1.1 codec (RFC 9112), for clients and members. The public modules parse without I/O.

pub mod chunked;
mod client;
mod connection;
pub mod decoder;
mod escape;
pub mod lenient;
mod member;
pub mod parse;
mod repair;
pub mod scanner;
mod search;
pub(super) mod syntax;

pub(crate) use client::{encode_response, parse_request};
pub(crate) use connection::Connection;
