//! `site`: starts and ends the maintenance of a site.

use ballast_model::incident::ActionType;
use ballast_model::{Cidr, Kind, Maintenance};
use clap::{Args, Subcommand};

use super::incident::Deadline;
use super::{Context, print_written};
use crate::failure::Failure;

/// Put a site in maintenance, or serve it again
#[derive(Debug, Subcommand)]
pub(crate) enum Site {
    /// Respond to the site's requests with 503; works without a quorum
    Maintenance(Start),
    /// End the maintenance of a site
    Resume(Target),
}

#[derive(Debug, Args)]
pub(crate) struct Start {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    deadline: Deadline,
    /// Keep serving this address or network; can be repeated
    #[arg(long = "allow", value_name = "NETWORK")]
    allow_sources: Vec<Cidr>,
    /// Value of the Retry-After header, in seconds
    #[arg(long, value_name = "SECONDS")]
    retry_after_s: Option<u32>,
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// Site name
    site: String,
    /// Wait until every live node has applied the change
    #[arg(long)]
    wait: bool,
}

impl Site {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (written, sentence) = match self {
            Self::Maintenance(Start { target, deadline, allow_sources, retry_after_s }) => {
                let (mut options, mut settings) =
                    (deadline.options(target.wait), Maintenance::default());
                (settings.allow_sources, settings.retry_after_s) = (allow_sources, retry_after_s);
                options.maintenance = Some(settings).filter(|it| *it != Maintenance::default());
                let (client, action) = (context.client()?, Some(ActionType::Maintenance));
                let written = client.set_action(Kind::Site, &target.site, action, &options).await?;
                (written, format!("site {}: in maintenance{}", target.site, deadline.until()))
            }
            Self::Resume(Target { site, wait }) => {
                let written =
                    Deadline::default().set(context, (Kind::Site, &site), None, wait).await?;
                (written, format!("site {site}: resumed"))
            }
        };
        print_written(context.output, &written, &sentence)
    }
}
