//! `reproduce`: builds the committed console and XDP program from source, compares the results, and lints the new files.
//!
//! An ordinary build compiles neither of them, so nothing else shows that the committed files match their sources.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::fnv::Fnv;
use crate::process::{self, Step};
use crate::{console, workspace, xdp};

/// The last commit before these two crates were linted. Files that it has are exempt.
const LINTED_AFTER: &str = "4ed1a0a3";

/// Something that is built from source and committed.
struct Artifact {
    name: &'static str,
    /// The crate that only this build compiles in full.
    folder: &'static str,
    /// Where that crate was at [`LINTED_AFTER`].
    former_folder: &'static str,
    /// With the hashes of the sources and of the result.
    stamp: &'static str,
    /// Other files that decide the result.
    recipe: &'static [&'static str],
    check: fn() -> Result<()>,
    reproduce: fn() -> Result<()>,
    /// `cargo VERB` for the crate's target.
    cargo: fn(&str) -> Result<Command>,
}

const ARTIFACTS: [Artifact; 2] = [
    Artifact {
        name: "XDP program",
        folder: "node/xdp/program",
        former_folder: "node/l4-xdp",
        stamp: "node/xdp/loader/program/SOURCE",
        recipe: &["xtask/src/xdp.rs", "xtask/src/setup/rust.rs"],
        check: xdp::check,
        reproduce: xdp::reproduce,
        cargo: xdp::cargo,
    },
    Artifact {
        name: "console",
        folder: "admin-ui",
        former_folder: "admin-ui",
        stamp: "api/server/console/SOURCE",
        recipe: &["xtask/src/console.rs", "xtask/src/setup.rs", "tests/browser/package-lock.json"],
        check: console::check,
        reproduce: console::reproduce,
        cargo: console::cargo,
    },
];

/// With `only_changed`, skips what this machine has reproduced before from the same inputs.
pub(crate) fn run(only_changed: bool) -> Result<()> {
    let reproduced = workspace::tools_dir()?.join("reproduced");
    for artifact in &ARTIFACTS {
        (artifact.check)()?;
        let marker = reproduced.join(artifact.hash_of_inputs()?);
        if only_changed && marker.is_file() {
            eprintln!("✓ {}: unchanged since it was last reproduced here", artifact.name);
            continue;
        }
        (artifact.reproduce)()?;
        artifact.lint()?;
        fs::create_dir_all(&reproduced)?;
        fs::write(marker, artifact.name)?;
    }
    Ok(())
}

impl Artifact {
    fn hash_of_inputs(&self) -> Result<String> {
        let mut hash = Fnv::new();
        hash.update(process::output(Command::new("rustc").arg("--version"))?.as_bytes());
        for file in self.recipe.iter().chain(&[self.stamp, "clippy.toml"]) {
            hash.update(&fs::read(workspace::root().join(file)).context(*file)?);
        }
        Ok(hash.hex())
    }

    fn lint(&self) -> Result<()> {
        let files = self.new_files()?;
        if files.is_empty() {
            return Ok(());
        }
        let step = Step::start(format!("{}: clippy on {} new files", self.name, files.len()));
        let mut clippy = (self.cargo)("clippy")?;
        clippy.args(["--message-format=json", "--", "--no-deps", "--cap-lints=warn"]);
        let findings = findings_in(&process::output(&mut clippy)?, &files);
        ensure!(findings.is_empty(), "clippy has findings:\n{}", findings.concat());
        step.done();
        Ok(())
    }

    /// The sources that are not exempt, relative to the crate.
    fn new_files(&self) -> Result<Vec<String>> {
        let folder = workspace::root().join(self.folder);
        let mut git = Command::new("git");
        let tree = format!("{LINTED_AFTER}:{}", self.former_folder);
        git.args(["ls-tree", "-r", "--name-only", &tree]).current_dir(workspace::root());
        let exempt = process::output(&mut git).context(
            "the Git history is needed; in a shallow clone, run `git fetch --unshallow`",
        )?;
        let files = workspace::files(&folder, &["rs"]);
        let names = files.iter().filter_map(|file| file.strip_prefix(&folder).ok()?.to_str());
        Ok(names.filter(|name| !exempt.lines().any(|it| it == *name)).map(str::to_owned).collect())
    }
}

/// The text of those of cargo's JSON messages that are about one of `files`.
fn findings_in(messages: &str, files: &[String]) -> Vec<String> {
    let is_in_files = |span: &Value| {
        let name = span["file_name"].as_str().unwrap_or_default();
        span["is_primary"] == true && files.iter().any(|file| name.ends_with(file))
    };
    let messages = messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    messages
        .filter(|it| it["message"]["spans"].as_array().is_some_and(|it| it.iter().any(is_in_files)))
        .filter_map(|it| it["message"]["rendered"].as_str().map(str::to_owned))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_findings_in_new_files_count() {
        let message = |primary: &str, secondary: &str| {
            let spans = json!([
                { "file_name": secondary, "is_primary": false },
                { "file_name": primary, "is_primary": true },
            ]);
            json!({ "message": { "spans": spans, "rendered": primary } }).to_string()
        };
        let (new, old) = ("admin-ui/src/new.rs", "admin-ui/src/old.rs");
        let messages =
            [message(old, new), r#"{"reason":"build-finished"}"#.into(), message(new, old)];
        assert_eq!(findings_in(&messages.join("\n"), &["src/new.rs".to_owned()]), [new]);
    }
}
