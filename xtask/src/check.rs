//! `check` reads and reports; `fix` is its writing twin.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::build::{self, cargo};
use crate::process::{self, Step};
use crate::workspace;

mod build_size;
mod collection;
mod crate_graph;
mod dependencies;
mod layers;
mod links;
mod manual;
mod monitoring;
mod python;
mod reference;
mod retries;
mod tidy;

/// The committed description of the API.
const OPENAPI: &str = "api/server/openapi.json";

/// It is no member of the workspace.
const KERNEL_PROGRAM: &str = "--manifest-path=node/xdp/program/Cargo.toml";

/// Runs every check, also those after a failed one; changes nothing.
pub(crate) fn run() -> Result<()> {
    run_with(check_embedded)
}

/// Checks that the committed console and manual are built from the current sources.
fn check_embedded() -> Result<()> {
    crate::console::check().and(crate::manual_site::check())
}

fn run_with(mut check_console: fn() -> Result<()>) -> Result<()> {
    let mut failed = Vec::new();
    let mut check = |name: &'static str, result: &mut dyn FnMut() -> Result<()>| {
        let step = Step::start(name);
        match result() {
            Ok(()) => step.done(),
            Err(error) => {
                eprintln!("✗ {name}: {error:#}");
                failed.push(name);
            }
        }
    };
    check("format", &mut || {
        process::run(cargo("fmt").args(["--all", "--", "--check"]))?;
        process::run(cargo("fmt").args([KERNEL_PROGRAM, "--", "--check"]))
    });
    check("tidy", &mut tidy::run);
    check("test retries", &mut retries::check);
    check("links in documents", &mut links::run);
    check("pure crates stay pure", &mut tidy::pure_crates);
    check("direction of imports", &mut layers::check);
    check("direction of dependencies", &mut crate_graph::check);
    check("console and manual site", &mut check_console);
    check("program for the kernel", &mut crate::xdp::check);
    check("features of dependencies", &mut build_size::features);
    check("clippy", &mut lint);
    check("copies of the specs' decoders", &mut build_size::decoders);
    check("OpenAPI drift", &mut openapi_is_current);
    check("Ansible collection", &mut collection::check);
    check("Python", &mut python::check);
    check("manual, alerts and dashboard", &mut manual::check);
    check("error codes in the manual", &mut reference::error_codes::check);
    check("dependencies", &mut dependencies::check);
    if failed.is_empty() { Ok(()) } else { bail!("not clean: {}", failed.join(", ")) }
}

/// Formats, applies lints' suggestions and rewrites generated files.
pub(crate) fn fix() -> Result<()> {
    process::run(&mut clippy(&["--fix", "--allow-dirty", "--allow-staged"]))?;
    process::run(cargo("fmt").arg("--all"))?;
    process::run(cargo("fmt").arg(KERNEL_PROGRAM))?;
    crate::xdp::build()?;
    generate()?;
    run_with(|| {
        // They are updated once per submission, and not with every fix.
        check_embedded().unwrap_or_else(|reminder| eprintln!("! {reminder}"));
        Ok(())
    })
}

/// Rewrites the text files that are generated from the code.
pub(crate) fn generate() -> Result<()> {
    fs::write(workspace::root().join(OPENAPI), generate_openapi()?)?;
    collection::fix()?;
    manual::fix()
}

/// Where clippy takes the compiler's place (`.ci/run` says so), it reads the sources while the suites are built from them.
fn lint() -> Result<()> {
    let compiler = std::env::var_os("RUSTC_WORKSPACE_WRAPPER");
    if compiler.is_some_and(|compiler| compiler == "clippy-driver") {
        return crate::test::build();
    }
    process::run(&mut clippy(&[]))
}

fn clippy(flags: &[&str]) -> Command {
    let mut command = cargo("clippy");
    command.args(["--workspace", "--all-targets"]).args(flags);
    command.args(["--", "-D", "warnings"]);
    command
}

/// The API's description as the code has it now.
fn generate_openapi() -> Result<String> {
    build::printed_by("--bin", "openapi")
}

fn openapi_is_current() -> Result<()> {
    let committed = fs::read_to_string(workspace::root().join(OPENAPI))
        .with_context(|| format!("reading {OPENAPI}"))?;
    if generate_openapi()? != committed {
        bail!("{OPENAPI} is not what the code says; `cargo xtask fix` rewrites it");
    }
    Ok(())
}
