//! The files and variables of this machine, for an import.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read};
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

use ballast_import::{INPUT_MAX_BYTES, Product, Source};

use crate::failure::Failure;

/// The names of the files that include all others.
const MAIN_NAMES: [&str; 2] = ["nginx.conf", "keepalived.conf"];

pub(super) struct Disk {
    /// They take precedence over the environment.
    pub(super) variables: BTreeMap<String, String>,
}

impl Source for Disk {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        // Opening a FIFO would block.
        Path::new(path).is_file().then(|| read(Path::new(path)).ok())?
    }

    fn list(&self, directory: &str) -> Option<Vec<String>> {
        let entries = fs::read_dir(if directory.is_empty() { "." } else { directory }).ok()?;
        Some(entries.flatten().filter_map(|it| it.file_name().into_string().ok()).collect())
    }

    fn link(&self, path: &str) -> Option<String> {
        fs::read_link(path).ok()?.into_os_string().into_string().ok()
    }

    fn address(&self, host: &str) -> Option<IpAddr> {
        (host, 0).to_socket_addrs().ok()?.map(|it| it.ip()).min_by_key(IpAddr::is_ipv6)
    }

    fn variable(&self, name: &str) -> Option<String> {
        let is_name = !name.is_empty() && !name.contains(['=', '\0']);
        self.variables.get(name).cloned().or_else(|| is_name.then(|| std::env::var(name).ok())?)
    }

    fn reference(&self, path: &str) -> String {
        std::path::absolute(path).map_or(path.to_owned(), |it| it.to_string_lossy().into_owned())
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    fs::File::open(path)?.take(INPUT_MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The files that the arguments name. A directory stands for its main file, or else its files with these extensions.
pub(super) fn main_files(
    arguments: &[PathBuf],
    product: Product,
    extensions: &[&str],
) -> Result<Vec<String>, Failure> {
    let mut files = Vec::new();
    for path in arguments {
        let unreadable = |error| Failure::unreadable(path, &error);
        if !fs::metadata(path).map_err(unreadable)?.is_dir() {
            files.push(path.clone());
            continue;
        }
        if let Some(partitions) = partitions(path).filter(|_| product == Product::Bigip) {
            files.extend(partitions);
            continue;
        }
        let mut inside: Vec<_> =
            fs::read_dir(path).map_err(unreadable)?.flatten().map(|it| it.path()).collect();
        inside.retain(|it| {
            it.is_file()
                && extensions.iter().any(|wanted| it.extension().is_some_and(|it| it == *wanted))
        });
        inside.sort();
        let main =
            inside.iter().find(|it| MAIN_NAMES.iter().any(|name| it.ends_with(name))).cloned();
        if inside.is_empty() {
            return Err(Failure::Usage(format!(
                "{} has no .{} files; name the files",
                path.display(),
                extensions[0]
            )));
        }
        files.extend(main.map_or(inside, |it| vec![it]));
    }
    files.iter().map(|path| check(path, product)).collect()
}

/// The `bigip.conf` and `bigip_base.conf` of each partition in an extracted UCS archive, or in its `config` directory.
fn partitions(directory: &Path) -> Option<Vec<PathBuf>> {
    let homes = [directory.join("config"), directory.to_owned()];
    let home = homes.into_iter().find(|it| it.join("bigip.conf").is_file())?;
    let others = fs::read_dir(home.join("partitions")).into_iter().flatten().flatten();
    let mut directories: Vec<_> = others.map(|it| it.path()).collect();
    directories.sort();
    directories.insert(0, home);
    let files = directories
        .iter()
        .flat_map(|it| ["bigip.conf", "bigip_base.conf"].map(|name| it.join(name)));
    Some(files.filter(|it| it.is_file()).collect())
}

/// Refuses a file that cannot be read as `product`, and returns its path.
fn check(path: &Path, product: Product) -> Result<String, Failure> {
    let refused = |why: &str| Failure::Usage(format!("{} {why}", path.display()));
    if !path.is_file() {
        return Err(refused("is not a regular file; save it as one"));
    }
    let bytes = read(path).map_err(|error| Failure::unreadable(path, &error))?;
    let text = ballast_model::pem::text_of(&bytes);
    match Product::detect(&text) {
        _ if text.contains('\0') => {
            Err(refused("is not a text file; if it is an archive such as a UCS, extract it first"))
        }
        Some(other) if other != product && !product.recognizes(&text) => Err(refused(&format!(
            "looks like a configuration of {}, not of {}",
            other.title(),
            product.title()
        ))),
        _ => path
            .to_str()
            .map(str::to_owned)
            .ok_or_else(|| refused("has a name that is not UTF-8; rename it")),
    }
}
