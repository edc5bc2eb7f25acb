//! Sentences about a member that status reports show.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::sync::{Mutex, PoisonError};

use ballast_model::status::MemberError;

/// What was noted of a member beside its health. Nothing here is read at a choice, and most members have none.
#[derive(Debug, Default)]
pub struct MemberNotes {
    /// Locked by status reports, and tried by workers where a connection has failed.
    last_error: Mutex<Option<Box<MemberError>>>,
    /// Locked by compilation and status reports.
    agent: Mutex<Option<Box<str>>>,
    verifying: AtomicBool,
}

impl MemberNotes {
    /// Notes why a connection failed. Waits for nobody: where somebody reads the last error, or notes another, this
    /// one is not noted.
    pub fn set_last_error(&self, text: String, at_ms: u64) {
        if let Ok(mut held) = self.last_error.try_lock() {
            *held = Some(Box::new(MemberError { text, at_ms }));
        }
    }

    /// Why the last connection failed that did so in a way that is not plain from the reason.
    pub fn last_error(&self) -> Option<MemberError> {
        self.last_error.lock().unwrap_or_else(PoisonError::into_inner).as_deref().cloned()
    }

    /// What the member's agent has changed, in a sentence.
    pub fn agent(&self) -> Option<String> {
        self.agent.lock().unwrap_or_else(PoisonError::into_inner).as_deref().map(str::to_owned)
    }

    /// Notes whether a caller waits for new health checks. This changes the member's status, not its traffic.
    pub fn set_verifying(&self, is_verifying: bool) {
        self.verifying.store(is_verifying, Release);
    }

    /// Whether such checks are still running.
    pub fn is_verifying(&self) -> bool {
        self.verifying.load(Acquire)
    }

    pub(crate) fn set_agent(&self, text: Option<String>) {
        *self.agent.lock().unwrap_or_else(PoisonError::into_inner) =
            text.map(String::into_boxed_str);
    }
}
