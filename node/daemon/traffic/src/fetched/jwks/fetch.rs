//! One fetch of keys.

use ballast_model::JwtProviderSpec;
use ballast_model::limits::JWKS_MAX_BYTES;
use ballastd_outbound::{HttpClient, HttpError};
use hyper::Method;
use hyper::body::Bytes;
use hyper::header::{ACCEPT, HeaderValue};

/// Fetches the keys that `spec` names.
pub(super) async fn fetch(spec: &JwtProviderSpec) -> Result<Bytes, HttpError> {
    let (url, ca_pem) = (spec.jwks_url.clone().unwrap_or_default(), spec.ca_pem.clone());
    // The system's authorities are read from files.
    let client = tokio::task::spawn_blocking(move || HttpClient::new(&url, ca_pem.as_deref()));
    let client = client.await.map_err(|error| HttpError::Tls(error.to_string().into()))??;
    let mut request = client.request(Method::GET, Bytes::new());
    let accepted = HeaderValue::from_static("application/jwk-set+json, application/json");
    request.headers_mut().insert(ACCEPT, accepted);
    client.fetch(request, JWKS_MAX_BYTES).await
}
