//! Finds what a path refers to. Everything here waits for the disk, so it never runs on a worker.

use std::cell::OnceCell;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use ballast_model::spec::filters::static_files::{
    HOST, PATH, StaticFallback, StaticFiles, base_directory,
};
use ballast_telemetry::FailureReason;
use bytes::Bytes;

use super::representation::{Codings, Representation};
use super::{listing, names};
use crate::Rejection;
use crate::files::{Directories, Entry, FileError, Root};

/// The parts of a request that the result depends on.
pub(super) struct Query {
    /// The decoded path, if it can name a file.
    pub(super) path: Option<Vec<u8>>,
    /// Empty if the host cannot name a directory.
    pub(super) host: String,
    pub(super) codings: Codings,
    pub(super) now_ms: u64,
}

/// The result of a lookup.
#[derive(Debug, Default)]
pub(crate) struct Lookup {
    pub(super) found: Found,
    /// The root that has the match, or else the first one.
    pub(super) root: Option<PathBuf>,
    /// The full path of the match.
    pub(super) place: PathBuf,
    /// Whether the request's path names a directory, and the match is its index file or listing.
    pub(super) is_directory: bool,
    /// Whether it does so without a trailing slash.
    pub(super) needs_slash: bool,
    /// If nothing matches: describes the first symbolic link that was not followed.
    pub(super) refused_link: Option<String>,
}

/// What a path refers to.
#[derive(Debug, Default)]
pub(super) enum Found {
    #[default]
    Nothing,
    File(Representation),
    /// The table rows of a directory listing.
    Listing(Bytes),
    /// A server-side script, with its path below the root.
    Script(Vec<u8>),
}

/// Looks up a client's request.
pub(super) fn public(
    directories: &Directories,
    settings: &StaticFiles,
    query: &Query,
) -> Result<Lookup, Rejection> {
    let roots = open_roots(directories, settings, &query.host)?;
    let refused_link = &OnceCell::new();
    let searches = || {
        roots.iter().map(|(path, root)| Search {
            directories,
            settings,
            query,
            root,
            path,
            refused_link,
        })
    };
    let root = searches().next().map(|search| search.document_root());
    let nothing = Lookup { root, ..Lookup::default() };
    let Some(path) = visible_path(settings, query) else { return Ok(nothing) };
    let own = [PATH.to_owned()];
    let templates = if settings.try_paths.is_empty() { &own[..] } else { &settings.try_paths };
    for search in searches() {
        for template in templates {
            if let Some(lookup) = search.template(template, path)? {
                return Ok(lookup);
            }
        }
    }
    if let Some(page) = settings.spa_fallback.as_ref().filter(|_| names::may_be_route(path)) {
        for search in searches() {
            if let Some(lookup) = search.file(page.as_bytes())? {
                return Ok(lookup);
            }
        }
        // The whole application is down, which must not look like clients requesting wrong URLs.
        if settings.fallback == StaticFallback::NotFound
            && let Some(root) = settings.root.as_ref().filter(|root| !root.contains(HOST))
        {
            let cause = refused_link.get().cloned();
            let cause =
                cause.unwrap_or_else(|| format!("spa_fallback {page} does not exist in {root}"));
            return Err(Rejection::new(503, FailureReason::FileRootUnavailable).with_detail(cause));
        }
    }
    Ok(Lookup { refused_link: refused_link.get().cloned(), ..nothing })
}

/// Looks up a file in an internal location.
pub(super) fn internal(
    directories: &Directories,
    settings: &StaticFiles,
    root: &str,
    query: &Query,
) -> Result<Representation, Rejection> {
    let root_path = Path::new(root);
    let root = directories.open_root(root_path).map_err(|error| unavailable(root_path, &error))?;
    let path = visible_path(settings, query).ok_or_else(super::not_found)?;
    let refused_link = &OnceCell::new();
    let search =
        Search { directories, settings, query, root: &root, path: root_path, refused_link };
    match search.file(path)? {
        Some(Lookup { found: Found::File(file), .. }) => Ok(file),
        _ => Err(super::not_found().with_detail(refused_link.get().cloned().unwrap_or_default())),
    }
}

