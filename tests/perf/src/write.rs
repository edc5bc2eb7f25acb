//! Compares durable writes per second with etcd. Both run three nodes on the same disk, with one client and with many.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Context, Result};
use ballast_client::{Client, WriteOptions};
use ballast_model::{Draft, PoolSpec};
use ballast_test_support::{Cluster, Lab};
use tokio::task::JoinSet;

use self::etcd::Etcd;
use crate::report::{Bar, Report};
use crate::statistics::median;

mod etcd;

/// Pairs of the number of concurrent clients and their total number of writes.
const LOADS: [(usize, usize); 2] = [(1, 500), (64, 6_400)];
/// Maximum ratio of etcd's write rate to Ballast's.
const RATIO_LIMIT: f64 = 2.0;
/// Size of each written value.
const VALUE_BYTES: usize = 256;

/// Number of writes to Ballast so far.
static WRITTEN_COUNT: AtomicU64 = AtomicU64::new(0);

/// The system under test.
enum Target {
    Ballast(Vec<Client>),
    Etcd(Etcd),
}

/// Measures `rounds` interleaved rounds.
pub(crate) async fn run(rounds: u32) -> Result<Report> {
    let lab = Lab::new()?;
    let etcd = Target::Etcd(Etcd::start(&lab).await?);
    let cluster = Cluster::three_nodes(&lab).await?;
    let clients = (0..cluster.nodes.len()).map(|node| cluster.client_of(node).clone()).collect();
    let targets = [("Ballast", Target::Ballast(clients)), ("etcd", etcd)]
        .map(|(name, target)| (name, Arc::new(target)));

    let mut report = Report::new("write", rounds);
    for (client_count, write_count) in LOADS {
        let mut rates: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
        for round in 0..=rounds {
            for (name, target) in &targets {
                let rate = rate(target, client_count, write_count).await;
                let rate = rate.with_context(|| format!("{name}, {client_count} clients"))?;
                // Discard the first round, which opens connections and files.
                if round > 0 {
                    rates.entry(name).or_default().push(rate);
                }
            }
        }
        let metric = format!("writes_per_s_{client_count}_clients");
        for (name, rates) in &rates {
            let subject = report.subjects.entry((*name).to_owned()).or_default();
            subject.insert(metric.clone(), median(rates));
        }
        let ratios: Vec<f64> =
            rates["etcd"].iter().zip(&rates["Ballast"]).map(|(etcd, own)| etcd / own).collect();
        let name = format!("etcd / Ballast, {client_count} clients");
        report.bars.push(Bar::at_most(&name, median(&ratios), RATIO_LIMIT));
        report.ratios.insert(name, median(&ratios));
    }
    Ok(report)
}

/// Measures writes per second with `client_count` clients, each of which waits for a response before its next write.
async fn rate(target: &Arc<Target>, client_count: usize, write_count: usize) -> Result<f64> {
    let started = Instant::now();
    let mut clients = JoinSet::new();
    for client in 0..client_count {
        let target = Arc::clone(target);
        clients.spawn(async move { target.write(client, write_count / client_count).await });
    }
    while let Some(ended) = clients.join_next().await {
        ended??;
    }
    Ok(write_count as f64 / started.elapsed().as_secs_f64())
}

impl Target {
    async fn write(&self, client: usize, count: usize) -> Result<()> {
        match self {
            Self::Ballast(clients) => {
                let api = &clients[client % clients.len()];
                for _ in 0..count {
                    // Use a new value each time, because an unchanged one would not be written.
                    let value = WRITTEN_COUNT.fetch_add(1, Ordering::Relaxed);
                    let value = format!("{value:0width$}", width = VALUE_BYTES);
                    let pool = Draft::new(format!("writer-{client}"), PoolSpec::default());
                    api.put(&pool.described(value), &WriteOptions::new()).await?;
                }
                Ok(())
            }
            Self::Etcd(etcd) => etcd.write(client, count).await,
        }
    }
}
