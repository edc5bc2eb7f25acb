//! The console and the manual: files that are embedded in `ballastd`, compressed in advance.
//!
//! Whatever is no file and not below `/api` answers the console's page, which reads the path itself.

use std::sync::OnceLock;

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use ballast_model::{Kind, message};

use crate::base::failure::Failure;

/// A file of the console.
struct Asset {
    /// Without a leading slash.
    path: &'static str,
    content_type: &'static str,
    /// Whether its name changes with its content.
    is_immutable: bool,
    etag: &'static str,
    stored: &'static [u8],
    is_brotli: bool,
    /// Every browser accepts Brotli over TLS, so this stays empty until another client asks for the file.
    decompressed: OnceLock<Vec<u8>>,
}

// `ASSETS: [Asset; _]`, sorted by path; empty where the console was not built.
include!(concat!(env!("OUT_DIR"), "/console_assets.rs"));

/// Nothing from elsewhere, no inline script; WebAssembly may be compiled.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; \
    style-src 'self'; img-src 'self' data:; font-src 'self'; connect-src 'self'; \
    manifest-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";

/// The manual's pages have style attributes, and never call the API.
const MANUAL_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; \
    img-src 'self' data:; base-uri 'self'; form-action 'none'; frame-ancestors 'none'";

const NOT_BUILT: &str = "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\">\
    <title>Ballast</title><h1>The console is not part of this build</h1>\
    <p>The REST API is at <code>/api/v1</code>. <code>cargo xtask build</code> \
    builds a <code>ballastd</code> with the console.</p>\
    </html>";

/// Answers what no route of the API does.
pub(crate) async fn serve_or_not_found(request: Request) -> Response {
    let path = request.uri().path().trim_start_matches('/');
    let is_console = !matches!(path.split('/').next(), Some("api" | "peer"));
    if !is_console {
        return not_found(request.uri().path());
    }
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let detail = message!(
            "api.method_not_allowed",
            "{method} is not supported for this path; see the Allow header",
            method = request.method()
        );
        let failure = Failure::new(405, "method_not_allowed", "Method not allowed", detail);
        return ([(header::ALLOW, "GET, HEAD")], failure).into_response();
    }
    let headers = request.headers();
    match path.strip_prefix("manual") {
        Some("") => Redirect::permanent("/manual/").into_response(),
        Some(page) if page.starts_with('/') => {
            let found = find(if page == "/" { "manual/index.html" } else { path });
            let missing = || not_found(request.uri().path());
            with_page_headers(found.map_or_else(missing, |it| serve(it, headers)), MANUAL_POLICY)
        }
        _ => with_page_headers(answer(path, headers), CONTENT_SECURITY_POLICY),
    }
}

fn answer(path: &str, headers: &HeaderMap) -> Response {
    if let Some(asset) = find(path) {
        return serve(asset, headers);
    }
    // A file that is missing is missing: answering the page for it would only confuse. The page of a resource is
    // called what the resource is.
    let (first, last) = path.split_once('/').unwrap_or(("", path));
    let is_resource = Kind::ALL.iter().any(|kind| kind.plural() == first);
    if last.contains('.') && !is_resource && find("index.html").is_some() {
        return not_found(&format!("/{path}"));
    }
    match find("index.html") {
        Some(page) => serve(page, headers),
        None => {
            let content_type = [(header::CONTENT_TYPE, "text/html; charset=utf-8")];
            (StatusCode::OK, content_type, NOT_BUILT).into_response()
        }
    }
}

fn find(path: &str) -> Option<&'static Asset> {
    ASSETS.binary_search_by(|asset| asset.path.cmp(path)).ok().map(|i| &ASSETS[i])
}

