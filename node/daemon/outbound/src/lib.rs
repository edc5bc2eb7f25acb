//! The HTTP client for outbound requests (ACME, OCSP, JWKS, OIDC, OTLP), through a forward proxy if one is configured.
//!
//! Invariant: an answer is read up to a limit, no redirect is followed, and a URL with `https` is asked over TLS
//! that verifies the server, or not at all. The caller limits the time.

#![forbid(unsafe_code)]

use std::io;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ballast_model::{Message, message};
use ballast_raft_store::connect;
use ballast_tls::fault::server_cause;
use ballast_tls::roots::RootsError;
use ballast_tls::{SystemRoots, Trusted};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::{Method, Request, Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use rustls::client::WantsClientCert;
use rustls::{ClientConfig, ConfigBuilder};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use self::proxy::{Proxy, ProxyRules};
use crate::settings::OutboundConfig;

mod proxy;
pub mod settings;

/// How long a proxy from the environment may take before a direct connection is tried alongside.
const PROXY_HEAD_START: Duration = Duration::from_secs(2);
/// How long a direct connection may take after such a proxy has failed. Short, so that where a firewall drops it, the
/// caller still gets the proxy's error.
const FALLBACK_TIMEOUT: Duration = Duration::from_secs(4);

static PROXY_RULES: OnceLock<ProxyRules> = OnceLock::new();

/// Sets the proxy for all clients of this process that are created afterwards.
pub fn configure(config: &OutboundConfig) {
    PROXY_RULES.get_or_init(|| ProxyRules::new(config, |name| std::env::var(name).ok()));
}

/// A connection that can be read and written.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A server, and the URL that it is asked for. Each request has a connection of its own.
pub struct HttpClient {
    host: String,
    port: u16,
    /// As the `Host` field has it.
    authority: HeaderValue,
    target: Uri,
    tls: Option<(TlsConnector, ServerName<'static>)>,
    proxy: Option<Proxy>,
}

/// Why there is no answer, or not the one that was wanted.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum HttpError {
    /// The URL is invalid or not supported.
    Url,
    /// The trusted CAs cannot be loaded.
    Authorities(#[from] RootsError),
    /// The credentials are not a valid header value.
    Credentials,
    /// The TCP connection failed.
    Connect(#[source] io::Error),
    /// The forward proxy failed or refused.
    Proxy {
        /// Its address.
        proxy: String,
        /// What went wrong.
        reason: Message,
    },
    /// The TLS handshake failed.
    Tls(Message),
    /// The request failed after the connection was established.
    Exchange(#[from] hyper::Error),
    /// The response has an unexpected status.
    Status(StatusCode),
    /// The body is longer than this many bytes.
    TooLong(usize),
    /// The response is truncated.
    Broken,
    /// The request timed out.
    Late(Duration),
}

impl HttpError {
    /// The error as a message with a key.
    pub fn to_message(&self) -> Message {
        match self {
            Self::Url => message!("daemon.http_url", "the URL is invalid or not supported"),
            Self::Authorities(error) => message!("daemon.http_tls", "TLS error: {error}", error),
            Self::Credentials => message!(
                "daemon.http_credentials",
                "the credentials contain characters that are not allowed in an HTTP header"
            ),
            Self::Connect(error) => {
                message!(
                    "daemon.http_connect",
                    "cannot connect: {error}",
                    error = Message::io(error)
                )
            }
            Self::Proxy { proxy, reason } => {
                message!("daemon.http_proxy", "proxy {proxy}: {reason}", proxy, reason)
            }
            Self::Tls(error) => message!("daemon.http_tls", "TLS error: {error}", error),
            Self::Exchange(error) => {
                message!("daemon.http_exchange", "cannot read the response: {error}", error)
            }
            Self::Status(status) => message!(
                "daemon.http_status",
                "the response has status {status}, expected 200",
                status = status.as_u16()
            ),
            Self::TooLong(max) => {
                message!("daemon.http_too_long", "the response is larger than {max} bytes", max)
            }
            Self::Broken => message!("daemon.http_truncated", "the response is truncated"),
            Self::Late(limit) => message!(
                "daemon.http_timeout",
                "no complete response within {seconds} s",
                seconds = limit.as_secs()
            ),
        }
    }
}

/// Marks a response that a proxy has forwarded in plain HTTP, or made itself.
#[derive(Clone)]
struct Proxied;

/// A connection in the background. It ends when this is dropped.
type Connection = JoinSet<hyper::Result<()>>;

impl HttpClient {
    /// For `http` and `https`. Servers are verified by the authorities in `ca_pem`, or else by those of the system,
    /// which are read from files: this may block.
    ///
    /// # Errors
    /// The URL or the authorities can't be used.
    pub fn new(url: &str, ca_pem: Option<&str>) -> Result<Self, HttpError> {
        Self::with_tls(url, || connector(ca_pem))
    }

    /// The same, with what `connector` makes for `https`.
    ///
    /// # Errors
    /// The URL can't be used, or what `connector` says.
    pub fn with_tls(
        url: &str,
        connector: impl FnOnce() -> Result<TlsConnector, HttpError>,
    ) -> Result<Self, HttpError> {
        let url: Uri = url.parse().map_err(|_| HttpError::Url)?;
        let authority = url.authority().ok_or(HttpError::Url)?;
        let host = bare_host(&url).to_owned();
        let tls = match url.scheme_str() {
            Some("http") => None,
            Some("https") => {
                let name = ServerName::try_from(host.clone()).map_err(|_| HttpError::Url)?;
                Some((connector()?, name))
            }
            _ => return Err(HttpError::Url),
        };
        Ok(Self {
            host,
            port: url.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 }),
            authority: HeaderValue::from_str(authority.as_str()).map_err(|_| HttpError::Url)?,
            target: url.path_and_query().cloned().map(Uri::from).unwrap_or_default(),
            tls,
            proxy: PROXY_RULES.get().and_then(|rules| rules.proxy_for(&url)),
        })
    }

    /// A request for the URL; the caller adds its own header fields.
    pub fn request(&self, method: Method, body: impl Into<Bytes>) -> Request<Full<Bytes>> {
        let mut request = Request::new(Full::new(body.into()));
        *request.method_mut() = method;
        *request.uri_mut() = self.target.clone();
        let agent = HeaderValue::from_static(concat!("ballast/", env!("CARGO_PKG_VERSION")));
        request.headers_mut().extend([(HOST, self.authority.clone()), (USER_AGENT, agent)]);
        request
    }

    /// Sends a request whose answer is wanted: all of it, with status 200.
    ///
    /// # Errors
    /// There is none, or another one.
    pub async fn fetch(
        &self,
        request: Request<Full<Bytes>>,
        answer_max_bytes: usize,
    ) -> Result<Bytes, HttpError> {
        let (response, _connection) = self.send(request).await?;
        let proxy =
            self.proxy.as_ref().filter(|_| response.extensions().get::<Proxied>().is_some());
        match (response.status(), proxy) {
            (StatusCode::OK, _) => read(response.into_body(), answer_max_bytes).await,
            (other, Some(proxy)) => Err(proxy.failure(message!(
                "daemon.proxy_or_server_status",
                "status {status} from the proxy or the server behind it",
                status = other.as_u16()
            ))),
            (other, None) => Err(HttpError::Status(other)),
        }
    }

    /// Sends a request that says all there is to say: of the answer only the status counts.
    ///
    /// # Errors
    /// There is none, or it is no success.
    pub async fn deliver(
        &self,
        request: Request<Full<Bytes>>,
        answer_max_bytes: usize,
    ) -> Result<(), HttpError> {
        let (response, _connection) = self.send(request).await?;
        let status = response.status();
        // Read to its end, so that the server does not see its client hang up.
        let _ignored = read(response.into_body(), answer_max_bytes).await;
        if status.is_success() { Ok(()) } else { Err(HttpError::Status(status)) }
    }

    /// Sends a request whose answer is wanted whatever its status is.
    ///
    /// # Errors
    /// There is none.
    pub async fn ask(
        &self,
        request: Request<Full<Bytes>>,
        answer_max_bytes: usize,
    ) -> Result<Response<Bytes>, HttpError> {
        let (response, _connection) = self.send(request).await?;
        let (head, body) = response.into_parts();
        Ok(Response::from_parts(head, read(body, answer_max_bytes).await?))
    }

    async fn send(
        &self,
        request: Request<Full<Bytes>>,
    ) -> Result<(Response<Incoming>, Connection), HttpError> {
        let Some(proxy) = &self.proxy else {
            return exchange(self.open(None).await?, request).await;
        };
        let (stream, is_proxied) = match proxy.is_mandatory {
            true => (self.open(Some(proxy)).await?, true),
            false => self.open_either(proxy).await?,
        };
        if self.tls.is_some() || !is_proxied {
            return exchange(stream, request).await;
        }
        // Proxies allow CONNECT to port 443 only, so plain HTTP is forwarded instead (RFC 9112 §3.2.2).
        let mut forwarded = request.clone();
        let url = format!("http://{}{}", self.host_and_port(), request.uri());
        *forwarded.uri_mut() = url.parse().map_err(|_| HttpError::Url)?;
        if let Some(authorization) = proxy.authorization() {
            forwarded.headers_mut().insert(PROXY_AUTHORIZATION, authorization.clone());
        }
        let forwarded = exchange(stream, forwarded).await.map_err(|error| proxy.error(error));
        let error = match forwarded {
            Ok((response, _)) if is_proxy_failure(response.status(), proxy) => {
                proxy.refusal(&message!("daemon.proxy_request", "the request"), response.status())
            }
            Ok((mut response, connection)) => {
                response.extensions_mut().insert(Proxied);
                return Ok((response, connection));
            }
            Err(error) => error,
        };
        if proxy.is_mandatory {
            return Err(error);
        }
        exchange(self.fall_back(error).await?, request).await
    }

    /// Opens the connection that requests are written to: for `https` always TLS to the server itself.
    async fn open(&self, proxy: Option<&Proxy>) -> Result<Box<dyn Stream>, HttpError> {
        let stream: Box<dyn Stream> = match (proxy, &self.tls) {
            (None, _) => {
                Box::new(connect((&*self.host, self.port)).await.map_err(HttpError::Connect)?)
            }
            (Some(proxy), None) => proxy.connect().await?,
            (Some(proxy), Some(_)) => proxy.tunnel(&self.host_and_port()).await?,
        };
        let Some((connector, name)) = &self.tls else { return Ok(stream) };
        let stream = connector.connect(name.clone(), stream).await;
        Ok(Box::new(stream.map_err(|error| HttpError::Tls(server_cause(&error)))?))
    }

    /// Connects through `proxy`, or directly if that fails or is slower. Also returns whether the proxy is used.
    async fn open_either(&self, proxy: &Proxy) -> Result<(Box<dyn Stream>, bool), HttpError> {
        let mut proxied = pin!(self.open(Some(proxy)));
        let direct = async {
            tokio::time::sleep(PROXY_HEAD_START).await;
            self.open(None).await
        };
        // Cancel-safe: no request has been written to either connection.
        let proxied = tokio::select! {
            proxied = &mut proxied => proxied,
            Ok(stream) = direct => return Ok((stream, false)),
        };
        match proxied {
            Ok(stream) => Ok((stream, true)),
            Err(error) => Ok((self.fall_back(error).await?, false)),
        }
    }

    /// Connects directly after a proxy from the environment has failed with `error`.
    async fn fall_back(&self, error: HttpError) -> Result<Box<dyn Stream>, HttpError> {
        let direct = timeout(FALLBACK_TIMEOUT, self.open(None)).await;
        match (direct.unwrap_or(Err(HttpError::Late(FALLBACK_TIMEOUT))), error) {
            (Ok(stream), error) => {
                tracing::debug!(%error, host = self.host, "the proxy failed; connected directly");
                Ok(stream)
            }
            (Err(direct), HttpError::Proxy { proxy, reason }) => Err(HttpError::Proxy {
                proxy,
                reason: message!(
                    "daemon.proxy_and_direct_failed",
                    "{reason}; without the proxy: {direct}",
                    reason,
                    direct = direct.to_message()
                ),
            }),
            (Err(_), error) => Err(error),
        }
    }

    fn host_and_port(&self) -> String {
        match self.host.contains(':') {
            true => format!("[{}]:{}", self.host, self.port),
            false => format!("{}:{}", self.host, self.port),
        }
    }
}

/// Whether the status of a forwarded request is taken to come from the proxy. Only 407 certainly does; for an optional
/// proxy, so do those with which proxies deny a destination or fail to reach it.
fn is_proxy_failure(status: StatusCode, proxy: &Proxy) -> bool {
    match status.as_u16() {
        407 => true,
        403 | 500 | 502..=504 => !proxy.is_mandatory,
        _ => false,
    }
}

/// A URL without user information and query, where keys are put.
pub fn without_secrets(url: &str) -> String {
    let Ok(url) = url.parse::<Uri>() else { return String::new() };
    let (scheme, host) = (url.scheme_str().unwrap_or_default(), url.host().unwrap_or_default());
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    format!("{scheme}://{host}{port}{}", url.path())
}

/// The host of a URL, without the brackets around an IPv6 address.
fn bare_host(url: &Uri) -> &str {
    url.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']')
}

/// Sends a request over a connection of its own.
///
/// # Errors
/// There is no answer.
pub async fn exchange<S>(
    stream: S,
    request: Request<Full<Bytes>>,
) -> Result<(Response<Incoming>, Connection), HttpError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, driver) = http1::handshake(TokioIo::new(stream)).await?;
    let mut connection = Connection::new();
    connection.spawn(driver);
    Ok((sender.send_request(request).await?, connection))
}

/// Reads a whole body.
///
/// # Errors
/// It is longer than `max_bytes`, or truncated.
pub async fn read(body: Incoming, max_bytes: usize) -> Result<Bytes, HttpError> {
    let body = Limited::new(body, max_bytes).collect().await;
    let body = body.map_err(|error| match error.is::<LengthLimitError>() {
        true => HttpError::TooLong(max_bytes),
        false => HttpError::Broken,
    })?;
    Ok(body.to_bytes())
}

/// TLS to servers that the authorities in `ca_pem` vouch for, or else those of the system. May block.
pub fn connector(ca_pem: Option<&str>) -> Result<TlsConnector, HttpError> {
    Ok(TlsConnector::from(Arc::new(tls_builder(ca_pem)?.with_no_client_auth())))
}

/// The settings of [`connector`], for a caller that has a client certificate to add. May block.
pub fn tls_builder(
    ca_pem: Option<&str>,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, HttpError> {
    let trusted = Trusted::load(ca_pem, &mut SystemRoots::default())?;
    trusted.client_builder().map_err(|error| HttpError::Tls(error.to_string().into()))
}

#[cfg(test)]
mod tests;
