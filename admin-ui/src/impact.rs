//! The impact of a change according to its plan, with outages first.

use ballast_model::diagnostic::Severity;
use ballast_model::{Diagnostic, Plan};

use crate::i18n::say;

/// The codes of the warnings about rules that do not do what they seem to.
const RULE_WARNINGS: [&str; 3] = ["guard_bypassed", "path_wildcard", "rule_unreachable"];

/// The possibly unintended consequences of a change.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Impact {
    pub(crate) concerns: Vec<Diagnostic>,
}

impl Impact {
    pub(crate) fn new(plan: &Plan) -> Self {
        let mut concerns = plan.diagnostics.clone();
        // The diagnostics include every warning. Only older nodes send warnings without them.
        if concerns.is_empty() {
            concerns.extend(plan.warnings.iter().map(|warning| Diagnostic::text_only(warning)));
        }
        concerns.sort_by_key(|concern| concern.severity != Severity::Critical);
        Self { concerns }
    }

    /// The warnings about rules that are bypassed or never match.
    pub(crate) fn about_rules(&self) -> impl Iterator<Item = &Diagnostic> {
        let about = |code: &'static str| self.concerns.iter().filter(move |it| it.code == code);
        RULE_WARNINGS.into_iter().flat_map(about)
    }

    /// Whether the change would cause an outage for clients that are currently served.
    pub(crate) fn is_grave(&self) -> bool {
        self.concerns.iter().any(|concern| concern.severity == Severity::Critical)
    }
}

/// The console's wording for a warning that names an API option, which is a checkbox here.
pub(crate) fn reworded(warning: &Diagnostic) -> Option<String> {
    let key = warning.message_key.as_deref()?;
    let parameter = |name: &str| key.parameters.get(name)?.as_str();
    let fact = match key.id.as_str() {
        "backup.one_account_skipped" => say!("1 account is skipped."),
        "backup.accounts_skipped" => {
            let count = parameter("count")?;
            say!("{count} accounts are skipped.", count)
        }
        "restore.2fa_rule_skipped" => {
            let role = parameter("role")?;
            say!("The backup's 2FA requirement for the role {role} and higher is skipped.", role)
        }
        _ => return None,
    };
    Some(say!("{fact} To include accounts, select “Also restore users and tokens”.", fact))
}

#[cfg(test)]
mod tests;
