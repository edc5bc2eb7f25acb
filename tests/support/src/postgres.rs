//! A real PostgreSQL server, with an empty database.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::{Signal, geteuid};

use crate::lab::Host;
use crate::process::{self, Process};
use crate::wait::wait_for;

const LIMIT: Duration = Duration::from_secs(60);
/// PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;

/// The server and its data directory. The user `bench` needs no password.
#[derive(Debug)]
pub struct Postgres {
    process: Process,
    directory: tempfile::TempDir,
    port: u16,
}

impl Postgres {
    /// Starts it on 127.0.0.1 and a Unix socket, and runs `sql`. `host` provides the port and keeps the log.
    ///
    /// # Errors
    /// It is not installed, or does not start.
    pub async fn start(host: &Host, sql: &str) -> Result<Self> {
        let (directory, port) = (tempfile::tempdir()?, host.free_port()?);
        if geteuid().is_root() {
            std::os::unix::fs::chown(directory.path(), Some(NOBODY), Some(NOBODY))?;
        }
        let mut init = program("initdb")?;
        init.args(["-U", "bench", "--no-sync", "-D"]).arg(directory.path());
        process::run(init, LIMIT).await?;
        let mut server = program("postgres")?;
        server.args(["-F", "-c", "jit=off", "-c", "max_parallel_workers=0", "-h", "127.0.0.1"]);
        server.arg(format!("-p{port}")).arg("-D").arg(directory.path());
        server.arg("-k").arg(directory.path());
        let process = Process::start("postgres", server, &host.dir()?.join("postgres.log"))?;
        let server = Self { process, directory, port };
        wait_for("PostgreSQL to start", LIMIT, async || {
            let Ok(mut psql) = program("psql") else { return false };
            psql.args([&server.connection_string(), "-c", sql]);
            process::run(psql, LIMIT).await.is_ok()
        })
        .await?;
        Ok(server)
    }

    /// Its TCP port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// For libpq, over the Unix socket.
    pub fn connection_string(&self) -> String {
        let directory = self.directory.path().display();
        format!("host={directory} port={} user=bench dbname=postgres", self.port)
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // Also stops its children and removes its shared memory.
        let _gone = self.process.signal(Signal::QUIT).map(|()| self.process.child_mut().wait());
    }
}

fn program(name: &str) -> Result<Command> {
    let versions = Path::new("/usr/lib/postgresql").read_dir().into_iter().flatten().flatten();
    let paths = versions.map(|version| version.path().join("bin").join(name));
    let newest = paths.filter(|path| path.exists()).max();
    let mut command = Command::new(newest.context("install the Debian package postgresql")?);
    if geteuid().is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command.current_dir("/").env("LC_ALL", "C");
    Ok(command)
}
