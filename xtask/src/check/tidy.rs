//! Rules that no compiler checks: sizes, file names, sleeps and ignored tests, reasons for `unsafe`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};

use crate::process;
use crate::workspace;

const FILE_LINES_AIM: usize = 600;
const FILE_LINES_LIMIT: usize = 900;
const FUNCTION_LINES_AIM: usize = 70;

/// Crates without runtime, clock, sockets or randomness: their packages and sources.
const PURE_CRATES: &[(&str, &str)] = &[
    ("ballast-balance", "node/core/balance/src/"),
    ("ballast-cgi", "node/proxy/cgi/src/"),
    ("ballast-http", "node/core/http/src/"),
    ("ballast-import", "api/import/src/"),
    ("ballast-kubernetes", "kubernetes/translate/src/"),
    ("ballast-l4-packet", "node/xdp/packet/src/"),
    ("ballast-ldap", "api/ldap/src/"),
    ("ballast-model", "api/model/src/"),
    ("ballast-policy", "node/core/policy/src/"),
    ("ballast-timeline", "node/daemon/timeline/src/"),
    ("ballast-twin", "node/features/autopilot/twin/src/"),
    ("ballast-vrrp", "node/ha/vrrp/src/"),
    ("ballast-waf", "node/features/security/waf/src/"),
];

/// What pure crates may not depend on, not even through others.
const IMPURE_DEPENDENCIES: &[&str] = &["getrandom", "mio", "rand", "rustls", "socket2", "tokio"];

/// What pure crates may not use of libraries that they have anyway. Tests may.
const IMPURE_CODE: &[(&str, &str)] = &[
    ("Instant::now", "the clock"),
    ("SystemTime::now", "the clock"),
    (".elapsed()", "the clock"),
    ("TcpListener", "a socket"),
    ("TcpStream", "a socket"),
    ("UdpSocket", "a socket"),
    ("SystemRandom", "randomness"),
    ("rand::fill", "randomness"),
    ("thread::spawn", "a thread"),
];

/// Sources that say what is served, and what belongs to those who serve it.
const WHAT_IS_SERVED: &str = "node/proxy/virtual-servers/src/";
const OF_WHO_SERVES: &[&str] =
    &["tokio::net", "tokio::spawn", "tokio::task", "tokio::time", "std::thread", "socket2"];

/// What was noticed about one file.
#[derive(Default, Debug, PartialEq, Eq)]
struct Findings {
    /// Worth a look.
    notes: Vec<String>,
    /// Must not stay.
    faults: Vec<String>,
}

/// Reports every finding; fails when one is a fault.
pub(super) fn run() -> Result<()> {
    let root = workspace::root();
    let mut all = Findings::default();
    for file in workspace::files(&root, &["rs"]) {
        let name = file.strip_prefix(&root)?.to_string_lossy().into_owned();
        let findings = examine(&name, &fs::read_to_string(&file)?);
        all.notes.extend(findings.notes);
        all.faults.extend(findings.faults);
        if name.ends_with("/tests/suites.rs") {
            let top = file.parent().unwrap_or(&root);
            for suite in workspace::files(top, &["rs"]) {
                // `a/b.rs` is a submodule of `a.rs`.
                let folder = suite.parent().filter(|folder| *folder != top);
                let parent = folder.map_or_else(|| file.clone(), |it| it.with_extension("rs"));
                let name = parent.strip_prefix(&root)?.to_string_lossy();
                let text = fs::read_to_string(&parent).unwrap_or_default();
                all.faults.extend(forgotten_suites(&name, &text, &[suite]));
            }
        }
    }
    for note in &all.notes {
        eprintln!("  {note}");
    }
    for fault in &all.faults {
        eprintln!("✗ {fault}");
    }
    if !all.faults.is_empty() {
        bail!("{} faults", all.faults.len());
    }
    Ok(())
}

