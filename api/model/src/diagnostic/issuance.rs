//! Problems with automatic (ACME) certificates.

use super::Subject;
use super::phrase::duration;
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
        about Subject::new(Kind::Certificate, certificate);
        says "certificate {certificate} could not be issued: {error}; fix the cause and run `ballastctl \
            certificate renew {certificate}`, or wait for the next attempt in {next_try_in}",
            next_try_in = duration(*next_try_in_s);
        /// A certificate is long overdue for renewal, or cannot be issued for the currently configured names.
        NotRenewed(Warning, "certificate_not_renewed") {
            certificate: String,
            ends_in_s: i64,
            error: String,
            next_try_in_s: i64,
        }
        about Subject::new(Kind::Certificate, certificate);
        says "certificate {certificate} could not be renewed and {end}: {error}; fix the cause and run \
            `ballastctl certificate renew {certificate}`, or wait for the next attempt in {next_try_in}",
            end = match ends_in_s {
                ..=0 => phrase!("expired {time} ago", time = duration(-ends_in_s)),
                _ => phrase!("expires in {time}", time = duration(*ends_in_s)),
            },
            next_try_in = duration(*next_try_in_s);
        /// The first certificate is being ordered.
        Awaited(Info, "certificate_awaited") { certificate: String }
        about Subject::new(Kind::Certificate, certificate);
        says "certificate {certificate} is being ordered and cannot be served until the CA issues it";
    }
}
