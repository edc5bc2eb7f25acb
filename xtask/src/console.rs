//! Builds the browser console into `api/server/console`, which is committed: whoever only builds `ballastd` needs no
//! compiler for WebAssembly, and has a console all the same.
//!
//! Nothing is built while the sources are those that the committed console was built from. Otherwise builds use a console
//! below `target`, and only `cargo xtask console` replaces the committed one: each version adds megabytes to the history.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

use anyhow::{Context, Result, bail};

use crate::build;
use crate::fnv;
use crate::process::{self, Step};
use crate::setup;
use crate::stamp;
use crate::workspace;

mod inputs;

/// Compresses each of these files as hard as browsers can still read, into a file beside it, and removes it.
const COMPRESS: &str = r#"
const fs = require("fs"), { brotliCompressSync, constants } = require("zlib");
for (const file of process.argv.slice(1)) {
  const content = fs.readFileSync(file);
  const params = { [constants.BROTLI_PARAM_QUALITY]: 11, [constants.BROTLI_PARAM_LGWIN]: 22,
    [constants.BROTLI_PARAM_SIZE_HINT]: content.length };
  fs.writeFileSync(file + ".br", brotliCompressSync(content, { params }));
  fs.unlinkSync(file);
}"#;

/// The name of the JavaScript module that loads the console, before it is hashed.
const MODULE: &str = "ballast_admin_ui";
/// The one that loads its later parts.
const LOADER: &str = "__wasm_split";
const PACKAGE: &str = "ballast-admin-ui";
const TARGET: &str = "wasm32-unknown-unknown";

/// Views of one type however they are made up: each type has code of its own.
const ERASED_VIEWS: &str = "--cfg=erase_components";
/// What the module is cut by.
const RELOCATIONS: &str = "-Clink-arg=--emit-relocs";

/// The WebAssembly features that rustc's default target emits, for a module that does not name them.
const WASM_FEATURES: &[&str] = &[
    "--enable-bulk-memory",
    "--enable-bulk-memory-opt",
    "--enable-call-indirect-overlong",
    "--enable-nontrapping-float-to-int",
    "--enable-sign-ext",
    "--enable-mutable-globals",
    "--enable-reference-types",
    "--enable-multivalue",
];

/// Builds the console below `target`, unless that one or the committed one is up to date.
pub(crate) fn build() -> Result<()> {
    let sources = inputs::hash()?;
    if ![workspace::console_dir(), fresh_dir()].iter().any(|it| stamp::is_current(it, &sources)) {
        build_fresh(&sources)?;
    }
    Ok(())
}

/// The console that builds must embed in place of the committed one, if [`build`] has made one.
pub(crate) fn uncommitted() -> Option<PathBuf> {
    let fresh = Some(fresh_dir()).filter(|fresh| fresh.is_dir())?;
    let sources = inputs::hash().ok()?;
    let is_current = |folder: &Path| stamp::is_current(folder, &sources);
    (!is_current(&workspace::console_dir()) && is_current(&fresh)).then_some(fresh)
}

/// Brings the committed console up to date.
pub(crate) fn commit() -> Result<()> {
    build()?;
    let Some(fresh) = uncommitted() else { return Ok(()) };
    let committed = workspace::console_dir();
    if committed.exists() {
        fs::remove_dir_all(&committed)?;
    }
    copy_folder(&fresh, &committed)?;
    eprintln!("  now commit {}", committed.display());
    Ok(())
}

/// Builds the console from its sources and compares the result with the committed files.
pub(crate) fn reproduce() -> Result<()> {
    stamp::compare(&workspace::console_dir(), &build_fresh(&inputs::hash()?)?)
}

/// Builds the console below `target`, and returns its folder.
fn build_fresh(sources: &str) -> Result<PathBuf> {
    let mut compile = cargo("build")?;
    let step = Step::start("console: compiling for WebAssembly");
    process::run(&mut compile)?;
    let module = target_dir().join(TARGET).join(format!("wasm/{PACKAGE}.wasm"));
    let folder = workspace::root().join("target/admin-ui");
    let bound = folder.join("bound");
    let first = split(&module, &bound)?;
    bind(&first, &bound)?;
    optimize(&bound)?;
    let fresh = fresh_dir();
    let files = assemble(&bound, &fresh)?;
    compress(&fresh)?;
    stamp::write(&fresh, sources)?;
    eprintln!("  {files}");
    step.done();
    Ok(fresh)
}

