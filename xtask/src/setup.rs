//! `setup`: installs what is missing and nothing else. Doing it twice changes nothing the second time.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::process::{self, Step};
use crate::workspace;

pub(crate) mod conda;
pub(crate) mod debian;
pub(crate) mod peers;
pub(crate) mod python;
pub(crate) mod rust;

/// What the caller is about to do; each step includes the ones above it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Purpose {
    /// Compile.
    Build,
    /// Start a cluster in network namespaces.
    Lab,
    /// Measure beside the peers.
    Bench,
    /// Run every suite.
    Test,
    /// Also what only maintainers use.
    All,
}

/// Brings the machine to where `purpose` can begin.
pub(crate) fn run(purpose: Purpose) -> Result<()> {
    let started = Instant::now();
    if purpose >= Purpose::Test {
        require_node()?;
    }
    debian::install(purpose)?;
    if purpose >= Purpose::Test {
        let (first, second) = process::both(
            || python::OIDC_PROVIDER.install().and_then(|()| python::ANSIBLE_LINT.install()),
            || python::SCHEMATHESIS.install().and_then(|()| install_npm_packages()),
        );
        first.and(second)?;
        python::OPENAPI_PYTHON_CLIENT.install()?;
        python::AIOQUIC.install()?;
        peers::install_trixie()?;
        // Without what updates it by itself: that brings an HTTP client with TLS.
        install_cargo_tool(
            "cargo-nextest",
            &["--no-default-features", "--features=default-no-update"],
        )?;
    }
    if purpose >= Purpose::All {
        cargo_deny()?;
    }
    eprintln!("✓ everything needed is there ({})", process::seconds(started.elapsed()));
    Ok(())
}

/// Installs the tool that checks dependencies.
pub(crate) fn cargo_deny() -> Result<()> {
    install_cargo_tool("cargo-deny", &[])
}

/// Builds the manual's site.
pub(crate) const MDBOOK_VERSION: &str = "0.5.4";

/// Installs mdBook unless that version is on the `PATH`, and returns its path.
pub(crate) fn mdbook() -> Result<PathBuf> {
    let is_pinned = |program: &PathBuf| {
        let version = process::output(Command::new(program).arg("--version"));
        version.is_ok_and(|version| version.trim().ends_with(&format!("v{MDBOOK_VERSION}")))
    };
    if let Some(found) = process::find("mdbook").filter(is_pinned) {
        return Ok(found);
    }
    let root = workspace::tools_dir()?.join(format!("mdbook-{MDBOOK_VERSION}"));
    let program = root.join("bin/mdbook");
    if !program.is_file() {
        let step = Step::start("mdbook (compiles for some minutes, once)");
        let options = ["--locked", "--no-default-features", "--features=search"];
        process::run(cargo_install("mdbook", MDBOOK_VERSION, &root).args(options))?;
        step.done();
    }
    Ok(program)
}

/// What a changed console is built with.
pub(crate) fn console_tools() -> Result<()> {
    install_npm_packages()?;
    install_wasm_bindgen()?;
    install_wasm_split()
}

/// What drives the console in a browser.
pub(crate) fn browser() -> Result<()> {
    debian::install_programs(&["chromium-headless-shell"])?;
    install_npm_packages()
}

/// Where the `wasm-bindgen` that fits `Cargo.lock` is, or will be.
pub(crate) fn wasm_bindgen() -> Result<PathBuf> {
    let version = workspace::locked_version("wasm-bindgen")?;
    Ok(workspace::tools_dir()?.join(format!("wasm-bindgen-{version}/bin/wasm-bindgen")))
}

fn install_wasm_bindgen() -> Result<()> {
    let program = wasm_bindgen()?;
    if program.is_file() {
        return Ok(());
    }
    let version = workspace::locked_version("wasm-bindgen")?;
    if let Some(found) = process::find("wasm-bindgen") {
        let text = process::output(Command::new(&found).arg("--version")).unwrap_or_default();
        if text.split_whitespace().nth(1) == Some(version.as_str()) {
            let folder = program.parent().context("a file lies in a folder")?;
            fs::create_dir_all(folder)?;
            std::os::unix::fs::symlink(found, &program)?;
            return Ok(());
        }
    }
    let step =
        Step::start(format!("wasm-bindgen-cli {version} (compiles for 1 to 2 minutes, once)"));
    let root = program.ancestors().nth(2).context("the tool lies two folders deep")?;
    process::run(&mut cargo_install("wasm-bindgen-cli", &version, root))?;
    step.done();
    Ok(())
}

