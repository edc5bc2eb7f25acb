//! Why a call failed, and on which line.

use std::fmt;

use ballast_model::script::ScriptError;

/// The longest message, in bytes. Scripts choose its text.
const MESSAGE_MAX_BYTES: usize = 300;
/// The chunk name of `prelude.luau`. It is not a valid script name.
pub(crate) const PRELUDE: &str = "(ballast)";

/// The kind of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The script raised an error.
    Error,
    /// It exceeded its time limit.
    Time,
    /// It exceeded its step limit.
    Steps,
    /// It exceeded its memory limit.
    Memory,
    /// A body could not be buffered for it.
    Body,
}

impl Cause {
    pub(crate) const ALL: [Self; 5] =
        [Self::Error, Self::Time, Self::Steps, Self::Memory, Self::Body];

    /// The name in the status and in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Time => "time",
            Self::Steps => "steps",
            Self::Memory => "memory",
            Self::Body => "body",
        }
    }
}

/// A failed call. It is displayed as `script:line: message`.
#[derive(Clone, Debug)]
pub struct Failure {
    /// Its kind.
    pub cause: Cause,
    script: String,
    pub(crate) line: Option<u32>,
    pub(crate) message: String,
}

impl Failure {
    pub(crate) fn new(script: &str, cause: Cause, line: Option<u32>, message: &str) -> Self {
        let message = &message[..message.floor_char_boundary(MESSAGE_MAX_BYTES)];
        Self { cause, script: script.into(), line, message: message.replace(char::is_control, " ") }
    }

    /// Describes an error from the VM. Its line is the innermost one that belongs to the script.
    pub(crate) fn of(script: &str, error: &mlua::Error) -> Self {
        let (mut inner, mut trace) = (error, "");
        while let mlua::Error::CallbackError { cause, traceback } = inner {
            (inner, trace) = (cause, traceback);
        }
        let text = match inner {
            mlua::Error::RuntimeError(text) => text.clone(),
            other => other.to_string(),
        };
        let (message, own_trace) = text.split_once("\nstack traceback:").unwrap_or((&text, ""));
        let places = [message].into_iter().chain(trace.lines()).chain(own_trace.lines());
        let line =
            places.filter_map(|it| split_place(script, it.trim_start())).map(|it| it.0).next();
        if matches!(inner, mlua::Error::MemoryError(_)) {
            return Self::new(script, Cause::Memory, line, "exceeded limits.memory_max_bytes");
        }
        let place = split_place(script, message).or_else(|| split_place(PRELUDE, message));
        let message = match place.map_or(message, |it| it.1) {
            "attempt to modify a readonly table" => "globals and modules are read-only; use local",
            message => message,
        };
        Self::new(script, Cause::Error, line, message)
    }

    pub(crate) fn report(&self, at_ms: u64) -> ScriptError {
        let mut report = ScriptError::default();
        (report.cause, report.line) = (self.cause.as_str().to_owned(), self.line);
        (report.message, report.at_ms) = (self.to_string(), at_ms);
        report
    }
}

/// Splits `chunk:12: rest` into the line and the rest.
fn split_place<'a>(chunk: &str, text: &'a str) -> Option<(u32, &'a str)> {
    let text = text.strip_prefix(chunk)?.strip_prefix(':')?;
    let (digits, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    Some((digits.parse().ok()?, rest.trim_start_matches(':').trim_start()))
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.script, self.message),
            None => write!(f, "{}: {}", self.script, self.message),
        }
    }
}
