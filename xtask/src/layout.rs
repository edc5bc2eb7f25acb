//! Lays `ballastd` out by what it runs.
//!
//! A request's path is scattered over megabytes of code as the compiler leaves it. LLVM's BOLT counts which blocks
//! run while every load of the comparison is sent once, and writes the program anew with those side by side and in
//! the order of their running ("BOLT: A Practical Binary Optimizer for Data Centers and Beyond", CGO 2019).

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::build::{self, Profile};
use crate::console;
use crate::fnv::Fnv;
use crate::process::{self, Step};
use crate::setup::debian;
use crate::workspace;

/// BOLT's versions that read what the present rustc writes, newest first; Debian's packages and programs bear the number.
const VERSIONS: std::ops::RangeInclusive<u32> = 19..=40;

/// Blocks by how they follow each other, functions by who calls whom, what never ran aside.
const LAYOUT: &[&str] = &[
    "-reorder-blocks=ext-tsp",
    "-reorder-functions=cdsort",
    "-split-functions",
    "-split-strategy=cdsplit",
    "-split-all-cold",
    "-split-eh",
    // Backtraces keep their files and lines.
    "-update-debug-sections",
];

/// Builds `ballastd` as it is shipped and returns where it lies.
///
/// Where there is no BOLT to be had it stays as it was linked, and that is said.
pub(crate) fn ballastd() -> Result<PathBuf> {
    let folder = Profile::Dist.folder().join("laid-out");
    fs::create_dir_all(&folder)?;
    // Another run waits: both would write the same files.
    let lock = File::create(folder.join("lock"))?;
    lock.lock().context("waiting for another build")?;
    let bolt = bolt()?;
    let linked = link(bolt.is_some())?;
    let Some(bolt) = bolt else {
        eprintln!(
            "  ballastd stays as it was linked: no llvm-bolt-{} or newer on PATH or among the packages",
            VERSIONS.start()
        );
        return Ok(linked);
    };
    let finished = folder.join("ballastd");
    let stamp = folder.join("stamp");
    let inputs = hash_of_inputs(&linked, &bolt)?;
    if finished.is_file() && fs::read_to_string(&stamp).is_ok_and(|text| text == inputs) {
        return Ok(finished);
    }
    let counts = folder.join("counts.fdata");
    count(&bolt, &linked, &counts)?;
    let step = Step::start("ballastd: laying out what runs side by side");
    // Complete or absent.
    let fresh = folder.join("ballastd.new");
    process::run_logged(
        Command::new(&bolt)
            .arg(&linked)
            .arg("-o")
            .arg(&fresh)
            .arg("-data")
            .arg(&counts)
            .args(LAYOUT),
        &folder.join("layout.log"),
    )?;
    fs::rename(&fresh, &finished)?;
    fs::write(stamp, inputs)?;
    step.done();
    Ok(finished)
}

/// BOLT needs the relocations to move code. Without BOLT, they would prevent the removal of the debug information.
fn link(keeps_relocations: bool) -> Result<PathBuf> {
    console::build()?;
    let step = Step::start("building ballastd (dist)");
    let mut cargo = build::cargo("rustc");
    build::for_packages(&mut cargo)?;
    cargo.args(["--profile", Profile::Dist.name(), "--package", "ballastd", "--bin", "ballastd"]);
    if keeps_relocations {
        cargo.args(["--", "-Clink-arg=-Wl,--emit-relocs"]);
    }
    process::run(&mut cargo)?;
    step.done();
    Ok(Profile::Dist.folder().join("ballastd"))
}

/// Sends every load of the comparison to a program that counts the blocks it runs.
fn count(bolt: &Path, linked: &Path, counts: &Path) -> Result<()> {
    let beside = |name: &str| counts.with_file_name(name);
    let counting = beside("counting");
    // The counts must show which code runs, not how fast. An optimized benchmark would only lengthen the build.
    build::packages(Profile::Dev, &["ballast-test-support", "ballast-perf"])?;
    let step = Step::start("ballastd: a copy that counts what runs");
    process::run_logged(
        Command::new(bolt)
            .arg(linked)
            .args(["-instrument", "-instrumentation-file"])
            .arg(counts)
            .arg("-o")
            .arg(&counting),
        &beside("counting.log"),
    )?;
    step.done();
    let step = Step::start("ballastd: every kind of load, once");
    // What an earlier run left must not pass for this one's.
    if counts.exists() {
        fs::remove_file(counts)?;
    }
    process::run_logged(
        build::program(Profile::Dev, "ballast-perf").env("BALLASTD", &counting).arg("train"),
        &beside("load.log"),
    )?;
    // Each ballastd that ends leaves its counts; the last one was the one with the load.
    let counted =
        fs::read_to_string(counts).context("the counting copy of ballastd left no counts")?;
    ensure!(
        counted.contains("ballast_l7"),
        "the counting copy of ballastd has counted no request: see {}",
        beside("load.log").display()
    );
    fs::remove_file(counting)?;
    step.done();
    Ok(())
}

/// Finds BOLT, or installs the newest that the distribution has.
fn bolt() -> Result<Option<PathBuf>> {
    if let Some(found) = find_bolt() {
        return Ok(Some(found));
    }
    let packages: Vec<_> = VERSIONS.rev().map(|version| format!("bolt-{version}")).collect();
    let Some(package) = debian::first_known(&packages) else { return Ok(None) };
    debian::install_packages(&[package])?;
    Ok(find_bolt())
}

fn find_bolt() -> Option<PathBuf> {
    let link = VERSIONS.rev().find_map(|version| process::find(&format!("llvm-bolt-{version}")))?;
    // BOLT 19 looks for its runtime library relative to the path that it was started with.
    link.canonicalize().ok()
}

/// What the outcome depends on. Of the program when and how large it was written: cargo brings back older ones as
/// they were.
fn hash_of_inputs(linked: &Path, bolt: &Path) -> Result<String> {
    let program = fs::metadata(linked)?;
    let mut hash = Fnv::new();
    hash.update(
        format!("{:?} {} {}", program.modified()?, program.len(), bolt.display()).as_bytes(),
    );
    let mut sources = workspace::files(&workspace::root().join("tests/perf/src"), &[]);
    sources.push(workspace::root().join("xtask/src/layout.rs"));
    for source in sources {
        hash.update(&fs::read(source)?);
    }
    Ok(hash.hex())
}
