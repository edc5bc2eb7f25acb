//! A SecLang engine: it compiles ModSecurity rule files, such as the OWASP Core Rule Set (CRS), and runs them.
//!
//! ```text
//! files ─► compile ─► RuleSet ─► Transaction: request head, request body, response head, response body, log
//!                                     │ per rule: targets ─► transformations ─► operator ─► actions
//!                                     ▼
//!                              matches, scores, verdict
//! ```
//! Where ModSecurity 2 and libmodsecurity 3 differ, the engine follows libmodsecurity.
//!
//! Invariants: a rule either works or makes the compilation fail, and matching time is linear in the input.

#![forbid(unsafe_code)]

mod alphabet;
mod body;
mod compile;
mod operator;
mod pattern;
mod rule;
mod rule_set;
pub mod samples;
mod template;
mod transaction;
mod transform;
mod values;
mod variable;

pub use body::{ARGUMENTS_MAX_COUNT, BODY_MAX_DEPTH};
pub use compile::Diagnostic;
pub use rule::Exclusion;
pub use rule_set::{RuleSet, Settings, Tuning};
pub use transaction::{Match, Request, Scores, Transaction, Verdict};
