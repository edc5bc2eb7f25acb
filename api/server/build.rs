//! Embeds the files of the console and the manual in ballastd as they are stored, which is usually compressed with Brotli.
//!
//! The manual is committed in `manual`, where `cargo xtask manual` updates it.
//! The console is committed in `console`, where `cargo xtask console` updates them; `BALLAST_ADMIN_UI_DIST` names another folder.
//! Without them ballastd is still built, and says that it has no console.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{self, Path, PathBuf};
use std::{env, fs, io};

/// Says what the console was built from; nobody asks a node for it.
const STAMP: &str = "SOURCE";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-env-changed=BALLAST_ADMIN_UI_DIST");
    println!("cargo::rerun-if-changed=build.rs");
    let mut entries = BTreeMap::new();
    for (prefix, folder) in [("", dist_folder()), ("manual/", "manual".into())] {
        let folder = path::absolute(folder)?;
        println!("cargo::rerun-if-changed={}", folder.display());
        let mut files = Vec::new();
        if folder.is_dir() {
            list(&folder, &mut files)?;
        }
        for file in &files {
            let name = file.strip_prefix(&folder).unwrap_or(file).to_string_lossy();
            if name != STAMP {
                let name = name.strip_suffix(".br").unwrap_or(&name).replace('\\', "/");
                let name = format!("{prefix}{name}");
                entries.insert(name.clone(), entry(file, &name)?);
            }
        }
    }
    let count = entries.len();
    let entries: String = entries.into_values().collect();
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    fs::write(
        out.join("console_assets.rs"),
        format!("static ASSETS: [Asset; {count}] = [\n{entries}];\n"),
    )
}

fn dist_folder() -> PathBuf {
    if let Some(folder) = env::var_os("BALLAST_ADMIN_UI_DIST").filter(|folder| !folder.is_empty()) {
        return folder.into();
    }
    let crate_folder = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
    crate_folder.join("console")
}

fn list(folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() { list(&path, files)? } else { files.push(path) }
    }
    Ok(())
}

fn entry(file: &Path, name: &str) -> io::Result<String> {
    let mut hash = DefaultHasher::new();
    fs::read(file)?.hash(&mut hash);
    Ok(format!(
        "    Asset {{ path: {name:?}, content_type: {:?}, is_immutable: {}, etag: {:?}, \
         stored: include_bytes!({:?}), is_brotli: {}, decompressed: OnceLock::new() }},\n",
        content_type(name),
        is_hashed(name),
        format!("\"{:016x}\"", hash.finish()),
        file.to_string_lossy(),
        file.extension().is_some_and(|extension| extension == "br"),
    ))
}

/// Whether a file's name ends with a hash of its content, as in `style-0123456789abcdef.css`.
fn is_hashed(name: &str) -> bool {
    let stem = name.rsplit('/').next().and_then(|file| file.split('.').next());
    let hash = stem.and_then(|stem| stem.rsplit_once('-')).map_or("", |(_, hash)| hash);
    hash.len() >= 8 && hash.bytes().all(|b| b.is_ascii_hexdigit())
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit('.').next().unwrap_or("") {
        "css" => "text/css; charset=utf-8",
        "html" => "text/html; charset=utf-8",
        "ico" => "image/x-icon",
        "js" => "text/javascript; charset=utf-8",
        "json" | "webmanifest" => "application/json",
        "png" => "image/png",
        "svg" => "image/svg+xml",
        "tf" | "txt" | "yaml" => "text/plain; charset=utf-8",
        "wasm" => "application/wasm",
        "woff2" => "font/woff2",
        _ => "application/octet-stream",
    }
}