/// Suites beside the file that names them all, but not in it: nobody would run them.
fn forgotten_suites(name: &str, text: &str, beside: &[PathBuf]) -> Vec<String> {
    let stems = beside.iter().filter_map(|file| file.file_stem()?.to_str());
    let forgotten = stems.filter(|stem| {
        *stem != "suites" && !text.lines().any(|line| line == format!("mod {stem};"))
    });
    forgotten
        .map(|stem| format!("{name}: `mod {stem};` is missing, so that nobody runs it"))
        .collect()
}

/// Fails when a pure crate depends on a runtime, TLS, sockets or randomness, even through others.
pub(super) fn pure_crates() -> Result<()> {
    for (package, _) in PURE_CRATES {
        let tree = process::output(
            Command::new("cargo")
                .args(["tree", "--package", package, "--edges", "normal", "--prefix", "none"])
                .current_dir(workspace::root()),
        )?;
        let is_impure = |line: &&str| {
            line.split(' ').next().is_some_and(|name| IMPURE_DEPENDENCIES.contains(&name))
        };
        if let Some(line) = tree.lines().find(is_impure) {
            bail!("{package} is pure, and depends on {line}");
        }
    }
    Ok(())
}

fn examine(name: &str, text: &str) -> Findings {
    let mut findings = Findings::default();
    let lines: Vec<&str> = text.lines().collect();
    if Path::new(name).file_name().is_some_and(|file| file == "mod.rs") {
        findings.faults.push(format!("{name}: a module is `foo.rs`, never `mod.rs`"));
    }
    // `foo/tests.rs` is said to be foo's tests by its place.
    let is_unit_test = name.ends_with("/tests.rs");
    if !is_unit_test
        && !lines.first().is_some_and(|line| line.starts_with("//!") || line.starts_with("#!"))
    {
        findings.notes.push(format!("{name}:1: no `//!` line says what the file is for"));
    }
    if lines.len() > FILE_LINES_LIMIT {
        findings.faults.push(format!("{name}: {} lines, limit {FILE_LINES_LIMIT}", lines.len()));
    } else if lines.len() > FILE_LINES_AIM {
        findings.notes.push(format!("{name}: {} lines, aim {FILE_LINES_AIM}", lines.len()));
    }
    let is_test =
        name.starts_with("tests/") || name.contains("/tests/") || name.ends_with("tests.rs");
    if name.starts_with(WHAT_IS_SERVED) && !is_test {
        let found = OF_WHO_SERVES.iter().filter(|word| text.contains(**word));
        findings
            .faults
            .extend(found.map(|word| format!("{name}: {word} belongs in node/proxy/workers")));
    }
    let is_pure = !is_test && PURE_CRATES.iter().any(|(_, folder)| name.starts_with(folder));
    for (index, line) in lines.iter().enumerate() {
        if is_pure && let Some(what) = impurity(line) {
            findings.faults.push(format!("{name}:{}: a pure crate uses {what}", index + 1));
        }
        examine_line(&format!("{name}:{}", index + 1), &lines, index, is_test, &mut findings);
        if let Some(length) = function_length(&lines[index..], line)
            && length > FUNCTION_LINES_AIM
        {
            let note = format!(
                "{name}:{}: a function of {length} lines, aim {FUNCTION_LINES_AIM}",
                index + 1
            );
            findings.notes.push(note);
        }
    }
    findings
}

/// What a line uses that comes in as an argument in a pure crate.
fn impurity(line: &str) -> Option<&'static str> {
    let code = line.split("//").next().unwrap_or("");
    IMPURE_CODE.iter().find(|(text, _)| code.contains(text)).map(|(_, what)| *what)
}

