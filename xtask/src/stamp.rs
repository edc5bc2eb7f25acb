//! Stamps for the console and the XDP program, which are committed prebuilt so that others need no toolchain for them.
//!
//! Invariant: a stamp file next to the artifacts records the hash of their sources and the hash of the artifacts.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::fnv::Fnv;
use crate::workspace;

/// The name of the stamp file.
const STAMP: &str = "SOURCE";

/// Whether the artifacts in `folder` were built from these sources and have not been modified since.
pub(crate) fn is_current(folder: &Path, sources: &str) -> bool {
    let text = fs::read_to_string(folder.join(STAMP)).unwrap_or_default();
    let contents = hash_of_files(folder).unwrap_or_default();
    text.lines().eq([sources, &contents])
}

/// Records that the artifacts in `folder` were built from these sources.
pub(crate) fn write(folder: &Path, sources: &str) -> Result<()> {
    let contents = hash_of_files(folder)?;
    Ok(fs::write(folder.join(STAMP), format!("{sources}\n{contents}\n"))?)
}

/// Fails unless both folders hold the same files, byte for byte.
pub(crate) fn compare(committed: &Path, rebuilt: &Path) -> Result<()> {
    let mut names = BTreeSet::new();
    for folder in [committed, rebuilt] {
        for file in workspace::files(folder, &[]) {
            names.insert(file.strip_prefix(folder)?.display().to_string());
        }
    }
    let file_count = names.len();
    names.retain(|name| fs::read(committed.join(name)).ok() != fs::read(rebuilt.join(name)).ok());
    ensure!(
        names.is_empty(),
        "{} differs from the rebuild in {}: {}. Either it was not built from these sources, or it was built with \
         another compiler version",
        committed.display(),
        rebuilt.display(),
        Vec::from_iter(names).join(", ")
    );
    eprintln!("✓ {}: {file_count} files are identical to the rebuild", committed.display());
    Ok(())
}

/// Adds the names and contents of source files to a hash. Tests are skipped, because they do not affect the build.
pub(crate) fn add_sources(hash: &mut Fnv, files: impl IntoIterator<Item = PathBuf>) -> Result<()> {
    let root = workspace::root();
    for file in files {
        let name = file.strip_prefix(&root)?.to_string_lossy().into_owned();
        if !is_test(&name) {
            add(hash, &name, &file)?;
        }
    }
    Ok(())
}

/// Hashes the names and contents of the files in `folder`, except for the stamp.
fn hash_of_files(folder: &Path) -> Result<String> {
    let mut hash = Fnv::new();
    for file in workspace::files(folder, &[]) {
        let name = file.strip_prefix(folder)?.to_string_lossy().into_owned();
        if name != STAMP {
            add(&mut hash, &name, &file)?;
        }
    }
    Ok(hash.hex())
}

fn add(hash: &mut Fnv, name: &str, file: &Path) -> Result<()> {
    hash.update(name.as_bytes());
    hash.update(&[0]);
    hash.update(&fs::read(file).with_context(|| format!("reading {name}"))?);
    Ok(())
}

fn is_test(name: &str) -> bool {
    name.contains("/tests/") || name.ends_with("tests.rs")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comparison_names_changed_missing_and_extra_files() {
        let root = std::env::temp_dir().join(format!("ballast-compare-{}", std::process::id()));
        let (committed, rebuilt) = (root.join("committed"), root.join("rebuilt"));
        for folder in [&committed, &rebuilt] {
            fs::create_dir_all(folder).unwrap();
            fs::write(folder.join("same"), "1").unwrap();
            fs::write(folder.join("changed"), "1").unwrap();
        }
        let equal = compare(&committed, &rebuilt);
        fs::write(committed.join("changed"), "2").unwrap();
        fs::write(committed.join("extra"), "").unwrap();
        fs::write(rebuilt.join("missing"), "").unwrap();
        let different = compare(&committed, &rebuilt);
        fs::remove_dir_all(root).unwrap();
        equal.unwrap();
        assert!(different.unwrap_err().to_string().contains(": changed, extra, missing. "));
    }

    #[test]
    fn test_files_are_excluded_from_the_source_hash() {
        assert!(is_test("api/model/src/plan/tests.rs") && is_test("api/client/tests/a/b.rs"));
        assert!(!is_test("api/model/src/plan.rs"));
    }
}
