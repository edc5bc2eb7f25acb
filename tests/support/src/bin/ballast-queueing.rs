//! An origin with a known capacity, or an open-loop load generator.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::Result;
use ballast_test_support::queueing::{Behavior, Generator, QueueingOrigin, sleep_until};
use clap::Parser;

#[derive(Parser)]
enum Arguments {
    /// Serves HTTP with a fixed number of workers. `GET /set/MS` changes the service time.
    Origin {
        /// Where to listen.
        listen: SocketAddr,
        #[command(flatten)]
        behavior: Behavior,
    },
    /// Sends `GET /` at Poisson times, and prints the results of each interval.
    Load {
        /// Where to send.
        target: SocketAddr,
        /// Requests per second.
        #[arg(long)]
        rate: f64,
        /// How long to send.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// Seconds between reports.
        #[arg(long, default_value_t = 10)]
        interval: u64,
        /// Use a new connection for each request.
        #[arg(long)]
        close: bool,
    },
}

fn main() -> Result<()> {
    match Arguments::parse() {
        Arguments::Origin { listen, behavior } => {
            println!("{}", QueueingOrigin::start(listen, behavior)?.address);
            loop {
                std::thread::park();
            }
        }
        Arguments::Load { target, rate, seconds, interval, close } => {
            let load = Generator::start(target, rate, !close, std::process::id().into());
            for _ in 0..seconds.div_ceil(interval.max(1)) {
                sleep_until(Instant::now() + Duration::from_secs(interval));
                let results = load.take();
                let (p50, p99, errors) = (
                    results.percentile_ms(50.0),
                    results.percentile_ms(99.0),
                    results.error_percent(),
                );
                println!(
                    "{} requests, p50 {p50:.1} ms, p99 {p99:.1} ms, errors {errors:.2}%",
                    results.count()
                );
            }
            Ok(())
        }
    }
}
