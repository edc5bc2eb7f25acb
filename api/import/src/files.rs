//! Finds the files that a configuration refers to.
//!
//! A configuration is often imported from a copy, so `/etc/nginx/snippets/a.conf` is also looked for next to the main
//! file, as `snippets/a.conf` and as `a.conf`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

use ballast_model::pem::text_of;

use crate::context::FIRST_MARKER;

/// The most that an import reads, in bytes. A file that is included twice counts twice.
pub const INPUT_MAX_BYTES: usize = 32 * 1024 * 1024;
/// The most files that one wildcard can match.
const MATCH_MAX_COUNT: usize = 10_000;
/// Where the products keep their configuration.
const HOMES: [&str; 6] = [
    "/etc/nginx/",
    "/etc/haproxy/",
    "/etc/keepalived/",
    "/usr/local/etc/nginx/",
    "/usr/local/etc/haproxy/",
    "/usr/local/nginx/conf/",
];

/// The files and environment variables that an import can read.
pub trait Source {
    /// The contents of a regular file. It is enough to return one byte more than [`INPUT_MAX_BYTES`].
    fn read(&self, path: &str) -> Option<Vec<u8>>;
    /// The names in a directory, or `None` if it is not one.
    fn list(&self, directory: &str) -> Option<Vec<String>>;
    /// The target of a symbolic link.
    fn link(&self, _path: &str) -> Option<String> {
        None
    }
    /// The address that a host name has on this machine.
    fn address(&self, _host: &str) -> Option<std::net::IpAddr> {
        None
    }
    /// The value of an environment variable.
    fn variable(&self, name: &str) -> Option<String>;
    /// The path by which the written configuration refers to a file.
    fn reference(&self, path: &str) -> String {
        path.to_owned()
    }
}

/// Files and variables in memory.
#[derive(Clone, Debug, Default)]
pub struct MemorySource {
    /// The contents of the files, by path.
    pub files: BTreeMap<String, Vec<u8>>,
    /// The environment.
    pub variables: BTreeMap<String, String>,
}

impl Source for MemorySource {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        self.files.get(path).cloned()
    }

    fn list(&self, directory: &str) -> Option<Vec<String>> {
        let start = join(directory, "");
        let paths = self.files.range(start.clone()..).map_while(|(it, _)| it.strip_prefix(&start));
        let names: BTreeSet<_> = paths.filter_map(|rest| rest.split('/').next()).collect();
        (!names.is_empty()).then(|| names.into_iter().map(str::to_owned).collect())
    }

    fn variable(&self, name: &str) -> Option<String> {
        self.variables.get(name).cloned()
    }
}

/// A file that was found.
#[derive(Debug)]
pub(crate) struct File {
    pub(crate) path: String,
    /// With LF line endings and no byte order mark.
    pub(crate) text: String,
}

pub(crate) struct Files<'a> {
    pub(crate) source: &'a dyn Source,
    /// The directories that relative paths start from, best first.
    bases: Vec<String>,
    opened: HashMap<String, Option<Rc<File>>>,
    /// The absolute path that each copy stands for. `a/key.pem` and `b/key.pem` must not find the same copy.
    copies: HashMap<String, String>,
    /// What a wildcard matched, and could not be read.
    pub(crate) dangling: BTreeSet<String>,
    pub(crate) read_bytes: usize,
}

impl<'a> Files<'a> {
    pub(crate) fn new(source: &'a dyn Source, main: &[String]) -> Self {
        let first = parent(main.first().map_or("", String::as_str));
        let mut bases = vec![first.to_owned()];
        let is_below_home = ["conf.d", "sites-enabled", "sites-available", "stream.d"];
        if is_below_home.contains(&file_name(first)) {
            bases.insert(0, parent(first).to_owned());
        }
        bases.push(String::new());
        bases.dedup();
        let (opened, copies, dangling) = (HashMap::new(), HashMap::new(), BTreeSet::new());
        Self { source, bases, opened, copies, dangling, read_bytes: 0 }
    }

    /// The file at exactly this path.
    pub(crate) fn open(&mut self, path: &str) -> Option<Rc<File>> {
        if let Some(known) = self.opened.get(path) {
            return known.clone();
        }
        let bytes = self.source.read(path).filter(|_| self.read_bytes <= INPUT_MAX_BYTES);
        self.read_bytes += bytes.as_ref().map_or(0, Vec::len);
        let bytes = bytes.filter(|_| self.read_bytes <= INPUT_MAX_BYTES);
        let file = bytes.map(|it| Rc::new(File { path: path.to_owned(), text: decode(&it) }));
        self.opened.insert(path.to_owned(), file.clone());
        file
    }