/// Fails where the committed console is not what its sources say, or was changed by hand.
pub(crate) fn check() -> Result<()> {
    if stamp::is_current(&workspace::console_dir(), &inputs::hash()?) {
        return Ok(());
    }
    bail!(
        "api/server/console is not built from these sources; before you submit, run `cargo xtask console` and commit it"
    )
}

pub(crate) fn compress(folder: &Path) -> Result<()> {
    setup::require_node()?;
    let mut node = Command::new("node");
    process::run(node.args(["-e", COMPRESS, "--"]).args(workspace::files(folder, &[])))
}

fn fresh_dir() -> PathBuf {
    workspace::root().join("target/admin-ui/fresh")
}

/// A folder of its own: another compiler's output would evict the host's.
fn target_dir() -> PathBuf {
    workspace::root().join("target/wasm")
}

/// Installs the console's tools, and returns `cargo VERB` for WebAssembly.
pub(crate) fn cargo(verb: &str) -> Result<Command> {
    setup::console_tools()?;
    setup::rust::add_target(TARGET)?;
    let library = library_remapping()?;
    let mut cargo = Command::new("cargo");
    cargo
        .args([verb, "--package", PACKAGE, "--features", "app"])
        .args(["--profile", "wasm", "--target", TARGET])
        .arg("--target-dir")
        .arg(target_dir())
        .current_dir(workspace::root())
        // The section that names the module's features is for wasm-bindgen; wasm-opt drops it later.
        .env("CARGO_PROFILE_WASM_STRIP", "debuginfo")
        .env("CARGO_ENCODED_RUSTFLAGS", build::flags(&[ERASED_VIEWS, RELOCATIONS, &library]))
        // Every build of the same sources must make the same files.
        .env("CARGO_INCREMENTAL", "0")
        .env_remove("RUSTC_WORKSPACE_WRAPPER")
        .env_remove("RUSTFLAGS");
    Ok(cargo)
}

/// If `rust-src` is installed, the compiler writes that folder's path into panic messages. This flag restores the path that it
/// writes otherwise, so that the result does not depend on the installed components or the home directory.
fn library_remapping() -> Result<String> {
    let version = process::output(Command::new("rustc").arg("-vV"))?;
    let commit = version.lines().find_map(|line| line.strip_prefix("commit-hash: "));
    let commit = commit.context("`rustc -vV` prints no commit hash")?;
    let folder = setup::rust::library_source()?;
    Ok(format!("--remap-path-prefix={}=/rustc/{commit}/library", folder.display()))
}

/// Cuts the module where `admin-ui/src/parts.rs` says so: the later parts are in `into` then, with what loads them. Returns
/// the part that is loaded first.
fn split(module: &Path, into: &Path) -> Result<PathBuf> {
    if into.exists() {
        fs::remove_dir_all(into)?;
    }
    process::run(
        Command::new(setup::wasm_split()?)
            .args(["--target", "web", "--out-name", MODULE])
            .arg(module)
            .arg(into),
    )?;
    let first = into.with_extension("wasm");
    fs::rename(into.join(format!("{MODULE}.wasm")), &first)?;
    Ok(first)
}

fn bind(module: &Path, into: &Path) -> Result<()> {
    process::run(
        Command::new(setup::wasm_bindgen()?)
            // The later parts find in the first one what they share by the names that the linker gave.
            .args(["--keep-lld-exports", "--no-demangle"])
            .args(["--target", "web", "--no-typescript", "--out-name", MODULE, "--out-dir"])
            .arg(into)
            .arg(module),
    )
}

fn optimize(bound: &Path) -> Result<()> {
    let mut modules = workspace::files(bound, &["wasm"]);
    // The largest are taken first, so that both threads end together.
    modules.sort_by_key(|module| fs::metadata(module).map_or(0, |it| it.len()));
    let modules = Mutex::new(modules);
    let next = || modules.lock().ok()?.pop();
    let work = || std::iter::from_fn(next).try_for_each(|module| optimize_module(&module));
    let (first, second) = process::both(work, work);
    first.and(second)
}

