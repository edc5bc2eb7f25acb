//! `setup`: installs what is missing and nothing else. Doing it twice changes nothing the second time.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, bail};

use crate::process::{self, Step};
use crate::wasm;
use crate::workspace;

pub(crate) mod conda;
pub(crate) mod debian;
pub(crate) mod peers;
pub(crate) mod python;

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
pub(crate) const MDBOOK_VERSION: &str = "0.5.2";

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
        install_crate("mdbook", MDBOOK_VERSION, &root, &options)?;
        step.done();
    }
    Ok(program)
}

/// What a changed console is built with.
pub(crate) fn console_tools() -> Result<()> {
    debian::install_programs(&["nodejs", "npm"])?;
    wasm::install()?;
    install_wasm_bindgen()?;
    install_wasm_split()?;
    install_npm_packages()
}

/// What a changed program for the kernel is built with. Returns its linker.
pub(crate) fn xdp_tools() -> Result<PathBuf> {
    if !library_source()?.join("core").is_dir() {
        let step = Step::start("sources of Rust's library");
        process::run(Command::new("rustup").args(["component", "add", "rust-src"]))
            .context("eBPF needs the library's sources: rustup component add rust-src")?;
        step.done();
    }
    if let Some(found) = process::find("bpf-linker") {
        return Ok(found);
    }
    let root = workspace::tools_dir()?.join(format!("bpf-linker-{BPF_LINKER_VERSION}"));
    let program = root.join("bin/bpf-linker");
    if !program.is_file() {
        let packages = ["llvm-22-dev", "libpolly-22-dev", "libzstd-dev", "zlib1g-dev"];
        debian::install_packages(&packages)?;
        let step = Step::start("bpf-linker (compiles for a minute, once)");
        let features = ["--no-default-features", "--features=llvm-22"];
        install_crate("bpf-linker", BPF_LINKER_VERSION, &root, &features)?;
        step.done();
    }
    Ok(program)
}

/// Links programs for the kernel. Its LLVM must not be older than the compiler's.
const BPF_LINKER_VERSION: &str = "0.13.0";
/// Where Debian has that LLVM.
const LLVM: &str = "/usr/lib/llvm-22";

/// Where the sources of Rust's library are, or will be.
pub(crate) fn library_source() -> Result<PathBuf> {
    let sysroot = process::output(Command::new("rustc").args(["--print", "sysroot"]))?;
    Ok(Path::new(sysroot.trim()).join("lib/rustlib/src/rust/library"))
}

/// What takes an object apart.
pub(crate) fn objcopy() -> Option<PathBuf> {
    let own = Path::new(LLVM).join("bin/llvm-objcopy");
    if own.is_file() { Some(own) } else { process::find("llvm-objcopy") }
}

/// What drives the console in a browser.
pub(crate) fn browser() -> Result<()> {
    debian::install_programs(&["chromium-headless-shell", "nodejs", "npm"])?;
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
    install_crate("wasm-bindgen-cli", &version, root, &[])?;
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
    install_crate(
        "wasm_split_cli_support",
        WASM_SPLIT_VERSION,
        root,
        &["--features=build-binary"],
    )?;
    step.done();
    Ok(())
}

/// Not --locked: lock files of published crates name dependencies that were withdrawn.
fn install_crate(name: &str, version: &str, root: &Path, features: &[&str]) -> Result<()> {
    process::run(
        Command::new("cargo")
            .args(["install", "--quiet", name, "--version", version, "--root"])
            .arg(root)
            .args(features)
            // bpf-linker asks for it.
            .env("LLVM_PREFIX", LLVM)
            // It is at work for a second or two, optimised or not.
            .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0")
            .env_remove("CARGO_TARGET_DIR")
            .env_remove("RUSTC_WORKSPACE_WRAPPER"),
    )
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

/// The npm packages of `tests/browser`: Playwright, axe-core, and binaryen for `wasm-opt`.
fn install_npm_packages() -> Result<()> {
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
    if process::find("npm").is_none() {
        bail!("npm is missing: install nodejs (18 or newer) and npm");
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
