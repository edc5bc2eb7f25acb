//! Decapsulates tunneled packets on a host whose kernel has no tunnel support.

use clap::Parser;

#[derive(Parser)]
struct Arguments {
    /// The UDP port for GUE (variant 1).
    gue_port: u16,
}

fn main() -> anyhow::Result<()> {
    ballast_test_support::decapsulate::run(Arguments::parse().gue_port)
}
