//! The commands of `ballastd`, one module each.

pub(crate) mod config;
pub(crate) mod dev;
pub(crate) mod init;
pub(crate) mod join;
pub(crate) mod leave;
pub(crate) mod manual;
pub(crate) mod recover;
pub(crate) mod recover_admin;
pub(crate) mod rejoin;
pub(crate) mod replay;
pub(crate) mod run;

use std::io::Read;
use std::path::Path;

use anyhow::{Context, Result, bail};
use ballast_model::spec::user::PASSWORD_MAX_BYTES;

/// The command that starts a new node. A node that runs outside its packaged service would not return after a reboot.
fn start_command(config: &Path) -> String {
    let is_packaged = config == Path::new("/etc/ballast/node.toml")
        && Path::new("/usr/lib/systemd/system/ballast.service").exists();
    if is_packaged {
        "systemctl enable --now ballast".to_owned()
    } else {
        format!("ballastd run --config {}", config.display())
    }
}

/// Names a file whose content becomes the password of a first user called `admin`.
const ADMIN_PASSWORD_FILE: &str = "BALLAST_ADMIN_PASSWORD_FILE";

/// The first user's password, where the environment names a file that holds it.
fn admin_password() -> Result<Option<String>> {
    let Some(path) = std::env::var_os(ADMIN_PASSWORD_FILE) else { return Ok(None) };
    let name = path.display().to_string();
    let file = std::fs::File::open(&path)
        .with_context(|| format!("cannot open {name} (set in {ADMIN_PASSWORD_FILE})"))?;
    let mut password = String::new();
    file.take(PASSWORD_MAX_BYTES as u64 + 2)
        .read_to_string(&mut password)
        .with_context(|| format!("cannot read {name} (set in {ADMIN_PASSWORD_FILE})"))?;
    let password = password.trim_end_matches(['\r', '\n']);
    if password.is_empty() {
        bail!("{name} (set in {ADMIN_PASSWORD_FILE}) is empty");
    }
    Ok(Some(password.to_owned()))
}
