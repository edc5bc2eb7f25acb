//! Compares this build of Ballast with another one.
//!
//! Both are loaded at the same time, because a virtual machine's speed changes from one second to the next. Two
//! processes of the same build differ by up to 3% for their whole lifetime, so each sample uses a new pair.
//!
//! Invariant: both builds are treated alike. A row gets more samples while it is inconclusive, whichever way it leans.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::scenario::Scenario;
use super::station::Station;
use crate::report::{Bar, Report};
use crate::statistics::{median, median_interval};

/// Maximum CPU time relative to the other build.
const LIMIT: f64 = 1.02;
/// Maximum number of process pairs per round.
const PAIR_MAX_COUNT: u32 = 12;

/// Measures this build's CPU time for each of these rows, relative to `program`.
pub(super) async fn compare(program: &Path, rows: &[&Scenario], rounds: u32) -> Result<Report> {
    let mut samples: Vec<_> = rows.iter().map(|row| (*row, Vec::new())).collect();
    let listeners: Vec<_> = rows.iter().map(|row| row.listener).collect();
    for number in 0..rounds * PAIR_MAX_COUNT {
        let open: Vec<_> =
            samples.iter_mut().filter(|(_, ratios)| is_inconclusive(ratios)).collect();
        if open.is_empty() {
            break;
        }
        // Alternate which build is started and loaded first.
        let is_own_first = number.is_multiple_of(2);
        let first = Station::of_build((!is_own_first).then_some(program), &listeners).await?;
        let second = Station::of_build(is_own_first.then_some(program), &listeners).await?;
        for (row, ratios) in open {
            let ratio = ratio(&first, &second, row).await.context(row.name)?;
            let ratio = if is_own_first { ratio } else { ratio.recip() };
            eprintln!("baseline {ratio:.3} ({} {})", row.name, number + 1);
            ratios.push(ratio);
        }
    }
    let mut report = Report::new("baseline", rounds);
    for (row, ratios) in &samples {
        let (low, high) = median_interval(ratios).context("too few samples")?;
        let name = format!("{} ({low:.3} to {high:.3}, {} pairs)", row.name, ratios.len());
        report.ratios.insert(row.name.to_owned(), median(ratios));
        report.bars.push(Bar::at_most(&name, median(ratios), LIMIT));
    }
    Ok(report)
}

/// Whether the result is inconclusive: the median could be on its side of the limit by chance.
fn is_inconclusive(ratios: &[f64]) -> bool {
    median_interval(ratios).is_none_or(|(low, high)| (low..=high).contains(&LIMIT))
}

/// The first build's CPU time for the same work, relative to the second's.
async fn ratio(first: &Station, second: &Station, row: &Scenario) -> Result<f64> {
    // Warm up, because the first requests cost more than later ones.
    tokio::try_join!(first.measure(row), second.measure(row))?;
    let (first, second) = tokio::try_join!(first.measure(row), second.measure(row))?;
    // Failed requests are cheaper than successful ones, and would skew the result.
    let failures = first["failures"] + second["failures"];
    ensure!(failures == 0.0, "{failures} requests failed");
    Ok(first[row.cost.metric()] / second[row.cost.metric()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_inconclusive_until_its_samples_agree_on_one_side_of_the_limit() {
        assert!(is_inconclusive(&[1.0; 5]));
        assert!(!is_inconclusive(&[1.0; 6]));
        assert!(!is_inconclusive(&[1.03; 6]));
        assert!(is_inconclusive(&[1.0, 1.0, 1.0, 1.0, 1.0, 1.03]));
    }
}
