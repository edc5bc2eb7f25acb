//! Reads an error page from a file, which may depend on the request's host.
//!
//! Invariant: clients choose the host, so what is remembered for hosts is bounded.

use std::collections::HashMap;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use ballast_model::spec::filters::static_files::{HOST, base_directory, is_directory_host};
use ballast_policy::normalize;
use bytes::Bytes;

use crate::Context;
use crate::files::{Directories, FileError};

const FILE_MAX_BYTES: u64 = 1 << 20;
/// How long a file is served from memory, so that an outage does not cause a disk access for every request.
pub(super) const FILE_REFRESH_MS: u64 = 1_000;
/// Pages of further hosts are read for each request.
const HOST_MAX_COUNT: usize = 64;
const REMEMBERED_MAX_BYTES: usize = 4 << 20;

/// A page's content, or the text for the access log.
type Content = Result<Bytes, String>;

#[derive(Debug)]
pub(super) struct PageFile {
    location: Arc<Location>,
    directories: Arc<Directories>,
    /// The latest reads by host, which is empty if the path does not depend on it.
    recent: ArcSwap<HashMap<String, Arc<Read>>>,
}

#[derive(Debug)]
struct Location {
    /// May contain `${host}`.
    path: String,
    default_host: Option<String>,
}

#[derive(Debug)]
struct Read {
    content: Content,
    at_ms: AtomicU64,
}

impl PageFile {
    pub(super) fn new(
        path: &str,
        default_host: Option<&str>,
        directories: &Arc<Directories>,
    ) -> Self {
        let location =
            Location { path: path.to_owned(), default_host: default_host.map(str::to_owned) };
        Self {
            location: Arc::new(location),
            directories: Arc::clone(directories),
            recent: ArcSwap::default(),
        }
    }

    pub(super) async fn content(&self, cx: &Context<'_>) -> Content {
        self.content_for(self.host(cx), cx.now_ms()).await
    }

    /// `host` is empty if it is unknown.
    pub(super) async fn content_for(&self, host: String, now_ms: u64) -> Content {
        let known = self.recent.load().get(&host).cloned();
        if let Some(read) = known.filter(|read| !read.claim_refresh(now_ms)) {
            return read.content.clone();
        }
        let content = self.read(host.clone()).await.map(|(_, content)| content);
        let read = Arc::new(Read { content: content.clone(), at_ms: AtomicU64::new(now_ms) });
        self.recent.rcu(|recent| {
            let mut recent = HashMap::clone(recent);
            recent.retain(|other, read| *other != host && !read.is_due(now_ms));
            let bytes = recent.values().map(|it| it.content.as_ref().map_or(0, Bytes::len));
            if recent.len() < HOST_MAX_COUNT && bytes.sum::<usize>() < REMEMBERED_MAX_BYTES {
                recent.insert(host.clone(), Arc::clone(&read));
            }
            recent
        });
        content
    }

    /// The path of the file for this request, if it can be read. It blocks, so only `explain` calls it.
    pub(super) fn describe(&self, cx: &Context<'_>) -> Result<String, String> {
        self.location
            .read(&self.directories, &self.host(cx))
            .map(|(path, _)| path.display().to_string())
    }

    /// Empty if the path has no placeholder, or if the host cannot name a file.
    fn host(&self, cx: &Context<'_>) -> String {
        let mut host = Vec::new();
        if self.location.path.contains(HOST) {
            normalize::host(cx.client.request.authority(), &mut host);
        }
        String::from_utf8(host)
            .ok()
            .filter(|it| is_directory_host(it.as_bytes()))
            .unwrap_or_default()
    }

    async fn read(&self, host: String) -> Result<(PathBuf, Bytes), String> {
        let (location, path) = (Arc::clone(&self.location), &self.location.path);
        let read = move |allowed: &Directories| location.read(allowed, &host);
        let result = self.directories.run_blocking(Path::new(base_directory(path)), read).await;
        result.unwrap_or_else(|_| Err(format!("error page {path} cannot be read during shutdown")))
    }
}

impl Read {
    fn is_due(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.at_ms.load(Ordering::Relaxed)) >= FILE_REFRESH_MS
    }

    /// True for the one request that refreshes the content. The others use the old one meanwhile.
    fn claim_refresh(&self, now_ms: u64) -> bool {
        self.is_due(now_ms)
            && now_ms.abs_diff(self.at_ms.swap(now_ms, Ordering::Relaxed)) >= FILE_REFRESH_MS
    }
}

impl Location {
    fn read(&self, allowed: &Directories, host: &str) -> Result<(PathBuf, Bytes), String> {
        let host = match &self.default_host {
            Some(default) if host.is_empty() || self.lacks(allowed, host) => default.as_str(),
            _ => host,
        };
        if host.is_empty() && self.path.contains(HOST) {
            return Err(format!("error page {} needs a request with a host name", self.path));
        }
        let path = PathBuf::from(self.path.replacen(HOST, host, 1));
        let directory = path.parent().unwrap_or(Path::new("/"));
        let name = path.file_name().unwrap_or_default().as_bytes();
        match allowed.read(directory, name, FILE_MAX_BYTES) {
            Ok(content) => Ok((path, content)),
            Err(error) => Err(format!("error page {} {error}", path.display())),
        }
    }

    /// Whether the directory or file that is named after `host` is missing.
    fn lacks(&self, allowed: &Directories, host: &str) -> bool {
        let base = base_directory(&self.path);
        let segment = self.path[base.len()..].split('/').find(|segment| !segment.is_empty());
        let name = segment.unwrap_or_default().replacen(HOST, host, 1);
        let found = allowed.open_root(Path::new(base)).and_then(|it| it.find(name.as_bytes()));
        matches!(found, Err(FileError::NotFound))
    }
}