fn serve(asset: &'static Asset, headers: &HeaderMap) -> Response {
    let cache = match asset.is_immutable {
        true => "public, max-age=31536000, immutable",
        false => "no-cache",
    };
    let common = [
        (header::ETAG, asset.etag),
        (header::CACHE_CONTROL, cache),
        (header::VARY, "accept-encoding"),
    ];
    let known = headers.get(header::IF_NONE_MATCH).and_then(|value| value.to_str().ok());
    if known.is_some_and(|tags| tags.split(',').any(|tag| is_tag(tag.trim(), asset.etag))) {
        return (StatusCode::NOT_MODIFIED, common).into_response();
    }
    let (encoding, bytes) = choose(asset, headers);
    let mut response =
        (common, [(header::CONTENT_TYPE, asset.content_type)], bytes).into_response();
    if let Some(encoding) = encoding {
        let value = HeaderValue::from_static(encoding);
        response.headers_mut().insert(header::CONTENT_ENCODING, value);
    }
    response
}

/// Whether a tag of `If-None-Match` is that one; proxies make tags weak.
fn is_tag(tag: &str, etag: &str) -> bool {
    tag == "*" || tag.strip_prefix("W/").unwrap_or(tag) == etag
}

/// Whether the client takes bodies that are compressed so (RFC 9110 §12.5.3).
pub(crate) fn accepts(headers: &HeaderMap, name: &str) -> bool {
    let accepted = headers.get(header::ACCEPT_ENCODING).and_then(|value| value.to_str().ok());
    accepted.unwrap_or("").split(',').any(|item| {
        let mut parts = item.split(';').map(str::trim);
        let is_named = parts.next().is_some_and(|coding| coding.eq_ignore_ascii_case(name));
        is_named && !parts.any(|q| matches!(q, "q=0" | "q=0.0" | "q=0.00" | "q=0.000"))
    })
}

/// The content coding and the body for this client.
fn choose(asset: &'static Asset, headers: &HeaderMap) -> (Option<&'static str>, &'static [u8]) {
    if !asset.is_brotli {
        return (None, asset.stored);
    }
    if accepts(headers, "br") {
        return (Some("br"), asset.stored);
    }
    let plain = asset.decompressed.get_or_init(|| {
        let mut plain = Vec::new();
        if let Err(error) = brotli_decompressor::BrotliDecompress(&mut &*asset.stored, &mut plain) {
            tracing::error!(path = asset.path, %error, "a file of the console is damaged; build ballastd again");
        }
        plain
    });
    (None, plain)
}

fn with_page_headers(mut response: Response, policy: &'static str) -> Response {
    let headers = response.headers_mut();
    for (name, value) in [
        ("content-security-policy", policy),
        ("cross-origin-opener-policy", "same-origin"),
        ("cross-origin-resource-policy", "same-origin"),
        ("referrer-policy", "same-origin"),
        ("x-frame-options", "DENY"),
    ] {
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}

fn not_found(path: &str) -> Response {
    let detail = message!("api.unknown_path", "path {path} does not exist", path);
    Failure::new(404, "not_found", "Not found", detail).into_response()
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use http_body_util::BodyExt;

    use super::*;

    async fn get(path: &str, accepted: &'static str) -> (Option<HeaderValue>, Vec<u8>) {
        let accepted = (header::ACCEPT_ENCODING, HeaderValue::from_static(accepted));
        let (head, body) = answer(path, &HeaderMap::from_iter([accepted])).into_parts();
        let body = body.collect().await.unwrap().to_bytes().to_vec();
        (head.headers.get(header::CONTENT_ENCODING).cloned(), body)
    }

    #[tokio::test]
    async fn a_client_without_brotli_gets_the_same_page_uncompressed() {
        let (coding, compressed) = get("index.html", "gzip, br").await;
        assert_eq!(coding.unwrap(), "br");
        let mut page = Vec::new();
        brotli_decompressor::Decompressor::new(&*compressed, 4096).read_to_end(&mut page).unwrap();
        assert!(page.starts_with(b"<!doctype html>"));
        for accepted in ["", "gzip", "br;q=0"] {
            assert_eq!(get("index.html", accepted).await, (None, page.clone()), "{accepted}");
        }
    }
}
