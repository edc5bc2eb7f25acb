//! `dist`: what users install, as a Debian package, an RPM, and an archive for other distributions.
//!
//! All hold the same tree: programs, systemd units, man pages, completions, the manual, an example `node.toml`,
//! alerts and a dashboard.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::build::{self, Profile};
use crate::layout;
use crate::process::{self, Step};
use crate::workspace;

pub(crate) mod appliance;
mod image;
mod notices;
pub(crate) mod release;
pub(crate) mod rpm;
mod trial;

pub(crate) use image::build as image;
pub(crate) use trial::run as try_out;

/// Programs, and the section of the manual that is theirs.
const PROGRAMS: [(&str, &str); 2] = [("ballastd", "8"), ("ballastctl", "1")];
const SCRIPTS: [&str; 3] = ["postinst", "prerm", "postrm"];

/// What is made, and how much time its compression may take.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Packing {
    /// Both packages and the archive, with third-party licenses, as they are shipped.
    Small,
    /// Package and archive, to be tried.
    Quick,
    /// The package alone, to be tried.
    QuickPackage,
}

/// Builds what is shipped, packs it, and returns where the Debian package lies.
pub(crate) fn run(profile: Profile) -> Result<PathBuf> {
    let folder = profile.folder().join("package");
    if profile != Profile::Dist {
        build::packages(profile, &["ballastd", "ballast-cli"])?;
        return pack(&programs_in(&profile.folder()), &folder, Packing::Quick);
    }
    if !build::is_portable() {
        eprintln!(
            "! micromamba is not on PATH, so the programs will need this system's C library or a newer one"
        );
    }
    build::packages(profile, &["ballast-cli"])?;
    let programs = [layout::ballastd()?, profile.folder().join("ballastctl")];
    if build::is_portable() {
        programs.iter().try_for_each(|it| crate::portable::check(it))?;
    }
    pack(&programs, &folder, Packing::Small)
}

/// Packs the programs that were built for the tests, and tries the package.
pub(crate) fn try_development_build() -> Result<()> {
    anyhow::ensure!(crate::setup::debian::is_root(), "installing the package needs root");
    let folder = Profile::Dev.folder();
    try_out(&pack(&programs_in(&folder), &folder.join("package"), Packing::QuickPackage)?)
}

/// Where the programs are that cargo has built in `folder`.
pub(crate) fn programs_in(folder: &Path) -> [PathBuf; 2] {
    PROGRAMS.map(|(name, _)| folder.join(name))
}

/// Packs `ballastd` and `ballastctl` into `folder`, which is made anew, and returns where the Debian package lies. The
/// archive lies beside it.
pub(crate) fn pack(programs: &[PathBuf; 2], folder: &Path, packing: Packing) -> Result<PathBuf> {
    let step = Step::start("packing");
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    let version = env!("CARGO_PKG_VERSION");
    let name = format!("ballast-{version}-{}-linux", std::env::consts::ARCH);
    let archive = folder.join(&name);
    let tree = archive.join("root");
    for (program, (name, section)) in programs.iter().zip(PROGRAMS) {
        install_program(program, name, section, &tree, &folder.join("manual"))?;
    }
    let packaging = workspace::root().join("packaging");
    let document = Path::new("usr/share/doc/ballast");
    let example = workspace::root().join("node/node.example.toml");
    for (from, to) in [
        (
            packaging.join("systemd/ballast.service"),
            "usr/lib/systemd/system/ballast.service".into(),
        ),
        (packaging.join("systemd/ballast.socket"), "usr/lib/systemd/system/ballast.socket".into()),
        (
            packaging.join("systemd/ballast-sidecar@.service"),
            "usr/lib/systemd/system/ballast-sidecar@.service".into(),
        ),
        (workspace::root().join("LICENSE"), document.join("copyright")),
        (example.clone(), document.join("node.example.toml")),
        // Installing needs it, and slim systems leave documents out (Debian Policy §12.3).
        (example, "usr/share/ballast/node.example.toml".into()),
        (packaging.join("sysctl.conf"), "usr/share/ballast/sysctl.conf".into()),
        (packaging.join("monitoring/alerts.yaml"), "usr/share/ballast/alerts.yaml".into()),
        (packaging.join("monitoring/dashboard.json"), "usr/share/ballast/dashboard.json".into()),
    ] {
        copy(&from, &tree.join(to), 0o644)?;
    }
    // The unit and the alerts link to the manual.
    let root = workspace::root();
    let manual = workspace::files(&root.join("docs"), &[]);
    for file in manual.iter().chain([&root.join("README.md")]) {
        copy(file, &tree.join(document).join(file.strip_prefix(&root)?), 0o644)?;
    }
    if packing == Packing::Small {
        notices::write(&tree.join(document))?;
    }
    open_to_all(&archive)?;
    let (package_level, archive_level) = if packing == Packing::Small { (9, 9) } else { (0, 1) };
    let package = debian(&tree, folder, version, package_level)?;
    let mut files = vec![package.clone()];
    if packing != Packing::QuickPackage {
        files.push(tarball(folder, &name, archive_level)?);
    }
    if packing == Packing::Small {
        files.push(rpm::build(&package, 1)?);
    }
    step.done();
    for file in files {
        eprintln!("  {} ({} MiB)", file.display(), fs::metadata(&file)?.len() >> 20);
    }
    Ok(package)
}

