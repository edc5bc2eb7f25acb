//! Guards against the two mistakes that make the build much slower without any other symptom.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::build::{self, RELEASE_PACKAGES, cargo};
use crate::process;

/// Specs whose decoders are counted. Between them, they contain most others.
const SPECS: [&str; 3] = ["PolicySpec", "PoolSpec", "VirtualServerSpec"];
/// What follows a spec's name in the symbol of its decoder.
const VISIT_MAP: &str = "as serde_core::de::Deserialize>::deserialize::__Visitor as serde_core::de::Visitor>::visit_map::<";
/// One for JSON text, and one for user input.
const DECODER_MAX_COUNT: usize = 2;

/// Fails if a program that is built alone needs other features of a dependency than the programs need together.
pub(super) fn features() -> Result<()> {
    let together = dependencies(&RELEASE_PACKAGES)?;
    for package in ["ballastd", "ballast-cli"] {
        let mut differences = String::new();
        for alone in dependencies(&[package])?.difference(&together) {
            let name = alone.split_inclusive('|').next().unwrap_or_default();
            differences += &format!("\n  alone:    {alone}");
            for other in together.iter().filter(|other| other.starts_with(name)) {
                differences += &format!("\n  together: {other}");
            }
        }
        ensure!(
            differences.is_empty(),
            "these dependencies would be compiled twice, because {package} alone has fewer features. Add the missing ones \
             to xtask/dependency-features/Cargo.toml:{differences}"
        );
    }
    Ok(())
}

/// Fails if `ballastd` contains another copy of a spec's decoder.
pub(super) fn decoders() -> Result<()> {
    let mut nm = Command::new("nm");
    nm.args(["--no-sort", "--defined-only", "--demangle"]).arg(build::built("--bin", "ballastd")?);
    let symbols = process::output(&mut nm).context("nm is in the Debian package binutils")?;
    for spec in SPECS {
        let function = format!("::{spec} {VISIT_MAP}");
        let count = symbols
            .lines()
            .filter_map(|line| {
                line.splitn(3, ' ').nth(2)?.strip_prefix("<<")?.split_once(&function)
            })
            .filter(|(module, arguments)| !module.contains(' ') && !arguments.ends_with('}'))
            .count();
        ensure!(count > 0, "no symbol of ballastd looks like the decoder of {spec}");
        ensure!(
            count <= DECODER_MAX_COUNT,
            "the decoder of {spec} is compiled {count} times instead of {DECODER_MAX_COUNT}; decode specs with the \
             functions in api/model/src/encoding/json/stored.rs"
        );
    }
    Ok(())
}

/// `name version|features` of everything that these packages are built from.
fn dependencies(packages: &[&str]) -> Result<BTreeSet<String>> {
    let mut tree = cargo("tree");
    tree.args(["--edges=normal,build", "--prefix=none", "--format={p}|{f}"]);
    tree.args(packages.iter().flat_map(|package| ["--package", package]));
    let lines = process::output(&mut tree)?;
    Ok(lines.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
}
