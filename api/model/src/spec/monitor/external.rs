//! Health checks that run a program.
//!
//! Invariant: the API chooses neither the program's path, nor its arguments, nor a variable that a loader or an
//! interpreter reads.

use std::collections::BTreeMap;

use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// Most variables of one monitor.
pub const VARIABLE_MAX_COUNT: usize = 32;

/// Settings for an external health check. The probe passes if the program exits with status 0.
#[settings]
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct ExternalProbe {
    /// Name of the program in `monitors.programs` in `node.toml`. The probe fails on a node that does not list it.
    pub program: String,
    /// Values that the check receives. Each can have up to 4,096 bytes. A variable `NAME` is passed in the environment as
    /// `BALLAST_VAR_NAME`. Names consist of up to 64 letters, digits and underscores.
    #[field(omit_default, count = 0..=VARIABLE_MAX_COUNT)]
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
