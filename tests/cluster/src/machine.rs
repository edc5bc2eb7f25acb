//! Machines: lab hosts with their own file system and processes, on which packages can be installed.
//!
//! Each is an overlay of this machine, and its changes are discarded when it stops. Machines do not run systemd. They
//! have either a script that emulates `systemctl`, or no service manager at all.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ballast_test_support::{Host, Lab, Process, process, wait_for};

const BOOT_LIMIT: Duration = Duration::from_secs(20);
const COMMAND_LIMIT: Duration = Duration::from_secs(30);

/// A running machine.
#[derive(Debug)]
pub struct Machine {
    host: Host,
    _init: Process,
}

impl Machine {
    /// Boots a machine in the network namespace of `host`, with or without `systemctl`.
    ///
    /// # Errors
    /// Without root, or if the kernel does not support overlayfs.
    pub async fn boot(host: &Host, has_services: bool) -> Result<Self> {
        let folder = folder(host.lab()).join(host.ip().to_string());
        fs::create_dir_all(&folder)?;
        let log = folder.join("boot.log");
        let mut command = host.command(script("boot.sh"));
        let kind = if has_services { "services" } else { "bare" };
        command.arg(host.name()).arg(&folder).arg(kind);
        let mut init = Process::start(host.name(), command, &log)?;
        let mut ended = None;
        wait_for("a machine to boot", BOOT_LIMIT, async || {
            ended = init.ended();
            ended.is_some() || folder.join("process").exists()
        })
        .await?;
        if let Some(status) = ended {
            let text = fs::read_to_string(&log).unwrap_or_default();
            bail!("{} does not boot: {status}\n{text}", host.name());
        }
        Ok(Self { host: host.clone(), _init: init })
    }

    /// Runs a shell command on the machine and returns its output.
    ///
    /// # Errors
    /// If the command fails.
    pub async fn run(&self, line: &str) -> Result<String> {
        let mut command = Command::new(ssh(self.host.lab())?);
        command.arg(self.host.ip().to_string()).arg(line);
        let output = process::run(command, COMMAND_LIMIT).await?;
        String::from_utf8(output.stdout).context("it prints no text")
    }
}

/// Returns the path of an `ssh` replacement that reaches the machines of this lab: `ssh [OPTION…] ADDRESS COMMAND`.
///
/// # Errors
/// If its symlink cannot be created.
pub fn ssh(lab: &Lab) -> Result<PathBuf> {
    let path = folder(lab).join("ssh");
    if !path.exists() {
        symlink(script("ssh.sh"), &path)?;
    }
    Ok(path)
}

fn folder(lab: &Lab) -> PathBuf {
    lab.dir().join("machines")
}

fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/machine").join(name)
}
