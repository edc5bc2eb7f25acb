//! HTTP/3 requests on kept connections, or a full handshake for each request.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ballast_test_support::http3::{Connector, Http3Load};
use clap::Args;
use tokio::task::JoinSet;

use super::{Outcome, Target};

/// As in the row for HTTP/2.
const CONNECTION_COUNT: u32 = 8;

/// What to send.
#[derive(Debug, Args)]
pub(crate) struct Options {
    #[command(flatten)]
    target: Target,
    /// What to ask for.
    #[arg(long)]
    path: String,
    /// Requests in flight on each connection; 0 for a new connection per request.
    #[arg(long)]
    streams: u32,
    /// For how long.
    #[arg(long)]
    seconds: u64,
}

/// Fails at the first request that fails.
pub(super) async fn run(options: &Options) -> Result<Outcome> {
    let Target { address, ca } = &options.target;
    let ca_pem = std::fs::read_to_string(ca.as_ref().context("HTTP/3 needs --ca")?)?;
    let connector = Connector::new(*address, &address.ip().to_string(), &ca_pem, false)?;
    let began = Instant::now();
    let end = began + Duration::from_secs(options.seconds);
    let requests = if options.streams > 0 {
        let load = Http3Load::start(&connector, &options.path, CONNECTION_COUNT, options.streams);
        tokio::time::sleep_until(end.into()).await;
        load.stop().await?.responses.load(Relaxed)
    } else {
        let clients =
            (0..CONNECTION_COUNT).map(|_| handshakes(connector.clone(), options.path.clone(), end));
        clients.collect::<JoinSet<_>>().join_all().await.into_iter().sum::<Result<u64>>()?
    };
    Ok(Outcome { requests, duration_s: began.elapsed().as_secs_f64(), ..Outcome::default() })
}

async fn handshakes(connector: Connector, path: String, end: Instant) -> Result<u64> {
    let mut count = 0;
    while Instant::now() < end {
        let status = connector.connect().await?.get(&path).await?.status;
        ensure!(status == 200, "status {status}");
        count += 1;
    }
    Ok(count)
}
