//! The parts of a lab's logs that explain a failed test.

use std::fs;
use std::path::{Path, PathBuf};

/// Lines from the end of each log.
const TAIL_LINE_COUNT: usize = 12;
/// Earlier lines that contain one of [`EVENTS`].
const EVENT_LINE_COUNT: usize = 20;
/// Warnings, errors, panics, and transitions of VRRP.
const EVENTS: [&str; 4] = ["WARN", "ERROR", "panicked", " → "];
const LINE_MAX_CHARS: usize = 400;

/// An excerpt of each log of each host in the lab at `dir`.
pub(super) fn excerpts(dir: &Path) -> String {
    let mut text = String::new();
    let files = entries(dir).into_iter().flat_map(|host| entries(&host));
    for file in files.filter(|file| file.extension().is_some_and(|it| it == "log")) {
        let log = fs::read(&file).unwrap_or_default();
        if !log.is_empty() {
            text += &format!("--- {}\n", file.strip_prefix(dir).unwrap_or(&file).display());
            text += &excerpt(&String::from_utf8_lossy(&log));
        }
    }
    text
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn excerpt(log: &str) -> String {
    let lines: Vec<_> = log.lines().collect();
    let (earlier, tail) = lines.split_at(lines.len().saturating_sub(TAIL_LINE_COUNT));
    let events: Vec<_> =
        earlier.iter().filter(|line| EVENTS.iter().any(|it| line.contains(it))).collect();
    let events = &events[events.len().saturating_sub(EVENT_LINE_COUNT)..];
    let shown = events.iter().copied().chain(tail);
    shown.flat_map(|line| line.chars().take(LINE_MAX_CHARS).chain(['\n'])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excerpt_has_early_warnings_and_the_end() {
        let routine = "INFO routine\n".repeat(TAIL_LINE_COUNT);
        let log = format!("INFO start\nWARN disk\n{routine}{routine}");
        assert_eq!(excerpt(&log), format!("WARN disk\n{routine}"));
    }
}
