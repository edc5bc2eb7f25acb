//! The HTTP client for a CA, with TLS verification, a response size limit and a timeout.
//!
//! Invariant: no request is sent in plain text, whatever URLs the CA returns.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use ballast_clock::now_ms;
use ballastd_outbound::{HttpClient, HttpError, connector};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use instant_acme::{BodyWrapper, BytesResponse};
use tokio_rustls::TlsConnector;

use super::fault::kind;

/// Timeout for one request, including the whole response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum response size, in bytes. The largest responses are PEM chains.
const RESPONSE_MAX_BYTES: usize = 256 * 1024;
/// The longest `Retry-After` that is honored, in ms. The rate limits of CAs span a week at most.
const BUSY_MAX_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// A client for one CA. Clones share the CA's last `Retry-After`.
#[derive(Clone)]
pub(super) struct CaClient {
    tls: TlsConnector,
    /// The time before which the CA wants no retry, in ms since the Unix epoch, or 0 if it has not set one.
    busy_until_ms: Arc<AtomicU64>,
}

impl CaClient {
    /// A client that trusts the CA certificates in `ca_pem`, or else the system's trust store.
    ///
    /// # Errors
    /// The CA certificates cannot be read.
    pub(super) async fn new(ca_pem: Option<String>) -> Result<Self, HttpError> {
        // Loading the system's trust store reads files, which blocks.
        let made = tokio::task::spawn_blocking(move || connector(ca_pem.as_deref()));
        let tls = made.await.map_err(|error| HttpError::Tls(error.to_string().into()))??;
        Ok(Self { tls, busy_until_ms: Arc::default() })
    }

    /// The time before which the CA wants no retry, in ms since the Unix epoch, or 0 if it has not set one.
    pub(super) fn busy_until_ms(&self) -> u64 {
        self.busy_until_ms.load(Ordering::Relaxed)
    }

    /// Sends an ACME request. Returns the response if it is successful or contains a problem document.
    ///
    /// # Errors
    /// There is no response, or it is an error without a problem document.
    pub(super) async fn ask(
        &self,
        method: Method,
        url: &str,
        body: impl Into<Bytes>,
    ) -> Result<Response<Bytes>, HttpError> {
        if !url.starts_with("https://") {
            return Err(HttpError::Url);
        }
        let client = HttpClient::with_tls(url, || Ok(self.tls.clone()))?;
        let is_post = method == Method::POST;
        let mut request = client.request(method, body);
        if is_post {
            // RFC 8555 §6.2.
            let signed = HeaderValue::from_static("application/jose+json");
            request.headers_mut().insert(CONTENT_TYPE, signed);
        }
        let asked = tokio::time::timeout(REQUEST_TIMEOUT, client.ask(request, RESPONSE_MAX_BYTES));
        let answer = asked.await.map_err(|_| HttpError::Late(REQUEST_TIMEOUT))??;
        let status = answer.status();
        if matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE)
            && let Some(until_ms) = retry_at_ms(answer.headers(), now_ms())
        {
            self.busy_until_ms.store(until_ms, Ordering::Relaxed);
        }
        // Proxies in front of a CA respond with their own error pages.
        let is_explained = is_acme_problem(status, answer.body());
        if status.is_success() || is_explained {
            Ok(answer)
        } else {
            Err(HttpError::Status(status))
        }
    }
}

impl instant_acme::HttpClient for CaClient {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, instant_acme::Error>> + Send>> {
        let authority = self.clone();
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let Ok(body) = body.collect().await;
            let answer = authority.ask(head.method, &head.uri.to_string(), body.to_bytes()).await;
            let answer = answer.map_err(|error| instant_acme::Error::Other(Box::new(error)))?;
            Ok(answer.map(Full::new).into())
        })
    }
}

/// Whether the body of an error response is the CA's own (RFC 8555 §6.7). API gateways send JSON too when they are
/// overloaded, which must not be taken for a refusal of the order.
fn is_acme_problem(status: StatusCode, body: &[u8]) -> bool {
    let is_transient = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
    match serde_json::from_slice(body) {
        Ok(problem) if is_transient => kind(&problem).is_some(),
        Err(_) if is_transient => false,
        _ => body.trim_ascii_start().starts_with(b"{"),
    }
}

/// The retry time from `Retry-After` (RFC 9110 §10.2.3), in ms since the Unix epoch.
fn retry_at_ms(headers: &HeaderMap, now_ms: u64) -> Option<u64> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let at_ms = match text.parse::<u64>() {
        Ok(wait_s) => now_ms.saturating_add(wait_s.saturating_mul(1_000)),
        Err(_) => {
            let at = httpdate::parse_http_date(text).ok()?.duration_since(UNIX_EPOCH).ok()?;
            u64::try_from(at.as_millis()).ok()?
        }
    };
    Some(at_ms.min(now_ms.saturating_add(BUSY_MAX_MS)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_parsed_and_capped() {
        let at_ms = |text: &'static str| {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from_static(text))]);
            retry_at_ms(&headers, 1_000_000)
        };
        assert_eq!(at_ms("60"), Some(1_060_000));
        assert_eq!(at_ms("Thu, 01 Jan 1970 01:00:00 GMT"), Some(3_600_000));
        assert_eq!(at_ms("soon"), None);
        assert_eq!(at_ms("18446744073709551615"), Some(1_000_000 + BUSY_MAX_MS));
    }

    #[test]
    fn a_gateway_error_in_json_is_not_a_refusal() {
        let of_ca = br#"{"type": "urn:ietf:params:acme:error:serverInternal"}"#;
        assert!(is_acme_problem(StatusCode::INTERNAL_SERVER_ERROR, of_ca));
        assert!(is_acme_problem(StatusCode::FORBIDDEN, br#"{"detail": "no"}"#));
        assert!(!is_acme_problem(StatusCode::BAD_GATEWAY, br#"{"message": "no upstream"}"#));
        assert!(!is_acme_problem(StatusCode::TOO_MANY_REQUESTS, br#"{"type": "about:blank"}"#));
    }

    #[tokio::test]
    async fn plain_http_urls_are_rejected() {
        let ca_pem = rcgen::generate_simple_self_signed(["ca.test".to_owned()]).unwrap().cert.pem();
        let authority = CaClient::new(Some(ca_pem)).await.unwrap();
        let asked = authority.ask(Method::GET, "http://127.0.0.1:1/order", "").await;
        assert!(matches!(asked, Err(HttpError::Url)), "{asked:?}");
    }
}
