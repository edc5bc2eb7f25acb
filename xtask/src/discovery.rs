//! `discovery`: the tests of service discovery. They are not in the full suite, because Debian has no package for Consul.

use anyhow::Result;

use crate::setup::{conda, debian};
use crate::{process, test};

pub(crate) fn run() -> Result<()> {
    test::build()?;
    if ["podman", "runc"].into_iter().any(|it| process::find(it).is_none()) {
        debian::install_packages(&["podman", "runc"])?;
    }
    let consul = conda::find_or_install(("consul", "consul"))?;
    let selection =
        ["--run-ignored", "only", "-E", "package(ballast-tests-cluster) and test(/^discovery::/)"];
    process::run(test::nextest("full").args(selection).env("CONSUL", consul))
}
