//! Shards of the full suite, and the record of the last commit on which all of them passed.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;
use std::str::FromStr;

use anyhow::Result;

use crate::{process, workspace};

/// In the target directory. It contains the commit.
const PASSED: &str = "full-suite.ok";
/// In the target directory. It has an empty file for each shard that passed.
const PASSED_SHARDS: &str = "full-suite-shards";

/// One of several parts of the full suite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shard {
    /// From 1 to `count`.
    number: u16,
    count: u16,
}

impl Shard {
    pub(super) const WHOLE: Self = Self { number: 1, count: 1 };

    pub(super) fn is_first(self) -> bool {
        self.number == 1
    }

    /// The flag for nextest. Tests are dealt out in turn, so the slow tests of one file are spread over the shards.
    pub(super) fn partition(self) -> String {
        format!("--partition=count:{}/{}", self.number, self.count)
    }
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = text.split_once('/').and_then(|(number, count)| {
            Some(Self { number: number.parse().ok()?, count: count.parse().ok()? })
        });
        parsed
            .filter(|shard| (1..=shard.count).contains(&shard.number))
            .ok_or("expected K/N with K from 1 to N, such as 2/6")
    }
}

/// The commit that is checked out, unless files differ from it.
pub(super) fn clean_commit() -> Option<String> {
    let git = |arguments: [&str; 2]| {
        process::output(Command::new("git").args(arguments).current_dir(workspace::root())).ok()
    };
    git(["status", "--porcelain"]).filter(String::is_empty)?;
    Some(git(["rev-parse", "HEAD"])?.trim().to_owned())
}

/// Records the result of a shard. `commit` is what [`clean_commit`] returned before the tests.
pub(super) fn record(commit: Option<&str>, shard: Shard, passed: bool) -> Result<()> {
    let Some(commit) = commit.filter(|commit| clean_commit().as_deref() == Some(commit)) else {
        eprintln!("  {PASSED} is not updated, because the files differ from the commit");
        return Ok(());
    };
    let target = workspace::target_dir();
    if record_in(&target, commit, shard, passed)? {
        eprintln!("✓ the full suite passed on {commit}: {}", target.join(PASSED).display());
    }
    Ok(())
}

/// Returns whether every shard has passed on `commit`.
fn record_in(target: &Path, commit: &str, shard: Shard, passed: bool) -> Result<bool> {
    let shards = target.join(PASSED_SHARDS);
    let marker = |number| shards.join(format!("{commit}-{number}-of-{}", shard.count));
    if !passed {
        for file in [marker(shard.number), target.join(PASSED)] {
            match fs::remove_file(file) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
                _ => {}
            }
        }
        return Ok(false);
    }
    fs::create_dir_all(&shards)?;
    fs::write(marker(shard.number), "")?;
    let is_complete = (1..=shard.count).all(|number| marker(number).is_file());
    if is_complete {
        fs::write(target.join(PASSED), format!("{commit}\n"))?;
    }
    Ok(is_complete)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_is_one_of_its_count() {
        assert_eq!("2/6".parse(), Ok(Shard { number: 2, count: 6 }));
        for text in ["0/6", "7/6", "1/0", "2", "a/b", "1/2/3"] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_commit_is_written_only_when_all_its_shards_have_passed() {
        let target = std::env::temp_dir().join(format!("ballast-shards-{}", std::process::id()));
        let record = |commit, shard: &str, passed| {
            record_in(&target, commit, shard.parse().unwrap(), passed).unwrap();
            fs::read_to_string(target.join(PASSED)).ok()
        };
        assert_eq!(record("a", "1/2", true), None);
        assert_eq!(record("b", "2/2", true), None);
        assert_eq!(record("a", "2/3", true), None);
        assert_eq!(record("a", "2/2", true).as_deref(), Some("a\n"));
        assert_eq!(record("a", "1/2", false), None);
        assert_eq!(record("a", "2/2", true), None);
        assert_eq!(record("c", "1/1", true).as_deref(), Some("c\n"));
        fs::remove_dir_all(target).unwrap();
    }
}
