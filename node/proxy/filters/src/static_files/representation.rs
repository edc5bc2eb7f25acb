//! A file with the headers that describe it.

use std::fmt::Write;
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, SystemTime};

use aws_lc_rs::digest::{SHA256, digest};
use ballast_http::Headers;
use ballast_model::spec::filters::static_files::StaticFiles;

use super::names;
use crate::files::{Content, Entry, FileError};

/// Content codings and the suffixes of their files, in order of preference.
const CODINGS: [(&str, &str); 3] = [("br", ".br"), ("zstd", ".zst"), ("gzip", ".gz")];

/// A file that is ready to be sent.
#[derive(Debug)]
pub(super) struct Representation {
    pub(super) content: Content,
    /// The headers of a 200 response.
    pub(super) headers: Headers,
    /// A strong entity tag, with its quotes.
    pub(super) etag: String,
    /// The value of `Last-Modified`.
    pub(super) modified: Option<SystemTime>,
}

impl Representation {
    /// Opens `entry`, which is the file `path` or its copy in the content coding `coding`.
    pub(super) fn read(
        settings: &StaticFiles,
        path: &[u8],
        entry: &Entry,
        coding: Option<&str>,
        now_ms: u64,
    ) -> Result<Self, FileError> {
        let content = entry.content()?;
        let etag = etag(&content, entry, coding);
        // Reproducible builds set all times to 0 or 1. A time in the future is not allowed (RFC 9110 §8.8.2.1).
        let modified_s = u64::try_from(entry.metadata.mtime()).ok().filter(|time_s| *time_s > 1);
        let modified = modified_s
            .map(|time_s| SystemTime::UNIX_EPOCH + Duration::from_secs(time_s.min(now_ms / 1_000)));
        let mut headers = Headers::new();
        headers.append("Content-Type", names::media_type(settings, path));
        if let Some(coding) = coding {
            headers.append("Content-Encoding", coding);
        }
        if let Some(modified) = modified {
            headers.append("Last-Modified", httpdate::fmt_http_date(modified));
        }
        headers.append("ETag", &etag);
        headers.append("Accept-Ranges", "bytes");
        if settings.precompressed {
            headers.append("Vary", "Accept-Encoding");
        }
        // A stale page would refer to assets that the next deployment removed.
        if settings.spa_fallback.as_ref().is_some_and(|page| page.as_bytes() == path) {
            headers.append("Cache-Control", "no-cache");
        }
        Ok(Self { content, headers, etag, modified })
    }
}

/// Uses nothing that is specific to a node, such as the inode number.
fn etag(content: &Content, entry: &Entry, coding: Option<&str>) -> String {
    let mut etag = String::from('"');
    // Writing to a string cannot fail.
    match content {
        Content::Memory(bytes) => {
            for byte in &digest(&SHA256, bytes).as_ref()[..12] {
                _ = write!(etag, "{byte:02x}");
            }
        }
        Content::File(..) => {
            let (time_s, time_ns) = (entry.metadata.mtime(), entry.metadata.mtime_nsec());
            _ = write!(etag, "{time_s:x}.{time_ns:x}.{:x}", content.length());
            if let Some(coding) = coding {
                _ = write!(etag, ".{coding}");
            }
        }
    }
    etag + "\""
}

/// The content codings that a client accepts.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Codings(u8);

impl Codings {
    /// Reads `Accept-Encoding` (RFC 9110 §12.5.3).
    pub(super) fn accepted(headers: &Headers) -> Self {
        let (mut named, mut accepted, mut accepts_any) = (0, 0, false);
        for element in headers.list("accept-encoding") {
            let mut parts = element.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
            let name = parts.next().unwrap_or_default();
            let is_refused = parts.any(|part| match part {
                [b'q' | b'Q', b'=', weight @ ..] => weight.iter().all(|it| b"0.".contains(it)),
                _ => false,
            });
            let known = CODINGS.iter().position(|it| name.eq_ignore_ascii_case(it.0.as_bytes()));
            if let Some(i) = known {
                named |= 1 << i;
                accepted |= u8::from(!is_refused) << i;
            } else if name == b"*" {
                accepts_any = !is_refused;
            }
        }
        Self(if accepts_any { accepted | !named } else { accepted })
    }

    pub(super) fn bits(self) -> u8 {
        self.0
    }

    /// The name and file suffix of each coding, in order of preference.
    pub(super) fn iter(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        CODINGS.into_iter().enumerate().filter(move |(i, _)| self.0 >> i & 1 == 1).map(|it| it.1)
    }
}
