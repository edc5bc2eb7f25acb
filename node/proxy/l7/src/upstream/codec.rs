//! Puts the codec for a pool's protocol on a connection to a member.

use std::rc::Rc;

use super::cgi::FastCgiRequest;
use super::{Http2Stream, MemberStream};
use crate::codec::endpoint::Member;
use crate::codec::http1;
use crate::io::buffer::BufferPool;

/// A connection or stream that is ready for a request.
#[derive(Debug)]
pub(crate) enum Connected {
    /// A connection that carries one request at a time.
    Stream(MemberStream),
    /// A new stream on a shared HTTP/2 connection.
    Http2(Box<Http2Stream>),
}

/// A member's connection during one request.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "an HTTP/1.1 request must not allocate")]
pub(crate) enum MemberCodec {
    /// Also for uwsgi, whose responses are HTTP/1.1.
    Http1(http1::Connection<MemberStream>),
    FastCgi(Box<FastCgiRequest>),
    Http2(Box<Http2Stream>),
}

impl MemberCodec {
    #[inline]
    pub(crate) fn new(connected: Connected, buffers: &Rc<BufferPool>) -> Self {
        match connected {
            Connected::Stream(stream) => Self::Http1(http1::Connection::new(stream, buffers)),
            Connected::Http2(stream) => Self::Http2(stream),
        }
    }

    #[inline]
    pub(crate) fn as_member(&mut self) -> &mut dyn Member {
        match self {
            Self::Http1(connection) => connection,
            Self::Http2(stream) => &mut **stream,
            Self::FastCgi(request) => &mut request.codec,
        }
    }

    /// After a request and its response: the connection, if the codec allows it to be reused.
    #[inline]
    pub(crate) fn into_idle(self) -> Option<MemberStream> {
        match self {
            Self::Http1(connection) if connection.is_drained() => Some(connection.into_stream()),
            Self::Http1(_) | Self::Http2(_) | Self::FastCgi(_) => None,
        }
    }
}
