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
    #[error("there are changes to apply")]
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
    #[error("cannot write to standard output")]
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
        Self::Usage(format!("cannot read {}: {source}", path.display()))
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
                let next = next_after_no_answer(error);
                let next = next.map(|next| format!("\n  hint: {next}")).unwrap_or_default();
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
        Some(first) if problem.detail.ends_with(&first.message) => {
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
        let _infallible = write!(text, "\n  hint: {next}");
    }
    text
}

fn next_after_problem(problem: &Problem) -> Option<&'static str> {
    Some(match (problem.code.as_str(), problem.status) {
        ("credentials_invalid", _) => "check the username and password, then sign in again",
        ("too_many_attempts", _) => "wait a minute, then try again",
        (_, 401) => "run `ballastctl login URL`, or update BALLAST_TOKEN if it is set",
        ("forbidden", _) => "sign in with a role that has this permission, or ask an administrator",
        ("not_found", _) if is_unknown_path(problem) => {
            "the node may be too old for this command; run `ballastctl status` to see its version"
        }
        ("not_found", _) => "run `ballastctl get KIND` to list existing resources",
        ("revision_mismatch", _) => {
            "fetch the current version with `ballastctl get KIND NAME -o json`, then retry with its revision"
        }
        ("already_exists", _) => {
            "inspect the existing resource with `ballastctl get KIND NAME -o json`"
        }
        ("configuration_changed", _) => {
            "review the plan again with --dry-run, then apply with the index that it prints"
        }
        ("empty_declaration", _) => "if this is intended, pass --allow-empty",
        ("too_many_deletions", _) => "if this is intended, pass --delete-max-percent 100",
        ("too_few_healthy_members", _) => "to drain it anyway, pass --force and omit --min-healthy",
        ("referenced", _) => "first update or delete the resources that use it",
        ("no_quorum", _) => {
            "nothing was changed and traffic is not affected; run `ballastctl status` to see which nodes are down"
        }
        ("outcome_unknown", _) => {
            "the change may still take effect; check the current state before you retry"
        }
        ("change_waits", _) => "run `ballastctl confirm` or `ballastctl undo`, then try again",
        ("too_large", _) => "apply the configuration in parts",
        ("internal", _) => "search the node's log for the request ID",
        ("busy" | "not_ready" | "stopped", _) => {
            "try again in a moment, or set BALLAST_URL to another node"
        }
        _ => return None,
    })
}

fn is_unknown_path(problem: &Problem) -> bool {
    match &problem.message_key {
        Some(key) => key.id == "api.unknown_path",
        // The wording of released nodes, which send no key.
        None => problem.detail.starts_with("there is no path /api/"),
    }
}

fn next_after_no_answer(error: &ClientError) -> Option<&'static str> {
    if !matches!(error, ClientError::Transport { .. }) {
        return None;
    }
    Some(if error.is_untrusted_certificate() {
        "this is not the server that you signed in to, or the cluster was recreated; verify the CA fingerprint, then \
         run `ballastctl login URL`"
    } else {
        "check that the node is running and the URL is correct, or use another node with BALLAST_URL=https://…"
    })
}

#[cfg(test)]
mod tests;
