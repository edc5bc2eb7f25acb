//! CGI variables (RFC 3875), and the FastCGI and uwsgi wire formats that carry them. There is no I/O here.
//!
//! `node/proxy/l7` and the health checks both use [`encode_head`], so a check reaches a member the way a client's request does.
//!
//! Invariant: a client chooses only the values of request variables and `HTTP_*` variables, and can name only scripts
//! below the document root.

#![forbid(unsafe_code)]

pub mod fastcgi;
pub mod response;
mod script;
mod uwsgi;
mod variables;

use std::net::SocketAddr;

use ballast_http::RequestHead;
use ballast_model::PoolSpec;

/// A request, with the facts about its connection that CGI passes on.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The head as the pool gets it, after rules and filters.
    pub head: &'a RequestHead,
    /// The target that the client sent.
    pub original_target: &'a [u8],
    /// The length of the body.
    pub body_bytes: u64,
    /// The client's address.
    pub client: SocketAddr,
    /// The address that the client connected to.
    pub server: SocketAddr,
    /// Whether the client used HTTPS.
    pub is_secure: bool,
    /// The client's protocol, such as `HTTP/1.1`.
    pub protocol: &'a str,
    /// Variables set by filters. They replace all others.
    pub overrides: &'a [(&'static str, Vec<u8>)],
    /// The settings of the route, which replace those of a FastCGI pool.
    pub fastcgi: Option<&'a ballast_model::spec::pool::cgi::FastCgiSettings>,
    /// Whether this is a health check, which may request `fastcgi.ping_path`.
    pub is_health_check: bool,
}

/// Why a request cannot be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The path is unsafe or malformed.
    #[error("the path has a .. segment, a NUL or an invalid % escape")]
    InvalidPath,
    /// Nothing handles the path.
    #[error("the path does not name a script, and the pool has no front controller")]
    NoScript,
    /// The variables do not fit the protocol's 16-bit lengths.
    #[error("the request headers exceed the protocol's limit of 65535 bytes")]
    TooLarge,
}

/// Encodes everything that precedes the body: FastCGI records if the pool has `fastcgi` settings, and otherwise a uwsgi
/// packet.
///
/// # Errors
/// The request cannot be expressed safely.
pub fn encode_head(pool: &PoolSpec, request: &Request<'_>) -> Result<Vec<u8>, Refusal> {
    match pool.fastcgi.as_ref().map(|own| request.fastcgi.unwrap_or(own)) {
        Some(settings) => fastcgi::encode_head(&variables::for_fastcgi(settings, request)?),
        None => uwsgi::encode_head(&variables::for_uwsgi(pool.uwsgi.as_ref(), request)?),
    }
}

/// Lists the variables that select the script, for `explain`.
///
/// # Errors
/// The path is invalid or names no script.
pub fn describe_script(pool: &PoolSpec, request: &Request<'_>) -> Result<String, Refusal> {
    let variables = match pool.fastcgi.as_ref().map(|own| request.fastcgi.unwrap_or(own)) {
        Some(settings) => variables::for_fastcgi(settings, request)?,
        None => variables::for_uwsgi(pool.uwsgi.as_ref(), request)?,
    };
    let text = String::from_utf8_lossy;
    let selecting =
        variables.iter().filter(|(name, _)| name.starts_with(b"SCRIPT_") || *name == b"PATH_INFO");
    let pairs: Vec<_> =
        selecting.map(|(name, value)| format!("{}={:?}", text(name), text(value))).collect();
    Ok(pairs.join(", "))
}
