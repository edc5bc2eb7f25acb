//! Probes that run a program from the node's allow list.
//!
//! Invariant: a program gets no shell, none of the node's environment and none of its ambient capabilities. Its process
//! group does not outlive the probe, however that ends.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use ballast_model::diagnostic::CheckFailure;
use ballast_model::{ExternalProbe, MonitorSpec};
use ballast_telemetry::is_shortage;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, timeout};

use super::session::quote;
use super::{Link, Outcome, elapsed_ms, found, not_runnable};

/// Probes that may wait for their turn. Each holds one of the prober's slots, which other monitors need too.
const WAITING_MAX_COUNT: usize = 128;
/// How much of the output is kept: enough to mask a password that starts within the quoted part.
const OUTPUT_KEPT_BYTES: u64 = 4 * 1024;
/// How much output is read. A program that writes more blocks until it is killed.
const OUTPUT_MAX_BYTES: u64 = 1024 * 1024;
/// How long the rest of the output may take once the process group is gone.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(100);
/// What HAProxy passes for the address and port of a backend, which has neither.
const NOT_USED: &str = "NOT_USED";

/// The programs that `external` monitors may run on this node.
#[derive(Debug)]
pub struct Programs {
    by_name: BTreeMap<String, PathBuf>,
    search_path: String,
    admitted: Semaphore,
    running: Semaphore,
}

impl Programs {
    /// Allows the programs in `by_name`, with `search_path` as their `PATH`.
    pub fn new(
        by_name: BTreeMap<String, PathBuf>,
        search_path: String,
        running_max_count: usize,
    ) -> Self {
        let admitted = Semaphore::new(running_max_count + WAITING_MAX_COUNT);
        Self { by_name, search_path, admitted, running: Semaphore::new(running_max_count) }
    }
}

impl Default for Programs {
    fn default() -> Self {
        Self::new(BTreeMap::new(), String::new(), 1)
    }
}

/// Runs the monitor's program. Its timeout starts when it does, not while it waits for its turn.
pub(super) async fn probe(address: SocketAddr, link: &Link, monitor: &MonitorSpec) -> Outcome {
    let settings = monitor.external.clone().unwrap_or_default();
    let program = settings.program.clone();
    let allowed = link.programs.as_deref().and_then(|it| Some((it, it.by_name.get(&program)?)));
    let Some((programs, path)) = allowed else {
        let error = format!("program {program} is not listed in monitors.programs in node.toml");
        return not_runnable(error);
    };
    let Ok(_admitted) = programs.admitted.try_acquire() else {
        let why = "too many external checks are waiting; raise monitors.program_max_count";
        return Outcome::NotTried { why: why.to_owned() };
    };
    let _running = programs.running.acquire().await;
    let mut command = Command::new(path);
    command.env_clear().env("PATH", &programs.search_path);
    describe_member(&mut command, address, link, &settings);
    let (begin, timeout_ms) = (Instant::now(), monitor.timeout_ms);
    let (status, output) = match run(command, Duration::from_millis(timeout_ms)).await {
        Ok(ended) => ended,
        Err(error) => {
            let is_temporary =
                error.kind() == io::ErrorKind::WouldBlock || is_shortage(&error, address);
            let mut text = format!("cannot start program {program} ({}): {error}", path.display());
            if error.kind() == io::ErrorKind::NotFound {
                text.push_str("; if the file exists, check the interpreter in its #! line, and that it has no CRLF line endings");
            }
            return match is_temporary {
                true => Outcome::NotTried { why: text },
                false => not_runnable(text),
            };
        }
    };
    let output = quote(output.trim_ascii(), link.password());
    let result = match status {
        None => Err(CheckFailure::ProgramTimedOut { program, timeout_ms, output }),
        Some(status) if status.success() => {
            let colon = if output.is_empty() { "" } else { ": " };
            Ok(format!("program {program} passed after {} ms{colon}{output}", elapsed_ms(begin)))
        }
        Some(status) => {
            Err(CheckFailure::ProgramFailed { program, status: status.to_string(), output })
        }
    };
    found(begin, result)
}

