//! Where access records go: a file that is rotated, standard output or error, syslog.
//!
//! Invariant: what can't be written is told to the caller to be counted; nothing is tried again, for
//! what comes next would wait.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::syslog::{Syslog, SyslogTarget};

/// What is written to a pipe at once is not mixed with what others write.
const PIPE_ATOMIC_BYTES: usize = 4_096;

/// Where access records go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessLogSink {
    /// Appended to a file.
    File(PathBuf),
    /// To standard error.
    Stderr,
    /// To standard output.
    Stdout,
    /// To a syslog daemon.
    Syslog(SyslogTarget),
    /// Nowhere.
    Off,
}

/// When a file is put aside for a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rotation {
    /// Before it would grow beyond this size, in bytes.
    pub max_bytes: u64,
    /// How many old files are kept, as `NAME.1` (the newest) and so on.
    pub kept_count: u32,
}

/// What became of a batch of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) written_count: u64,
    pub(super) lost_count: u64,
}

/// An open sink.
pub(super) enum Output {
    File(LogFile),
    /// Standard output or error, by a descriptor of its own: others must not wait while it is written to.
    Stream(File),
    Syslog(Box<Syslog>),
}

impl Output {
    pub(super) fn open(
        sink: &AccessLogSink,
        rotation: Option<Rotation>,
    ) -> io::Result<Option<Self>> {
        Ok(Some(match sink {
            AccessLogSink::Off => return Ok(None),
            AccessLogSink::File(path) => Self::File(LogFile::open(path.clone(), rotation)?),
            AccessLogSink::Stderr => {
                Self::Stream(io::stderr().as_fd().try_clone_to_owned()?.into())
            }
            AccessLogSink::Stdout => {
                Self::Stream(io::stdout().as_fd().try_clone_to_owned()?.into())
            }
            AccessLogSink::Syslog(target) => Self::Syslog(Box::new(Syslog::open(target)?)),
        }))
    }

    /// Writes that many records, a line each. The error, if there is one, is the last.
    pub(super) fn write(&mut self, text: &[u8], count: u64) -> (Outcome, io::Result<()>) {
        let written = match self {
            Self::File(file) => file.write(text),
            Self::Stream(stream) => write_whole_lines(stream, text),
            Self::Syslog(syslog) => return syslog.write(text),
        };
        let outcome = match &written {
            Ok(()) => Outcome { written_count: count, lost_count: 0 },
            Err(_) => Outcome { written_count: 0, lost_count: count },
        };
        (outcome, written)
    }

    /// Whether another process rotates a file, and this one is to follow it.
    pub(super) fn follow(&mut self, is_following: bool) {
        if let Self::File(file) = self {
            file.follow(is_following);
        }
    }

    /// Opens a file anew, after somebody else has renamed it.
    pub(super) fn reopen(&mut self) {
        if let Self::File(file) = self
            && let Err(error) = file.reopen()
        {
            tracing::error!(%error, path = %file.path.display(), "cannot reopen the access log");
        }
    }
}

/// A file that is put aside when it has grown.
pub(super) struct LogFile {
    path: PathBuf,
    file: File,
    size_bytes: u64,
    rotation: Option<Rotation>,
    /// The last rotation failed; said once in a row.
    cannot_rotate: bool,
    /// Another process rotates.
    is_following: bool,
    /// The file ends within a record: there was no room for more.
    is_torn: bool,
    /// The file was to be left for the one that has its name, which could not be opened yet.
    is_left: bool,
}

impl LogFile {
    fn open(path: PathBuf, rotation: Option<Rotation>) -> io::Result<Self> {
        let file = append(&path)?;
        let size_bytes = file.metadata()?.len();
        Ok(Self {
            path,
            file,
            size_bytes,
            rotation,
            cannot_rotate: false,
            is_following: false,
            is_torn: false,
            is_left: false,
        })
    }

    fn reopen(&mut self) -> io::Result<()> {
        self.is_left = true;
        let file = append(&self.path)?;
        self.size_bytes = file.metadata()?.len();
        self.file = file;
        (self.cannot_rotate, self.is_torn, self.is_left) = (false, false, false);
        Ok(())
    }

    fn follow(&mut self, is_following: bool) {
        if self.is_following == is_following {
            return;
        }
        self.is_following = is_following;
        if !is_following && let Ok(about) = self.file.metadata() {
            // What the other process has written counts too.
            self.size_bytes = about.len();
        }
    }

    /// Whether the name is another file's by now, or nobody's.
    fn is_renamed(&self) -> bool {
        let identity = |about: std::fs::Metadata| (about.dev(), about.ino());
        let named = std::fs::metadata(&self.path).map(identity).ok();
        named != self.file.metadata().map(identity).ok()
    }

    fn write(&mut self, text: &[u8]) -> io::Result<()> {
        let length = text.len() as u64;
        if self.is_left {
            // Why not was told the first time; the old file is better than none.
            let _still_not = self.reopen();
        } else if self.is_following {
            // Where it can't be opened, the old file is better than none.
            if self.is_renamed()
                && let Err(error) = self.reopen()
            {
                let path = self.path.display();
                tracing::warn!(%error, %path, "cannot open a new access log file");
            }
        } else if let Some(rotation) = self.rotation
            && self.size_bytes > 0
            && self.size_bytes + length > rotation.max_bytes
        {
            // A log that is too long is better than none.
            if let Err(error) = self.rotate(rotation.kept_count)
                && !std::mem::replace(&mut self.cannot_rotate, true)
            {
                let path = self.path.display();
                tracing::error!(%error, %path, "cannot rotate the access log");
            }
        }
        let written = self.append(text);
        if written.is_err()
            && let Ok(about) = self.file.metadata()
        {
            self.is_torn |= about.len() > self.size_bytes;
            self.size_bytes = about.len();
        }
        written
    }

    fn append(&mut self, text: &[u8]) -> io::Result<()> {
        if self.is_torn {
            self.file.write_all(b"\n")?;
            self.size_bytes += 1;
            self.is_torn = false;
        }
        self.file.write_all(text)?;
        self.size_bytes += text.len() as u64;
        Ok(())
    }

    /// `NAME` becomes `NAME.1`, that one `NAME.2`, and so on; the oldest is deleted. Where somebody else has put
    /// `NAME` aside, the old ones stay as they are.
    fn rotate(&mut self, kept_count: u32) -> io::Result<()> {
        if self.is_renamed() {
            return self.reopen();
        }
        if kept_count == 0 {
            std::fs::remove_file(&self.path)?;
            return self.reopen();
        }
        for number in (1..kept_count).rev() {
            match std::fs::rename(numbered(&self.path, number), numbered(&self.path, number + 1)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => {}
            }
        }
        std::fs::rename(&self.path, numbered(&self.path, 1))?;
        self.reopen()
    }
}

/// Writes lines in pieces that a pipe takes whole: others write to it too, such as the process before while
/// its last clients are served (pipe(7)).
fn write_whole_lines(mut stream: impl Write, text: &[u8]) -> io::Result<()> {
    let mut rest = text;
    while !rest.is_empty() {
        let is_end = |byte: &u8| *byte == b'\n';
        let last = rest[..rest.len().min(PIPE_ATOMIC_BYTES)].iter().rposition(is_end);
        let length = last.or_else(|| rest.iter().position(is_end)).map_or(rest.len(), |at| at + 1);
        stream.write_all(&rest[..length])?;
        rest = &rest[length..];
    }
    Ok(())
}

fn numbered(path: &Path, number: u32) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{number}"));
    name.into()
}

fn append(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).open(path)
}

#[cfg(test)]
mod tests;
