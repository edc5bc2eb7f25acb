//! `validate`: checks a declaration without a cluster.

use std::path::PathBuf;

use ballast_model::words::counted;
use clap::Args;
use serde_json::json;

use super::Context;
use crate::contexts;
use crate::declaration::Declaration;
use crate::failure::Failure;
use crate::output::note;
use crate::text::safe;

/// Validate configuration files offline, without a node or a token
#[derive(Debug, Args)]
pub(crate) struct Validate {
    /// Files or directories, as for `apply`; - for standard input
    #[arg(short, long = "file", value_name = "FILE", required = true, num_args = 1..)]
    pub(super) files: Vec<PathBuf>,
    /// Treat a missing !file as a warning, like an unset variable
    #[arg(long)]
    allow_missing_files: bool,
    /// Also fail on warnings, such as a reference to a resource that is not in these files
    #[arg(long)]
    strict: bool,
}

impl Validate {
    pub(crate) fn run(&self, context: &Context) -> Result<(), Failure> {
        let files = contexts::expand(&self.files, context.name())?;
        let checked = Declaration::read_to_check(&files, self.allow_missing_files)?.check()?;
        let fails = self.strict && !checked.warnings.is_empty();
        if context.output.is_json() {
            context.output.json(
                &json!({ "resource_count": checked.resource_count, "warnings": checked.warnings }),
            )?;
        } else {
            checked
                .warnings
                .iter()
                .for_each(|warning| note(&format!("warning: {}", safe(warning))));
            if !fails {
                context.output.print(&format!(
                    "{} valid",
                    counted(checked.resource_count, "resource is", "resources are")
                ))?;
            }
        }
        if fails {
            let warnings = counted(checked.warnings.len(), "warning", "warnings");
            return Err(Failure::Unfinished(format!(
                "validation failed: {warnings} treated as errors (--strict)"
            )));
        }
        Ok(())
    }
}
