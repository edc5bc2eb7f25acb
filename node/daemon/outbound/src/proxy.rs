//! The forward proxy for outbound HTTP requests: which one a URL needs, and `CONNECT` tunnels through it.
//!
//! Invariant: proxy credentials go to the proxy only, and never appear in an error or a log.

use std::fmt::Display;
use std::net::IpAddr;

use ballast_model::{Message, message};
use ballast_raft_store::connect;
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderValue, PROXY_AUTHORIZATION};
use hyper::{Request, StatusCode, Uri};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use tokio::task::JoinSet;

use super::{HttpError, Stream, bare_host, connector};
use crate::settings::{OutboundConfig, ProxySetting};

/// Decides which URLs go through which proxy.
#[derive(Debug)]
pub(super) struct ProxyRules {
    matcher: Matcher,
    is_mandatory: bool,
}

/// The proxy for one URL.
#[derive(Clone, Debug)]
pub(crate) struct Proxy {
    intercept: Intercept,
    /// False for a proxy from the environment, which may be meant for other programs: if it fails, the request is sent
    /// directly.
    pub(super) is_mandatory: bool,
}

impl ProxyRules {
    /// From `node.toml`, and from the environment variables that `variable` looks up.
    pub(super) fn new(config: &OutboundConfig, variable: impl Fn(&str) -> Option<String>) -> Self {
        let either_case = |name: &str| {
            let values = [name.to_ascii_lowercase(), name.to_owned()].map(|name| variable(&name));
            values.into_iter().flatten().find(|value| !value.is_empty()).unwrap_or_default()
        };
        let (builder, mut no_proxy) = (Matcher::builder(), config.no_proxy.join(","));
        let builder = match &config.proxy {
            ProxySetting::None => builder,
            ProxySetting::Url(url) => builder.all(url.expose()),
            ProxySetting::Auto => {
                no_proxy = format!("{no_proxy},{}", either_case("NO_PROXY"));
                builder
                    .all(either_case("ALL_PROXY"))
                    .http(either_case("HTTP_PROXY"))
                    .https(either_case("HTTPS_PROXY"))
            }
        };
        // The matcher applies `*` to names only, and writes `*.example.com` as `.example.com`.
        let entries = no_proxy.split([',', ' ']).map(|entry| match entry {
            "*" => "*,0.0.0.0/0,::/0",
            entry => entry.strip_prefix('*').unwrap_or(entry),
        });
        let matcher = builder.no(entries.collect::<Vec<_>>().join(",")).build_lossy();
        Self { matcher, is_mandatory: config.proxy != ProxySetting::Auto }
    }

    /// The proxy for `url`; none for a direct connection.
    pub(super) fn proxy_for(&self, url: &Uri) -> Option<Proxy> {
        let intercept = self.matcher.intercept(url)?;
        let is_http = matches!(intercept.uri().scheme_str(), Some("http" | "https"));
        // A proxy on another machine would reach its own loopback and link-local addresses, not this node's.
        let is_reachable = !is_local(bare_host(url)) || is_local(bare_host(intercept.uri()));
        (is_http && is_reachable).then_some(Proxy { intercept, is_mandatory: self.is_mandatory })
    }
}

impl Proxy {
    /// The value of `Proxy-Authorization`, if the proxy's URL has credentials.
    pub(super) fn authorization(&self) -> Option<&HeaderValue> {
        self.intercept.basic_auth()
    }

    /// Connects to the proxy itself.
    pub(crate) async fn connect(&self) -> Result<Box<dyn Stream>, HttpError> {
        let host = bare_host(self.intercept.uri());
        let stream = connect((host, self.port())).await;
        let stream = stream.map_err(|error| self.error(HttpError::Connect(error)))?;
        if !self.is_tls() {
            return Ok(Box::new(stream));
        }
        let name = ServerName::try_from(host.to_owned()).map_err(|error| self.error(error))?;
        let connector = tokio::task::spawn_blocking(|| connector(None)).await;
        let connector = connector.map_err(|error| self.error(error))??;
        Ok(Box::new(connector.connect(name, stream).await.map_err(|error| self.error(error))?))
    }

