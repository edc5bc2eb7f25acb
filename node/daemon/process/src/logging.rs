//! The node's own log: to standard error, for people or for programs.
//!
//! Invariant: who logs waits for nobody: whoever reads standard error may be slow, or gone. What finds no
//! room is dropped.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, IsTerminal, Write, stderr};
use std::os::fd::AsFd;
use std::sync::mpsc::sync_channel;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use serde::Deserialize;
use tracing_appender::non_blocking::{ErrorCounter, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::writer::MakeWriterExt;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use self::raft_repeats::RaftRepeats;

mod raft_repeats;

/// Lines that wait for a slow reader.
const WAITING_MAX_COUNT: usize = 16 * 1024;

/// Libraries whose warnings strangers could fill the log with.
const CLIENTS_CAN_FILL: &str = "rustls=error,h2=error";

/// Lines that found no room.
static DROPPED: OnceLock<ErrorCounter> = OnceLock::new();

/// How many lines were dropped because they could not be written fast enough.
pub fn dropped_count() -> usize {
    DROPPED.get().map_or(0, ErrorCounter::dropped_lines)
}

/// Most that is kept of the log for support bundles, in bytes.
const RECENT_MAX_BYTES: usize = 256 * 1024;

/// The end of the log.
static RECENT: Mutex<VecDeque<u8>> = Mutex::new(VecDeque::new());

/// The latest lines of the log, the newest last.
pub fn recent() -> String {
    let recent: Vec<u8> =
        RECENT.lock().unwrap_or_else(PoisonError::into_inner).iter().copied().collect();
    let text = String::from_utf8_lossy(&recent);
    // The first line may have lost its beginning.
    match text.split_once('\n') {
        Some((_, rest)) if recent.len() == RECENT_MAX_BYTES => rest.to_owned(),
        _ => text.into_owned(),
    }
}

/// Keeps the end of what is written to it.
#[derive(Clone, Copy, Debug)]
struct Recent;

impl<'a> MakeWriter<'a> for Recent {
    type Writer = Self;

    fn make_writer(&'a self) -> Self {
        *self
    }
}

impl Write for Recent {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // A line is left out where another one is being taken in: who logs does not wait.
        if let Ok(mut recent) = RECENT.try_lock() {
            recent.extend(line);
            let excess_bytes = recent.len().saturating_sub(RECENT_MAX_BYTES);
            recent.drain(..excess_bytes);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Longest wait for the last lines to be written.
const END_LIMIT: Duration = Duration::from_millis(1_500);

/// Starts logging. `RUST_LOG` overrides `level`. Dropping the result writes the pending lines, for up to a second.
#[must_use = "the log ends with it"]
pub fn start(level: &str, format: LogFormat) -> Result<LogEnd> {
    let filter = match std::env::var("RUST_LOG") {
        Ok(filter) => filter_of(&filter)?,
        Err(_) => filter_of(level)?,
    };
    // A descriptor of its own: nobody waits for the lock of this one.
    let output = stderr()
        .as_fd()
        .try_clone_to_owned()
        .context("cannot duplicate standard error for logging")?;
    let (writer, end) = NonBlockingBuilder::default()
        .buffered_lines_limit(WAITING_MAX_COUNT)
        .lossy(true)
        .thread_name("log")
        .finish(File::from(output));
    let _first = DROPPED.set(writer.error_counter());
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer.and(Recent))
        // It would tell of errors on standard error, and panic where that fails.
        .log_internal_errors(false)
        .with_ansi(stderr().is_terminal());
    match format {
        LogFormat::Json => log.json().finish().with(RaftRepeats::default()).init(),
        LogFormat::Text => log.with_target(false).finish().with(RaftRepeats::default()).init(),
    }
    Ok(LogEnd(Some(end)))
}

/// What is logged where that is wanted.
fn filter_of(wanted: &str) -> Result<EnvFilter> {
    // Modules of `ballastd` that have become crates keep their former names as aliases.
    let wanted = &format!("{wanted},{}", wanted.replace("ballastd::", "ballastd_"));
    let mut filter: EnvFilter = wanted.parse()?;
    // These warn of what any client can do, as often as it likes: an address as the name of a server (RFC 6066 §3), a
    // PING that was not sent. The access log tells of the connections. Who wants more, or names them, has them.
    let usual = [Some(LevelFilter::WARN), Some(LevelFilter::INFO)];
    if usual.contains(&filter.max_level_hint()) {
        filter = format!("{CLIENTS_CAN_FILL},{wanted}").parse()?;
    }
    // The Raft library tells much that only its authors need.
    Ok(filter.add_directive("openraft=error".parse()?).add_directive("sled=warn".parse()?))
}

/// Writes what waits when it is dropped.
pub struct LogEnd(Option<WorkerGuard>);

impl Drop for LogEnd {
    fn drop(&mut self) {
        let Some(end) = self.0.take() else { return };
        let (done, ended) = sync_channel(1);
        // It may print where the reader is stuck, which lasts for ever.
        let ending = std::thread::Builder::new().spawn(move || {
            drop(end);
            let _nobody_waits = done.send(());
        });
        if ending.is_ok() {
            let _late = ended.recv_timeout(END_LIMIT);
        }
    }
}

/// How the node's own log is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogFormat {
    /// One JSON object a line.
    Json,
    /// For people.
    #[default]
    Text,
}

#[cfg(test)]
mod tests {
    use tracing::{Level, enabled, subscriber};

    use super::*;

    #[test]
    fn clients_cannot_fill_the_log_by_warnings_of_libraries() {
        for (wanted, is_told) in [
            ("info", false),
            ("warn", false),
            ("info,ballast_l7=info", false),
            ("debug", true),
            ("info,rustls=warn", true),
            ("off", false),
        ] {
            let filter = filter_of(wanted).unwrap();
            let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::sink);
            subscriber::with_default(log.finish(), || {
                let warns = enabled!(target: "rustls::msgs::handshake", Level::WARN);
                assert_eq!(warns, is_told, "{wanted}");
                let own = enabled!(target: "ballast_workers", Level::WARN);
                assert_eq!(own, wanted != "off", "{wanted}");
            });
        }
    }
}