fn visible_path<'a>(settings: &StaticFiles, query: &'a Query) -> Option<&'a [u8]> {
    let is_visible = |name: &[u8]| name != b".." && !names::is_hidden(settings, name);
    query.path.as_deref().filter(|path| path.split(|byte| *byte == b'/').all(is_visible))
}

/// Opens the roots in order. Only those that depend on the host may be missing.
fn open_roots(
    directories: &Directories,
    settings: &StaticFiles,
    host: &str,
) -> Result<Vec<(PathBuf, Root)>, Rejection> {
    let host = choose_host(directories, settings, host);
    let mut roots = Vec::new();
    for template in settings.root.iter().chain(&settings.fallback_roots) {
        let is_by_host = template.contains(HOST);
        if !is_by_host || !host.is_empty() {
            let path = PathBuf::from(template.replacen(HOST, host, 1));
            match directories.open_root(&path) {
                Ok(root) => {
                    roots.push((path, root));
                    continue;
                }
                Err(FileError::NotFound | FileError::NotAllowed) if is_by_host => {}
                Err(error) => return Err(unavailable(&path, &error)),
            }
        }
        let base = Path::new(base_directory(template));
        directories.open_root(base).map_err(|error| unavailable(base, &error))?;
    }
    Ok(roots)
}

/// Returns `default_host` if `host` has no directory.
fn choose_host<'a>(directories: &Directories, settings: &'a StaticFiles, host: &'a str) -> &'a str {
    let parts = settings.root.as_ref().and_then(|root| root.split_once(HOST));
    let (Some(default), Some((start, rest))) = (&settings.default_host, parts) else { return host };
    let directory = format!("{start}{host}{}", rest.split('/').next().unwrap_or_default());
    let is_missing =
        || matches!(directories.open_root(Path::new(&directory)), Err(FileError::NotFound));
    if host.is_empty() || is_missing() { default } else { host }
}

fn unavailable(root: &Path, error: &FileError) -> Rejection {
    Rejection::new(503, FailureReason::FileRootUnavailable)
        .with_detail(format!("{} {error}", root.display()))
}

/// A lookup in one root.
struct Search<'a> {
    directories: &'a Directories,
    settings: &'a StaticFiles,
    query: &'a Query,
    root: &'a Root,
    path: &'a Path,
    refused_link: &'a OnceCell<String>,
}

