//! Trying a health check against the members of a pool before it is saved.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::diagnostic::Diagnostic;

/// The most members that one test checks.
pub const MEMBER_MAX_COUNT: usize = 20;
/// The longest timeout of a test, in ms. A monitor's longer timeout is reduced to it.
pub const TIMEOUT_MAX_MS: u64 = 5_000;

/// The result of `POST /pools/{name}/test-monitor`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct MonitorTestReport {
    /// The checks that each traffic node ran, for up to 20 members. Enabled members come first.
    pub nodes: BTreeMap<String, Vec<MemberCheck>>,
    /// The nodes that ran no checks, each with the reason.
    pub unreachable: BTreeMap<String, String>,
}

/// One health check of one member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct MemberCheck {
    /// The member's name.
    pub member: String,
    /// Whether the member passed.
    pub passed: bool,
    /// What happened, such as `HTTP 503 after 12 ms; expected 200-399`.
    pub detail: String,
    /// The failure in machine-readable form.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diagnostic: Option<Box<Diagnostic>>,
}
