//! Health checks that run a program.
//!
//! Invariant: the API chooses neither the program's path, nor its arguments, nor a variable that a loader or an
//! interpreter reads.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::validate::{self, FieldErrors};
use crate::message;

/// Most variables of one monitor.
pub const VARIABLE_MAX_COUNT: usize = 32;

/// Settings for an external health check. The probe passes if the program exits with status 0.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ExternalProbe {
    /// Name of the program in `monitors.programs` in `node.toml`. The probe fails on a node that does not list it.
    pub program: String,
    /// Values for the program (up to 32, of up to 4,096 bytes each). A variable `NAME` is passed in the environment as
    /// `BALLAST_VAR_NAME`. Names consist of up to 64 letters, digits and underscores.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub variables: BTreeMap<String, String>,
}

impl ExternalProbe {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        if self.program.contains('/') {
            let message = message!(
                "monitor.program_is_path",
                "must be a name, not a path; list the path under monitors.programs in node.toml on every \
                 traffic node, and use its name here"
            );
            errors.push("program", "invalid_name", message);
        } else {
            validate::name(errors, "program", &self.program);
        }
        errors.count("variables", self.variables.len(), 0, VARIABLE_MAX_COUNT);
        errors.within("variables", |errors| {
            for (name, value) in self.variables.iter().take(VARIABLE_MAX_COUNT) {
                let is_valid = (1..=64).contains(&name.len())
                    && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
                errors.require(is_valid, name, "invalid_name", || {
                    message!(
                        "monitor.invalid_variable",
                        "must have a name of 1 to 64 letters, digits or underscores"
                    )
                });
                errors.length(name, value.len(), 0, 4_096);
                errors.require(!value.contains('\0'), name, "invalid_value", super::contains_nul);
            }
        });
    }
}
