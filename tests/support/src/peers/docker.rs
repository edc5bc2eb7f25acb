//! Docker Engine with its own storage and API socket, whose containers run `ballast-origin`. It needs root.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::Signal;

use crate::lab::Host;
use crate::process::{self, Process};
use crate::programs;
use crate::wait::wait_for;

const LIMIT: Duration = Duration::from_secs(60);
/// The engine writes to these directories whatever its options are, so it gets its own.
const WITH_OWN_DIRECTORIES: &str =
    r#"mount -t tmpfs none /run && mount -t tmpfs none /opt && exec dockerd "$@""#;

/// The engine stops its containers when it is dropped.
#[derive(Debug)]
pub struct Docker {
    host: Host,
    folder: PathBuf,
    daemon: Option<Process>,
}

impl Docker {
    /// Starts the engine, and gives it an empty image.
    ///
    /// # Errors
    /// If it is not installed, or does not start.
    pub async fn start(host: &Host) -> Result<Self> {
        let folder = host.dir()?;
        let settings = serde_json::json!({
            "data-root": folder.join("data"),
            "deprecated-key-path": folder.join("key.json"),
            "storage-driver": "vfs",
            "iptables": false,
            "default-ulimits": { "nofile": { "Name": "nofile", "Soft": 4_096, "Hard": 4_096 } },
        });
        fs::write(folder.join("daemon.json"), settings.to_string())?;
        // Two blocks of zeros are an empty tar archive.
        fs::write(folder.join("empty.tar"), [0; 1_024])?;
        let mut docker = Self { host: host.clone(), folder, daemon: None };
        docker.resume().await?;
        docker.run(&format!("import {}/empty.tar empty", docker.folder.display())).await?;
        Ok(docker)
    }

    /// Stops the engine in order, which stops its containers too.
    ///
    /// # Errors
    /// If it does not exit in time.
    pub async fn stop(&mut self) -> Result<()> {
        let mut daemon = self.daemon.take().context("the engine is not running")?;
        daemon.signal(Signal::TERM)?;
        daemon.wait(LIMIT).await.map(drop)
    }

    /// Starts the engine again, and waits for its API.
    ///
    /// # Errors
    /// If it does not start.
    pub async fn resume(&mut self) -> Result<()> {
        let mut command = self.host.command("unshare");
        command.args(["--mount", "sh", "-c", WITH_OWN_DIRECTORIES, "sh", "--host", &self.url()]);
        command.arg("--config-file").arg(self.folder.join("daemon.json"));
        self.daemon = Some(Process::start("dockerd", command, &self.folder.join("dockerd.log"))?);
        let ready = wait_for("Docker's API", LIMIT, async || self.run("info").await.is_ok()).await;
        ready.context("install Debian's package docker.io")
    }

    /// The URL of its API.
    pub fn url(&self) -> String {
        format!("unix://{}/api.sock", self.folder.display())
    }

    /// Starts an origin of `service` on port 80, which the engine starts again after a restart.
    ///
    /// # Errors
    /// If that fails.
    pub async fn run_origin(&self, name: &str, service: &str) -> Result<()> {
        let mut command = self.command();
        command.args(["run", "--detach", "--restart=always", "--stop-timeout=1", "--name", name]);
        command.args(["--label=ballast.port=80", &format!("--label=ballast.service={service}")]);
        for path in ["/lib", "/lib64"].into_iter().filter(|it| fs::exists(it).unwrap_or(false)) {
            command.arg(format!("--volume={path}:{path}:ro"));
        }
        command.arg(format!("--volume={}:/origin:ro", programs::find("ballast-origin")?.display()));
        command.args(["empty", "/origin", "--name", name, "--http", "0.0.0.0:80"]);
        process::run(command, LIMIT).await.map(drop)
    }

    /// Runs `docker` with these words.
    ///
    /// # Errors
    /// If it fails.
    pub async fn run(&self, words: &str) -> Result<()> {
        let mut command = self.command();
        command.args(words.split(' '));
        process::run(command, LIMIT).await.map(drop)
    }

    fn command(&self) -> Command {
        let mut command = self.host.command("docker");
        command.args(["--host", &self.url()]);
        command
    }
}

impl Drop for Docker {
    fn drop(&mut self) {
        // A killed engine would leave its containers running.
        if let Some(daemon) = self.daemon.as_mut().filter(|it| it.signal(Signal::TERM).is_ok()) {
            let _ignored = daemon.child_mut().wait();
        }
    }
}
