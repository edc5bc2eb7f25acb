//! Floods a lab address with SYNs from spoofed source addresses.

use ballast_test_support::flood::{FloodOptions, run};
use clap::Parser;

#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    options: FloodOptions,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    run(Arguments::parse().options).await
}
