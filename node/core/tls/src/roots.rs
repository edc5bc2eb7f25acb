//! The operating system's trust store.

use std::time::{Duration, Instant};

use ballast_model::{Message, message};
use ballast_trust::{TrustError, TrustStore};

/// How long the operating system's authorities are taken to be unchanged.
const SYSTEM_ROOTS_KEPT: Duration = Duration::from_secs(60);

/// Why authorities can't be used, in a sentence.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RootsError(pub(crate) Message);

impl RootsError {
    /// The error with its key. For CA certificates from the configuration, it reads as a field error.
    pub fn message(&self) -> Message {
        self.0.clone()
    }
}

impl From<TrustError> for RootsError {
    fn from(error: TrustError) -> Self {
        Self(match error {
            TrustError::Empty => message!("trust.empty", "contains no certificate"),
            TrustError::Invalid { number, reason } => message!(
                "trust.invalid_certificate",
                "contains an invalid certificate at position {number}: {reason}",
                number,
                reason
            ),
            TrustError::NoSystemCertificates(None) => message!(
                "trust.no_system_cas",
                "the node's system trust store contains no CA certificates"
            ),
            TrustError::NoSystemCertificates(Some(error)) => message!(
                "trust.system_cas_unreadable",
                "the node's system trust store contains no CA certificates: {error}",
                error
            ),
        })
    }
}

/// The authorities that the operating system trusts; read when they are first needed and again when
/// they are needed a minute later.
#[derive(Debug, Default)]
pub struct SystemRoots {
    read: Option<(Instant, TrustStore)>,
}

impl SystemRoots {
    /// The authorities. Reads files: not for threads that carry traffic.
    ///
    /// # Errors
    /// There are none.
    pub fn load(&mut self) -> Result<TrustStore, RootsError> {
        if let Some((at, store)) = &self.read
            && at.elapsed() < SYSTEM_ROOTS_KEPT
        {
            return Ok(store.clone());
        }
        let store = TrustStore::system()?;
        self.read = Some((Instant::now(), store.clone()));
        Ok(store)
    }
}
