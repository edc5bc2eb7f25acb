//! Warns of scripts that are attached but do not run.

use std::collections::{BTreeMap, BTreeSet};

use super::Warning;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::filters::Filters;
use crate::spec::policy::PolicyRule;
use crate::spec::virtual_server::VirtualServerSpec;

/// The names of the other HTTP handlers start with these.
const HTTP_HANDLERS: [&str; 4] = ["on_request", "on_upstream", "on_response", "on_log"];

/// Warnings about the attachments that `drafts` change. A handler counts as defined if its name is in the source.
pub(super) fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let mut scripts: BTreeMap<_, _> =
        config.scripts.iter().map(|it| (&*it.name, &it.spec)).collect();
    if scripts.is_empty() && drafts.iter().all(|draft| draft.kind() != Kind::Script) {
        return Vec::new();
    }
    let mut policies: BTreeMap<_, _> =
        config.policies.iter().map(|it| (&*it.name, &it.spec)).collect();
    let mut servers: BTreeMap<_, _> =
        config.virtual_servers.iter().map(|it| (&*it.name, &it.spec)).collect();
    for draft in drafts {
        match draft {
            AnyDraft::Script(it) => _ = scripts.insert(&it.name, &it.spec),
            AnyDraft::Policy(it) => _ = policies.insert(&it.name, &it.spec),
            AnyDraft::VirtualServer(it) => _ = servers.insert(&it.name, &it.spec),
            _ => {}
        }
    }
    let drafted: BTreeSet<_> = drafts.iter().map(|draft| (draft.kind(), draft.name())).collect();
    let mut warnings = Vec::new();
    for (name, server) in &servers {
        let is_changed = |policy: &&String| {
            drafted.contains(&(Kind::VirtualServer, name))
                || drafted.contains(&(Kind::Policy, policy))
        };
        for policy in server.policies.iter().filter(is_changed) {
            let rules = policies.get(policy.as_str()).into_iter().flat_map(|it| &it.rules);
            warnings.extend(rules.filter_map(|rule| replaced(name, server, policy, rule)));
        }
    }
    // The resource, the script, and whether it is attached to connections.
    let mut attachments = BTreeSet::new();
    for (name, server) in servers {
        let user = (Kind::VirtualServer, name);
        attachments.extend(server.connection_scripts.iter().map(|it| (user, it, true)));
        attachments.extend(listed(&server.http.filters).map(|it| (user, it, false)));
    }
    for (name, policy) in policies {
        let used = policy.rules.iter().flat_map(|rule| listed(&rule.filters));
        attachments.extend(used.map(|it| ((Kind::Policy, name), it, false)));
    }
    attachments.retain(|(user, script, _)| {
        drafted.contains(user) || drafted.contains(&(Kind::Script, script.as_str()))
    });
    let warn = |((kind, name), script, is_connection): (_, &String, _)| {
        let source = &scripts.get(script.as_str())?.source;
        let resource = Message::resource(Kind::Script, script);
        let message = match is_connection {
            true if !source.contains("on_connect") => message!(
                "plan.script_without_connect",
                "{resource} never runs, because it has no on_connect; list it in the lua filter \
                 instead of connection_scripts",
                resource
            ),
            false if !HTTP_HANDLERS.iter().any(|it| source.contains(it)) => message!(
                "plan.script_without_http",
                "{resource} never runs, because it has only on_connect; list it in the virtual \
                 server's connection_scripts instead of the lua filter",
                resource
            ),
            _ => return None,
        };
        Some(Warning::about("script_never_runs", kind, name, message).naming(Kind::Script, script))
    };
    warnings.extend(attachments.into_iter().filter_map(warn));
    warnings
}

/// Warns if the rule's list leaves out one of the virtual server's scripts, which might authenticate clients.
fn replaced(
    name: &str,
    server: &VirtualServerSpec,
    policy: &str,
    rule: &PolicyRule,
) -> Option<Warning> {
    let own = &rule.filters.lua.as_ref()?.scripts;
    let script = listed(&server.http.filters).find(|script| !own.contains(script))?;
    let message = message!(
        "plan.script_replaced",
        "{resource} does not run for rule {rule} of {policy}, whose list of scripts replaces the \
         virtual server's; add it to that list if it should",
        resource = Message::resource(Kind::Script, script),
        rule = rule.name.as_str(),
        policy = Message::resource(Kind::Policy, policy)
    );
    let warning = Warning::about("script_replaced", Kind::VirtualServer, name, message);
    Some(warning.naming(Kind::Script, script).naming(Kind::Policy, policy))
}

fn listed(filters: &Filters) -> impl Iterator<Item = &String> {
    filters.lua.iter().flat_map(|lua| &lua.scripts)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rule_that_drops_a_script_gets_a_warning() {
        let filters = |scripts: &[&str]| json!({"lua": {"scripts": scripts}});
        for (scripts, count) in [(&["sale"][..], 1), (&["sale", "auth"], 0)] {
            let http = json!({"filters": filters(&["auth"])});
            let server =
                json!({"protocol": "http", "addresses": [], "policies": ["auth"], "http": http});
            let drafts = [
                (Kind::Script, json!({"source": "function on_request() end"})),
                (Kind::Policy, json!({"rules": [{"name": "r", "filters": filters(scripts)}]})),
                (Kind::VirtualServer, server),
            ];
            let drafts = drafts.map(|(kind, spec)| {
                AnyDraft::from_value(kind, json!({"name": "auth", "spec": spec})).unwrap()
            });
            assert_eq!(warnings(&Config::default(), &drafts).len(), count, "{scripts:?}");
        }
    }

    #[test]
    fn a_script_in_the_wrong_list_gets_a_warning() {
        let http = json!({"filters": {"lua": {"scripts": ["s"]}}});
        for (handler, field, value, count) in [
            ("on_connect", "connection_scripts", json!(["s"]), 0),
            ("on_request", "connection_scripts", json!(["s"]), 1),
            ("on_connect", "http", http.clone(), 1),
            ("on_log", "http", http, 0),
        ] {
            let script = json!({"source": format!("function {handler}() end")});
            let server = json!({"protocol": "http", "addresses": [], field: value});
            let drafts =
                [(Kind::Script, script), (Kind::VirtualServer, server)].map(|(kind, spec)| {
                    AnyDraft::from_value(kind, json!({"name": "s", "spec": spec})).unwrap()
                });
            assert_eq!(warnings(&Config::default(), &drafts).len(), count, "{handler} {field}");
        }
    }
}
