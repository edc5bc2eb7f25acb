//! Work of every kind for a program that counts where it goes, so that a build can be laid out by it.

use anyhow::{Result, ensure};
use ballast_test_support::Lab;
use clap::Args;

use crate::l7::{self, Alone};

#[derive(Clone, Debug, Args)]
pub(crate) struct TrainOptions {
    /// How long each row of `l7` is asked for, in s.
    #[arg(long, default_value_t = 2)]
    seconds: u32,
}

/// Sends each kind of load once, then stops ballast: it writes what it counted as it ends.
pub(crate) async fn run(options: &TrainOptions) -> Result<()> {
    let lab = Lab::loopback()?;
    // The headline rows must show what traffic gains that the build was not trained on.
    let rows: Vec<_> = l7::rows().filter(|it| !it.starts_with("site-")).collect();
    let subject = Alone::start(&lab, &[], &rows).await?;
    for row in rows {
        let outcome = subject.send(row, options.seconds).await?;
        ensure!(outcome.failures == 0, "{row}: {} requests failed", outcome.failures);
        eprintln!("{row}: {} requests", outcome.requests);
    }
    subject.stop().await
}
