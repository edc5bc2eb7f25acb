//! Checks that crates depend on each other only in the direction that ARCHITECTURE.md describes.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use serde::Deserialize;

use crate::build::cargo;
use crate::{process, workspace};

/// Crates below the first folders must not depend on those below the second, not even through other crates.
const RULES: &[(&[&str], &[&str])] = &[
    (
        &["api/model"],
        &[
            "api/backup",
            "api/client",
            "api/import",
            "api/server",
            "api/trust",
            "node",
            "raft-store",
        ],
    ),
    (&["admin-ui", "api/client"], &["api/server", "node", "raft-store"]),
    (&["api/cli"], &["api/server", "node/proxy", "node/features", "raft-store"]),
    (
        &["node/core", "raft-store"],
        &["api/server", "node/daemon", "node/features", "node/ha", "node/proxy", "node/xdp"],
    ),
    (&["node/ha", "node/proxy", "node/xdp"], &["api/server", "node/daemon"]),
    (&["node/proxy", "node/xdp"], &["raft-store"]),
    (&["api/server"], &["node/features", "node/ha", "node/proxy"]),
    (
        &[
            "node/features/autopilot/twin",
            "node/features/mesh/engine",
            "node/features/routing/bgp",
            "node/features/routing/gslb",
            "node/features/scripts/engine",
            "node/features/security/engine",
            "node/features/security/waf",
        ],
        &["api/server", "node/daemon", "node/ha", "node/proxy", "raft-store"],
    ),
    (&["node/features/security"], &["node/features/scripts"]),
    (
        &["node/features/mesh/sidecar"],
        &["api/import", "api/server", "node/xdp/loader", "raft-store"],
    ),
];

/// The folders of each crate's dependencies in the workspace, by the crate's folder.
type Graph = BTreeMap<PathBuf, Vec<PathBuf>>;

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    /// None for a dependency from a registry.
    path: Option<PathBuf>,
    /// None unless only tests or build scripts use it.
    kind: Option<String>,
}

pub(super) fn check() -> Result<()> {
    let metadata = process::output(cargo("metadata").args(["--no-deps", "--format-version=1"]))?;
    let root = workspace::root();
    let mut graph = Graph::new();
    for package in serde_json::from_str::<Metadata>(&metadata)?.packages {
        let mut folder = package.manifest_path.strip_prefix(&root)?.to_owned();
        folder.pop();
        let paths = package.dependencies.iter().filter(|it| it.kind.is_none());
        let paths = paths.filter_map(|it| it.path.as_ref()?.strip_prefix(&root).ok());
        graph.insert(folder, paths.map(PathBuf::from).collect());
    }
    for folder in RULES.iter().flat_map(|(from, to)| from.iter().chain(*to)) {
        ensure!(
            graph.keys().any(|it| it.starts_with(folder)),
            "a rule names {folder}, which has no crate"
        );
    }
    let faults = violations(&graph, RULES);
    ensure!(
        faults.is_empty(),
        "these dependencies point the wrong way; move the shared code to a lower crate:\n{}",
        faults.join("\n")
    );
    Ok(())
}

fn violations(graph: &Graph, rules: &[(&[&str], &[&str])]) -> Vec<String> {
    let mut faults = Vec::new();
    for (from, forbidden) in rules {
        for start in graph.keys().filter(|it| from.iter().any(|folder| it.starts_with(folder))) {
            let mut seen = vec![start];
            let mut chains = vec![(start, start.display().to_string())];
            while let Some((last, chain)) = chains.pop() {
                for next in graph.get(last).into_iter().flatten() {
                    if seen.contains(&next) {
                        continue;
                    }
                    seen.push(next);
                    let chain = format!("{chain} -> {}", next.display());
                    if forbidden.iter().any(|folder| next.starts_with(folder)) {
                        faults.push(chain);
                    } else {
                        chains.push((next, chain));
                    }
                }
            }
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forbidden_dependency_is_found_through_other_crates() {
        let edges = [("core/a", "shared"), ("shared", "proxy/b"), ("proxy/b", "proxy-tools")];
        let graph = edges.map(|(from, to)| (from.into(), vec![to.into()])).into();
        assert_eq!(violations(&graph, &[(&["core"], &["proxy"])]), ["core/a -> shared -> proxy/b"]);
        assert!(violations(&graph, &[(&["proxy"], &["core", "proxy"])]).is_empty());
    }
}
