//! `bench`: set up, build optimised, then hand over to `ballast-perf`.

use std::os::unix::process::CommandExt;
use std::path::Path;

use anyhow::{Context, Result};

use crate::build::{self, Profile};
use crate::setup::{self, Purpose};
use crate::workspace;

/// Runs a benchmark; does not return when it could be started.
pub(crate) fn run(
    name: &str,
    rounds: Option<u32>,
    json: Option<&Path>,
    check: bool,
    more: &[String],
) -> Result<()> {
    setup::run(Purpose::Bench)?;
    if name == "console" {
        setup::browser()?;
    }
    let peers = match name {
        "l7" | "waf" | "mesh" => setup::peers::current()?,
        "cache" => Some(setup::peers::caches()?),
        _ => None,
    };
    let mut packages = build::RELEASE_PACKAGES.to_vec();
    packages.extend((name == "mesh").then_some("ballast-sidecar"));
    build::packages(Profile::Release, &packages)?;
    let ballastd = Profile::Release.folder().join("ballastd");
    let mut perf = build::program(Profile::Release, "ballast-perf");
    perf.env("BALLASTD", ballastd).env("BALLAST_BROWSER_DIR", workspace::browser_dir()).arg(name);
    if let Some(peers) = peers {
        perf.env("BALLAST_PEERS_DIR", peers);
    }
    if let Some(rounds) = rounds {
        perf.args(["--rounds", &rounds.to_string()]);
    }
    if let Some(json) = json {
        perf.arg("--json").arg(std::path::absolute(json)?);
    }
    if check {
        perf.arg("--check");
    }
    perf.args(more);
    Err(perf.exec()).context("starting ballast-perf")
}
