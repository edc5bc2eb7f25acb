//! The native transport, which manages its own connections and TLS.

use std::net::Ipv6Addr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ballast_model::format::FORMAT;
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderValue};

use super::{AUTHORIZATION, CSRF_TOKEN, Client, Credentials, Header, Request};
use crate::error::ClientError;
use crate::tls::{Trust, client_config};

/// Timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Idle timeout for reading a response. Event streams send a comment every 15 s.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Connections to the nodes of a cluster.
#[derive(Debug)]
pub(super) struct Http {
    client: reqwest::Client,
    /// The base URLs of the nodes. Never empty.
    bases: Vec<Url>,
    /// Index of the URL in use.
    current: AtomicUsize,
}

impl Http {
    fn base(&self) -> &Url {
        &self.bases[self.current.load(Ordering::Relaxed)]
    }
}

/// Configures and builds a [`Client`].
#[derive(Debug)]
pub struct ClientBuilder {
    urls: Vec<String>,
    trust: Trust,
    bearer: Option<String>,
}

impl Client {
    /// Starts building a client for the server at `url`, such as `https://10.0.0.1:8443`.
    pub fn builder(url: impl Into<String>) -> ClientBuilder {
        ClientBuilder { urls: vec![url.into()], trust: Trust::System, bearer: None }
    }

    /// The address of the node in use, without a path.
    pub fn base_url(&self) -> &str {
        self.inner.http.base().as_str().trim_end_matches('/')
    }

    pub(crate) fn url(&self, request: &Request) -> Url {
        url_at(self.inner.http.base(), request)
    }

    pub(super) async fn exchange(
        &self,
        request: &Request,
    ) -> Result<(u16, HeaderMap, Vec<u8>), ClientError> {
        let broken = |source| ClientError::Transport { context: self.context(request), source };
        let response = self.open(request).await?;
        let (status, header) = (response.status().as_u16(), response.headers().clone());
        let body = response.bytes().await.map_err(broken)?;
        Ok((status, header, body.to_vec()))
    }

    /// Sends `request` to the first node that accepts a connection, starting with the one in use. A request that may
    /// have reached a node is never repeated.
    pub(crate) async fn open(&self, request: &Request) -> Result<reqwest::Response, ClientError> {
        let Http { bases, current, .. } = &self.inner.http;
        let first = current.load(Ordering::Relaxed);
        let mut at = first;
        loop {
            let next = (at + 1) % bases.len();
            match self.prepare_at(&bases[at], request)?.send().await {
                Ok(response) => {
                    current.store(at, Ordering::Relaxed);
                    return Ok(response);
                }
                Err(error) if error.is_connect() && next != first => at = next,
                Err(source) if source.is_connect() => {
                    let node = bases[at].as_str().trim_end_matches('/');
                    let others = if at == first { "" } else { "any node; last tried " };
                    let context = format!("cannot connect to {others}{node}");
                    return Err(ClientError::Transport { context, source });
                }
                Err(source) => {
                    let mut context = format!("{} {}", request.method, url_at(&bases[at], request));
                    if at != first {
                        context += " (connecting to the other nodes tried also failed)";
                    }
                    return Err(ClientError::Transport { context, source });
                }
            }
        }
    }

    #[cfg(test)]
    pub(crate) fn prepare(
        &self,
        request: &Request,
    ) -> Result<reqwest::RequestBuilder, ClientError> {
        self.prepare_at(self.inner.http.base(), request)
    }

    fn prepare_at(
        &self,
        base: &Url,
        request: &Request,
    ) -> Result<reqwest::RequestBuilder, ClientError> {
        let request = self.noted(request);
        let http = &self.inner.http;
        let mut builder = http.client.request(request.method.clone(), url_at(base, &request));
        for (name, value) in self.header_of(&request) {
            builder = builder.header(name, header_value(name, &value)?);
        }
        if let Some((_, body)) = &request.body {
            builder = builder.body(body.clone());
        }
        Ok(builder)
    }
}

impl ClientBuilder {
    /// Another node of the same cluster, used when those before it accept no connection.
    #[must_use]
    pub fn or_url(mut self, url: impl Into<String>) -> Self {
        self.urls.push(url.into());
        self
    }

    /// Sets how the server's certificate is verified. Default: the system's CA certificates.
    #[must_use]
    pub fn trust(self, trust: Trust) -> Self {
        Self { trust, ..self }
    }

    /// An API token or a session, sent with every request.
    #[must_use]
    pub fn bearer(self, bearer: impl Into<String>) -> Self {
        Self { bearer: Some(bearer.into()), ..self }
    }

    /// Builds the client. It connects on first use.
    ///
    /// # Errors
    /// Fails if the address, the fingerprint or the certificate is malformed.
    pub fn build(self) -> Result<Client, ClientError> {
        let bases = self.urls.iter().map(|url| parse_base(url)).collect::<Result<_, _>>()?;
        let mut client = reqwest::Client::builder();
        if let Some(config) = client_config(&self.trust)? {
            client = client.tls_backend_preconfigured(config);
        }
        let client = client
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(READ_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            // Servers give a reduced view to the strict clients of 0.1.0 and 0.2.0, which send no comment.
            .user_agent(format!("ballast-client/{} (format {FORMAT})", env!("CARGO_PKG_VERSION")))
            .build()
            .map_err(|source| ClientError::Transport {
                context: "cannot set up the HTTP client".to_owned(),
                source,
            })?;
        let credentials = Credentials { bearer: self.bearer, ..Credentials::default() };
        Ok(Client::assemble(Http { client, bases, current: AtomicUsize::new(0) }, credentials))
    }
}

impl Header for HeaderMap {
    fn text(&self, name: &str) -> Option<String> {
        self.get(name)?.to_str().ok().map(str::to_owned)
    }
}

fn url_at(base: &Url, request: &Request) -> Url {
    let mut url = base.clone();
    if let Ok(mut segments) = url.path_segments_mut() {
        segments.pop_if_empty().extend(&request.segments);
    }
    if !request.query.is_empty() {
        url.query_pairs_mut().extend_pairs(&request.query);
    }
    url
}

fn header_value(name: &str, value: &str) -> Result<HeaderValue, ClientError> {
    let what = match name {
        AUTHORIZATION => "the token",
        CSRF_TOKEN => "the CSRF token",
        other => other,
    };
    HeaderValue::from_str(value).map_err(|_| {
        ClientError::Settings(format!(
            "{what} contains characters that are not valid in an HTTP header"
        ))
    })
}

fn parse_base(url: &str) -> Result<Url, ClientError> {
    // First, because every other error quotes the URL.
    if url.contains('@') {
        let why = "the URL must not contain a username or password";
        return Err(ClientError::Settings(why.to_owned()));
    }
    if !url.contains("://") {
        let example = match url.parse::<Ipv6Addr>() {
            Ok(address) => format!("[{address}]:7443"),
            Err(_) if url.is_empty() => "lb1:7443".to_owned(),
            Err(_) if url.contains([':', '/']) && !url.ends_with(']') => url.to_owned(),
            Err(_) => format!("{url}:7443"),
        };
        let why = format!("{url:?} is not a valid URL; write it as https://{example}");
        return Err(ClientError::Settings(why));
    }
    let parsed = Url::parse(url)
        .map_err(|error| ClientError::Settings(format!("{url:?} is not a valid URL: {error}")))?;
    if !matches!(parsed.scheme(), "http" | "https") || parsed.host().is_none() {
        return Err(ClientError::Settings(format!("{url:?} is not an HTTP or HTTPS URL")));
    }
    Ok(parsed)
}
