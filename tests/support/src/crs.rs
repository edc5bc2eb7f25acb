//! The OWASP Core Rule Set for tests and benchmarks: Debian's, or the release directory that `WAF_RULES` names.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};

/// The contents of its files, by absolute path without the leading slash.
///
/// # Errors
/// They cannot be read.
pub fn files() -> Result<BTreeMap<String, String>> {
    let directories = match std::env::var_os("WAF_RULES").map(fs::canonicalize).transpose()? {
        Some(root) => [root.join("rules"), root],
        None => ["/usr/share/modsecurity-crs/rules", "/etc/modsecurity/crs"].map(PathBuf::from),
    };
    let mut files = BTreeMap::new();
    for directory in directories {
        for entry in fs::read_dir(directory).context("install the package modsecurity-crs")? {
            let path = entry?.path();
            if path.is_file() {
                files.insert(
                    path.strip_prefix("/")?.display().to_string(),
                    fs::read_to_string(&path)?,
                );
            }
        }
    }
    Ok(files)
}
