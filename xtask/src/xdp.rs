//! Builds the XDP program into `node/xdp/loader/program`. The object is committed, so building `ballastd` does not
//! require an eBPF toolchain.
//!
//! Nothing is built if the committed object is up to date with its sources. A new object is stamped only after the
//! distribution's kernel has run it, because older verifiers reject programs that newer ones accept.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::build;
use crate::fnv::Fnv;
use crate::process::{self, Step};
use crate::setup::rust;
use crate::stamp;
use crate::vm;
use crate::workspace;

/// The source directories of the XDP program.
const FOLDERS: [&str; 2] = ["node/xdp/packet", "node/xdp/program"];
/// The test model, which is in one of those directories but is not part of the program.
const MODEL: &str = "/src/model";
/// The directory of the committed object, in the crate that embeds it.
const OUTPUT_DIR: &str = "node/xdp/loader/program";

const TARGET: &str = "bpfel-unknown-none";
const TARGET_DIR: &str = "target/xdp";
/// Linux 5.12 supports all v3 instructions. Map types are described by BTF, which is generated from debug information.
/// Short copies are inlined, because the `memcpy` function would copy byte by byte.
const FLAGS: [&str; 4] = [
    "-Ctarget-cpu=v3",
    "-Clink-arg=--btf",
    "-Clink-arg=--disable-expand-memcpy-in-order",
    "--cfg=bpf_target_arch=\"x86_64\"",
];

/// Builds the program unless the committed one is up to date.
pub(crate) fn build() -> Result<()> {
    let sources = hash()?;
    let committed = workspace::root().join(OUTPUT_DIR);
    if stamp::is_current(&committed, &sources) {
        return Ok(());
    }
    compile(&committed)?;
    vm::run(None)
        .context("the program does not count as built before Debian's kernel has run it")?;
    stamp::write(&committed, &sources)?;
    eprintln!("  commit {OUTPUT_DIR} with what you changed");
    Ok(())
}

/// Builds the XDP program from its sources and compares the result with the committed object.
pub(crate) fn reproduce() -> Result<()> {
    let fresh = workspace::root().join("target/xdp/fresh");
    compile(&fresh)?;
    stamp::write(&fresh, &hash()?)?;
    stamp::compare(&workspace::root().join(OUTPUT_DIR), &fresh)
}

/// Installs the XDP program's tools, and returns `cargo VERB` for eBPF.
pub(crate) fn cargo(verb: &str) -> Result<Command> {
    rust::add_library_source()?;
    let linker = rust::bpf_linker()?;
    let library = format!("--remap-path-prefix={}=", rust::library_source()?.display());
    let mut flags = FLAGS.to_vec();
    flags.push(&library);
    let mut cargo = Command::new("cargo");
    cargo
        .args([verb, "--release", "-Zbuild-std=core", "--target", TARGET, "--target-dir"])
        .arg(workspace::root().join(TARGET_DIR))
        .current_dir(workspace::root().join(FOLDERS[1]))
        // Without this, `-Zbuild-std` requires a nightly compiler.
        .env("RUSTC_BOOTSTRAP", "1")
        .env("CARGO_TARGET_BPFEL_UNKNOWN_NONE_LINKER", linker)
        .env("CARGO_ENCODED_RUSTFLAGS", build::flags(&flags))
        // An incremental build generates different code, which exceeds the kernel's stack limit.
        .env("CARGO_INCREMENTAL", "0")
        .env_remove("RUSTFLAGS")
        .env_remove("RUSTC_WORKSPACE_WRAPPER");
    Ok(cargo)
}

/// Compiles the object into `folder`.
fn compile(folder: &Path) -> Result<()> {
    let mut build = cargo("build")?;
    let step = Step::start("program for the kernel: compiling for eBPF");
    process::run(&mut build)?;
    let target = workspace::root().join(TARGET_DIR);
    fs::create_dir_all(folder)?;
    process::run(
        // Remove `.BTF.ext`. It has line info for offsets without an instruction, which the kernel rejects.
        rust::objcopy()?
            .args(["--strip-debug", "--remove-section=.BTF.ext", "--remove-section=.rel.BTF.ext"])
            .arg(target.join(TARGET).join("release/ballast"))
            .arg(folder.join("ballast.bpf.o")),
    )?;
    step.done();
    Ok(())
}

/// Fails if the committed object is out of date with its sources, or was modified by hand.
pub(crate) fn check() -> Result<()> {
    if stamp::is_current(&workspace::root().join(OUTPUT_DIR), &hash()?) {
        return Ok(());
    }
    bail!("{OUTPUT_DIR} is not built from these sources; `cargo xtask fix` builds it")
}

/// A hash of the sources and the compiler flags.
fn hash() -> Result<String> {
    let mut hash = Fnv::new();
    for folder in FOLDERS {
        let files = workspace::files(&workspace::root().join(folder), &[]);
        let counts = |file: &std::path::PathBuf| !file.to_string_lossy().contains(MODEL);
        stamp::add_sources(&mut hash, files.into_iter().filter(counts))?;
    }
    hash.update(FLAGS.join(" ").as_bytes());
    Ok(hash.hex())
}
