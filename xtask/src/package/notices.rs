//! The software bill of materials (SBOM), and the licenses of the third-party code in the shipped programs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};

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

/// The scripts, styles and icons that mdBook adds to the manual, which `ballastd` embeds: package URL, license and authors.
const IN_MANUAL: [(&str, &str, &str); 6] = [
    ("pkg:cargo/mdbook@0.5.4", "MPL-2.0", "the mdBook contributors"),
    ("pkg:npm/%40fortawesome/fontawesome-free@6.2.0", "CC-BY-4.0", "Fonticons, Inc."),
    ("pkg:npm/clipboard@2.0.4", "MIT", "Zeno Rocha"),
    ("pkg:npm/elasticlunr@0.9.5", "MIT", "Oliver Nightingale and Wei Song"),
    ("pkg:npm/highlight.js@10.1.1", "BSD-3-Clause", "Ivan Sagalaev"),
    ("pkg:npm/mark.js@8.11.1", "MIT", "Julian Kühnel"),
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
    let compiled = crates.iter().map(|it| {
        let purl = format!("pkg:cargo/{}@{}", it.name, it.version.replace('+', "%2B"));
        component(&purl, it.license.as_deref())
    });
    let components =
        compiled.chain(IN_MANUAL.map(|(purl, license, _)| component(purl, Some(license))));
    let sbom = json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "metadata": { "component": { "type": "application", "name": "ballast", "version": env!("CARGO_PKG_VERSION") } },
        "components": components.collect::<Vec<_>>(),
    });
    fs::write(folder.join(SBOM), format!("{sbom:#}\n"))?;
    Ok(fs::write(folder.join(LICENSES), licenses(&crates)?)?)
}

fn component(purl: &str, license: Option<&str>) -> Value {
    let (name, version) = name_and_version(purl);
    // Older crates write "MIT/Apache-2.0".
    let license = license.map(|it| json!({ "expression": it.replace('/', " OR ") }));
    json!({ "type": "library", "name": name, "version": version, "purl": purl, "licenses": license.as_slice() })
}

fn name_and_version(purl: &str) -> (&str, String) {
    let last = purl.rsplit('/').next().unwrap_or(purl);
    let (name, version) = last.split_once('@').unwrap_or((last, ""));
    (name, version.replace("%2B", "+"))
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
    let mut page = "The manual that ballastd serves contains:\n\n".to_owned();
    for (purl, license, authors) in IN_MANUAL {
        let (name, version) = name_and_version(purl);
        writeln!(
            page,
            "{name} {version}, copyright {authors}: https://spdx.org/licenses/{license}"
        )?;
    }
    page += "\nThe programs contain Rust's standard library (MIT OR Apache-2.0), GCC's C++ runtime\n\
             (GPL-3.0-or-later WITH GCC-exception-3.1), and code from these crates:\n\n";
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notices_are_those_of_the_mdbook_that_builds_the_manual() {
        assert_eq!(component(IN_MANUAL[0].0, None)["version"], crate::setup::MDBOOK_VERSION);
    }
}
