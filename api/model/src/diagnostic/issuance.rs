//! Problems with automatic (ACME) certificates.

use std::fmt;

use super::{Diagnosis, Subject, span};
use crate::base::kind::Kind;

diagnoses! {
    /// A problem with an automatic (ACME) certificate.
    IssuanceProblem {
        /// No certificate has been issued yet, and the CA rejects the order or is unreachable.
        NotObtained(Warning, "certificate_not_obtained") {
            certificate: String,
            error: String,
            next_try_in_s: i64,
        }
        /// A certificate is long overdue for renewal, or cannot be issued for the currently configured names.
        NotRenewed(Warning, "certificate_not_renewed") {
            certificate: String,
            ends_in_s: i64,
            error: String,
            next_try_in_s: i64,
        }
        /// The first certificate is being ordered.
        Awaited(Info, "certificate_awaited") { certificate: String }
    }
}

impl Diagnosis for IssuanceProblem {
    fn resource(&self) -> Option<Subject> {
        let (Self::NotObtained { certificate, .. }
        | Self::NotRenewed { certificate, .. }
        | Self::Awaited { certificate }) = self;
        Some(Subject::new(Kind::Certificate, certificate))
    }
}

impl fmt::Display for IssuanceProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotObtained { certificate, error, next_try_in_s } => write!(
                f,
                "certificate {certificate} could not be issued: {error}; fix the cause and run `ballastctl \
                 certificate renew {certificate}`, or wait for the next attempt in {}",
                span(*next_try_in_s)
            ),
            Self::NotRenewed { certificate, ends_in_s, error, next_try_in_s } => {
                write!(f, "certificate {certificate} could not be renewed and ")?;
                match ends_in_s {
                    ..=0 => write!(f, "expired {} ago", span(-ends_in_s))?,
                    _ => write!(f, "expires in {}", span(*ends_in_s))?,
                }
                write!(
                    f,
                    ": {error}; fix the cause and run `ballastctl certificate renew {certificate}`, or wait for the \
                     next attempt in {}",
                    span(*next_try_in_s)
                )
            }
            Self::Awaited { certificate } => {
                write!(
                    f,
                    "certificate {certificate} is being ordered and cannot be served until the CA issues it"
                )
            }
        }
    }
}