    /// Opens a tunnel to `target`, which is `host:port` (RFC 9110 §9.3.6).
    pub(super) async fn tunnel(&self, target: &str) -> Result<Box<dyn Stream>, HttpError> {
        let mut request = Request::connect(target).header(HOST, target);
        if let Some(authorization) = self.authorization() {
            request = request.header(PROXY_AUTHORIZATION, authorization);
        }
        let request = request.body(Empty::<Bytes>::new()).map_err(|_| HttpError::Url)?;
        let handshake = http1::handshake(TokioIo::new(self.connect().await?)).await;
        let (mut sender, driver) = handshake.map_err(|error| self.error(error))?;
        let mut driving = JoinSet::new();
        driving.spawn(driver.with_upgrades());
        let response = sender.send_request(request).await.map_err(|error| self.error(error))?;
        if !response.status().is_success() {
            return Err(self
                .refusal(&Message::verbatim(format_args!("CONNECT {target}")), response.status()));
        }
        let tunnel = hyper::upgrade::on(response).await.map_err(|error| self.error(error))?;
        Ok(Box::new(TokioIo::new(tunnel)))
    }

    /// The error for a request that the proxy answered with `status`.
    pub(crate) fn refusal(&self, request: &Message, status: StatusCode) -> HttpError {
        self.failure(match status {
            StatusCode::PROXY_AUTHENTICATION_REQUIRED => message!(
                "daemon.proxy_auth_failed",
                "{request} failed with status {status}; check the credentials in the proxy's URL",
                request,
                status
            ),
            _ => message!(
                "daemon.proxy_status",
                "{request} failed with status {status}",
                request,
                status
            ),
        })
    }

    /// An error that names the proxy.
    pub(crate) fn error(&self, reason: impl Display) -> HttpError {
        self.failure(Message::verbatim(reason))
    }

    /// Like [`Self::error`], for a message with a key.
    pub(crate) fn failure(&self, reason: Message) -> HttpError {
        let proxy = format!("{}:{}", self.intercept.uri().host().unwrap_or_default(), self.port());
        HttpError::Proxy { proxy, reason }
    }

    fn is_tls(&self) -> bool {
        self.intercept.uri().scheme_str() == Some("https")
    }

    fn port(&self) -> u16 {
        self.intercept.uri().port_u16().unwrap_or(if self.is_tls() { 443 } else { 80 })
    }
}

/// Whether `host` means something different on each machine.
fn is_local(host: &str) -> bool {
    match host.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(IpAddr::V4(address)) => address.is_loopback() || address.is_link_local(),
        Ok(IpAddr::V6(address)) => address.is_loopback() || address.is_unicast_link_local(),
        Err(_) => host.rsplit('.').next().is_some_and(|it| it.eq_ignore_ascii_case("localhost")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The proxy's host for `url`, or `direct`. Nothing is connected to.
    fn route(setting: &str, variables: &[(&str, &str)], url: &str) -> String {
        let no_proxy = vec!["file.test".to_owned()];
        let config = OutboundConfig { proxy: setting.parse().unwrap(), no_proxy };
        let rules = ProxyRules::new(&config, |name| {
            variables.iter().find(|(it, _)| *it == name).map(|(_, value)| (*value).to_owned())
        });
        let proxy = rules.proxy_for(&url.parse().unwrap());
        proxy.as_ref().map_or("direct", |proxy| bare_host(proxy.intercept.uri())).to_owned()
    }

    #[test]
    fn the_setting_overrides_the_environment() {
        let variables = [
            ("https_proxy", ""),
            ("HTTPS_PROXY", "http://secure.test:3128"),
            ("http_proxy", "plain.test:3128"),
            ("NO_PROXY", "*.corp.test, 192.0.2.0/24 other.test"),
        ];
        for (setting, url, expected) in [
            ("auto", "https://ca.test/", "secure.test"),
            ("auto", "http://ocsp.test/", "plain.test"),
            ("auto", "https://idp.corp.test/", "direct"),
            ("auto", "https://notcorp.test/", "secure.test"),
            ("auto", "https://192.0.2.7:8443/", "direct"),
            ("auto", "https://a.other.test/", "direct"),
            ("auto", "https://file.test/", "direct"),
            ("auto", "http://127.0.0.1:4318/", "direct"),
            ("auto", "http://localhost:4318/", "direct"),
            ("auto", "http://[fe80::1]/", "direct"),
            ("none", "https://ca.test/", "direct"),
            ("http://set.test:3128", "https://idp.corp.test/", "set.test"),
            ("http://set.test:3128", "http://a.file.test/", "direct"),
            ("http://[::1]:3128", "http://127.0.0.1/", "::1"),
        ] {
            assert_eq!(route(setting, &variables, url), expected, "{setting} {url}");
        }
        let nothing = [("ALL_PROXY", "http://all.test"), ("no_proxy", "*")];
        assert_eq!(route("auto", &nothing[..1], "https://192.0.2.7/"), "all.test");
        assert_eq!(route("auto", &nothing, "https://192.0.2.7/"), "direct");
        assert_eq!(route("auto", &[("ALL_PROXY", "socks5://a.test")], "https://b.test/"), "direct");
    }
}
