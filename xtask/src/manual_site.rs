//! Builds `docs` with mdBook into `api/server/manual`, which is committed and embedded in `ballastd` like the console.
//!
//! The sidebar is derived from the tables in `docs/README.md`, so the manual has only one index.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use crate::fnv::{self, Fnv};
use crate::process::{self, Step};
use crate::{console, setup, stamp, workspace};

/// Links to files outside the manual lead to the repository.
const REPOSITORY: &str = concat!(env!("CARGO_PKG_REPOSITORY"), "/blob/main");
/// Design decisions are for contributors, and are not part of the site.
const EXCLUDED: &str = "adr";

const BOOK_TOML: &str = r#"
[book]
title = "Ballast manual"
language = "en"

[build]
create-missing = false

[output.html]
site-url = "/manual/"
smart-punctuation = false
no-section-label = true
# Otherwise every page would change whenever the search index does.
hash-files = false
print.enable = false
fold = { enable = true, level = 0 }
search = { use-boolean-and = true, limit-results = 20 }
"#;

/// Brings the committed site up to date.
pub(crate) fn commit() -> Result<()> {
    let (sources, committed) = (hash()?, committed_dir());
    if stamp::is_current(&committed, &sources) {
        return Ok(());
    }
    let mdbook = setup::mdbook()?;
    let step = Step::start("manual: building the site");
    let root = workspace::root().join("target/manual");
    stage(&root)?;
    process::run(Command::new(mdbook).arg("build").arg(&root))?;
    let site = root.join("book");
    for page in workspace::files(&site, &["html"]) {
        let html = with_row_anchors(&fs::read_to_string(&page)?);
        fs::write(&page, without_inline_scripts(&html, &site)?)?;
    }
    console::compress(&site)?;
    if committed.exists() {
        fs::remove_dir_all(&committed)?;
    }
    console::copy_folder(&site, &committed)?;
    stamp::write(&committed, &sources)?;
    step.done();
    eprintln!("  now commit {}", committed.display());
    Ok(())
}

/// Fails if the committed site was built from other sources, or was changed by hand.
pub(crate) fn check() -> Result<()> {
    if stamp::is_current(&committed_dir(), &hash()?) {
        return Ok(());
    }
    bail!(
        "api/server/manual is not built from these docs; before you submit, run `cargo xtask manual` and commit it"
    )
}

fn committed_dir() -> PathBuf {
    workspace::root().join("api/server/manual")
}

fn docs_dir() -> PathBuf {
    workspace::root().join("docs")
}

fn sources() -> Vec<PathBuf> {
    let mut files = workspace::files(&docs_dir(), &[]);
    files.retain(|file| !file.starts_with(docs_dir().join(EXCLUDED)));
    files
}

fn hash() -> Result<String> {
    let mut hash = Fnv::new();
    hash.update(BOOK_TOML.as_bytes());
    for file in sources() {
        hash.update(file.strip_prefix(docs_dir())?.as_os_str().as_encoded_bytes());
        hash.update(&fs::read(&file)?);
    }
    Ok(hash.hex())
}

/// Writes the book's sources into `root`.
fn stage(root: &Path) -> Result<()> {
    if root.exists() {
        fs::remove_dir_all(root)?;
    }
    let summary = summary(&fs::read_to_string(docs_dir().join("README.md"))?);
    for file in sources() {
        let name = file.strip_prefix(docs_dir())?;
        let target = root.join("src").join(name);
        fs::create_dir_all(target.parent().context("a file is in a folder")?)?;
        if name.extension().is_some_and(|extension| extension == "md") {
            let is_listed = summary.contains(&format!("]({})", name.display()));
            ensure!(is_listed, "docs/{} is not listed in docs/README.md", name.display());
            let folder = name.parent().and_then(Path::to_str).unwrap_or_default();
            fs::write(target, with_site_links(&fs::read_to_string(&file)?, folder))?;
        } else {
            fs::copy(&file, target)?;
        }
    }
    fs::write(root.join("src/SUMMARY.md"), summary)?;
    fs::write(root.join("book.toml"), BOOK_TOML)?;
    // This replaces mdBook's fonts with the system's. mdBook links to the file, but does not copy it if it is empty.
    fs::create_dir_all(root.join("theme/fonts"))?;
    Ok(fs::write(root.join("theme/fonts/fonts.css"), "/* System fonts. */\n")?)
}

