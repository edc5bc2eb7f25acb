//! HTTP requests from the API to servers outside the cluster, such as identity providers.

use std::time::Duration;

use ballast_api::{WebAnswer, WebRequest};
use ballastd_outbound::{HttpClient, HttpError};
use hyper::Method;
use hyper::body::Bytes;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue};

/// Timeout for one request, including the whole response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum response size, in bytes.
const RESPONSE_MAX_BYTES: usize = 1024 * 1024;

/// Sends the request, and returns the complete response.
pub(crate) async fn ask(request: WebRequest) -> Result<WebAnswer, String> {
    match tokio::time::timeout(REQUEST_TIMEOUT, send(request)).await {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no complete response within {} s", REQUEST_TIMEOUT.as_secs())),
    }
}

async fn send(request: WebRequest) -> Result<WebAnswer, HttpError> {
    let WebRequest { url, ca_pem, authorization, form } = request;
    // Loading the system's trust store reads files, which blocks.
    let client = tokio::task::spawn_blocking(move || HttpClient::new(&url, ca_pem.as_deref()));
    let client = client.await.map_err(|error| HttpError::Tls(error.to_string().into()))??;
    let accepted = HeaderValue::from_static("application/json");
    let mut request = match form {
        None => client.request(Method::GET, Bytes::new()),
        Some(form) => {
            let mut request = client.request(Method::POST, form);
            let form_type = HeaderValue::from_static("application/x-www-form-urlencoded");
            request.headers_mut().insert(CONTENT_TYPE, form_type);
            request
        }
    };
    request.headers_mut().insert(ACCEPT, accepted);
    if let Some(authorization) = authorization {
        let value = HeaderValue::from_str(&authorization);
        let mut value = value.map_err(|_| HttpError::Credentials)?;
        value.set_sensitive(true);
        request.headers_mut().insert(AUTHORIZATION, value);
    }
    let answer = client.ask(request, RESPONSE_MAX_BYTES).await?;
    Ok(WebAnswer { status: answer.status().as_u16(), body: answer.into_body() })
}
