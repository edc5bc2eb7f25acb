//! The `[filters]` table: node-wide settings of the HTTP filters.

use std::ops::RangeInclusive;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use ballast_filters::files::Directories;
use ballast_filters::{CacheStore, Services};
use serde::Deserialize;

const CACHE_BYTES: RangeInclusive<usize> = 1 << 20..=1 << 40;
const DISK_BYTES: RangeInclusive<u64> = 1 << 20..=1 << 50;
/// Directories with the node's secrets, besides `state_dir`.
const PROTECTED_DIRECTORIES: [&str; 2] = ["/etc/ballast", "/proc"];

/// The `[filters]` table.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FiltersConfig {
    cache_max_bytes: usize,
    cache_disk_max_bytes: u64,
    cache_dir: PathBuf,
    allowed_directories: Vec<PathBuf>,
    // more keys
}

impl Default for FiltersConfig {
    fn default() -> Self {
        Self {
            cache_max_bytes: CacheStore::DEFAULT_MAX_BYTES,
            cache_disk_max_bytes: 0,
            cache_dir: "cache".into(),
            allowed_directories: Vec::new(),
            // more defaults
        }
    }
}

impl FiltersConfig {
    /// The defaults, with these directories.
    pub fn allowing(allowed_directories: Vec<PathBuf>) -> Self {
        Self { allowed_directories, ..Self::default() }
    }

    /// A message for each invalid setting.
    pub fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        if !CACHE_BYTES.contains(&self.cache_max_bytes) {
            let (min, max) = CACHE_BYTES.into_inner();
            faults.push(format!("filters.cache_max_bytes: must be between {min} and {max}"));
        }
        if self.cache_disk_max_bytes != 0 && !DISK_BYTES.contains(&self.cache_disk_max_bytes) {
            let (min, max) = DISK_BYTES.into_inner();
            faults.push(format!(
                "filters.cache_disk_max_bytes: must be 0, or between {min} and {max}"
            ));
        }
        if self.cache_dir.file_name().is_none()
            || self.cache_dir.components().any(|it| it == Component::ParentDir)
        {
            faults.push("filters.cache_dir: must name a directory, without .. segments".to_owned());
        }
        // more checks
        faults
    }

    /// Rejects allowed directories that would let the API's users download the node's secrets.
    pub fn directory_faults(&self, state_dir: &Path) -> Vec<String> {
        let cache_dir = (self.cache_disk_max_bytes > 0).then(|| state_dir.join(&self.cache_dir));
        let faults = self.allowed_directories.iter().filter_map(|directory| {
            let key = format!("filters.allowed_directories: {}", directory.display());
            if !directory.is_absolute()
                || directory.components().any(|it| it == Component::ParentDir)
            {
                return Some(format!("{key} must be an absolute path without .. segments"));
            }
            let mut protected = PROTECTED_DIRECTORIES
                .map(Path::new)
                .into_iter()
                .chain([state_dir])
                .chain(cache_dir.as_deref());
            let secrets = protected.find(|it| it.starts_with(directory))?.display();
            Some(format!("{key} must not include {secrets}, which holds the node's secrets"))
        });
        faults.collect()
    }

    /// The directories that files may be read from.
    pub fn directories(&self) -> Arc<Directories> {
        Arc::new(Directories::new(self.allowed_directories.iter().cloned()))
    }

    /// Creates the state that all filters on this node share.
    #[allow(clippy::needless_update, reason = "only some services have settings")]
    pub fn services(&self, state_dir: &Path) -> Services {
        let mut cache = CacheStore::new(self.cache_max_bytes);
        if self.cache_disk_max_bytes > 0 {
            cache = cache.with_disk(state_dir.join(&self.cache_dir), self.cache_disk_max_bytes);
        }
        Services {
            cache: Arc::new(cache),
            directories: self.directories(),
            // more services
            ..Services::default()
        }
    }
}