/// Turns the index's headings into parts, the first link of each table row into a chapter, and the second into its child.
fn summary(index: &str) -> String {
    let mut summary = "[Contents](README.md)\n".to_owned();
    for line in index.lines() {
        if let Some(part) = line.strip_prefix("## ") {
            summary += &format!("\n# {part}\n\n");
        }
        let cells = line.strip_prefix("| ").into_iter().flat_map(|row| row.split(" |"));
        let is_page = |cell: &&str| cell.starts_with('[') && cell.ends_with(".md)");
        let mut links = cells.map(str::trim).filter(is_page).filter(|it| !it.contains("](../"));
        let Some(link) = links.next() else { continue };
        summary += &format!("- {link}\n");
        let title = link.split_once("](").map_or("[", |(title, _)| title);
        for (_, target) in links.filter_map(|link| link.split_once("](")) {
            summary += &format!("  - {title}: reference]({target}\n");
        }
    }
    summary
}

/// Points the links that leave the manual to the repository. `folder` is the page's, relative to `docs`.
fn with_site_links(markdown: &str, folder: &str) -> String {
    let mut parts = markdown.split("](");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (target, rest) = part.split_at(part.find([')', '#']).unwrap_or(0));
        let mut path: Vec<_> = ["docs", folder].into_iter().filter(|it| !it.is_empty()).collect();
        for segment in target.split('/') {
            if segment == ".." {
                path.pop();
            } else {
                path.push(segment);
            }
        }
        let target = match path.as_slice() {
            _ if target.is_empty() || target.contains(':') => target.to_owned(),
            ["docs", "README.md"] => target.replace("README.md", "index.html"),
            ["docs", first, ..] if *first != EXCLUDED && target.contains('.') => target.to_owned(),
            _ => format!("{REPOSITORY}/{}", path.join("/")),
        };
        text += &format!("]({target}{rest}");
    }
    text
}

/// Turns the codes that a table row describes, such as `member_down`, into anchors, so that the console can link to them.
/// They are in the row's first cell that starts with a code.
fn with_row_anchors(html: &str) -> String {
    let mut rows = html.split("<tr>");
    let mut text = rows.next().unwrap_or_default().to_owned();
    for row in rows {
        let mut row = row.to_owned();
        let cell = row.find("<td><code>").and_then(|at| row[at..].split("</td>").next());
        let cell = cell.unwrap_or_default().to_owned();
        for code in cell.split("<code>").filter_map(|part| Some(part.split_once("</code>")?.0)) {
            let id = format!(" id=\"{code}\"");
            let is_name = code.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            if is_name && !html.contains(&id) && !text.contains(&id) {
                row = row.replacen(&format!("<code>{code}<"), &format!("<code{id}>{code}<"), 1);
            }
        }
        text += &format!("<tr>{row}");
    }
    text
}

/// Moves inline scripts into files in `site`. The manual shares its origin with the console, whose content security policy
/// forbids them.
fn without_inline_scripts(html: &str, site: &Path) -> Result<String> {
    let mut parts = html.split("<script>");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (script, rest) = part.split_once("</script>").context("a script has no end")?;
        let name = format!("inline-{}.js", fnv::hex(script.as_bytes()));
        fs::write(site.join(&name), script)?;
        text += &format!("<script src=\"/manual/{name}\"></script>{rest}");
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sidebar_follows_the_index() {
        let index = "## Guides\n\n| Page | Covers | Details |\n|---|---|---|\n\
                     | [TLS](tls.md) | Ciphers | [Reference](reference/tls.md) |\n\
                     | [Security policy](../SECURITY.md) | Reports | |\n";
        let expected = "[Contents](README.md)\n\n# Guides\n\n- [TLS](tls.md)\n  \
                        - [TLS: reference](reference/tls.md)\n";
        assert_eq!(summary(index), expected);
    }

    #[test]
    fn only_links_that_leave_the_manual_go_to_the_repository() {
        let kept = "[a](../tls.md#ocsp) [b](#here) [c](https://example.com/x)";
        assert_eq!(with_site_links(kept, "reference"), kept);
        let moved = with_site_links("[a](../../SECURITY.md#x) [b](../adr/1.md)", "reference");
        assert_eq!(
            moved,
            format!("[a]({REPOSITORY}/SECURITY.md#x) [b]({REPOSITORY}/docs/adr/1.md)")
        );
    }
}
