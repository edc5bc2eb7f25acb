//! Sends GET requests to a source over TCP, TLS or a Unix socket. Like members, sources are reached without a forward proxy.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ballast_model::limits::DISCOVERY_RESPONSE_MAX_BYTES;
use ballast_model::{Message, Sealed, message};
use ballast_raft_store::{ClusterKey, connect};
use ballast_tls::fault::server_cause;
use ballast_tls::pem;
use ballastd_outbound::{HttpError, Stream, exchange, read, tls_builder};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{HOST, HeaderMap, HeaderValue};
use hyper::{Request, Response, Uri};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use tokio::net::{UnixStream, lookup_host};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use super::Source;

/// How long a request may take, in addition to the time that it asks the source to wait.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// How much of an error response is shown.
const ERROR_MAX_CHARS: usize = 120;

pub(super) struct Endpoint {
    socket: Option<String>,
    host: String,
    port: u16,
    tls: Option<TlsConnector>,
    headers: HeaderMap,
}

/// A response, and the task of its connection.
pub(super) type Open = (Response<Incoming>, JoinSet<hyper::Result<()>>);

impl Endpoint {
    pub(super) async fn new(source: &Source, keys: &ClusterKey) -> Result<Self, Message> {
        let (spec, invalid) = (&source.resource.spec, |_| HttpError::Url.to_message());
        let socket = spec.socket_path().map(str::to_owned);
        let url = if socket.is_some() { "http://localhost" } else { &spec.url };
        let url: Uri = url.parse().map_err(|_| HttpError::Url.to_message())?;
        let authority = url.authority().map_or("", |it| it.as_str());
        let mut headers =
            HeaderMap::from_iter([(HOST, HeaderValue::from_str(authority).map_err(invalid)?)]);
        if let Some(sealed) = &spec.secret_sealed {
            headers.insert(
                "x-consul-token",
                HeaderValue::from_str(&open(keys, sealed)?).map_err(invalid)?,
            );
        }
        let mut tls = None;
        if url.scheme_str() == Some("https") {
            let (source, keys) = (source.clone(), keys.clone());
            // The system's trust store is read from files.
            tls = Some(
                spawn_blocking(move || connector(&source, &keys))
                    .await
                    .map_err(Message::verbatim)??,
            );
        }
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        let port = url.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 });
        Ok(Self { socket, host, port, tls, headers })
    }

    /// The address of the source's machine. For a Unix socket, that is this node.
    pub(super) async fn host_address(&self) -> Result<IpAddr, Message> {
        if self.socket.is_some() { Ok([127, 0, 0, 1].into()) } else { resolve(&self.host).await }
    }

    /// Gets a JSON document. The source may take `wait` to respond.
    pub(super) async fn get<T: DeserializeOwned + Send + 'static>(
        &self,
        target: &str,
        wait: Duration,
    ) -> Result<(T, HeaderMap), Message> {
        let request = async {
            let (response, _connection) = self.open(target).await?;
            let (head, body) = response.into_parts();
            let body =
                read(body, DISCOVERY_RESPONSE_MAX_BYTES).await.map_err(|it| it.to_message())?;
            Ok::<_, Message>((body, head.headers))
        };
        let limit = wait + REQUEST_TIMEOUT;
        let (body, headers) =
            timeout(limit, request).await.map_err(|_| HttpError::Late(limit).to_message())??;
        let parsed = spawn_blocking(move || serde_json::from_slice(&body))
            .await
            .map_err(Message::verbatim)?;
        let parsed = parsed.map_err(|_| {
            message!(
                "discovery.unexpected_response",
                "the response is not what this type of source sends; check type and url"
            )
        })?;
        Ok((parsed, headers))
    }

    /// Sends a request, and returns the response if it is successful. The caller limits the time.
    pub(super) async fn open(&self, target: &str) -> Result<Open, Message> {
        let mut request = Request::new(Full::default());
        *request.uri_mut() = target.parse().map_err(|_| HttpError::Url.to_message())?;
        *request.headers_mut() = self.headers.clone();
        let stream = timeout(REQUEST_TIMEOUT, self.connect())
            .await
            .unwrap_or(Err(HttpError::Late(REQUEST_TIMEOUT)));
        let stream = stream.map_err(|it| it.to_message())?;
        let (response, connection) =
            exchange(stream, request).await.map_err(|it| it.to_message())?;
        if response.status().is_success() {
            return Ok((response, connection));
        }
        let status = response.status().as_u16();
        let is_html = response
            .headers()
            .get("content-type")
            .is_some_and(|it| it.as_bytes().starts_with(b"text/html"));
        let body =
            read(response.into_body(), 4_096).await.ok().filter(|_| !is_html).unwrap_or_default();
        let text: String = String::from_utf8_lossy(&body)
            .chars()
            .filter(|it| !it.is_control())
            .take(ERROR_MAX_CHARS)
            .collect();
        Err(match text.is_empty() {
            true => message!(
                "daemon.http_status",
                "the response has status {status}, expected 200",
                status
            ),
            false => message!(
                "discovery.status",
                "the response has status {status}: {text}",
                status,
                text
            ),
        })
    }

    async fn connect(&self) -> Result<Box<dyn Stream>, HttpError> {
        if let Some(path) = &self.socket {
            return Ok(Box::new(UnixStream::connect(path).await.map_err(HttpError::Connect)?));
        }
        let stream = connect((&*self.host, self.port)).await.map_err(HttpError::Connect)?;
        let Some(tls) = &self.tls else { return Ok(Box::new(stream)) };
        let name = ServerName::try_from(self.host.clone()).map_err(|_| HttpError::Url)?;
        Ok(Box::new(
            tls.connect(name, stream).await.map_err(|it| HttpError::Tls(server_cause(&it)))?,
        ))
    }
}

fn open(keys: &ClusterKey, sealed: &Sealed) -> Result<String, Message> {
    keys.open(sealed).ok().and_then(|it| String::from_utf8(it).ok()).ok_or_else(|| {
        message!(
            "discovery.secret_unreadable",
            "cannot decrypt the token or private key; enter it again"
        )
    })
}

fn connector(source: &Source, keys: &ClusterKey) -> Result<TlsConnector, Message> {
    let builder =
        tls_builder(source.resource.spec.ca_pem.as_deref()).map_err(|it| it.to_message())?;
    let certificate = source.certificate.as_ref().map(|it| &it.spec);
    let config =
        match certificate.and_then(|it| Some((&it.chain_pem, it.private_key_sealed.as_ref()?))) {
            None => builder.with_no_client_auth(),
            Some((chain, key)) => {
                let chain = pem::certificates(chain).map_err(Message::verbatim)?;
                let key = pem::private_key(&open(keys, key)?).map_err(Message::verbatim)?;
                builder.with_client_auth_cert(chain, key).map_err(Message::verbatim)?
            }
        };
    Ok(Arc::new(config).into())
}

/// An IP address, or the first address of a host name. IPv4 is preferred.
pub(super) async fn resolve(host: &str) -> Result<IpAddr, Message> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(address.to_canonical());
    }
    let found = timeout(LOOKUP_TIMEOUT, lookup_host((host, 0))).await.ok().and_then(Result::ok);
    found.into_iter().flatten().map(|it| it.ip()).min().ok_or_else(|| {
        let host: String = host.chars().take(253).collect();
        message!("discovery.not_resolved", "cannot resolve {host:?}", host)
    })
}

/// Text as part of a path or query.
pub(super) fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}
