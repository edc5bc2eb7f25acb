//! Lints and type-checks the Python files outside the Ansible collection, which has its own checks.

use std::process::Command;

use anyhow::Result;

use crate::setup::python::MYPY;
use crate::{process, workspace};

const DIRECTORIES: [&str; 5] = [
    "packaging/appliance/setup",
    "tests/appliance",
    "tests/compare",
    "tests/kubernetes",
    "tests/perf/src/autopilot",
];

pub(super) fn check() -> Result<()> {
    MYPY.install()?;
    let mypy = MYPY.path()?;
    for directory in DIRECTORIES.map(|it| workspace::root().join(it)) {
        for arguments in [&["check"][..], &["format", "--check"]] {
            process::run(
                Command::new(mypy.with_file_name("ruff"))
                    .args(arguments)
                    .arg("--no-cache")
                    .current_dir(&directory),
            )?;
        }
        process::run(
            Command::new(&mypy)
                .args(["--strict", "--cache-dir=/dev/null", "."])
                .current_dir(&directory),
        )?;
    }
    Ok(())
}
