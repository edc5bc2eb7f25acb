//! Finds and reads the files that make up a declaration.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use crate::failure::Failure;

/// Maximum number of files in one declaration.
const FILE_MAX_COUNT: usize = 10_000;
/// Maximum total size of the files, in bytes. This is twice the API's limit, to allow for UTF-16 and comments.
const TOTAL_MAX_BYTES: u64 = 64 * 1024 * 1024;
/// Extensions of the files that are read from folders.
const EXTENSIONS: [&str; 3] = ["json", "yaml", "yml"];
/// Files with these extensions belong beside configuration files, so skipping them is not worth a warning.
const COMPANION_EXTENSIONS: [&str; 6] = ["cer", "crl", "crt", "key", "md", "pem"];

/// A file that was read.
#[derive(Debug)]
pub(super) struct Source {
    /// Its path, or `-` for standard input.
    pub(super) path: PathBuf,
    /// Its contents.
    pub(super) bytes: Vec<u8>,
}

impl Source {
    pub(super) fn is_standard_input(&self) -> bool {
        is_standard_input(&self.path)
    }
}

fn is_standard_input(path: &Path) -> bool {
    path == Path::new("-")
}

/// Reads files, standard input (`-`) and the configuration files in folders, each only once. Other files in the
/// folders are added to `skipped`.
pub(super) fn read(given: &[PathBuf], skipped: &mut Vec<PathBuf>) -> Result<Vec<Source>, Failure> {
    let mut paths = Vec::new();
    for path in given {
        let text = path.to_string_lossy();
        if text.starts_with("http://") || text.starts_with("https://") {
            let why = "URLs are not supported; download the file first, for example: curl URL | ballastctl apply -f -";
            return Err(Failure::Usage(format!("{text}: {why}")));
        }
        if is_standard_input(path) || !path.is_dir() {
            paths.push(path.clone());
            continue;
        }
        let before = paths.len();
        folder(path, &mut Vec::new(), &mut paths, skipped)?;
        if paths.len() == before {
            let ends = EXTENSIONS.join(", .");
            return Err(Failure::Usage(format!(
                "{text} contains no configuration files (.{ends})"
            )));
        }
    }
    let mut seen = BTreeSet::new();
    paths.retain(|path| seen.insert(fs::canonicalize(path).unwrap_or_else(|_| path.clone())));
    let mut left_bytes = TOTAL_MAX_BYTES;
    paths.into_iter().map(|path| source(path, &mut left_bytes)).collect()
}

/// Reads the configuration files in a folder, which may be empty or missing.
pub(super) fn read_folder(path: &Path) -> Result<Vec<Source>, Failure> {
    let (mut paths, mut left_bytes) = (Vec::new(), TOTAL_MAX_BYTES);
    if path.is_dir() {
        folder(path, &mut Vec::new(), &mut paths, &mut Vec::new())?;
    }
    paths.into_iter().map(|path| source(path, &mut left_bytes)).collect()
}

fn source(path: PathBuf, left_bytes: &mut u64) -> Result<Source, Failure> {
    let mut bytes = Vec::new();
    let limit = *left_bytes + 1;
    let read = match is_standard_input(&path) {
        true => io::stdin().lock().take(limit).read_to_end(&mut bytes),
        false => File::open(&path).and_then(|file| file.take(limit).read_to_end(&mut bytes)),
    };
    let length = read.map_err(|error| Failure::unreadable(&path, &error))?;
    *left_bytes = left_bytes.checked_sub(length as u64).ok_or_else(|| {
        let most = TOTAL_MAX_BYTES / 1024 / 1024;
        let why = format!(
            "the configuration files exceed the limit of {most} MiB in total; apply them in parts"
        );
        Failure::Usage(format!("{}: {why}", path.display()))
    })?;
    Ok(Source { path, bytes })
}

/// Recursively adds the configuration files in a folder, sorted by name. Skips hidden files and editor backups, which
/// have other extensions. Follows symlinks, because Kubernetes mounts files as symlinks.
fn folder(
    path: &Path,
    above: &mut Vec<PathBuf>,
    found: &mut Vec<PathBuf>,
    skipped: &mut Vec<PathBuf>,
) -> Result<(), Failure> {
    let unreadable = |error: io::Error| Failure::unreadable(path, &error);
    let real = fs::canonicalize(path).map_err(unreadable)?;
    if above.contains(&real) {
        // A symlink to an ancestor folder.
        return Ok(());
    }
    let mut entries = Vec::new();
    for entry in fs::read_dir(path).map_err(unreadable)? {
        entries.push(entry.map_err(unreadable)?.path());
    }
    entries.sort();
    above.push(real);
    for entry in entries {
        let name = entry.file_name().unwrap_or_default();
        let is_hidden = name.to_string_lossy().starts_with(['.', '#']);
        if is_hidden {
            continue;
        }
        if entry.is_dir() {
            folder(&entry, above, found, skipped)?;
        } else if has_extension(&entry, &EXTENSIONS) {
            found.push(entry);
        } else if !has_extension(&entry, &COMPANION_EXTENSIONS) && skipped.len() < FILE_MAX_COUNT {
            skipped.push(entry);
        }
        if found.len() > FILE_MAX_COUNT {
            let why = format!(
                "contains more than {FILE_MAX_COUNT} files; check that this is the right directory"
            );
            return Err(Failure::Usage(format!("{} {why}", path.display())));
        }
    }
    above.pop();
    Ok(())
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    let extension = path.extension().unwrap_or_default().to_string_lossy();
    extensions.iter().any(|it| it.eq_ignore_ascii_case(&extension))
}

#[cfg(test)]
mod tests;
