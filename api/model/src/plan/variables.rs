//! Warns of rules that read a variable that no earlier rule sets, or a header that an earlier rule edits.

use std::collections::{BTreeMap, BTreeSet};

use super::Warning;
use crate::base::kind::Kind;
use crate::config::Config;
use crate::message;
use crate::spec::policy::Condition;

/// Most warnings for one virtual server.
const NAMED_MAX_COUNT: usize = 20;

/// The warnings for virtual server `server`, which uses `policies`.
pub(super) fn warnings(config: &Config, server: &str, policies: &[String]) -> Vec<Warning> {
    let (mut variables, mut headers) = (BTreeSet::new(), BTreeMap::new());
    let mut warnings = Vec::new();
    for policy in policies.iter().filter_map(|name| config.policies.get(name)) {
        for rule in &policy.spec.rules {
            let warning = |code, message| {
                Warning::about(code, Kind::VirtualServer, server, message)
                    .naming(Kind::Policy, &policy.name)
            };
            let full_name = || format!("{}/{}", policy.name, rule.name);
            let required = rule.required_variables();
            if let Some(name) = required.iter().find(|name| !variables.contains(*name)) {
                let message = message!(
                    "plan.variable_not_set",
                    "rule {rule} reads variable {name}, which no earlier rule sets; it is always empty",
                    rule = full_name(),
                    name
                );
                warnings.push(warning("variable_not_set", message));
            }
            if let Some(when) = rule.when.as_ref().filter(|_| !headers.is_empty()) {
                when.visit("", &mut |_, condition| {
                    let Condition::Header(field) = condition else { return };
                    let Some(by) = headers.get(&field.name.to_ascii_lowercase()) else { return };
                    let by: &&String = by;
                    let message = message!(
                        "plan.edited_header_matched",
                        "rule {rule} matches header {name} as the client sent it, not as an earlier rule \
                         sets it; to pass a value between rules, use variables",
                        rule = full_name(),
                        name = field.name
                    );
                    warnings.push(warning("edited_header_matched", message).naming(Kind::Policy, by));
                });
            }
            if warnings.len() >= NAMED_MAX_COUNT {
                return warnings;
            }
            if rule.action.is_continue() {
                variables.extend(rule.variables.iter().map(|it| it.name.as_str()));
                let edits = &rule.request_headers;
                let names = edits.set.keys().chain(edits.add.keys());
                headers.extend(names.map(|name| (name.to_ascii_lowercase(), &policy.name)));
            }
        }
    }
    warnings
}

/// Warns of `variable` persistence whose variable no rule sets, on virtual servers that are in `servers` or use one of
/// `policies`.
pub(super) fn of_persistence(
    config: &Config,
    servers: &BTreeSet<&str>,
    policies: &BTreeSet<&str>,
) -> Vec<Warning> {
    let warnings = config.virtual_servers.iter().filter_map(|server| {
        let crate::spec::virtual_server::Persistence::Variable { name, .. } = &server.spec.persistence else {
            return None;
        };
        let used = &server.spec.policies;
        let is_affected = servers.contains(server.name.as_str())
            || used.iter().any(|policy| policies.contains(policy.as_str()));
        let rules = used.iter().filter_map(|it| config.policies.get(it)).flat_map(|it| &it.spec.rules);
        let mut variables = rules.flat_map(|rule| &rule.variables);
        (is_affected && !variables.any(|it| it.name == *name)).then(|| {
            let message = message!(
                "plan.persistence_variable_not_set",
                "persistence uses variable {name}, which no rule sets, so clients do not stay on their member",
                name
            );
            Warning::about("variable_not_set", Kind::VirtualServer, &server.name, message)
        })
    });
    warnings.collect()
}

#[cfg(test)]
mod tests;
