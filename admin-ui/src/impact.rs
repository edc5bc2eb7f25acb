//! The impact of a change according to its plan, with outages first.

use ballast_model::diagnostic::Severity;
use ballast_model::{Diagnostic, Kind, Plan, Problem};

use crate::i18n::say;

/// The codes of the warnings about rules that do not do what they seem to.
const RULE_WARNINGS: [&str; 3] = ["guard_bypassed", "path_wildcard", "rule_unreachable"];

/// The codes of the warnings that need a confirmation, like an outage.
const GRAVE_WARNINGS: [&str; 12] = [
    "active_group_lost",
    "allow_lists_conflict",
    "incident_action_ended",
    "logins_conflict",
    "member_protocol_changed",
    "members_enabled_again",
    "redirect_loop",
    "route_skips_protection",
    "several_active_members",
    "site_bypasses_protection",
    "site_pool_unused",
    "sites_unreachable",
];

/// The possibly unintended consequences of a change.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Impact {
    pub(crate) concerns: Vec<Diagnostic>,
    /// The warnings that the resource also has without the change.
    pub(crate) earlier: Vec<Diagnostic>,
}

impl Impact {
    pub(crate) fn new(plan: &Plan) -> Self {
        let mut concerns = plan.diagnostics.clone();
        // The diagnostics include every warning. Only older nodes send warnings without them.
        if concerns.is_empty() {
            concerns.extend(plan.warnings.iter().map(|warning| Diagnostic::text_only(warning)));
        }
        concerns.sort_by_key(|concern| concern.severity != Severity::Critical);
        Self { concerns, earlier: Vec::new() }
    }

    /// Sets aside the warnings that are also in `unchanged`, the plan of the stored resource. Outages are never set aside.
    pub(crate) fn beyond(self, unchanged: &Plan) -> Self {
        let (earlier, concerns) = self.concerns.into_iter().partition(|concern| {
            concern.severity != Severity::Critical
                && unchanged.diagnostics.iter().any(|it| it.message == concern.message)
        });
        Self { concerns, earlier }
    }

    /// The warnings about rules that are bypassed or never match.
    pub(crate) fn about_rules(&self) -> impl Iterator<Item = &Diagnostic> {
        let about = |code: &'static str| self.concerns.iter().filter(move |it| it.code == code);
        RULE_WARNINGS.into_iter().flat_map(about)
    }

    /// The reason why a form that offers no confirmation refuses the change: a warning that clients would be locked out.
    pub(crate) fn refusal(&self) -> Option<Problem> {
        let warning = self.concerns.iter().find(|it| GRAVE_WARNINGS.contains(&it.code.as_str()))?;
        Some(Problem::new(0, "warning", "", crate::i18n::sentence(warning)))
    }

    /// Whether the change needs a confirmation.
    pub(crate) fn is_grave(&self) -> bool {
        self.concerns.iter().any(is_grave)
    }
}

fn is_grave(concern: &Diagnostic) -> bool {
    let is_of_site = concern.resource.as_ref().is_some_and(|it| it.kind == Kind::Site.singular());
    concern.severity == Severity::Critical
        || GRAVE_WARNINGS.contains(&concern.code.as_str())
        // A protection for such a path protects nothing.
        || is_of_site && concern.code == "path_wildcard"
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
