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

/// The result must differ only as reported, and the comparison must notice each of the `damages` to it.
fn check(product: &str, sample: &str, damages: &[&str]) -> Result<()> {
    let (passed, printed) = compare(product, sample, &["--damage"])?;
    ensure!(passed && !printed.contains("\"denied\""), "{printed}");
    for damage in damages {
        ensure!(
            printed.lines().any(|it| it.contains(damage) && it.contains("noticed as")),
            "{damage}: {printed}"
        );
    }
    Ok(())
}

#[test]
fn haproxy_differs_only_as_reported() -> Result<()> {
    check(
        "haproxy",
        "shop.cfg",
        &["another member", "no health checks", "no backup members", "no restriction"],
    )
}

#[test]
fn a_status_page_excuses_no_lost_restriction_and_one_writer_stays_one() -> Result<()> {
    check("haproxy", "database.cfg", &["no backup members", "no persistence", "no restriction"])
}

#[test]
fn nginx_differs_only_as_reported() -> Result<()> {
    check("nginx", "nginx.conf", &["another member", "no request headers", "no restriction"])
}

#[test]
fn nginx_servers_as_sites_differ_only_as_reported() -> Result<()> {
    check("nginx", "sites.conf", &["no restriction allow-sources", "no restriction basic-auth"])
}
