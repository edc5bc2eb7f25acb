//! Fails the full suite if a request takes more instructions than `instructions.json` records.
//!
//! Requests are sent one at a time, and only the tasks of client connections are counted. The result therefore does not
//! depend on the machine's speed. The counts are those of the development build, which is the one that the suite has.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Result, ensure};
use ballast_test_support::Lab;

use super::Alone;
use super::scenario::{self, Generator, Scenario};
use crate::profile::Callgrind;

const ROWS: [&str; 3] = ["keep-alive", "site-http1", "site-http2"];
const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/instructions.json");
const UPDATE: &str = "BALLAST_UPDATE_INSTRUCTIONS";
const RISE_MAX_PERCENT: u64 = 3;
/// Fewer requests would give too much weight to opening the connections.
const REQUEST_MIN_COUNT: u64 = 100;

#[tokio::test]
#[cfg_attr(clippy, ignore = "CI compiles with clippy, which generates different code")]
async fn requests_take_no_more_instructions_than_recorded() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut callgrind = Callgrind::new(&lab);
    let wrapper = callgrind.wrapper(Some("--toggle-collect=ballast_l7::server::serve::*closure*"));
    let (node, mut counts) = (Alone::start(&lab, wrapper, &ROWS).await?, BTreeMap::new());
    for name in ROWS {
        counts
            .insert(name.to_owned(), count(&mut callgrind, &node, *scenario::named(name)?).await?);
    }
    let mut file: BTreeMap<String, BTreeMap<String, u64>> =
        serde_json::from_slice(&fs::read(FILE)?)?;
    let recorded =
        file.insert(std::env::consts::ARCH.to_owned(), counts.clone()).unwrap_or_default();
    if std::env::var_os(UPDATE).is_some() {
        return Ok(fs::write(FILE, serde_json::to_string_pretty(&file)? + "\n")?);
    }
    let limit = |name| recorded.get(name).map_or(0, |it| it + it * RISE_MAX_PERCENT / 100);
    ensure!(
        counts.iter().all(|(name, count)| *count <= limit(name)),
        "instructions per request rose from {recorded:?} to {counts:?}. Find the cause with `cargo xtask bench profile`. \
         If it is intended, or due to a new compiler, run this test with {UPDATE}=1."
    );
    Ok(())
}

async fn count(callgrind: &mut Callgrind, node: &Alone, mut row: Scenario) -> Result<u64> {
    let mut seconds = 0;
    if let Generator::Requests { connections, .. } = &mut row.generator {
        (*connections, seconds) = (1, 4);
    }
    // The first requests allocate buffers.
    node.load.send(&node.subject, &row, seconds.min(1)).await?;
    loop {
        let profile =
            callgrind.count(node.pid(), node.load.send(&node.subject, &row, seconds)).await?;
        if profile.requests >= REQUEST_MIN_COUNT {
            return Ok(profile.functions.iter().map(|it| it.1).sum::<u64>() / profile.requests);
        }
        seconds *= 2;
    }
}
