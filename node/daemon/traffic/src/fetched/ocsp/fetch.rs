//! One request to a responder of OCSP (RFC 6960 §A.1). Responses are signed, so that plain text will do.

use ballast_tls::ocsp::RESPONSE_MAX_BYTES;
use ballastd_outbound::{HttpClient, HttpError};
use hyper::Method;
use hyper::body::Bytes;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderValue};

/// Asks the responder at `url`.
pub(super) async fn fetch(url: &str, request: Vec<u8>) -> Result<Bytes, HttpError> {
    let client = HttpClient::new(url, None)?;
    let mut request = client.request(Method::POST, request);
    request.headers_mut().extend([
        (CONTENT_TYPE, HeaderValue::from_static("application/ocsp-request")),
        (ACCEPT, HeaderValue::from_static("application/ocsp-response")),
    ]);
    client.fetch(request, RESPONSE_MAX_BYTES).await
}
