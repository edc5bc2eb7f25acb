//! Parts of the manual that are made from the code: metrics, alerts, fields of the access log, reasons, limits, the
//! references of fields and commands, and files that it shows as a whole. With the alerts go the files that
//! Prometheus and Grafana are given.
//!
//! The example `manual` of `ballast-telemetry` prints each table between two markers. A page in `docs/` that has
//! the same markers gets it there; what stands outside of them is never touched.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};

use super::OPENAPI;
use super::monitoring::Monitoring;
use super::reference::{commands, fields};
use crate::build;
use crate::workspace;

/// Files that pages show: the name of their markers, their language, and where they are.
const FILES: [(&str, &str, &str); 7] = [
    ("node-file", "toml", "node/node.example.toml"),
    ("ansible-inventory", "yaml", "ansible/playbooks/inventory/hosts.yml"),
    ("ansible-deploy", "yaml", "ansible/playbooks/rolling_deploy.yml"),
    ("payments", "yaml", "docs/examples/payments.yaml"),
    ("shop-edge", "yaml", "docs/examples/shop-edge.yaml"),
    ("shop-site", "yaml", "docs/examples/shop-site.yaml"),
    ("video", "yaml", "docs/examples/video.yaml"),
];

/// Fails where something is not what the code says.
pub(super) fn check() -> Result<()> {
    let stale = stale_pages()?;
    if let Some((page, _)) = stale.first() {
        bail!("{} is not what the code says; `cargo xtask fix` rewrites it", page.display());
    }
    Ok(())
}

/// Rewrites what is not.
pub(super) fn fix() -> Result<()> {
    for (page, text) in stale_pages()? {
        fs::write(&page, text).with_context(|| page.display().to_string())?;
    }
    Ok(())
}

/// Files with something that the code no longer says, and their new text.
fn stale_pages() -> Result<Vec<(PathBuf, String)>> {
    let mut printed = build::printed_by("--example", "manual")?;
    let monitoring = Monitoring::generate()?;
    printed += &monitoring.guide;
    for (name, language, path) in FILES {
        let text = fs::read_to_string(workspace::root().join(path)).context(path)?;
        printed += &format!(
            "<!-- {name}: begin -->\n\n```{language}\n{text}```\n\n<!-- {name}: end -->\n"
        );
    }
    printed += &references()?;
    let sections = sections(&printed)?;
    let mut placed = vec![false; sections.len()];
    let mut stale = Vec::new();
    for page in workspace::files(&workspace::root().join("docs"), &["md"]) {
        let old = fs::read_to_string(&page)?;
        let mut text = old.clone();
        for (section, placed) in sections.iter().zip(&mut placed) {
            if let Some(new) = replaced(&text, section) {
                (text, *placed) = (new, true);
            }
        }
        if text != old {
            stale.push((page, text));
        }
    }
    for (section, placed) in sections.iter().zip(placed) {
        ensure!(placed, "no page in docs/ has the markers of {:?}", section.begin);
    }
    stale.extend(monitoring.stale_files());
    Ok(stale)
}

/// The configuration reference and the command reference, between their markers.
fn references() -> Result<String> {
    let openapi = fs::read_to_string(workspace::root().join(OPENAPI)).context(OPENAPI)?;
    let fields = fields::markdown(&serde_json::from_str(&openapi)?)?;
    let mut commands = String::new();
    for program in ["ballastctl", "ballastd"] {
        commands += &commands::markdown(&build::built("--bin", program)?)?;
    }
    let marked = |(name, text)| format!("<!-- {name}: begin -->\n\n{text}<!-- {name}: end -->\n");
    Ok([("fields", fields), ("commands", commands)].map(marked).concat())
}

/// A part of the printed text, markers included.
#[derive(Debug, PartialEq, Eq)]
struct Section<'a> {
    begin: &'a str,
    end: &'a str,
    whole: &'a str,
}

fn sections(printed: &str) -> Result<Vec<Section<'_>>> {
    const END: &str = ": end -->";
    let mut found = Vec::new();
    let mut rest = printed.trim();
    while !rest.is_empty() {
        let length = rest.find(END).context("a section does not end")? + END.len();
        let (whole, after) = rest.split_at(length);
        let begin = whole.lines().next().unwrap_or_default();
        let end = whole.lines().next_back().unwrap_or_default();
        found.push(Section { begin, end, whole });
        rest = after.trim_start();
    }
    Ok(found)
}

/// The page with that section in its place, if it has one.
fn replaced(page: &str, section: &Section<'_>) -> Option<String> {
    let start = page.find(section.begin)?;
    let stop = start + page[start..].find(section.end)? + section.end.len();
    Some(format!("{}{}{}", &page[..start], section.whole, &page[stop..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_section_takes_its_place_and_nothing_else_changes() {
        let printed =
            "<!-- a: begin -->\n\n1\n\n<!-- a: end -->\n<!-- b: begin -->\n2\n<!-- b: end -->\n";
        let found = sections(printed).unwrap();
        assert_eq!(found.len(), 2);
        let page = "x\n<!-- b: begin -->\nold\n<!-- b: end -->\ny\n";
        assert_eq!(replaced(page, &found[0]), None);
        let new = replaced(page, &found[1]).unwrap();
        assert_eq!(new, "x\n<!-- b: begin -->\n2\n<!-- b: end -->\ny\n");
    }

    #[test]
    fn a_section_without_an_end_is_an_error() {
        assert!(sections("<!-- a: begin -->\n1\n").is_err());
    }
}
