//! Builds the console, then the programs that carry it.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use clap::ValueEnum;
use serde_json::Value;

use crate::console;
use crate::layout;
use crate::portable::Toolchain;
use crate::process::{self, Step};
use crate::workspace;

/// Cargo's profiles, by their use.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Profile {
    /// Quick to build.
    Dev,
    /// Optimised.
    Release,
    /// What is shipped and measured.
    Dist,
}

impl Profile {
    /// Cargo's name for it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Dev => "dev",
            Self::Release => "release",
            Self::Dist => "dist",
        }
    }

    /// Where cargo puts what it built.
    pub(crate) fn folder(self) -> PathBuf {
        workspace::target_dir().join(if self == Self::Dev { "debug" } else { self.name() })
    }
}

/// What every development build selects, so that its dependencies are compiled only once:
///
/// - The workspace and a test, any with few dependencies, give them the same features as the tests need.
/// - Cargo compiles a library again if only macros use it in one build, and programs use it in another. The two programs use
///   all such libraries. The manifest of `xtask` has an example.
const AS_THE_SUITES: [&str; 4] = ["--workspace", "--test=lab", "--bin=ballastd", "--bin=xtask"];

/// The packages whose optimized builds share their dependencies, through `ballast-features`.
pub(crate) const RELEASE_PACKAGES: [&str; 4] =
    ["ballastd", "ballast-cli", "ballast-test-support", "ballast-perf"];

/// A setting for cargo. Profiles need the names, which `cargo install` leaves out.
const KEEP_FUNCTION_NAMES: &str = "profile.release.package.ballastd.strip='debuginfo'";

/// The console, `ballastd`, `ballastctl` and `ballast-sidecar`.
pub(crate) fn run(profile: Profile) -> Result<()> {
    let ballastd = if profile == Profile::Dist {
        packages(profile, &["ballast-cli", "ballast-sidecar"])?;
        layout::ballastd()?
    } else {
        packages(profile, &["ballastd", "ballast-cli", "ballast-sidecar"])?;
        profile.folder().join("ballastd")
    };
    eprintln!("  {}", ballastd.display());
    for program in ["ballastctl", "ballast-sidecar"] {
        eprintln!("  {}", profile.folder().join(program).display());
    }
    Ok(())
}

/// The programs that only the image has. An optimized build is separate, so that their dependencies' features reach no
/// other program that is shipped.
pub(crate) fn kubernetes(profile: Profile) -> Result<()> {
    packages(profile, &["ballast-bootstrap", "ballast-controller"])
}

/// The console and the binaries of these packages.
pub(crate) fn packages(profile: Profile, packages: &[&str]) -> Result<()> {
    console::build()?;
    let step = Step::start(format!("building {} ({})", packages.join(", "), profile.name()));
    let mut cargo = cargo("build");
    cargo.args(["--profile", profile.name()]);
    if profile == Profile::Dev {
        cargo.args(AS_THE_SUITES);
        cargo.args(program_flags(|package| packages.contains(&package))?);
    } else {
        cargo.arg("--bins").args(packages.iter().flat_map(|package| ["--package", package]));
    }
    if profile == Profile::Release {
        cargo.args(["--config", KEEP_FUNCTION_NAMES]);
    }
    if profile == Profile::Dist {
        for_packages(&mut cargo)?;
    }
    process::run(&mut cargo)?;
    step.done();
    Ok(())
}

/// Whether the packaged programs can be made portable on this machine.
pub(crate) fn is_portable() -> bool {
    process::find("micromamba").is_some()
}

/// Gives `cargo` the compiler and the flags of the packaged programs.
pub(crate) fn for_packages(cargo: &mut Command) -> Result<()> {
    let more =
        if is_portable() { Toolchain::install()?.select(cargo).to_vec() } else { Vec::new() };
    cargo.env(
        "CARGO_ENCODED_RUSTFLAGS",
        flags(&more.iter().map(String::as_str).collect::<Vec<_>>()),
    );
    Ok(())
}

/// What tells cargo to build the programs of some packages.
fn program_flags(is_wanted: impl Fn(&str) -> bool) -> Result<Vec<String>> {
    let metadata = process::output(cargo("metadata").args(["--no-deps", "--format-version=1"]))?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    let members = metadata["packages"].as_array().into_iter().flatten();
    let wanted = members.filter(|member| member["name"].as_str().is_some_and(&is_wanted));
    let targets = wanted.filter_map(|member| member["targets"].as_array()).flatten();
    let is_plain = |target: &&Value| target["required-features"].is_null();
    let programs = targets.filter(|target| target["kind"][0] == "bin").filter(is_plain);
    Ok(programs
        .filter_map(|program| Some(format!("--bin={}", program["name"].as_str()?)))
        .collect())
}

/// What a program or an example of the workspace prints; built with the suites' features, as all that is not shipped.
pub(crate) fn printed_by(kind: &str, name: &str) -> Result<String> {
    process::output(&mut Command::new(built(kind, name)?))
}

/// Builds a program (`--bin`) or an example (`--example`), and returns its path.
pub(crate) fn built(kind: &str, name: &str) -> Result<PathBuf> {
    let mut cargo = cargo("build");
    cargo.arg("--quiet").args(AS_THE_SUITES).args([kind, name]);
    process::run(&mut cargo)?;
    let folder = Profile::Dev.folder();
    let folder = if kind == "--example" { folder.join("examples") } else { folder };
    Ok(folder.join(name))
}

/// The compiler's flags for what is shipped, `more` among them, as `CARGO_ENCODED_RUSTFLAGS` has them. It tells nobody
/// where on which machine it was built: panics name their places in the source.
pub(crate) fn flags(more: &[&str]) -> String {
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| std::env::home_dir().map(|home| home.join(".cargo")));
    let registries = home.and_then(|home| fs::read_dir(home.join("registry/src")).ok());
    let registries = registries.into_iter().flatten().flatten().map(|entry| entry.path());
    let flags: Vec<_> = registries
        .chain([workspace::root()])
        .map(|folder| format!("--remap-path-prefix={}=", folder.display()))
        .chain(more.iter().map(|flag| (*flag).to_owned()))
        .collect();
    // What separates flags that may hold blanks.
    flags.join("\x1f")
}

/// `cargo VERB` in the workspace.
pub(crate) fn cargo(verb: &str) -> Command {
    let mut command = Command::new("cargo");
    command.arg(verb).current_dir(workspace::root());
    if let Some(folder) = console::uncommitted() {
        command.env("BALLAST_ADMIN_UI_DIST", folder);
    }
    // To prepare for later builds makes the first one a fifth longer. Who edits the sources sets this to 1.
    if std::env::var_os("CARGO_INCREMENTAL").is_none() {
        command.env("CARGO_INCREMENTAL", "0");
    }
    // The compiler is a few per cent faster with huge pages. Programs that tests start keep their own settings.
    if verb == "build" && std::env::var_os("MALLOC_CONF").is_none() {
        command.env("MALLOC_CONF", "thp:always,metadata_thp:always");
    }
    command
}

/// A built program, told where its companions are.
pub(crate) fn program(profile: Profile, name: &str) -> Command {
    let folder = profile.folder();
    let mut command = Command::new(folder.join(name));
    command.env("BALLAST_BIN_DIR", folder).current_dir(workspace::root());
    command
}
