//! Builds the clients of released versions from Git, for the suite `released_clients`.

use std::fs;
use std::process::Command;

use anyhow::Result;

use crate::{process, workspace};

/// The commit of each release whose clients reject unknown fields.
const COMMITS: [&str; 2] = ["a92b805", "7d47ed3"];
/// A program on the release's client crate. It is built as a second binary of that release's `ballast-cli`.
const TYPED: &str = "tests/cluster/released/typed.rs";

/// Builds `COMMIT/ballastctl` and `COMMIT/typed` for each release. nextest runs this before a test that needs them, and
/// passes their folder on to the test.
pub(crate) fn build() -> Result<()> {
    let folder = workspace::target_dir().join("released");
    // The programs never change, so they are kept with the tools.
    let (programs, target) = (workspace::tools_dir()?.join("released"), folder.join("target"));
    let typed = fs::read(workspace::root().join(TYPED))?;
    for commit in COMMITS {
        let (source, archive) = (folder.join(commit), folder.join("source.tar"));
        let built = programs.join(commit).join("typed.rs");
        if fs::read(&built).is_ok_and(|built| built == typed) {
            continue;
        }
        if !source.join("Cargo.toml").is_file() {
            fs::create_dir_all(&source)?;
            let mut git = Command::new("git");
            process::run(
                git.args(["archive", commit, "--output"])
                    .arg(&archive)
                    .current_dir(workspace::root()),
            )?;
            process::run(Command::new("tar").arg("-xf").arg(&archive).current_dir(&source))?;
        }
        fs::create_dir_all(source.join("api/cli/src/bin"))?;
        fs::write(source.join("api/cli/src/bin/typed.rs"), &typed)?;
        let mut cargo = Command::new("cargo");
        cargo
            .args(["build", "--locked", "--bins", "--package", "ballast-cli", "--target-dir"])
            .arg(&target);
        // Each program runs for a moment, so nothing is worth optimizing.
        let manifest = fs::read_to_string(source.join("Cargo.toml"))?;
        let without_profiles = manifest.split("\n[profile.").next().unwrap_or_default();
        fs::write(source.join("Cargo.toml"), without_profiles)?;
        cargo.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
        process::run(cargo.current_dir(&source).env_remove("RUSTC_WORKSPACE_WRAPPER"))?;
        fs::create_dir_all(programs.join(commit))?;
        for program in ["ballastctl", "typed"] {
            fs::copy(target.join("debug").join(program), programs.join(commit).join(program))?;
        }
        fs::write(built, &typed)?;
    }
    if let Some(variables) = std::env::var_os("NEXTEST_ENV") {
        fs::write(variables, format!("BALLAST_RELEASED_DIR={}\n", programs.display()))?;
    }
    Ok(())
}
