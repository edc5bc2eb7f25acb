//! Connects to members on Unix sockets.
//!
//! Invariant: the socket that is connected to is directly in a directory that `node.toml` allows. The path is resolved
//! once, to a descriptor, which is then checked and connected to, so replacing a symbolic link in between has no effect.

use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io, net};

use ballast_balance::{Member, PoolMap, UnixSocket};
use ballast_model::diagnostic::{CheckFailure, Diagnostic, Subject};
use ballast_model::status::{Health, MemberStatus};
use ballast_telemetry::FailureReason;
use rustix::fs::{Mode, OFlags};
use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::TcpStream;

use crate::descriptors::within_limit;

/// The first and the longest wait before another attempt while the listen backlog is full.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));

/// Why a Unix socket cannot be used.
#[derive(Debug)]
pub enum SocketError {
    /// It is not in an allowed directory, or it is a symbolic link that leaves them.
    NotAllowed,
    /// The operating system reported an error.
    Io(io::Error),
}

impl From<io::Error> for SocketError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl SocketError {
    /// The reason of a request or connection that fails because of this error.
    pub fn reason(&self, member: &Member) -> FailureReason {
        match self {
            Self::NotAllowed => FailureReason::ConnectFailed,
            Self::Io(error) => FailureReason::of_connect(error, member.address),
        }
    }

    /// The error as the status shows it.
    pub fn failure(&self, socket: &UnixSocket) -> CheckFailure {
        let path = socket.path.display().to_string();
        let Self::Io(error) = self else { return CheckFailure::SocketNotAllowed { path } };
        let address = format!("unix:{path}");
        match error.kind() {
            io::ErrorKind::NotFound => CheckFailure::SocketMissing { path },
            io::ErrorKind::ConnectionRefused => CheckFailure::ConnectionRefused { address },
            _ => CheckFailure::ConnectionFailed { address, error: error.to_string() },
        }
    }
}

/// Connects to `socket`. While its listen backlog is full this keeps trying, as TCP does by retransmitting its SYN, so
/// the caller must apply a timeout.
///
/// The connection is returned as a [`TcpStream`]: reading, writing, splicing and shutting down are the same system calls
/// on every stream socket, so the data planes need no second code path. TCP options and address lookups fail on it.
///
/// # Errors
/// The socket is not allowed or missing, or it refuses the connection.
pub async fn connect(socket: &UnixSocket) -> Result<TcpStream, SocketError> {
    let mut backoff = BACKOFF.0;
    loop {
        match try_connect(socket) {
            // Unlike TCP, no attempt is in progress, and the kernel does not signal when there is room.
            Err(SocketError::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => {}
            result => return Ok(TcpStream::from_std(net::TcpStream::from(result?))?),
        }
        tokio::time::sleep(backoff).await;
        backoff = (backoff * 2).min(BACKOFF.1);
    }
}

/// Shows members as down if their socket is missing or not allowed, even if no monitor has noticed. It does not connect to them.
pub fn report_unusable(pools: &PoolMap, statuses: &mut [MemberStatus]) {
    let is_candidate =
        |it: &&mut MemberStatus| it.health != Health::Down && it.address.starts_with("unix:");
    for status in statuses.iter_mut().filter(is_candidate) {
        let mut members = pools.get(&status.pool).into_iter().flat_map(|pool| pool.members());
        let member = members.find(|member| *member.name == status.member);
        let Some(socket) = member.and_then(|member| member.socket.as_ref()) else { continue };
        if let Err(error) = resolve(socket) {
            let failure = error.failure(socket);
            (status.health, status.reason) = (Health::Down, failure.to_string());
            let mut diagnostic = Diagnostic::from(failure);
            diagnostic.resource = Some(Subject::member(&status.pool, &status.member));
            status.diagnostic = Some(Box::new(diagnostic));
        }
    }
}

fn try_connect(socket: &UnixSocket) -> Result<OwnedFd, SocketError> {
    let file = resolve(socket)?;
    let stream = within_limit(Socket::new(Domain::UNIX, Type::STREAM.nonblocking(), None)?)?;
    stream.connect(&SockAddr::unix(descriptor_path(&file))?)?;
    Ok(stream.into())
}

/// Opens the socket's file, following symbolic links, if it is allowed.
fn resolve(socket: &UnixSocket) -> Result<OwnedFd, SocketError> {
    let is_listed = |path: &Path| socket.directories.iter().any(|it| path.parent() == Some(it));
    // First by name, so that errors reveal nothing about other files.
    if !is_listed(&socket.path) {
        return Err(SocketError::NotAllowed);
    }
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let file = rustix::fs::open(&socket.path, flags, Mode::empty()).map_err(io::Error::from)?;
    let real = fs::read_link(descriptor_path(&file))?;
    // A listed directory may itself be reached through a link, as /var/run is.
    let mut real_directories = socket.directories.iter().filter_map(|it| it.canonicalize().ok());
    match is_listed(&real) || real_directories.any(|it| real.parent() == Some(&it)) {
        true => Ok(file),
        false => Err(SocketError::NotAllowed),
    }
}

fn descriptor_path(file: &OwnedFd) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

#[cfg(test)]
mod tests;