    /// The file that a configuration means by `path`.
    pub(crate) fn find(&mut self, path: &str) -> Option<Rc<File>> {
        self.candidates(path, 1).into_iter().find_map(|candidate| {
            let file = self.open(&candidate)?;
            let is_copy = path.starts_with('/') && candidate != path;
            let owner = is_copy.then(|| self.copies.entry(candidate).or_insert(path.to_owned()));
            owner.is_none_or(|owner| owner == path).then_some(file)
        })
    }

    /// The absolute paths that were found only by their file names, each with the file that was read.
    pub(crate) fn guesses(&self) -> BTreeMap<String, String> {
        let is_guess = |(copy, path): &(&String, &String)| {
            file_name(parent(copy)) != file_name(parent(path))
                && !HOMES.contains(&&*join(parent(path), ""))
        };
        self.copies
            .iter()
            .filter(is_guess)
            .map(|(copy, path)| (path.clone(), copy.clone()))
            .collect()
    }

    /// The files that match a shell pattern, in alphabetical order; `None` if their directory is missing.
    pub(crate) fn matching(&mut self, pattern: &str) -> Option<Vec<Rc<File>>> {
        let paths = self.candidates(pattern, 2).into_iter().find_map(|it| self.expand(&it))?;
        let open = |path: &String| {
            // The links in a copy of sites-enabled still point to the original's directory.
            let target = self.source.link(path).filter(|it| it.starts_with('/'));
            let file = target.and_then(|it| self.find(&it)).or_else(|| self.open(path));
            if file.is_none() && is_pattern(file_name(pattern)) && self.source.list(path).is_none()
            {
                self.dangling.insert(path.clone());
            }
            file
        };
        Some(paths.iter().filter_map(open).collect())
    }

    /// The places where `path` may be. A copy has at least the last `kept` segments of an absolute path.
    fn candidates(&self, path: &str, kept: usize) -> Vec<String> {
        let Some(rest) = path.strip_prefix('/') else {
            let path = path.trim_start_matches("./");
            return self.bases.iter().map(|base| join(base, path)).collect();
        };
        let segments: Vec<_> = rest.split('/').filter(|it| !it.is_empty()).take(32).collect();
        let tails = (0..=segments.len().saturating_sub(kept)).map(|i| segments[i..].join("/"));
        let copies = tails.flat_map(|tail| self.bases.iter().map(move |base| join(base, &tail)));
        // This machine may have the same product installed, with another configuration.
        let home = HOMES.iter().find_map(|home| Some((home, path.strip_prefix(home)?)));
        let preferred = home.filter(|(home, _)| !join(&self.bases[0], "").starts_with(**home));
        let preferred = preferred.map(|(_, rest)| join(&self.bases[0], rest));
        preferred.into_iter().chain([path.to_owned()]).chain(copies).collect()
    }

    fn expand(&self, pattern: &str) -> Option<Vec<String>> {
        let mut paths = vec![if pattern.starts_with('/') { "/" } else { "" }.to_owned()];
        for segment in pattern.split('/').filter(|it| !it.is_empty()) {
            if !is_pattern(segment) {
                paths = paths.iter().map(|path| join(path, segment)).collect();
                continue;
            }
            let mut found = None;
            for path in &paths {
                let Some(mut names) = self.source.list(path) else { continue };
                names.sort();
                names.retain(|name| !name.starts_with('.') && is_match(segment, name));
                let found = found.get_or_insert_with(Vec::new);
                let room = MATCH_MAX_COUNT - found.len();
                found.extend(names.iter().take(room).map(|name| join(path, name)));
            }
            paths = found?;
        }
        Some(paths)
    }
}

pub(crate) fn is_pattern(path: &str) -> bool {
    path.contains(['*', '?', '['])
}

/// Matches a shell pattern with `*`, `?` and `[…]`.
fn is_match(pattern: &str, name: &str) -> bool {
    crate::policy::regex::is_match(&crate::policy::regex::from_glob(pattern), name)
}

pub(crate) fn join(directory: &str, name: &str) -> String {
    match directory {
        "" => name.to_owned(),
        _ => format!("{}/{name}", directory.trim_end_matches('/')),
    }
}

pub(crate) fn parent(path: &str) -> &str {
    match path.rsplit_once('/') {
        Some(("", _)) => "/",
        Some((directory, _)) => directory,
        None => "",
    }
}

pub(crate) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The file name without its extension.
pub(crate) fn stem(path: &str) -> &str {
    let name = file_name(path);
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

/// Bytes that are not UTF-8, as in a comment in a legacy encoding, become U+FFFD.
fn decode(bytes: &[u8]) -> String {
    let text = text_of(bytes).trim_start_matches('\u{feff}').replace("\r\n", "\n");
    text.replace(|c| c >= FIRST_MARKER, "\u{fffd}")
}
