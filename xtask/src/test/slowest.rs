//! Lists the slowest tests of the last run, from nextest's JUnit report.

use std::fs;
use std::time::Duration;

use crate::process::seconds;
use crate::workspace;

const SHOWN_COUNT: usize = 10;

pub(super) fn print(profile: &str) {
    let file = workspace::root().join(format!("target/nextest/{profile}/junit.xml"));
    let Ok(report) = fs::read_to_string(&file) else { return };
    eprintln!("  The slowest tests ({} has all times):", file.display());
    for (time, binary, name) in by_time(&report).into_iter().take(SHOWN_COUNT) {
        eprintln!("  {:>12}  {binary} {name}", seconds(time));
    }
}

/// The time, binary and name of each test, the slowest first.
fn by_time(report: &str) -> Vec<(Duration, &str, &str)> {
    let tags = report.split("<testcase").skip(1).filter_map(|case| case.split('>').next());
    let mut tests: Vec<_> = tags
        .filter_map(|tag| {
            let attribute = |name| tag.split_once(&format!(" {name}=\""))?.1.split('"').next();
            let time = Duration::try_from_secs_f64(attribute("time")?.parse().ok()?).ok()?;
            Some((time, attribute("classname")?, attribute("name")?))
        })
        .collect();
    tests.sort_by(|a, b| b.cmp(a));
    tests
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_are_sorted_by_time() {
        let report = r#"<testsuite name="s" time="99">
            <testcase name="a::quick" classname="one" timestamp="2026" time="9.500"/>
            <testcase name="slow" classname="two" time="10.000"><failure/></testcase>"#;
        let expected = [
            (Duration::from_secs(10), "two", "slow"),
            (Duration::from_millis(9_500), "one", "a::quick"),
        ];
        assert_eq!(by_time(report), expected);
    }
}
