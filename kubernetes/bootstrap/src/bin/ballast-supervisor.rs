//! `ballast-supervisor`: the image's entry point, which keeps the container running when `ballastd` replaces itself.
//!
//! In a reload or a key rotation, `ballastd` starts a successor and exits. As PID 1, or under an ordinary init such as
//! tini, that would end the container. Like systemd, this program follows `MAINPID` (see `sd_notify(3)`): it forwards
//! signals to that process, and exits with it.

#![forbid(unsafe_code)]

use std::fs::{self, Permissions};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result};
use rustix::process::{self, Pid, PidfdFlags, Signal, WaitOptions};
use tokio::io::unix::AsyncFd;
use tokio::net::UnixDatagram;
use tokio::signal::unix::{SignalKind, signal};

/// `/dev/shm` is writable in a read-only container. An abstract socket would be open to the whole host network.
const SOCKET: &str = "/dev/shm/ballast-notify";

struct MainProcess {
    pid: Pid,
    /// Becomes readable when the process exits, even while it is still its predecessor's child.
    pidfd: AsyncFd<OwnedFd>,
    exit_code: Option<u8>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    let program = arguments.next().context("usage: ballast-supervisor PROGRAM [ARGUMENT...]")?;
    process::set_child_subreaper(Some(process::getpid()))?;
    // A pod's /dev/shm outlives its containers.
    let _absent = fs::remove_file(SOCKET);
    let socket = UnixDatagram::bind(SOCKET).with_context(|| format!("cannot create {SOCKET}"))?;
    // ballastd switches to the owner of its state directory.
    fs::set_permissions(SOCKET, Permissions::from_mode(0o666))?;
    let mut child_exit = signal(SignalKind::child())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut reload = signal(SignalKind::user_defined2())?;
    let child = Command::new(&program).args(arguments).env("NOTIFY_SOCKET", SOCKET).spawn();
    let child = child.with_context(|| format!("cannot run {}", program.display()))?;
    let mut main = MainProcess::open(Pid::from_child(&child))?;
    let mut message = [0; 4096];
    loop {
        // All branches are cancellation safe. A successor's message must be handled before its predecessor's exit.
        tokio::select! {
            biased;
            length = socket.recv(&mut message) => {
                let successor = main_pid(&message[..length?]).and_then(|it| MainProcess::open(it).ok());
                main = successor.unwrap_or(main);
            }
            _ = main.pidfd.readable() => break,
            _ = child_exit.recv() => main.reap_children(),
            _ = hangup.recv() => main.send(Signal::HUP),
            _ = interrupt.recv() => main.send(Signal::INT),
            _ = terminate.recv() => main.send(Signal::TERM),
            _ = reload.recv() => main.send(Signal::USR2),
        }
    }
    main.reap_children();
    Ok(main.exit_code.map_or(ExitCode::FAILURE, ExitCode::from))
}

impl MainProcess {
    #[expect(deprecated, reason = "`AsyncFd::new` is sound with an `OwnedFd`")]
    fn open(pid: Pid) -> Result<Self> {
        let pidfd = process::pidfd_open(pid, PidfdFlags::empty()).context("pidfd_open failed")?;
        Ok(Self { pid, pidfd: AsyncFd::new(pidfd)?, exit_code: None })
    }

    fn send(&self, signal: Signal) {
        if let Err(error) = process::kill_process(self.pid, signal) {
            eprintln!("cannot forward signal {}: {error}", signal.as_raw());
        }
    }

    fn reap_children(&mut self) {
        while let Ok(Some((pid, status))) = process::wait(WaitOptions::NOHANG) {
            if pid == self.pid {
                let code = status.exit_status().or(status.terminating_signal().map(|it| 128 + it));
                self.exit_code = code.and_then(|it| it.try_into().ok());
            }
        }
    }
}

fn main_pid(message: &[u8]) -> Option<Pid> {
    let value = str::from_utf8(message).ok()?.lines().find_map(|it| it.strip_prefix("MAINPID="))?;
    value.parse().ok().filter(|it| *it > 0).and_then(Pid::from_raw)
}
