//! HTTP messages independent of the protocol version (RFC 9110): heads, header fields and body events.
//!
//! The codecs in `node/proxy/l7` translate between these types and HTTP/1.1, HTTP/2 or FastCGI. Filters see only these types.
//!
//! Invariant: [`Headers`] that are built through the checked methods hold no invalid name, no line break in a value,
//! and no framing field. The length of a message belongs to its [`Body`].

#![forbid(unsafe_code)]

mod body;
mod field;
mod future;
mod headers;
mod message;

pub use body::{Body, BodyError, BodyEvent, BodySource};
pub use bytes::Bytes;
pub use field::{Field, FieldName, Span, is_same_to_applications, is_token, list};
pub use future::boxed;
pub use headers::{Headers, HeadersRef};
pub use http::Method;
pub use message::{Request, RequestHead, Response, ResponseHead};
