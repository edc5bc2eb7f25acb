//! The Prometheus rules, the Grafana dashboard and their section of the manual, generated from the list of metrics.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::build;
use crate::workspace;

/// The directory of the generated files.
const FOLDER: &str = "packaging/monitoring";

/// The output of the `monitoring` example of `ballast-telemetry`. The example prints nothing if a query refers to an
/// unknown metric.
pub(super) struct Monitoring {
    /// The section of the manual, including its markers.
    pub(super) guide: String,
    files: Vec<(PathBuf, String)>,
}

impl Monitoring {
    /// Runs the generator.
    pub(super) fn generate() -> Result<Self> {
        let printed: Value = serde_json::from_str(&build::printed_by("--example", "monitoring")?)?;
        let text = |value: &Value| value.as_str().map(str::to_owned).context("a text is no text");
        let folder = workspace::root().join(FOLDER);
        let files = printed["files"].as_object().context("there are no files")?;
        let files = files.iter().map(|(name, value)| Ok((folder.join(name), text(value)?)));
        Ok(Self { guide: text(&printed["guide"])?, files: files.collect::<Result<_>>()? })
    }

    /// The files that are missing or out of date, with their new contents.
    pub(super) fn stale_files(self) -> impl Iterator<Item = (PathBuf, String)> {
        let files = self.files.into_iter();
        files.filter(|(path, text)| fs::read_to_string(path).ok().as_ref() != Some(text))
    }
}
