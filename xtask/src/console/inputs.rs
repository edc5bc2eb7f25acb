//! What the console is built from: sources, and the locked versions of all that they use.
//!
//! A test, another member's code or a package that the console does not use makes it no other console.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use anyhow::{Context, Result};

use super::PACKAGE;
use crate::fnv::Fnv;
use crate::stamp;
use crate::workspace;

/// The members that are compiled into it.
const FOLDERS: [&str; 3] = ["admin-ui", "api/client", "api/model"];

/// Changes with each of them.
pub(super) fn hash() -> Result<String> {
    let root = workspace::root();
    let mut hash = Fnv::new();
    for folder in FOLDERS {
        stamp::add_sources(&mut hash, workspace::files(&root.join(folder), &[]))?;
    }
    let read = |name: &str| fs::read_to_string(root.join(name)).with_context(|| name.to_owned());
    // The script editor shows it.
    hash.update(read("node/features/scripts/engine/ballast.d.luau")?.as_bytes());
    let packages = packages(&read("Cargo.lock")?);
    for package in &packages {
        hash.update(package.as_bytes());
    }
    hash.update(settings(&read("Cargo.toml")?, &packages).as_bytes());
    Ok(hash.hex())
}

/// `name version` of every package that the console depends on, however indirectly.
fn packages(lock: &str) -> BTreeSet<String> {
    let mut known: BTreeMap<&str, Vec<(&str, Vec<&str>)>> = BTreeMap::new();
    for block in lock.split("[[package]]").skip(1) {
        let field = |name: &str| {
            let line = block.lines().find_map(|line| line.strip_prefix(name))?;
            line.strip_prefix(" = \"")?.strip_suffix('"')
        };
        let (Some(name), Some(version)) = (field("name"), field("version")) else { continue };
        let needs = block.split_once("dependencies = [").map_or("", |(_, list)| list);
        let needs =
            needs.lines().filter_map(|line| line.trim().strip_prefix('"')?.strip_suffix("\","));
        known.entry(name).or_default().push((version, needs.collect()));
    }
    let mut found = BTreeSet::new();
    let mut pending = vec![PACKAGE];
    while let Some(wanted) = pending.pop() {
        // The version stands there only where there are several.
        let (name, version) = wanted.split_once(' ').unwrap_or((wanted, ""));
        for (of, needs) in known.get(name).into_iter().flatten() {
            if (version.is_empty() || version == *of) && found.insert(format!("{name} {of}")) {
                pending.extend(needs);
            }
        }
    }
    found
}

/// The lines of the workspace's manifest that decide how these packages are compiled.
fn settings(manifest: &str, packages: &BTreeSet<String>) -> String {
    let names: BTreeSet<&str> = packages.iter().filter_map(|it| it.split(' ').next()).collect();
    let mut section = "";
    let lines = manifest.lines().filter(|line| {
        if line.starts_with('[') {
            section = line;
        }
        match section {
            "[workspace.dependencies]" => {
                line.split_once(" = ").is_some_and(|(name, _)| names.contains(name))
            }
            "[workspace.package]" | "[profile.wasm]" => true,
            _ => false,
        }
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCK: &str = r#"version = 4

[[package]]
name = "ballast-admin-ui"
version = "0.1.0"
dependencies = [
 "leptos",
 "syn 2.0.1",
]

[[package]]
name = "leptos"
version = "0.8.0"

[[package]]
name = "sled"
version = "0.34.0"

[[package]]
name = "syn"
version = "2.0.1"

[[package]]
name = "syn"
version = "3.0.0"
"#;

    #[test]
    fn only_packages_that_the_console_uses_count() {
        let found: Vec<_> = packages(LOCK).into_iter().collect();
        assert_eq!(found, ["ballast-admin-ui 0.1.0", "leptos 0.8.0", "syn 2.0.1"]);
    }

    #[test]
    fn only_settings_of_these_packages_count() {
        let manifest = "[workspace.dependencies]\nleptos = \"0.8\"\nsled = \"0.34\"\n\
                        [profile.dev]\ndebug = 1\n[profile.wasm]\nlto = true\n";
        let expected = "leptos = \"0.8\"\n[profile.wasm]\nlto = true";
        assert_eq!(settings(manifest, &packages(LOCK)), expected);
    }
}
