//! Why a command failed, in words that say what to do next.

use std::fmt::Write;
use std::io;
use std::path::Path;

use ballast_client::ClientError;
use ballast_model::Problem;
use serde_json::{Value, json};

use crate::text::safe;

/// Exit code: it was refused, or could not be done.
pub(crate) const FAILED: u8 = 1;
/// Exit code: the command line, the environment or a file can't be used; nothing was sent.
pub(crate) const USAGE: u8 = 2;

/// Exit code, where it is asked for: something would change.
pub(crate) const DIFFERS: u8 = 2;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The call failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// None, but the caller wants to know by the exit code that something would change.
    #[error("something would change")]
    Differs,
    /// Files that the caller named can't be used: each error.
    #[error("{}", .0.join("\n"))]
    Files(Vec<String>),
    /// A file or the terminal could not be read or written.
    #[error("{context}")]
    Io {
        /// What was being done.
        context: String,
        /// What happened.
        #[source]
        source: io::Error,
    },
    /// Standard output could not be written.
    #[error("writing to standard output")]
    Output(#[source] io::Error),
    /// It was done, but not in time or not everywhere.
    #[error("{0}")]
    Unfinished(String),
    /// The caller's own settings can't work.
    #[error("{0}")]
    Usage(String),
    /// A change is stored, but what was waited for did not happen.
    #[error("{why}")]
    Wait {
        /// The API's code for the same failure.
        code: &'static str,
        /// What happened.
        why: String,
    },
}

impl Failure {
    /// A file or the terminal could not be read or written.
    pub(crate) fn io(context: impl Into<String>, source: io::Error) -> Self {
        Self::Io { context: context.into(), source }
    }

    /// A file that the caller named, or keeps the settings in, can't be read.
    pub(crate) fn unreadable(path: &Path, source: &io::Error) -> Self {
        Self::Usage(format!("reading {}: {source}", path.display()))
    }

    /// Whether the reader of standard output went away: that ends the work, but is no fault.
    pub(crate) fn is_closed_pipe(&self) -> bool {
        matches!(self, Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }

    /// What the process exits with.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Differs => DIFFERS,
            Self::Files(_) | Self::Usage(_) | Self::Client(ClientError::Settings(_)) => USAGE,
            _ => FAILED,
        }
    }

    /// The failure for programs: the API's problem document, or the same `code` and `detail` for a failure of our own.
    pub(crate) fn document(&self) -> Value {
        let (code, detail) = match self {
            Self::Client(ClientError::Problem(problem)) => return json!({ "error": problem }),
            Self::Client(error @ ClientError::Transport { .. }) => ("no_response", error.chain()),
            Self::Client(error @ ClientError::Decode { .. }) => ("invalid_response", error.chain()),
            Self::Client(ClientError::Settings(_)) | Self::Usage(_) => ("usage", self.to_string()),
            Self::Files(_) => ("invalid_files", self.to_string()),
            Self::Io { source, .. } | Self::Output(source) => ("io", format!("{self}: {source}")),
            Self::Differs | Self::Unfinished(_) => ("unfinished", self.to_string()),
            Self::Wait { code, why } => (*code, why.clone()),
        };
        json!({ "error": { "code": code, "detail": detail } })
    }

    /// What is printed, in as many lines as it takes.
    pub(crate) fn render(&self) -> String {
        let text = match self {
            Self::Client(ClientError::Problem(problem)) => render_problem(problem),
            Self::Client(error) => {
                let chain = error.chain();
                let next = next_after_no_answer(error, &chain);
                let next = next.map(|next| format!("\n  next: {next}")).unwrap_or_default();
                format!("{}{next}", safe(&chain))
            }
            Self::Files(errors) => {
                errors.iter().map(|it| safe(it)).collect::<Vec<_>>().join("\n  ")
            }
            Self::Io { source, .. } | Self::Output(source) => {
                safe(&format!("{self}: {source}")).into_owned()
            }
            Self::Differs | Self::Unfinished(_) | Self::Usage(_) | Self::Wait { .. } => {
                safe(&self.to_string()).into_owned()
            }
        };
        format!("ballastctl: {text}")
    }
}

fn render_problem(problem: &Problem) -> String {
    let mut text = match problem.errors.first() {
        // The line below says the same.
        Some(first) if problem.detail == format!("{} {}", first.pointer, first.message) => {
            safe(&problem.title).into_owned()
        }
        _ => format!("{}: {}", safe(&problem.title), safe(&problem.detail)),
    };
    for error in &problem.errors {
        let of = match &error.resource {
            Some(resource) => format!("{} ", safe(&resource.to_string())),
            None => String::new(),
        };
        let (pointer, code) = (safe(&error.pointer), safe(&error.code));
        let _infallible = write!(text, "\n  {of}{pointer}: {} ({code})", safe(&error.message));
    }
    for referrer in &problem.referrers {
        let _infallible = write!(text, "\n  used by {}", safe(&referrer.to_string()));
    }
    let _infallible = write!(text, "\n  code: {} ({})", safe(&problem.code), problem.status);
    if !problem.request_id.is_empty() {
        let _infallible = write!(text, ", request {}", safe(&problem.request_id));
    }
    if let Some(next) = next_after_problem(problem) {
        let _infallible = write!(text, "\n  next: {next}");
    }
    text
}

fn next_after_problem(problem: &Problem) -> Option<&'static str> {
    Some(match (problem.code.as_str(), problem.status) {
        ("credentials_invalid", _) => "check name and password, and sign in again",
        ("too_many_attempts", _) => "wait a minute, then try again",
        (_, 401) => "sign in: ballastctl login URL (or renew BALLAST_TOKEN where that is set)",
        ("forbidden", _) => "sign in as somebody whose role allows it, or ask an administrator",
        ("not_found", _) if problem.detail.starts_with("there is no path /api/") => {
            "the node may be too old for this command: ballastctl status shows its version"
        }
        ("not_found", _) => "ballastctl get KIND lists what there is",
        ("revision_mismatch", _) => {
            "read it again (ballastctl get KIND NAME -o json), then repeat with its new revision"
        }
        ("already_exists", _) => "read what is there first: ballastctl get KIND NAME -o json",
        ("configuration_changed", _) => {
            "look at the plan again (--dry-run), then apply it with the index that it prints"
        }
        ("empty_declaration", _) => "if that is meant: --allow-empty",
        ("too_many_deletions", _) => "if that is meant: --delete-max-percent 100",
        ("too_few_healthy_members", _) => "to drain it anyway: --force, without --min-healthy",
        ("referenced", _) => "change or delete what uses it first",
        ("no_quorum", _) => {
            "nothing was changed, traffic flows on; ballastctl status says who is missing"
        }
        ("outcome_unknown", _) => "read before you repeat it: it may still take effect",
        ("change_waits", _) => "ballastctl confirm or ballastctl undo, then try again",
        ("too_large", _) => "apply it in parts",
        ("internal", _) => "look for the request in the node's log",
        ("busy" | "not_ready" | "stopped", _) => {
            "try again in a moment, or ask another node (BALLAST_URL)"
        }
        _ => return None,
    })
}

fn next_after_no_answer(error: &ClientError, chain: &str) -> Option<&'static str> {
    if !matches!(error, ClientError::Transport { .. }) {
        return None;
    }
    Some(if chain.contains("certificate") || chain.contains("UnknownIssuer") {
        "the server is not the one that you signed in at, or the cluster was made anew: compare \
         the authority's fingerprint, then ballastctl login URL"
    } else {
        "is the node up, and the address right? Any other node does as well: BALLAST_URL=https://…"
    })
}

#[cfg(test)]
mod tests;
