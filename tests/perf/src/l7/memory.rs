//! What an idle connection costs: by how much resident memory grows as many are opened, of processes that have
//! served nothing yet. One that has, takes for its connections what others have left; so does each of what its
//! start has left. So there are several times as many, and the time at which it grew most counts.

use anyhow::{Result, ensure};
use ballast_test_support::Lab;

use super::certificate::Certificate;
use super::scenario::Listener;
use super::{Metrics, Station, drive, subject};
use crate::procfs::Usage;
use crate::report::{Bar, Report};

/// How many: enough that what they cost stands out, few enough for every default limit.
const CONNECTION_COUNT: usize = 2_000;
/// How many times.
const STEP_COUNT: usize = 4;

/// Listeners looked at, and what a connection may cost there, in KiB.
const LIMITS: [(Listener, f64); 2] = [(Listener::Plain, 8.0), (Listener::Tls, 24.0)];

pub(super) async fn row(station: &Station) -> Result<Report> {
    let mut report = Report::new("memory", 1);
    for (listener, limit) in LIMITS {
        let name = format!("{}_kib_per_idle_connection", listener.name());
        let lab = Lab::loopback()?;
        // Its addresses are this lab's.
        let certificate = Certificate::issue(&lab)?;
        for subject in &subject::all(&lab, &station.origin, &certificate).await? {
            let address = subject.address(listener);
            let certificate = listener.is_tls().then_some(&certificate);
            let mut opened = Vec::new();
            let mut growth_bytes = 0;
            for _ in 0..STEP_COUNT {
                let before = Usage::of(subject.pid)?.anonymous_bytes;
                let idle =
                    drive::idle(&station.load.lab, address, certificate, CONNECTION_COUNT).await?;
                ensure!(idle.count == CONNECTION_COUNT as u64, "only {} were opened", idle.count);
                opened.push(idle);
                let after = Usage::of(subject.pid)?.anonymous_bytes;
                growth_bytes = growth_bytes.max(after.saturating_sub(before));
            }
            ensure!(growth_bytes > 0, "connections can't cost {} nothing", subject.name);
            let each = growth_bytes as f64 / 1_024.0 / CONNECTION_COUNT as f64;
            eprintln!(
                "memory: {:<8} {each:.1} KiB per idle {} connection",
                subject.name,
                listener.name()
            );
            let metrics: &mut Metrics = report.subjects.entry(subject.name.to_owned()).or_default();
            metrics.insert(name.clone(), each);
        }
        let each = report.subjects["ballast"][&name];
        let what = format!("KiB per idle {} connection", listener.name());
        report.bars.push(Bar::at_most(&what, each, limit));
    }
    Ok(report)
}