/// Makes the archive of the folder `name`, with what installs it.
fn tarball(folder: &Path, name: &str, level: u8) -> Result<PathBuf> {
    let packaging = workspace::root().join("packaging");
    copy(&packaging.join("install.sh"), &folder.join(name).join("install.sh"), 0o755)?;
    copy(&packaging.join("debian/postinst"), &folder.join(name).join("postinst"), 0o755)?;
    let packed = folder.join(format!("{name}.tar.gz"));
    process::run(
        Command::new("tar")
            .args(["--owner=0", "--group=0", "--sort=name"])
            .arg(format!("--use-compress-program=gzip -{level}"))
            .arg("-cf")
            .arg(&packed)
            .arg("-C")
            .arg(folder)
            .arg(name),
    )?;
    Ok(packed)
}

/// Lays a program into the tree without what only debuggers read, with its manual and completions.
fn install_program(
    from: &Path,
    name: &str,
    section: &str,
    tree: &Path,
    manual: &Path,
) -> Result<()> {
    let to = tree.join("usr/bin").join(name);
    copy(from, &to, 0o755)?;
    // The names of functions stay: backtraces of users have them.
    process::run(crate::setup::rust::objcopy()?.arg("--strip-debug").arg(&to))?;
    let manual = manual.join(name);
    fs::create_dir_all(&manual)?;
    process::run(Command::new(&to).arg("manual").arg(&manual))?;
    for page in workspace::files(&manual, &["1"]) {
        let stem = page.file_stem().context("a page has a name")?.to_string_lossy().into_owned();
        copy(&page, &tree.join(format!("usr/share/man/man{section}/{stem}.{section}")), 0o644)?;
    }
    for (script, place) in [
        (format!("{name}.bash"), format!("bash-completion/completions/{name}")),
        (format!("_{name}"), format!("zsh/vendor-completions/_{name}")),
        (format!("{name}.fish"), format!("fish/vendor_completions.d/{name}.fish")),
    ] {
        copy(&manual.join(script), &tree.join("usr/share").join(place), 0o644)?;
    }
    Ok(())
}

/// Makes the Debian package of a tree.
fn debian(tree: &Path, folder: &Path, version: &str, level: u8) -> Result<PathBuf> {
    let source = workspace::root().join("packaging/debian");
    let staged = folder.join("debian");
    process::run(Command::new("cp").arg("-a").arg(tree).arg(&staged))?;
    let architecture =
        process::output(Command::new("dpkg").arg("--print-architecture"))?.trim().to_owned();
    let size: u64 = workspace::files(tree, &[])
        .iter()
        .filter_map(|file| fs::metadata(file).ok())
        .map(|found| found.len().div_ceil(1024))
        .sum();
    let control = fs::read_to_string(source.join("control"))?
        .replace("@VERSION@", version)
        .replace("@ARCHITECTURE@", &architecture)
        .replace("@LIBRARIES@", &libraries(tree)?)
        .replace("@SIZE_KIB@", &size.to_string());
    fs::create_dir_all(staged.join("DEBIAN"))?;
    fs::write(staged.join("DEBIAN/control"), control)?;
    for script in SCRIPTS {
        copy(&source.join(script), &staged.join("DEBIAN").join(script), 0o755)?;
    }
    open_to_all(&staged)?;
    let package = folder.join(format!("ballast_{version}_{architecture}.deb"));
    process::run_logged(
        Command::new("dpkg-deb")
            .args(["--root-owner-group", "-Zgzip", &format!("-z{level}"), "--build"])
            .arg(&staged)
            .arg(&package),
        &folder.join("dpkg-deb.log"),
    )?;
    Ok(package)
}

/// The library packages that the programs in `tree` need, with the oldest versions that have their symbols.
fn libraries(tree: &Path) -> Result<String> {
    crate::setup::debian::install_programs(&["dpkg-dev"])?;
    let programs = programs_in(&fs::canonicalize(tree)?.join("usr/bin"));
    // dpkg-shlibdeps would ask for glibc 2.34, where the symbols of libpthread have moved to libc.
    if programs.iter().all(|it| crate::portable::check(it).is_ok()) {
        return Ok("libc6 (>= 2.28), libgcc-s1".to_owned());
    }
    // dpkg-shlibdeps runs only in a source package, which it recognises by this file.
    let source = tree.with_file_name("shlibdeps");
    fs::create_dir_all(source.join("debian"))?;
    fs::write(source.join("debian/control"), "")?;
    let found = process::output(
        Command::new("dpkg-shlibdeps").arg("-O").args(programs).current_dir(&source),
    );
    fs::remove_dir_all(source)?;
    let found = found?;
    let libraries = found.lines().find_map(|line| line.strip_prefix("shlibs:Depends="));
    Ok(libraries.context("dpkg-shlibdeps found no libraries")?.to_owned())
}

/// Gives everything in a folder the usual rights, whatever the umask of who builds it.
fn open_to_all(folder: &Path) -> Result<()> {
    process::run(Command::new("chmod").args(["-R", "u=rwX,go=rX,a-s"]).arg(folder))
}

fn copy(from: &Path, to: &Path, mode: u32) -> Result<()> {
    use std::os::unix::fs::PermissionsExt;

    let folder = to.parent().context("a file lies in a folder")?;
    fs::create_dir_all(folder)?;
    fs::copy(from, to).with_context(|| format!("copying {}", from.display()))?;
    fs::set_permissions(to, fs::Permissions::from_mode(mode))?;
    Ok(())
}