/// Cuts the console into parts, where the `wasm_split_helpers` of `Cargo.lock` marks it.
const WASM_SPLIT_VERSION: &str = "0.2.4";

/// Where that program is, or will be.
pub(crate) fn wasm_split() -> Result<PathBuf> {
    Ok(workspace::tools_dir()?.join(format!("wasm-split-{WASM_SPLIT_VERSION}/bin/wasm-split-cli")))
}

fn install_wasm_split() -> Result<()> {
    let program = wasm_split()?;
    if program.is_file() {
        return Ok(());
    }
    let step =
        Step::start(format!("wasm-split-cli {WASM_SPLIT_VERSION} (compiles for a minute, once)"));
    let root = program.ancestors().nth(2).context("the tool lies two folders deep")?;
    let mut install = cargo_install("wasm_split_cli_support", WASM_SPLIT_VERSION, root);
    process::run(install.arg("--features=build-binary"))?;
    step.done();
    Ok(())
}

/// Not --locked: lock files of published crates name dependencies that were withdrawn.
fn cargo_install(name: &str, version: &str, root: &Path) -> Command {
    let mut install = Command::new("cargo");
    install
        .args(["install", "--quiet", name, "--version", version, "--root"])
        .arg(root)
        // It is at work for a second or two, optimised or not.
        .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0")
        .env_remove("CARGO_TARGET_DIR")
        .env_remove("RUSTC_WORKSPACE_WRAPPER");
    install
}

fn install_cargo_tool(tool: &str, features: &[&str]) -> Result<()> {
    let at_home = std::env::var_os("HOME")
        .is_some_and(|home| Path::new(&home).join(".cargo/bin").join(tool).is_file());
    if at_home || process::find(tool).is_some() {
        return Ok(());
    }
    let step = Step::start(format!("{tool} (compiles for some minutes, once)"));
    process::run(
        Command::new("cargo")
            .args(["install", "--quiet", "--locked", tool])
            .args(features)
            // They wait for others most of the time: optimising them costs more than it gains.
            .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0")
            .env("CARGO_PROFILE_RELEASE_LTO", "off")
            .env("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "16")
            .env_remove("CARGO_TARGET_DIR")
            // Clippy, where it takes the compiler's place, is for our sources.
            .env_remove("RUSTC_WORKSPACE_WRAPPER"),
    )?;
    step.done();
    Ok(())
}

/// The oldest supported major version of Node.js, as in `tests/browser/package.json`.
const NODE_VERSION: u32 = 26;

/// Fails unless Node.js is recent enough. It is not installed here, because Debian's package is too old.
pub(crate) fn require_node() -> Result<()> {
    let found = process::output(Command::new("node").arg("--version")).unwrap_or("none".into());
    let major = found.trim_start_matches('v').split('.').next().and_then(|it| it.parse().ok());
    ensure!(
        major >= Some(NODE_VERSION),
        "Node.js {NODE_VERSION} or newer is required (found: {}); install it from https://nodejs.org/en/download",
        found.trim()
    );
    Ok(())
}

/// The npm packages of `tests/browser`: Playwright, axe-core, and binaryen for `wasm-opt`.
fn install_npm_packages() -> Result<()> {
    require_node()?;
    let folder = workspace::browser_dir();
    let wanted =
        fs::read(folder.join("package.json")).context("reading tests/browser/package.json")?;
    let lock = folder.join("package-lock.json");
    let stamp = folder.join("node_modules/.ballast-stamp");
    let mut hash = crate::fnv::Fnv::new();
    hash.update(&wanted);
    hash.update(&fs::read(&lock).unwrap_or_default());
    if fs::read_to_string(&stamp).is_ok_and(|text| text == hash.hex()) {
        return Ok(());
    }
    let step = Step::start("npm packages: binaryen, @playwright/test, axe-core");
    let verb = if lock.is_file() { "ci" } else { "install" };
    process::run_logged(
        Command::new("npm")
            .args([verb, "--no-audit", "--no-fund", "--loglevel=error"])
            .env("PLAYWRIGHT_SKIP_BROWSER_DOWNLOAD", "1")
            .current_dir(&folder),
        &workspace::root().join("target/xtask/npm.log"),
    )?;
    let mut hash = crate::fnv::Fnv::new();
    hash.update(&wanted);
    hash.update(&fs::read(&lock).unwrap_or_default());
    fs::write(&stamp, hash.hex())?;
    step.done();
    Ok(())
}
