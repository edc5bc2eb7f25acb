//! Connections to members: selection, connecting, reuse, and the codec that each one speaks.
//!
//! Invariant: a connection uses the TLS settings that its pool had when the member was selected.

mod by_name;
mod cgi;
mod codec;
mod connect;
pub(crate) mod http2;
mod idle;
mod member;
pub(crate) mod mirror;
mod pool;
mod pools;
mod siblings;
mod stream;

pub(crate) use cgi::CgiContext;
pub(crate) use codec::{Connected, MemberCodec};
pub(crate) use connect::{ConnectError, ConnectOptions, connect};
pub(crate) use http2::{Http2Connections, Http2Stream};
pub(crate) use member::{Chosen, Purpose, WorkerMember};
pub(crate) use pool::{Wanted, WorkerPool, digest, why_none};
pub(crate) use pools::WorkerPools;
pub(crate) use siblings::SiblingIndexes;
pub(crate) use stream::MemberStream;
