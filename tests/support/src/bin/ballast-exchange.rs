//! Exchanges data over TCP and UDP, and verifies every byte.

use std::net::SocketAddr;

use ballast_test_support::exchange::{ExchangeOptions, ask, serve};
use clap::{Parser, Subcommand};

#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    side: Side,
}

#[derive(Subcommand)]
enum Side {
    /// Run as a client, and print a JSON report.
    Ask(ExchangeOptions),
    /// Run as a member.
    Serve {
        /// The name that the member reports to clients.
        #[arg(long)]
        name: String,
        /// Where to listen, for TCP and UDP.
        #[arg(long)]
        listen: Vec<SocketAddr>,
    },
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    match Arguments::parse().side {
        Side::Ask(options) => println!("{}", serde_json::to_string(&ask(&options).await?)?),
        Side::Serve { name, listen } => serve(&name, &listen).await?,
    }
    Ok(())
}
