//! Notifications that cannot be delivered.

use super::Subject;
use crate::base::kind::Kind;

diagnoses! {
    /// What is wrong with a notifier.
    #[non_exhaustive]
    NotifierProblem {
        /// Several attempts in a row to deliver a notification have failed. Ballast keeps retrying.
        Failing(Warning, "notifier_failing") { notifier: String, node: String, error: String }
        about Subject::new(Kind::Notifier, notifier);
        says "notifier {notifier} cannot deliver notifications; last attempt, from node {node}: {error}";
    }
}
