//! HAProxy and nginx treat traffic as Ballast does with the imported configuration, except as the report says.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use ballast_test_support::programs;

/// Runs `tests/compare` on a sample, and returns whether it passed and what it printed.
fn compare(product: &str, sample: &str, more: &[&str]) -> Result<(bool, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let ballastd = programs::find("ballastd")?;
    let output = Command::new("/usr/bin/python3")
        .arg("-B")
        .arg(root.join("tests/compare/compare.py"))
        .arg(product)
        .arg(root.join("api/import/samples").join(product).join(sample))
        .args(["--quick", "--binaries"])
        .arg(ballastd.parent().context("a program is in a directory")?)
        .args(more)
        .output()
        .context("cannot run python3; install the package python3")?;
    let printed = [output.stdout, output.stderr].concat();
    Ok((output.status.success(), String::from_utf8_lossy(&printed).into_owned()))
}

#[test]
fn haproxy_differs_only_as_reported() -> Result<()> {
    let (passed, printed) = compare("haproxy", "shop.cfg", &[])?;
    ensure!(passed && !printed.contains("\"denied\""), "{printed}");
    Ok(())
}

#[test]
fn nginx_differs_only_as_reported() -> Result<()> {
    let (passed, printed) = compare("nginx", "nginx.conf", &[])?;
    ensure!(passed && !printed.contains("\"denied\""), "{printed}");
    Ok(())
}

#[test]
fn the_comparison_finds_an_unreported_difference() -> Result<()> {
    let (passed, printed) =
        compare("haproxy", "small.cfg", &["--edit", "192.0.2.21", "192.0.2.99"])?;
    ensure!(!passed && printed.contains("NOT IN THE REPORT: member"), "{printed}");
    Ok(())
}