/// Sets the arguments and variables, including those that scripts written for HAProxy expect.
fn describe_member(
    command: &mut Command,
    address: SocketAddr,
    link: &Link,
    settings: &ExternalProbe,
) {
    let path = link.socket.as_ref().map(|socket| socket.path.display().to_string());
    let (ip, port) = (path.unwrap_or_else(|| address.ip().to_string()), address.port().to_string());
    command.args([NOT_USED, NOT_USED, &ip, &port]);
    let (pool, member) = link.names.clone().unwrap_or_default();
    for (name, haproxy_name, value) in [
        ("BALLAST_POOL", "HAPROXY_PROXY_NAME", &pool),
        ("BALLAST_MEMBER", "HAPROXY_SERVER_NAME", &member),
        ("BALLAST_ADDRESS", "HAPROXY_SERVER_ADDR", &ip),
        ("BALLAST_PORT", "HAPROXY_SERVER_PORT", &port),
    ] {
        command.env(name, value).env(haproxy_name, value);
    }
    command.envs(link.password().map(|password| ("BALLAST_PASSWORD", password)));
    command.envs(
        settings.variables.iter().map(|(name, value)| (format!("BALLAST_VAR_{name}"), value)),
    );
}

/// Returns the exit status, or `None` after `limit`, and the start of standard output and standard error.
async fn run(mut command: Command, limit: Duration) -> io::Result<(Option<ExitStatus>, Vec<u8>)> {
    let (reader, writer) = io::pipe()?;
    command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
    command.current_dir("/").process_group(0);
    let mut reader = pipe::Receiver::from_owned_fd(OwnedFd::from(reader))?.take(OUTPUT_KEPT_BYTES);
    let mut group = spawn(command).await?;
    let mut output = Vec::new();
    let reading = async {
        while reader.read_buf(&mut output).await.is_ok_and(|count| count > 0) {}
        let mut rest = reader.get_mut().take(OUTPUT_MAX_BYTES);
        let _discarded = tokio::io::copy(&mut rest, &mut tokio::io::sink()).await;
        std::future::pending::<()>().await;
    };
    // The exit decides, not the end of the output: a child may keep the pipe open. Cancel-safe: `read_buf` loses nothing.
    let status = tokio::select! {
        status = timeout(limit, group.leader.wait()) => status.ok().transpose()?,
        () = reading => None,
    };
    drop(group);
    let _incomplete = timeout(DRAIN_TIMEOUT, reader.read_to_end(&mut output)).await;
    Ok((status, output))
}

/// Starts the program from a thread of its own. Capabilities belong to threads, so that one can give up the ambient
/// set, which the program would inherit, without affecting the node.
async fn spawn(mut command: Command) -> io::Result<ProcessGroup> {
    let (sender, receiver) = oneshot::channel();
    let runtime = Handle::current();
    std::thread::Builder::new().name("monitor-spawn".to_owned()).spawn(move || {
        let _context = runtime.enter();
        let cleared = rustix::thread::clear_ambient_capability_set().map_err(io::Error::from);
        let group = cleared.and_then(|()| command.spawn()).map(ProcessGroup::new);
        // Closes this side's copies of the pipe.
        drop(command);
        // If the probe was canceled, the group is dropped and killed here.
        let _canceled = sender.send(group);
    })?;
    receiver.await.map_err(io::Error::other)?
}

/// A program and its children, which are all killed when this is dropped.
struct ProcessGroup {
    leader: Child,
    id: Option<Pid>,
}

impl ProcessGroup {
    fn new(leader: Child) -> Self {
        let id = leader.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        Self { leader, id }
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // The kernel does not reuse the ID while the group has members.
        if let Some(id) = self.id {
            let _already_empty = kill_process_group(id, Signal::KILL);
        }
        // In case the program has left its group.
        let _already_ended = self.leader.start_kill();
    }
}
