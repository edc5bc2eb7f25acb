//! The row `sigkill`: what the disk tier serves after Ballast was killed while it stored responses.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use ballast_test_support::Lab;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::client::Client;
use super::objects::{Object, Origin};
use super::{KIB, MIB, subjects};
use crate::l7::{START_LIMIT, listening};
use crate::report::{Bar, Report};

const CLIENT_COUNT: usize = 8;
/// The node is killed when clients have received this many objects.
const OBJECT_COUNT: usize = 8_000;
const LOST_MAX_PERCENT: f64 = 10.0;

pub(super) async fn row() -> Result<Report> {
    let lab = Lab::loopback()?;
    let origin = Origin::start(&lab).await?;
    let (cache, mut cluster) = subjects::ballast(&lab, &origin, true, None).await?;
    let (sender, mut results) = mpsc::channel(OBJECT_COUNT);
    let mut clients = JoinSet::new();
    for first in 0..CLIENT_COUNT {
        let (mut client, sender) = (Client::connect(cache.address, None).await?, sender.clone());
        clients.spawn(async move {
            for id in (first..).step_by(CLIENT_COUNT) {
                let result = fetch(&mut client, id).await;
                let has_failed = result.is_err();
                if sender.send((id, result)).await.is_err() || has_failed {
                    break;
                }
            }
        });
    }
    drop(sender);
    let (mut fetched, mut interrupted) = (BTreeSet::new(), Vec::new());
    while let Some((id, result)) = results.recv().await {
        if result.is_err() && fetched.len() >= OBJECT_COUNT {
            interrupted.push(id);
            continue;
        }
        ensure!(result?, "wrong response for object {id} before SIGKILL");
        fetched.insert(id);
        if fetched.len() == OBJECT_COUNT {
            cluster.nodes[0].sigkill()?;
        }
    }
    cluster.nodes[0].restart(START_LIMIT).await?;
    listening(cache.address).await?;
    let mut client = Client::connect(cache.address, None).await?;
    let (mut wrong_count, mut hit_count) = (0_u32, 0_u32);
    for id in interrupted.iter().chain(&fetched) {
        let before = origin.request_count();
        wrong_count += u32::from(!fetch(&mut client, *id).await.context("after the restart")?);
        hit_count += u32::from(fetched.contains(id) && origin.request_count() == before);
    }
    let hit_percent = f64::from(hit_count) / fetched.len() as f64 * 100.0;
    let metrics = [("objects", fetched.len() as f64), ("hit_percent", hit_percent)];
    let mut report = Report::new("sigkill", 1);
    report.subjects.insert(
        cache.name.to_owned(),
        metrics.map(|(name, value)| (name.to_owned(), value)).into(),
    );
    report.bars = vec![
        Bar::at_most("wrong responses", wrong_count.into(), 0.0),
        Bar::at_most(
            "objects that are no longer hits, in percent",
            100.0 - hit_percent,
            LOST_MAX_PERCENT,
        ),
    ];
    Ok(report)
}

/// Most objects have 1 to 128 KiB. A few are large enough to be stored in slices.
async fn fetch(client: &mut Client, id: usize) -> Result<bool> {
    let bytes = if id.is_multiple_of(499) { 10 * MIB } else { KIB + id * 7_919 % (127 * KIB) };
    client.verify(Object { id, bytes }, 0..bytes).await
}