impl Search<'_> {
    /// Tries one entry of `try_paths`.
    fn template(&self, template: &str, path: &[u8]) -> Result<Option<Lookup>, Rejection> {
        let candidate = match template.split_once(PATH) {
            Some((start, end)) => {
                let path = if end.starts_with('/') { names::trim_slash(path) } else { path };
                [names::trim_slash(start.as_bytes()), path, end.as_bytes()].concat()
            }
            None => template.as_bytes().to_vec(),
        };
        let Some(entry) = self.find(&candidate)? else { return Ok(None) };
        if !entry.metadata.is_dir() {
            return self.classify(&candidate, &entry);
        }
        let is_directory = template.ends_with(PATH);
        let needs_slash = is_directory && !path.ends_with(b"/");
        let lookup = self.directory(names::trim_slash(&candidate), &entry)?;
        Ok(lookup.map(|lookup| Lookup { is_directory, needs_slash, ..lookup }))
    }

    fn directory(&self, path: &[u8], entry: &Entry) -> Result<Option<Lookup>, Rejection> {
        for name in &self.settings.index {
            if let Some(lookup) = self.file(&[path, b"/", name.as_bytes()].concat())? {
                return Ok(Some(lookup));
            }
        }
        if !self.settings.directory_listing {
            return Ok(None);
        }
        let describe = |name: &[u8]| {
            if names::is_hidden(self.settings, name) {
                return None;
            }
            let entry = self.find(&[path, b"/", name].concat()).ok()??;
            let is_listed = entry.metadata.is_dir() || !names::is_source(self.settings, name);
            is_listed.then_some(entry.metadata)
        };
        let rows = listing::rows(entry, describe).map_err(|error| self.failed(path, &error))?;
        Ok(Some(self.lookup(path, Found::Listing(rows))))
    }

    fn file(&self, path: &[u8]) -> Result<Option<Lookup>, Rejection> {
        match self.find(path)? {
            Some(entry) if entry.metadata.is_file() => self.classify(path, &entry),
            _ => Ok(None),
        }
    }

    /// Decides whether a regular file is a script, is withheld, or is sent.
    fn classify(&self, path: &[u8], entry: &Entry) -> Result<Option<Lookup>, Rejection> {
        let name = names::file_name(path);
        if self.settings.is_script(name) {
            return Ok(Some(self.lookup(path, Found::Script(path.to_vec()))));
        }
        // The target of a symbolic link may have another name.
        let real_path = entry.real_path().map_err(|error| self.failed(path, &error))?;
        let real_name = names::file_name(real_path.as_os_str().as_bytes());
        if names::is_source(self.settings, name) || names::is_source(self.settings, real_name) {
            return Ok(None);
        }
        let compressed = self.query.codings.iter().find_map(|(coding, suffix)| {
            let entry = self.find(&[path, suffix.as_bytes()].concat()).ok()??;
            Representation::read(self.settings, path, &entry, Some(coding), self.query.now_ms).ok()
        });
        let file = match compressed {
            Some(file) => file,
            None => Representation::read(self.settings, path, entry, None, self.query.now_ms)
                .map_err(|error| self.failed(path, &error))?,
        };
        Ok(Some(self.lookup(path, Found::File(file))))
    }

    fn find(&self, path: &[u8]) -> Result<Option<Entry>, Rejection> {
        if self.is_internal(path) {
            return Ok(None);
        }
        match self.root.find_or_follow(path, |target| self.is_link_target(target)) {
            Ok(entry) => Ok(Some(entry).filter(|entry| !self.leads_to_internal(entry))),
            Err(FileError::NotFound) => Ok(None),
            Err(FileError::OutsideRoot(target)) => {
                self.refused_link.get_or_init(|| {
                    format!(
                        "a symbolic link leads from {} to {}, which is outside the root and the \
                         usable symlink_targets",
                        self.place(path).display(),
                        target.display()
                    )
                });
                Ok(None)
            }
            Err(error) => Err(self.failed(path, &error)),
        }
    }

    /// Whether the resolved path `target` is in one of `symlink_targets` that this node allows.
    fn is_link_target(&self, target: &Path) -> bool {
        let listed = self.settings.symlink_targets.iter();
        let mut open = listed.flat_map(|it| self.directories.open_root(Path::new(it)));
        open.any(|directory| target.starts_with(directory.real_path()))
    }

    /// Whether symbolic links have led to `entry` in an internal location that this root is not part of.
    fn leads_to_internal(&self, entry: &Entry) -> bool {
        let locations = self.settings.internal_locations.iter();
        let open = locations.flat_map(|it| self.directories.open_root(Path::new(&it.root)));
        open.filter(|internal| !self.root.real_path().starts_with(internal.real_path())).any(
            |internal| entry.real_path().ok().is_none_or(|it| it.starts_with(internal.real_path())),
        )
    }

    /// Whether `path` is in an internal location that is a subdirectory of this root.
    fn is_internal(&self, path: &[u8]) -> bool {
        self.settings.internal_locations.iter().map(|it| Path::new(&it.root)).any(|internal| {
            !self.path.starts_with(internal) && self.place(path).starts_with(internal)
        })
    }

    fn place(&self, path: &[u8]) -> PathBuf {
        let root = names::trim_slash(self.path.as_os_str().as_bytes());
        OsStr::from_bytes(&[root, path].concat()).into()
    }

    fn document_root(&self) -> PathBuf {
        let root = if self.settings.resolve_root { self.root.real_path() } else { self.path };
        root.to_owned()
    }

    fn lookup(&self, path: &[u8], found: Found) -> Lookup {
        let root = Some(self.document_root());
        Lookup { found, root, place: self.place(path), ..Lookup::default() }
    }

    fn failed(&self, path: &[u8], error: &FileError) -> Rejection {
        let status = if matches!(error, FileError::Denied) { 403 } else { 500 };
        Rejection::new(status, FailureReason::FileUnreadable)
            .with_detail(format!("{} {error}", self.place(path).display()))
    }
}
