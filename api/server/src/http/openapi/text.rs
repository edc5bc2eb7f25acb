//! Serves the OpenAPI document. It is also kept gzipped, because the console loads it to build its forms.

use std::io::Write as _;

use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;

use crate::http::console::accepts;

/// The serialized document, both plain and gzipped.
pub(crate) struct DocumentText {
    plain: Bytes,
    /// Empty if compression failed.
    gzip: Bytes,
}

impl DocumentText {
    pub(super) fn new(text: String) -> Self {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        let gzip = encoder.write_all(text.as_bytes()).and_then(|()| encoder.finish());
        Self { plain: text.into(), gzip: gzip.unwrap_or_default().into() }
    }

    pub(super) fn serve(&self, headers: &HeaderMap) -> Response {
        let is_compressed = !self.gzip.is_empty() && accepts(headers, "gzip");
        let bytes = if is_compressed { &self.gzip } else { &self.plain };
        let common =
            [(header::CONTENT_TYPE, "application/json"), (header::VARY, "accept-encoding")];
        let mut response = (common, bytes.clone()).into_response();
        if is_compressed {
            let gzip = HeaderValue::from_static("gzip");
            response.headers_mut().insert(header::CONTENT_ENCODING, gzip);
        }
        response
    }
}