fn optimize_module(module: &Path) -> Result<()> {
    let small = module.with_extension("small");
    // Its output is shown only if it fails: it warns about every section of names.
    process::output(
        Command::new(workspace::browser_dir().join("node_modules/.bin/wasm-opt"))
            .args(["-Oz", "--strip-debug", "--strip-producers", "--strip-target-features"])
            .args(WASM_FEATURES)
            .arg(module)
            .arg("-o")
            .arg(&small),
    )?;
    Ok(fs::rename(&small, module)?)
}

/// Lays the parts out under their final names; returns a line about their sizes.
fn assemble(bound: &Path, into: &Path) -> Result<String> {
    if into.exists() {
        fs::remove_dir_all(into)?;
    }
    fs::create_dir_all(into)?;
    let source = workspace::root().join("admin-ui");
    let mut script = fs::read_to_string(bound.join(format!("{MODULE}.js")))?;
    let mut loader = fs::read_to_string(bound.join(format!("{LOADER}.js")))?;
    let mut sizes = Vec::new();
    for file in workspace::files(bound, &["wasm"]) {
        let module = fs::read(&file)?;
        let stem = file.file_stem().context("a module has a name")?.to_string_lossy();
        let (plain, name) = (format!("{stem}.wasm"), hashed(&stem, &module, "wasm"));
        script = script.replace(&plain, &name);
        loader = loader.replace(&plain, &name);
        sizes.push(format!("{name} {} KiB", module.len() / 1024));
        fs::write(into.join(name), module)?;
    }
    // They load each other, so that neither has a name before the other one.
    let both = format!("{script}{loader}");
    let script_name = hashed(MODULE, both.as_bytes(), "js");
    let loader_name = hashed(LOADER, both.as_bytes(), "js");
    // Only where it is fetched from: the module asks for it by the name that it was built with.
    let script =
        script.replace(&format!("from \"./{LOADER}.js\""), &format!("from \"./{loader_name}\""));
    let loader = loader.replace(&format!("{MODULE}.js"), &script_name);
    let style = style(&source)?;
    let style_name = hashed("style", &style, "css");
    let page = fs::read_to_string(source.join("index.html"))
        .context("reading admin-ui/index.html")?
        .replace(&format!("{MODULE}.js"), &script_name)
        .replace(&format!("{LOADER}.js"), &loader_name)
        .replace("style.css", &style_name);
    if !page.contains(&script_name) {
        bail!("admin-ui/index.html does not load {MODULE}.js");
    }
    fs::write(into.join(&script_name), &script)?;
    fs::write(into.join(&loader_name), &loader)?;
    fs::write(into.join(&style_name), &style)?;
    fs::write(into.join("index.html"), &page)?;
    copy_folder(&source.join("assets"), &into.join("assets"))?;
    fs::create_dir_all(into.join("locales"))?;
    for catalog in workspace::files(&source.join("locales"), &["txt"]) {
        fs::copy(&catalog, into.join(catalog.strip_prefix(&source)?))?;
    }
    copy_folder(&bound.join("snippets"), &into.join("snippets"))?;
    sizes.push(format!("{script_name} {} KiB", script.len() / 1024));
    sizes.push(format!("{style_name} {} KiB", style.len() / 1024));
    Ok(sizes.join(", "))
}

/// What all pages share, then what belongs to one.
fn style(source: &Path) -> Result<Vec<u8>> {
    let shared = source.join("style.css");
    let own = workspace::files(&source.join("style"), &["css"]);
    let mut style = Vec::new();
    for file in std::iter::once(shared).chain(own) {
        style.extend(fs::read(&file).with_context(|| format!("reading {}", file.display()))?);
    }
    Ok(style)
}

fn hashed(stem: &str, content: &[u8], extension: &str) -> String {
    format!("{stem}-{}.{extension}", fnv::hex(content))
}

pub(crate) fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    for file in workspace::files(from, &[]) {
        let target = to.join(file.strip_prefix(from)?);
        fs::create_dir_all(target.parent().context("a file lies in a folder")?)?;
        fs::copy(&file, &target)?;
    }
    Ok(())
}
