//! Renders directory listings.
//!
//! Invariant: names are escaped in text and percent-encoded in links, so they never become markup or a URL scheme.

use std::fs::Metadata;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, SystemTime};

use ballast_http::Response;
use bytes::Bytes;

use super::names;
use crate::files::{Content, Entry, FileError};

const NAME_MAX_COUNT: usize = 10_000;
const ROWS_MAX_BYTES: usize = 2 * 1024 * 1024;
/// The end of the year 9999, after which there is no HTTP date.
const TIME_MAX_S: u64 = 253_402_300_799;
const STYLE: &str = ":root{color-scheme:light dark}body{font-family:system-ui,sans-serif;margin:2em}\
                     td,th{padding:.2em 2em .2em 0;text-align:left}td+td+td,th+th+th{text-align:right}";

/// The table rows for `directory`, subdirectories first. `describe` returns `None` for names that are left out.
pub(super) fn rows(
    directory: &Entry,
    describe: impl Fn(&[u8]) -> Option<Metadata>,
) -> Result<Bytes, FileError> {
    let mut children = directory.list()?;
    let mut entries = Vec::new();
    for child in children.by_ref().take(NAME_MAX_COUNT) {
        let name = child?.file_name().into_vec();
        entries.extend(describe(&name).map(|metadata| (name, metadata)));
    }
    entries.sort_by(|one, other| (one.1.is_file(), &one.0).cmp(&(other.1.is_file(), &other.0)));
    let mut entries = entries.iter();
    let mut rows = String::new();
    while rows.len() < ROWS_MAX_BYTES
        && let Some((name, metadata)) = entries.next()
    {
        rows += &row(name, metadata);
    }
    if children.next().is_some() || entries.next().is_some() {
        rows += "<tr><td colspan=\"3\">This directory has more entries than can be listed.\n";
    }
    rows.shrink_to_fit();
    Ok(rows.into())
}

/// The page for the client's `path`.
pub(super) fn page(path: &[u8], rows: &Bytes) -> Response {
    let title = format!("Index of {}", escape(&names::decode(path)));
    let parent = if path == b"/" { "" } else { "<tr><td><a href=\"../\">../</a><td><td>\n" };
    let start = format!(
        "<!doctype html>\n<meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{title}</title>\n<style>{STYLE}</style>\n<h1>{title}</h1>\n<table>\n\
         <tr><th>Name<th>Last modified<th>Size (bytes)\n{parent}"
    );
    let parts = vec![start.into(), Content::Memory(rows.clone()), "</table>\n".to_owned().into()];
    Response::new(200)
        .with_header("Content-Type", "text/html; charset=utf-8")
        .with_header("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'")
        .with_body(Content::concatenate(parts))
}

fn row(name: &[u8], metadata: &Metadata) -> String {
    let (slash, size) =
        if metadata.is_dir() { ("/", String::new()) } else { ("", metadata.len().to_string()) };
    let time_s = u64::try_from(metadata.mtime()).unwrap_or_default().min(TIME_MAX_S);
    let modified = httpdate::fmt_http_date(SystemTime::UNIX_EPOCH + Duration::from_secs(time_s));
    let (link, text) = (names::encode(name), escape(name));
    format!("<tr><td><a href=\"./{link}{slash}\">{text}{slash}</a><td>{modified}<td>{size}\n")
}

/// Escapes text for the content of an element.
fn escape(text: &[u8]) -> String {
    String::from_utf8_lossy(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
