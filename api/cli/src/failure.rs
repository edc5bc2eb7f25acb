//! Why a command failed, in words that say what to do next.

use std::fmt::{self, Write};
use std::io;
use std::path::Path;

use ballast_client::ClientError;
use ballast_model::{FieldError, Problem};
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
    /// The call failed, and the command has better advice than the general hint.
    #[error("{error}")]
    Advised {
        /// What happened.
        error: ClientError,
        /// What to do next.
        hint: String,
    },
    /// Configuration files were rejected.
    #[error("{problem}")]
    Rejected {
        /// Its pointers are relative to the documents that `places` name.
        problem: Box<Problem>,
        /// Where each of the problem's errors is, if that is known.
        places: Vec<Option<Place>>,
    },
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

/// A line of a configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) file: String,
    pub(crate) line: usize,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

impl Failure {
    /// Replaces the hint, if the API responded with this error code.
    pub(crate) fn with_hint(self, code: &str, hint: &str) -> Self {
        let applies = |problem: &Problem| problem.code == code && !is_unknown_path(problem);
        match self {
            Self::Client(error) if error.problem().is_some_and(applies) => {
                Self::Advised { error, hint: hint.to_owned() }
            }
            other => other,
        }
    }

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
            Self::Client(error) | Self::Advised { error, .. } => match error {
                ClientError::Problem(problem) => return json!({ "error": problem }),
                ClientError::Transport { .. } => ("no_response", error.summary()),
                ClientError::Decode { .. } => ("invalid_response", error.summary()),
                ClientError::Settings(_) => ("usage", error.summary()),
            },
            Self::Rejected { problem, places } => {
                let mut problem = json!(problem);
                let errors = problem.get_mut("errors").and_then(Value::as_array_mut);
                for (error, place) in errors.into_iter().flatten().zip(places) {
                    if let Some(Place { file, line }) = place {
                        (error["file"], error["line"]) = (json!(file), json!(line));
                    }
                }
                return json!({ "error": problem });
            }
            Self::Usage(_) => ("usage", self.to_string()),
            Self::Files(_) => ("invalid_files", self.to_string()),
            Self::Io { source, .. } | Self::Output(source) => ("io", format!("{self}: {source}")),
            Self::Differs | Self::Unfinished(_) => ("unfinished", self.to_string()),
            Self::Wait { code, why } => (*code, why.clone()),
        };
        json!({ "error": { "code": code, "detail": detail } })
    }

    #[cfg(test)]
    pub(crate) fn render(&self) -> String {
        self.render_in(None)
    }

    /// The text for standard error. `context` is the named context that the command ran in.
    pub(crate) fn render_in(&self, context: Option<&str>) -> String {
        let text = match self {
            Self::Client(error) | Self::Advised { error, .. } => match error.problem() {
                Some(problem) => render_problem(problem, &[]),
                None => safe(&error.summary()).into_owned(),
            },
            Self::Rejected { problem, places } => render_problem(problem, places),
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
        let hint = self.hint(context.is_some()).map(|hint| format!("\n  hint: {}", safe(&hint)));
        crate::contexts::add_option(
            &format!("ballastctl: {text}{}", hint.unwrap_or_default()),
            context,
        )
    }

    /// A named context ignores the `BALLAST_*` variables, so its hints do not mention them.
    fn hint(&self, in_context: bool) -> Option<String> {
        match self {
            Self::Advised { hint, .. } => Some(hint.clone()),
            Self::Client(ClientError::Problem(problem)) | Self::Rejected { problem, .. } => {
                hint_for_resource(problem)
                    .or_else(|| next_after_problem(problem, in_context).map(str::to_owned))
            }
            Self::Client(error) => next_after_no_answer(error, in_context).map(str::to_owned),
            _ => None,
        }
    }
}

fn render_problem(problem: &Problem, places: &[Option<Place>]) -> String {
    let mut text = safe(&headline(problem)).into_owned();
    for (i, error) in problem.errors.iter().enumerate() {
        let line = error_line(error, places.get(i).and_then(Option::as_ref));
        let _infallible = write!(text, "\n  {}", safe(&line));
    }
    let relation = match problem.code.as_str() {
        "referenced" => "used by",
        "configuration_changed" => "changed:",
        "change_waits" => "awaiting confirmation:",
        _ => "resource:",
    };
    for referrer in &problem.referrers {
        let _infallible = write!(text, "\n  {relation} {}", safe(&referrer.to_string()));
    }
    let _infallible = write!(text, "\n  code: {} ({})", safe(&problem.code), problem.status);
    if !problem.request_id.is_empty() {
        let _infallible = write!(text, ", request {}", safe(&problem.request_id));
    }
    text
}

/// The title and the detail, or one of them if the other adds nothing.
fn headline(problem: &Problem) -> String {
    let Problem { title, detail, .. } = problem;
    if problem.errors.first().is_some_and(|first| detail.ends_with(&first.message)) {
        return title.clone();
    }
    let words: Vec<_> = detail.split([' ', ':', ',', ';']).collect();
    if title.split(' ').all(|word| words.iter().any(|it| it.eq_ignore_ascii_case(word))) {
        return detail.clone();
    }
    format!("{title}: {}", invalid_option(problem).as_ref().unwrap_or(detail))
}

