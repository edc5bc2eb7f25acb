//! Settings of the filter that runs scripts.

use super::FilterSettings;
use crate::base::kind::Kind;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::script::validate_scripts;

/// Runs scripts for HTTP requests.
#[settings]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LuaScripts {
    /// Names of the scripts (1 to 8). They see requests in this order, and responses in reverse order. A rule's list
    /// replaces the virtual server's.
    pub scripts: Vec<String>,
}

impl FilterSettings for LuaScripts {
    fn validate(&self, errors: &mut FieldErrors) {
        errors.require(!self.scripts.is_empty(), "scripts", "required", || {
            message!("field.required", "is required")
        });
        validate_scripts(errors, "scripts", &self.scripts);
    }

    fn visit_references(&self, visit: &mut dyn FnMut(&str, Kind, &str)) {
        for (i, name) in self.scripts.iter().enumerate() {
            visit(&format!("/scripts/{i}"), Kind::Script, name);
        }
    }
}
