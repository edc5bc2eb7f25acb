//! The software bill of materials (SBOM), and the licenses of the crates that are compiled into the shipped programs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use serde::Deserialize;
use serde_json::json;

use crate::build::cargo;
use crate::{process, workspace};

pub(super) const LICENSES: &str = "third-party-licenses.txt";
pub(super) const SBOM: &str = "sbom.cdx.json";
/// The manifest and the selection of the programs, the console and the XDP program.
const ROOTS: [(&str, &str); 3] = [
    ("Cargo.toml", "-pballastd -pballast-cli -pballast-bootstrap -pballast-controller"),
    ("Cargo.toml", "-pballast-admin-ui --features=app --target=wasm32-unknown-unknown"),
    ("node/xdp/program/Cargo.toml", "--target=bpfel-unknown-none"),
];

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Crate>,
}

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Crate {
    name: String,
    version: String,
    license: Option<String>,
    /// Absent for Ballast's own crates.
    source: Option<String>,
    manifest_path: PathBuf,
}

/// Writes [`LICENSES`] and [`SBOM`] to `folder`.
pub(super) fn write(folder: &Path) -> Result<()> {
    let crates = crates()?;
    let components = crates.iter().map(|it| {
        // Older crates write "MIT/Apache-2.0".
        let license = it.license.as_ref().map(|it| json!({ "expression": it.replace('/', " OR ") }));
        let purl = format!("pkg:cargo/{}@{}", it.name, it.version.replace('+', "%2B"));
        json!({ "type": "library", "name": it.name, "version": it.version, "purl": purl, "licenses": license.as_slice() })
    });
    let sbom = json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "metadata": { "component": { "type": "application", "name": "ballast", "version": env!("CARGO_PKG_VERSION") } },
        "components": components.collect::<Vec<_>>(),
    });
    fs::write(folder.join(SBOM), format!("{sbom:#}\n"))?;
    Ok(fs::write(folder.join(LICENSES), licenses(&crates)?)?)
}

/// Build dependencies are included, because some of them contain C or C++ code that is linked in.
fn crates() -> Result<BTreeSet<Crate>> {
    let mut crates = BTreeSet::new();
    for (manifest, selection) in ROOTS {
        let run = |verb: &str, options: &str| {
            process::output(
                cargo(verb)
                    .args(["--locked", "--manifest-path", manifest])
                    .args(options.split(' ')),
            )
        };
        let tree = run(
            "tree",
            &format!("--edges=normal,build --prefix=none --format={{p}}| {selection}"),
        )?;
        let used: BTreeSet<_> =
            tree.lines().filter_map(|it| it.split(['|', '(']).next()).map(str::trim).collect();
        let Metadata { packages } =
            serde_json::from_str(&run("metadata", "--format-version=1 --all-features")?)?;
        crates.extend(packages.into_iter().filter(|it| {
            it.source.is_some() && used.contains(&*format!("{} v{}", it.name, it.version))
        }));
    }
    Ok(crates)
}

/// Each distinct text appears once, below the crates that contain it.
fn licenses(crates: &BTreeSet<Crate>) -> Result<String> {
    let mut page =
        "Ballast contains Rust's standard library (MIT OR Apache-2.0), GCC's C++ runtime\n\
                    (GPL-3.0-or-later WITH GCC-exception-3.1), and code from these crates:\n\n"
            .to_owned();
    let mut users = BTreeMap::<String, BTreeSet<&str>>::new();
    for it in crates {
        writeln!(
            page,
            "{} {}: {}",
            it.name,
            it.version,
            it.license.as_deref().unwrap_or("see its license below")
        )?;
        for file in workspace::files(&it.manifest_path.with_file_name(""), &[]) {
            let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
            let is_notice =
                ["licen", "copying", "copyright", "notice"].iter().any(|it| name.contains(it));
            if is_notice && file.extension().is_none_or(|it| it != "rs") {
                let text = String::from_utf8_lossy(&fs::read(file)?).trim().to_owned();
                users.entry(text).or_default().insert(&it.name);
            }
        }
    }
    for (text, names) in users {
        write!(page, "\n{}\n{}\n\n{text}\n", "=".repeat(80), Vec::from_iter(names).join(", "))?;
    }
    Ok(page)
}
