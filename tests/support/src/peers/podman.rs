//! Podman with its own storage and API socket, whose containers run `ballast-origin`. It needs root.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::lab::Host;
use crate::process::{self, Process};
use crate::programs;

const LIMIT: Duration = Duration::from_secs(60);
const SETTINGS: &str = r#"[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
"#;

/// Its containers are removed when it is dropped.
#[derive(Debug)]
pub struct Podman {
    host: Host,
    folder: PathBuf,
    /// The API service. Containers keep running without it.
    pub service: Option<Process>,
}

impl Podman {
    /// Starts the API service.
    ///
    /// # Errors
    /// If Podman is not installed.
    pub fn start(host: &Host) -> Result<Self> {
        let folder = host.dir()?;
        let networks =
            format!("[network]\nnetwork_config_dir = \"{}/networks\"\n", folder.display());
        fs::write(folder.join("containers.conf"), [SETTINGS, &networks].concat())?;
        let mut podman = Self { host: host.clone(), folder, service: None };
        podman.resume()?;
        Ok(podman)
    }

    /// Starts the API service again.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn resume(&mut self) -> Result<()> {
        let mut command = self.command();
        command.args(["system", "service", "--time=0", &self.url()]);
        let service = Process::start("podman", command, &self.folder.join("podman.log"));
        self.service = Some(service.context("install Debian's packages podman and runc")?);
        Ok(())
    }

    /// The URL of its API.
    pub fn url(&self) -> String {
        format!("unix://{}/api.sock", self.folder.display())
    }

    /// Starts an origin on port 80, with these further options of `podman run`.
    ///
    /// # Errors
    /// If that fails.
    pub async fn run_origin(&self, name: &str, options: &[&str]) -> Result<()> {
        let (mut command, root) = (self.command(), self.folder.join(format!("root-{name}")));
        fs::create_dir_all(&root)?;
        command.args(["run", "--detach", "--name", name, "--label=ballast.port=80"]).args(options);
        for path in ["/bin", "/lib", "/lib64", "/usr"]
            .into_iter()
            .filter(|it| fs::exists(it).unwrap_or(false))
        {
            command.arg(format!("--volume={path}:{path}:ro"));
        }
        command.arg(format!("--volume={}:/origin:ro", programs::find("ballast-origin")?.display()));
        command.arg("--rootfs").arg(root).args(["/origin", "--name", name, "--http", "0.0.0.0:80"]);
        process::run(command, LIMIT).await.map(drop)
    }

    /// Runs `podman` with these words.
    ///
    /// # Errors
    /// If it fails.
    pub async fn run(&self, words: &str) -> Result<()> {
        let mut command = self.command();
        command.args(words.split(' '));
        process::run(command, LIMIT).await.map(drop)
    }

    fn command(&self) -> Command {
        let mut command = self.host.command("podman");
        command
            .env("CONTAINERS_CONF", self.folder.join("containers.conf"))
            .arg("--storage-driver=vfs");
        for option in ["root", "runroot", "tmpdir"] {
            command.arg(format!("--{option}={}/{option}", self.folder.display()));
        }
        command
    }
}

impl Drop for Podman {
    fn drop(&mut self) {
        let _ignored = self.command().args(["rm", "--all", "--force", "--time=0"]).output();
    }
}
