//! What a policy sees of a request.

use std::borrow::Cow;
use std::net::IpAddr;
use std::ptr;

use ballast_model::spec::policy::CertificateField;
pub use ballast_model::spec::policy::Scheme;

use crate::compile::PoolIndex;
use crate::jwt::Claims;
use crate::normalize;
use crate::rewritten::Rewritten;
use crate::variables::Variables;

/// A request as the data plane holds it: slices of its buffers, nothing copied.
pub trait RequestView {
    /// The method, as `GET`.
    fn method(&self) -> &[u8];
    /// Whether the client speaks TLS.
    fn scheme(&self) -> Scheme;
    /// The host and port that it asks for: of the target, of `:authority` or of `Host`, as it came;
    /// empty where there is none.
    fn authority(&self) -> &[u8];
    /// The path, as it came, without the query.
    fn path(&self) -> &[u8];
    /// The query without its `?`.
    fn query(&self) -> Option<&[u8]>;
    /// The client's address.
    fn source(&self) -> IpAddr;
    /// The identifier of the request.
    fn request_id(&self) -> &[u8];
    /// Names, in any case, and values, without blanks around them, of the header's fields.
    fn headers(&self) -> impl Iterator<Item = (&[u8], &[u8])>;

    /// The port that the client connected to.
    fn port(&self) -> u16 {
        if self.scheme() == Scheme::Https { 443 } else { 80 }
    }

    /// The server name of the TLS handshake, in lowercase and without a trailing dot.
    fn sni(&self) -> Option<&[u8]> {
        None
    }

    /// The ISO 3166 code of the source's country, as two uppercase letters.
    fn country(&self) -> Option<[u8; 2]> {
        None
    }

    /// The address of the connection's peer. It differs from the source behind a trusted proxy.
    fn peer_address(&self) -> IpAddr {
        self.source()
    }

    /// The value that this node gives an `X-Client-*` header, if it has verified the client's certificate.
    fn client_certificate(&self, _header: &str) -> Option<&[u8]> {
        None
    }

    /// The Unix time, in seconds.
    fn now_s(&self) -> u64 {
        0
    }

    /// Whether a pool has at least `count` available members.
    fn has_members(&self, _pool: PoolIndex, _count: u16) -> bool {
        true
    }
}

/// A request made of slices.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// See [`RequestView::method`].
    pub method: &'a [u8],
    /// See [`RequestView::scheme`].
    pub scheme: Scheme,
    /// See [`RequestView::authority`].
    pub authority: &'a [u8],
    /// See [`RequestView::path`].
    pub path: &'a [u8],
    /// See [`RequestView::query`].
    pub query: Option<&'a [u8]>,
    /// See [`RequestView::source`].
    pub source: IpAddr,
    /// See [`RequestView::request_id`].
    pub request_id: &'a [u8],
    /// See [`RequestView::headers`].
    pub headers: &'a [(&'a [u8], &'a [u8])],
}

impl RequestView for Request<'_> {
    fn method(&self) -> &[u8] {
        self.method
    }

    fn scheme(&self) -> Scheme {
        self.scheme
    }

    fn authority(&self) -> &[u8] {
        self.authority
    }

    fn path(&self) -> &[u8] {
        self.path
    }

    fn query(&self) -> Option<&[u8]> {
        self.query
    }

    fn source(&self) -> IpAddr {
        self.source
    }

    fn request_id(&self) -> &[u8] {
        self.request_id
    }

    fn headers(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.headers.iter().copied()
    }
}

/// A request whose host and path have been made comparable.
#[derive(Debug)]
pub(crate) struct Subject<'r, R> {
    pub(crate) request: &'r R,
    /// In lower case, without port and final dot.
    pub(crate) host: &'r [u8],
    /// What is compared: see [`normalize`](crate::normalize).
    pub(crate) path: &'r [u8],
    /// What its token says, once that was checked.
    pub(crate) claims: Option<&'r Claims>,
    pub(crate) variables: &'r Variables,
    /// What replaces the request's path and query, after a route of a site has rewritten them.
    pub(crate) rewritten: Option<&'r Rewritten>,
}

impl<R> Clone for Subject<'_, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<R> Copy for Subject<'_, R> {}

impl<'r, R: RequestView> Subject<'r, R> {
    /// A request without claims or variables. `host` and `path` are normalized.
    pub(crate) fn new(request: &'r R, host: &'r [u8], path: &'r [u8]) -> Self {
        Self { request, host, path, claims: None, variables: Variables::none(), rewritten: None }
    }

    /// The path before normalization.
    pub(crate) fn written(&self) -> &'r [u8] {
        self.rewritten.map_or_else(|| self.request.path(), Rewritten::path)
    }

    /// The query without its `?`.
    pub(crate) fn query(&self) -> Option<&'r [u8]> {
        self.rewritten.map_or_else(|| self.request.query(), Rewritten::query)
    }

    /// What is written where a rule changes a part: the path with the parameters of its segments.
    pub(crate) fn whole_path(&self) -> Cow<'r, [u8]> {
        let written = self.written();
        if ptr::eq(written, self.path) {
            // It was in its one form already.
            Cow::Borrowed(self.path)
        } else {
            Cow::Owned(normalize::whole_path(written))
        }
    }

    /// The values of the fields of that name.
    pub(crate) fn header(&self, name: &[u8]) -> impl Iterator<Item = &[u8]> {
        let fields = self.request.headers();
        fields.filter(move |(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// The values of a field of the verified client certificate.
    pub(crate) fn certificate(&self, field: CertificateField) -> impl Iterator<Item = &[u8]> {
        let text = self.request.client_certificate(field.header()).unwrap_or_default();
        let mut is_escaped = false;
        let is_separator = move |octet: &u8| match field {
            CertificateField::San => *octet == b',',
            // RFC 4514 §2.4.
            CertificateField::CommonName => {
                let was_escaped = is_escaped;
                is_escaped = !was_escaped && *octet == b'\\';
                !was_escaped && matches!(octet, b',' | b'+')
            }
            _ => false,
        };
        let values = text.split(is_separator).filter(|value| !value.is_empty());
        values.filter_map(move |value| match field {
            CertificateField::CommonName => value.strip_prefix(b"CN="),
            _ => Some(value),
        })
    }

    /// The values of the cookies of that name (RFC 6265 §5.4), from all `Cookie` fields.
    pub(crate) fn cookie(&self, name: &[u8]) -> impl Iterator<Item = &[u8]> {
        let pairs = self.header(b"cookie").flat_map(|value| value.split(|b| *b == b';'));
        pairs.filter_map(move |pair| {
            // Most applications don't mind blanks around the `=`.
            let (other, value) = split_once(pair.trim_ascii(), b'=')?;
            (other.trim_ascii_end() == name).then_some(value.trim_ascii_start())
        })
    }
}

/// What stands before and after the first `separator`.
pub(crate) fn split_once(text: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let at = text.iter().position(|b| *b == separator)?;
    Some((&text[..at], &text[at + 1..]))
}
