//! The parts of the Rust toolchain that rustup does not install by default, and the tools that use its LLVM.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::process::{self, Step};
use crate::workspace;

/// Links the XDP program.
const BPF_LINKER_VERSION: &str = "0.13.0";

/// Installs the standard library for `target`, unless it is there.
pub(crate) fn add_target(target: &str) -> Result<()> {
    add("target", target, &printed_path("sysroot")?.join("lib/rustlib").join(target).join("lib"))
}

/// Installs the source of the standard library, unless it is there.
pub(crate) fn add_library_source() -> Result<()> {
    add("component", "rust-src", &library_source()?.join("core"))
}

/// Where the source of the standard library is, or will be.
pub(crate) fn library_source() -> Result<PathBuf> {
    Ok(printed_path("sysroot")?.join("lib/rustlib/src/rust/library"))
}

/// LLVM's `objcopy`. GNU's cannot read eBPF, and breaks a program that BOLT has laid out.
pub(crate) fn objcopy() -> Result<Command> {
    let mut objcopy =
        Command::new(printed_path("target-libdir")?.with_file_name("bin/rust-objcopy"));
    objcopy.env("LD_LIBRARY_PATH", printed_path("sysroot")?.join("lib"));
    Ok(objcopy)
}

/// Installs `bpf-linker` unless that was done before, and returns its path.
///
/// It reads the compiler's bitcode, which an older LLVM rejects. Debian's LLVM lags behind, so it uses the compiler's own.
pub(crate) fn bpf_linker() -> Result<PathBuf> {
    let libraries = printed_path("sysroot")?.join("lib");
    let names = fs::read_dir(&libraries)?.flatten().flat_map(|it| it.file_name().into_string());
    let version =
        names.filter_map(|name| name.strip_prefix("libLLVM.so.").map(str::to_owned)).max();
    let version = version.with_context(|| {
        format!("{} has no libLLVM; install Rust with rustup", libraries.display())
    })?;
    let root = workspace::tools_dir()?.join(format!("bpf-linker-{BPF_LINKER_VERSION}-{version}"));
    let program = root.join("bin/bpf-linker");
    if !program.is_file() || !root.join("lib/libLLVM.so").exists() {
        let step = Step::start("bpf-linker (compiles for a minute, once)");
        let library = format!("libLLVM.so.{version}");
        drop(fs::remove_dir_all(&root));
        fs::create_dir_all(root.join("lib"))?;
        // The first name is used for linking, and the second for loading.
        for name in ["libLLVM.so", &library] {
            symlink(libraries.join(&library), root.join("lib").join(name))?;
        }
        let feature = format!("--features=llvm-{}", version.split('.').next().unwrap_or_default());
        let mut install = super::cargo_install("bpf-linker", BPF_LINKER_VERSION, &root);
        process::run(install.args(["--no-default-features", &feature]).env("LLVM_PREFIX", &root))?;
        step.done();
    }
    Ok(program)
}

fn add(kind: &str, name: &str, folder: &Path) -> Result<()> {
    if !folder.is_dir() {
        let step = Step::start(format!("Rust {kind} {name}"));
        process::run(Command::new("rustup").args([kind, "add", name]))?;
        step.done();
    }
    Ok(())
}

fn printed_path(name: &str) -> Result<PathBuf> {
    Ok(process::output(Command::new("rustc").args(["--print", name]))?.trim().into())
}
