//! What a file's name says about it, and the conversion between names and URLs.

use ballast_model::spec::filters::static_files::StaticFiles;
use ballast_policy::normalize;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};

use crate::transform::media_types::{self, extension};

/// Everything except unreserved characters (RFC 3986 §2.3) and the slash.
const ENCODED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// Decodes a request's path. Returns `None` if it has `..`, an encoded slash, a backslash, NUL or an invalid escape.
pub(super) fn decode_request_path(path: &[u8]) -> Option<Vec<u8>> {
    let is_usable = path.starts_with(b"/") && !normalize::is_ambiguous(path);
    is_usable.then(|| decode(normalize::path(path, &mut Vec::new())))
}

pub(super) fn decode(path: &[u8]) -> Vec<u8> {
    percent_decode(path).collect()
}

pub(super) fn encode(path: &[u8]) -> String {
    percent_encode(path, ENCODED).to_string()
}

pub(super) fn trim_slash(path: &[u8]) -> &[u8] {
    path.strip_suffix(b"/").unwrap_or(path)
}

pub(super) fn file_name(path: &[u8]) -> &[u8] {
    path.rsplit(|byte| *byte == b'/').next().unwrap_or_default()
}

pub(super) fn is_hidden(settings: &StaticFiles, name: &[u8]) -> bool {
    !settings.serve_dotfiles && name.starts_with(b".") && name != b".well-known"
}

/// Whether a file may hold the source code of a script. Besides `a.php`, that covers copies (`a.php.bak`, `a.php~`,
/// `a.php.gz`), versions (`a.php7`), and spellings that some file systems treat as the same name (`a.PHP`, `a.php.`,
/// `a.php::$DATA`, or a name with invisible characters).
pub(super) fn is_source(settings: &StaticFiles, name: &[u8]) -> bool {
    let ascii: Vec<u8> = name.iter().copied().filter(u8::is_ascii).collect();
    let is_script_extension = |part: &[u8]| {
        settings.bare_script_extensions().any(|extension| {
            part.split_at_checked(extension.len()).is_some_and(|(start, rest)| {
                start.eq_ignore_ascii_case(extension.as_bytes())
                    && !rest.first().is_some_and(u8::is_ascii_alphabetic)
            })
        })
    };
    // Editors ship files such as `mode.php.js`.
    settings.is_script(&ascii)
        || (ascii.split(|byte| *byte == b'.').skip(1).any(is_script_extension) && !is_asset(name))
}

/// Whether `path` names something that a page loads, and that is therefore never a page itself.
pub(super) fn is_asset(path: &[u8]) -> bool {
    const EXTENSIONS: [&str; 18] = [
        "avif", "css", "eot", "gif", "ico", "jpeg", "jpg", "js", "map", "mjs", "otf", "png", "svg",
        "ttf", "wasm", "webp", "woff", "woff2",
    ];
    EXTENSIONS.contains(&extension(path).as_str())
}

/// Whether `path` may be a route of a single-page application. Programs fetch the others, and cannot use HTML instead.
pub(super) fn may_be_route(path: &[u8]) -> bool {
    const DATA_EXTENSIONS: [&str; 10] =
        ["csv", "json", "mp3", "mp4", "pdf", "txt", "webm", "webmanifest", "xml", "zip"];
    !is_asset(path)
        && !DATA_EXTENSIONS.contains(&extension(path).as_str())
        && !path.starts_with(b"/.well-known/")
}

pub(super) fn media_type<'a>(settings: &'a StaticFiles, path: &[u8]) -> &'a str {
    let extension = extension(path);
    let is_same = |other: &str| other.trim_start_matches('.').eq_ignore_ascii_case(&extension);
    if let Some((_, media_type)) = settings.content_types.iter().find(|it| is_same(it.0)) {
        return media_type;
    }
    media_types::of_extension(&extension).unwrap_or(&settings.default_content_type)
}