fn examine_line(place: &str, lines: &[&str], index: usize, is_test: bool, into: &mut Findings) {
    let code = lines[index].split("//").next().unwrap_or("").trim();
    if code == "#[ignore]" {
        into.faults.push(format!("{place}: `#[ignore]` without a reason"));
    }
    // Spelled in two parts, or this line would be its own finding.
    if is_test && code.contains(concat!("sle", "ep(")) && !explained(lines, index, "tidy:") {
        into.faults.push(format!("{place}: a test that sleeps; wait for the condition instead"));
    }
    let is_clock = place.starts_with("node/core/clock/") || place.starts_with("xtask/");
    if !is_test && !is_clock && code.contains("SystemTime::now") {
        into.faults.push(format!("{place}: `ballast_clock` tells the time of day"));
    }
    let opens_unsafe =
        code.contains(concat!("uns", "afe {")) || code.contains(concat!("uns", "afe impl"));
    if opens_unsafe && !explained(lines, index, "SAFETY:") {
        into.faults.push(format!("{place}: no `// SAFETY:` says why this is sound"));
    }
}

/// Whether this line or the comment right above it has `word`.
fn explained(lines: &[&str], index: usize, word: &str) -> bool {
    lines[index].contains(word)
        || lines[..index]
            .iter()
            .rev()
            .take_while(|line| line.trim_start().starts_with("//"))
            .any(|line| line.contains(word))
}

/// The length of the function that starts on this line of formatted code.
fn function_length(lines: &[&str], first: &str) -> Option<usize> {
    let code = first.trim_start();
    let head = code.split('(').next().unwrap_or("");
    // A name follows; `f: fn(u8)` is a type.
    let mut words = head.split_whitespace().skip_while(|word| *word != "fn");
    let is_function = words.nth(1).is_some()
        && !code.starts_with("//")
        && !code.starts_with('"')
        && !head.contains('=');
    if !is_function || first.trim_end().ends_with(';') {
        return None;
    }
    let end = format!("{}}}", &first[..first.len() - code.len()]);
    lines.iter().position(|line| *line == end).map(|last| last + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_what_must_not_stay() {
        let findings = examine("a/mod.rs", "//! A.\n#[ignore]\nfn f() {}\n");
        assert_eq!(findings.faults.len(), 2, "{findings:?}");
        let text =
            format!("//! A.\nfn f() {{\n    {}std::io::x() }};\n}}\n", concat!("uns", "afe { "));
        assert_eq!(examine("a.rs", &text).faults.len(), 1);
        let explained = text.replace("    uns", "    // SAFETY: no pointer is involved.\n    uns");
        assert_eq!(examine("a.rs", &explained).faults.len(), 0);
    }

    #[test]
    fn what_is_served_needs_nobody_who_serves() {
        let text = "//! A.\nuse tokio::net::TcpStream;\n";
        assert_eq!(examine("node/proxy/virtual-servers/src/slot.rs", text).faults.len(), 1);
        assert_eq!(examine("node/proxy/workers/src/worker.rs", text).faults.len(), 0);
    }

    #[test]
    fn every_suite_is_run() {
        let beside = ["suites.rs", "kill.rs", "soak.rs"].map(PathBuf::from);
        let faults = forgotten_suites("suites.rs", "//! A.\n\nmod kill;\n", &beside);
        assert_eq!(faults, ["suites.rs: `mod soak;` is missing, so that nobody runs it"]);
    }

    #[test]
    fn measures_functions() {
        let body = "    x();\n".repeat(70);
        let text = format!("//! A.\nfn long() {{\n{body}}}\nfn short() {{\n}}\n");
        assert_eq!(examine("a.rs", &text).notes, ["a.rs:2: a function of 72 lines, aim 70"]);
    }

    #[test]
    fn a_pure_crate_reads_no_clock() {
        let text = "//! A.\nfn f() {\n    Instant::now();\n}\n";
        let faults = |name| examine(name, text).faults.len();
        assert_eq!(
            (faults("node/core/balance/src/a.rs"), faults("node/proxy/dns/src/a.rs")),
            (1, 0)
        );
        assert_eq!(faults("node/core/balance/src/a/tests.rs"), 0);
    }

    #[test]
    fn a_test_may_not_sleep() {
        let text = format!("//! A.\n{}x);\n", concat!("sle", "ep("));
        assert_eq!(examine("tests/a.rs", &text).faults.len(), 1);
        assert_eq!(examine("src/a.rs", &text).faults.len(), 0);
    }
}