fn error_line(error: &FieldError, place: Option<&Place>) -> String {
    let FieldError { pointer, message, code, .. } = error;
    let resource = error.resource.as_ref().map(|it| format!("{it} ")).unwrap_or_default();
    // Editors and CI systems link what a line begins with.
    let subject = match (place, format!("{resource}{pointer}")) {
        (Some(place), field) if field.is_empty() => place.to_string(),
        (Some(place), field) => format!("{place}: {field}"),
        (None, field) => field,
    };
    format!("{subject}: {message} ({code})")
}

/// The detail of an invalid query parameter, in terms of the option that sets it.
fn invalid_option(problem: &Problem) -> Option<String> {
    let key = problem.message_key.as_ref().filter(|_| problem.code == "invalid_parameter")?;
    let (name, reason) = (key.parameters.get("name")?.as_str()?, key.parameters.get("reason")?);
    let option = match name {
        "confirm_within_ms" if reason["key"]["parameters"]["max"].is_string() => {
            return Some("--confirm-within must be between 1s and 1d".to_owned());
        }
        "from" if reason["key"]["id"] == "api.from_after_to" => {
            return Some("the first index must not be greater than the second".to_owned());
        }
        "confirm_within_ms" => "confirm-within",
        "path_prefix" => "path",
        "rate_max_per_s" => "rate",
        "count" | "down" | "label" | "min_duration_ms" | "min_healthy" | "node" | "note"
        | "reason" => name,
        _ => return None,
    };
    Some(format!("--{} {}", option.replace('_', "-"), reason["text"].as_str()?))
}

/// A hint that names the resource which the problem is about.
fn hint_for_resource(problem: &Problem) -> Option<String> {
    let key = problem.message_key.as_ref()?;
    let resource = problem.to_message().resources().into_iter().next();
    if problem.code == "not_found" && key.parameters.contains_key("member") {
        let named = key.parameters.get("pool").and_then(Value::as_str).map(str::to_owned);
        let pool = named.or(resource.map(|it| it.name))?;
        return Some(format!("run `ballastctl get pool {pool}` to list its members"));
    }
    let resource = resource?;
    let get = format!("ballastctl get {} {}", resource.kind.singular(), resource.name);
    Some(match problem.code.as_str() {
        "not_found" => format!("run `ballastctl get {}` to list them", resource.kind.plural()),
        "revision_mismatch" => {
            format!("fetch the current version with `{get} -o json`, then retry with its revision")
        }
        "already_exists" => format!("inspect the existing resource with `{get} -o json`"),
        _ => return None,
    })
}

fn next_after_problem(problem: &Problem, in_context: bool) -> Option<&'static str> {
    Some(match (problem.code.as_str(), problem.status) {
        ("credentials_invalid", _) => "check the username and password, then sign in again",
        ("too_many_attempts", _) => "wait a minute, then try again",
        (_, 401) if in_context => "sign in again with `ballastctl login URL`",
        (_, 401) => "run `ballastctl login URL`, or update BALLAST_TOKEN if it is set",
        ("forbidden", _) => "sign in with a role that has this permission, or ask an administrator",
        ("not_found", _) if is_unknown_path(problem) => {
            "the node may be too old for this command; run `ballastctl status` to see its version"
        }
        ("not_found", _) if problem.message_key.is_none() => {
            "run `ballastctl get KIND` to list existing resources"
        }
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
        ("referenced", _) => "first update or delete the resources that use it",
        ("no_quorum", _) => {
            "nothing was changed, and nodes keep serving the last configuration; run `ballastctl status` to see which nodes are down"
        }
        ("outcome_unknown", _) => {
            "the change may still take effect; check the current state before you retry"
        }
        ("change_waits", _) => "run `ballastctl confirm` or `ballastctl undo`, then try again",
        ("too_large", _) => "apply the configuration in parts",
        ("internal", _) => "search the node's log for the request ID",
        ("busy" | "not_ready" | "stopped", _) if in_context => "try again in a moment",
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

fn next_after_no_answer(error: &ClientError, in_context: bool) -> Option<&'static str> {
    if !matches!(error, ClientError::Transport { .. }) {
        return None;
    }
    Some(if in_context && error.is_untrusted_certificate() {
        "the URL may lead to another cluster, or the cluster's CA was replaced; verify the CA fingerprint or \
         certificate, then run `ballastctl login URL`"
    } else if in_context {
        "check that the node is running and the URL is correct, or list more nodes with `ballastctl login URL,URL`"
    } else if error.is_untrusted_certificate() {
        "the URL may lead to another cluster, or the cluster's CA was replaced; verify the CA fingerprint or \
         certificate, then run `ballastctl login URL` or update BALLAST_CA_FINGERPRINT or BALLAST_CA_CERT"
    } else {
        "check that the node is running and the URL is correct, or use another node with BALLAST_URL=https://…"
    })
}

#[cfg(test)]
mod tests;
