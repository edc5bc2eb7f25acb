//! `release`: everything that users download, in one directory, for this machine's architecture.

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use clap::Args;

use super::{appliance, notices};
use crate::build::Profile;
use crate::portable::Toolchain;
use crate::setup::python::ANSIBLE_LINT;
use crate::setup::{self, Purpose, conda, debian};
use crate::{kubernetes, process, workspace};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const NOTES: &str = "packaging/release-notes.md";

#[derive(Args)]
pub(crate) struct Options {
    /// The repository to which you will push the container image; it becomes the chart's default.
    #[arg(long)]
    image_repository: Option<String>,
    /// Fail unless this Git tag names the version that is built, such as v1.2.3.
    #[arg(long)]
    tag: Option<String>,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    ensure!(
        options.tag.as_ref().is_none_or(|it| *it == format!("v{VERSION}")),
        "the tag must be v{VERSION}, as in Cargo.toml"
    );
    ensure!(debian::is_root(), "building the appliance and testing the packages need root");
    check_versions()?;
    setup::run(Purpose::Bench)?;
    Toolchain::install()?;
    let folder = workspace::target_dir().join("artifacts");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    chart(&folder, options.image_repository.as_deref())?;
    collection(&folder)?;
    fs::copy(workspace::root().join(NOTES), folder.join("release-notes.md"))?;
    notices::write(&folder)?;
    for name in [notices::SBOM, notices::LICENSES] {
        fs::rename(folder.join(name), folder.join(format!("ballast-{VERSION}-{ARCH}.{name}")))?;
    }

    let package = super::run(Profile::Dist)?;
    super::try_out(&package)?;
    super::rpm::try_out(&package)?;
    super::image(Profile::Dist, &package)?;
    appliance::build(&package)?;
    for file in files_in(&package.with_file_name(""))? {
        if file.extension().is_some_and(|it| it != "log") {
            fs::hard_link(package.with_file_name(&file), folder.join(&file))?;
        }
    }
    let files = files_in(&folder)?;
    fs::write(
        folder.join("SHA256SUMS"),
        process::output(Command::new("sha256sum").args(&files).current_dir(&folder))?,
    )?;
    eprintln!("✓ the release is in {}", folder.display());
    for file in files {
        eprintln!(
            "  {:>9} KiB  {}",
            fs::metadata(folder.join(&file))?.len().div_ceil(1024),
            file.display()
        );
    }
    Ok(())
}

fn check_versions() -> Result<()> {
    let chart = "kubernetes/chart/Chart.yaml";
    for (file, start) in [
        ("ansible/galaxy.yml", "version:"),
        (chart, "version:"),
        (chart, "appVersion:"),
        (NOTES, "# Ballast"),
    ] {
        let (text, line) =
            (fs::read_to_string(workspace::root().join(file))?, format!("{start} {VERSION}"));
        ensure!(
            text.lines().any(|it| it == line),
            "{file} is for another version; it needs the line `{line}`"
        );
    }
    Ok(())
}

fn chart(folder: &Path, repository: Option<&str>) -> Result<()> {
    let copy = folder.join("chart");
    process::run(
        Command::new("cp").arg("-RL").arg(workspace::root().join("kubernetes/chart")).arg(&copy),
    )?;
    if let Some(repository) = repository {
        let (values, line) =
            (fs::read_to_string(copy.join("values.yaml"))?, "  repository: ballast\n");
        ensure!(values.contains(line), "the chart's values.yaml has no line {line:?}");
        fs::write(
            copy.join("values.yaml"),
            values.replace(line, &format!("  repository: {repository:?}\n")),
        )?;
    }
    process::run(
        Command::new(conda::find_or_install(kubernetes::HELM)?)
            .arg("package")
            .arg(&copy)
            .current_dir(folder),
    )?;
    Ok(fs::remove_dir_all(copy)?)
}

fn collection(folder: &Path) -> Result<()> {
    ANSIBLE_LINT.install()?;
    let mut galaxy = Command::new(ANSIBLE_LINT.path()?.with_file_name("ansible-galaxy"));
    galaxy.args(["collection", "build"]).arg(workspace::root().join("ansible"));
    process::output(galaxy.env("LC_ALL", "C.UTF-8").current_dir(folder)).map(drop)
}

/// The names of the files directly in `folder`, sorted.
fn files_in(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?;
    let mut names: Vec<PathBuf> =
        entries.iter().filter(|it| it.path().is_file()).map(|it| it.file_name().into()).collect();
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_chart_the_collection_and_the_notes_have_the_programs_version() {
        super::check_versions().unwrap();
    }
}
