//! Where the instructions of a request go: the shipped program under callgrind.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use ballast_test_support::{Lab, process};
use clap::Args;

use crate::driver::Outcome;
use crate::l7::Alone;

/// How long requests are counted, in s; they are about fifty times slower than without.
const COUNT_S: u32 = 10;
const WARM_UP_S: u32 = 3;

const CONTROL_LIMIT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Args)]
pub(crate) struct ProfileOptions {
    /// The document whose section `profile` is replaced.
    #[arg(long)]
    document: Option<PathBuf>,
    /// Of requests as this row of `bench l7` has them.
    #[arg(long, value_name = "ROW", default_value = "keep-alive", conflicts_with = "document")]
    row: String,
    /// The same as `--row http2`.
    #[arg(long, conflicts_with_all = ["document", "row"])]
    http2: bool,
    /// A JSON merge patch for the spec of every pool, such as `{"record_timings": true}`.
    #[arg(long, value_name = "JSON", conflicts_with = "document", value_parser = |text: &str| serde_json::from_str::<serde_json::Value>(text))]
    pools: Option<serde_json::Value>,
}

/// Instructions by function.
#[derive(Debug)]
pub(crate) struct Profile {
    pub(crate) requests: u64,
    /// The one with the most first; what it calls is not counted in.
    pub(crate) functions: Vec<(String, u64)>,
}

impl Profile {
    /// The same by crate or library, the largest first.
    pub(crate) fn parts(&self) -> Vec<(String, u64)> {
        summed(self.functions.iter().map(|(name, count)| (part_of(name), *count)))
    }
}

pub(crate) async fn run(options: &ProfileOptions) -> Result<()> {
    let lab = Lab::loopback()?;
    let mut callgrind = Callgrind::new(&lab);
    let row = if options.http2 { "http2" } else { &options.row };
    let subject = Alone::start(&lab, callgrind.wrapper(None), &[row]).await?;
    if let Some(patch) = &options.pools {
        subject.patch_pools(patch).await?;
    }
    subject.send(row, WARM_UP_S).await?;
    let profile = callgrind.count(subject.pid(), subject.send(row, COUNT_S)).await?;
    let text = crate::document::breakdown(&profile)?;
    println!("{text}");
    if let Some(path) = &options.document {
        crate::document::write_section(path, "profile", &text)?;
    }
    Ok(())
}

/// Counts the instructions of one process.
pub(crate) struct Callgrind {
    lab: Lab,
    dump_count: u32,
}

impl Callgrind {
    pub(crate) fn new(lab: &Lab) -> Self {
        Self { lab: lab.clone(), dump_count: 0 }
    }

    /// The command to put in front of `ballastd`.
    pub(crate) fn wrapper(&self, option: Option<&'static str>) -> &'static [&'static str] {
        let file = format!("--callgrind-out-file={}/callgrind", self.lab.dir().display());
        let command = ["valgrind", "--tool=callgrind", "--instr-atstart=no", file.leak()];
        command.into_iter().chain(option).collect::<Vec<_>>().leak()
    }

    /// Counts while `load` runs.
    pub(crate) async fn count(
        &mut self,
        pid: u32,
        load: impl Future<Output = Result<Outcome>>,
    ) -> Result<Profile> {
        control(&self.lab, pid, &["-i", "on"]).await?;
        let outcome = load.await?;
        control(&self.lab, pid, &["-d"]).await?;
        control(&self.lab, pid, &["-i", "off"]).await?;
        ensure!(outcome.failures == 0, "{} requests failed", outcome.failures);
        self.dump_count += 1;
        let dump = self.lab.dir().join(format!("callgrind.{}", self.dump_count));
        Ok(Profile { requests: outcome.requests, functions: functions(&dump).await? })
    }
}

async fn control(lab: &Lab, pid: u32, arguments: &[&str]) -> Result<()> {
    let mut command = lab.host("client", 31)?.command("callgrind_control");
    command.args(arguments).arg(pid.to_string());
    process::run(command, CONTROL_LIMIT).await?;
    Ok(())
}

/// Reads the counts that were dumped.
async fn functions(dump: &std::path::Path) -> Result<Vec<(String, u64)>> {
    let mut command = Command::new("callgrind_annotate");
    command.args(["--auto=no", "--threshold=100"]).arg(dump);
    let output = process::run(command, CONTROL_LIMIT).await?;
    let text = String::from_utf8_lossy(&output.stdout);
    let functions = summed(text.lines().filter_map(parse));
    ensure!(!functions.is_empty(), "callgrind_annotate said:\n{text}");
    Ok(functions)
}

/// One row for each function, the largest first: callgrind lists one for each file that what was inlined came from.
fn summed(rows: impl Iterator<Item = (String, u64)>) -> Vec<(String, u64)> {
    let mut sums: BTreeMap<String, u64> = BTreeMap::new();
    for (name, count) in rows {
        *sums.entry(name).or_default() += count;
    }
    let mut sums: Vec<_> = sums.into_iter().collect();
    sums.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    sums
}

/// `1,234 (5.00%)  file:function [object]`.
fn parse(line: &str) -> Option<(String, u64)> {
    let (count, rest) = line.trim_start().split_once(' ')?;
    let count = count.replace(',', "").parse().ok()?;
    let (_, rest) = rest.split_once(')')?;
    let (_, name) = rest.trim().split_once(':')?;
    let name = name.split(" [").next().unwrap_or(name);
    Some((shortened(name), count)).filter(|(name, _)| !name.is_empty())
}

/// Without the hash that makes a symbol unique, and the compiler's notes about clones of it.
fn shortened(name: &str) -> String {
    let name = name.split("'2").next().unwrap_or(name);
    match name.rsplit_once("::h") {
        Some((rest, hash)) if hash.len() == 16 => rest.to_owned(),
        _ => name.to_owned(),
    }
}

/// The crate that a function is from, as far as its name tells.
fn part_of(name: &str) -> String {
    let bare = name.trim_start_matches(['<', '&', '(']);
    let first: String =
        bare.chars().take_while(|letter| letter.is_alphanumeric() || *letter == '_').collect();
    match bare[first.len()..].starts_with("::") {
        true => first,
        false => "libc and others".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_a_function_and_its_count() {
        let line =
            "1,234 ( 5.00%)  /x/y.rs:<ballast_l7::pump::Pump>::stage::h0123456789abcdef [/bin/x]";
        assert_eq!(parse(line), Some(("<ballast_l7::pump::Pump>::stage".to_owned(), 1_234)));
        assert_eq!(part_of("<ballast_l7::pump::Pump>::stage"), "ballast_l7");
        assert_eq!(part_of("epoll_wait"), "libc and others");
        let rows = [("f".to_owned(), 1), ("g".to_owned(), 2), ("f".to_owned(), 3)];
        assert_eq!(summed(rows.into_iter()), [("f".to_owned(), 4), ("g".to_owned(), 2)]);
        assert_eq!(parse("--------"), None);
        assert_eq!(parse("Ir  file:function"), None);
    }
}
