//! `support-bundle`: collects diagnostic data for a support request.

use std::path::PathBuf;

use clap::Args;

use super::Context;
use super::backup::write_privately;
use crate::failure::Failure;
use crate::output::note;
use crate::text::safe;

/// Save the status, metrics and configuration of all nodes to a .tar.gz archive, without secrets
#[derive(Debug, Args)]
pub(crate) struct SupportBundle {
    /// Output file, such as support.tar.gz
    file: PathBuf,
}

impl SupportBundle {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let bytes = context.client()?.support_bundle().await?;
        write_privately(&self.file, &bytes)?;
        note(&format!("wrote {}", safe(&self.file.display().to_string())));
        Ok(())
    }
}
