//! One test for each Playwright spec. `.config/nextest.toml` says which of them only the full suite runs.

use std::fs;
use std::path::Path;
use std::process::Command;

const FOLDER: &str = env!("CARGO_MANIFEST_DIR");

macro_rules! specs {
    ($($name:ident)*) => {
        const SPECS: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            fn $name() {
                run(stringify!($name), "chromium");
            }
        )*
    };
}

specs! {
    autopilot changes chinese console daily discovery domains filters finding global ground ha import jobs
    layout making manual mesh numbers pair policy readme scope scripts security site sites tutorial
}

#[test]
fn every_spec_is_listed() {
    for entry in fs::read_dir(FOLDER).unwrap() {
        let file = entry.unwrap().file_name().into_string().unwrap();
        if let Some(name) = file.strip_suffix(".spec.ts") {
            assert!(SPECS.contains(&name), "add {name} to tests/browser/specs.rs");
        }
    }
}

#[test]
fn daily_in_firefox() {
    assert!(Path::new("/usr/bin/firefox-esr").exists(), "apt-get install firefox-esr");
    run("daily", "firefox");
}

fn run(name: &str, browser: &str) {
    let results = format!("test-results/{browser}/{name}");
    let status = Command::new(format!("{FOLDER}/node_modules/.bin/playwright"))
        .args(["test", &format!("/{name}.spec.ts"), &format!("--output={results}")])
        .env("BALLAST_BROWSER", browser)
        .current_dir(FOLDER)
        .status()
        .expect("Playwright is missing; `cargo xtask setup` installs it");
    assert!(
        status.success(),
        "{name}.spec.ts failed; its screenshots are in tests/browser/{results}"
    );
}
