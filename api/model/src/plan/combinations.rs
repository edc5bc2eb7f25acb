//! Warnings about rules that do not work as expected together with a virtual server's filters or FastCGI pools.

use std::collections::{BTreeMap, BTreeSet};

use super::Warning;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::config::Config;
use crate::message;
use crate::spec::filters::cache::Cache;
use crate::spec::filters::{FilterName, Filters};
use crate::spec::policy::{Action, Piece, PolicyRule, Template};
use crate::spec::pool::cgi::FastCgiSettings;
use crate::spec::pool::http2::MemberProtocol;
use crate::spec::virtual_server::{CacheableResponses, Persistence, VirtualServerSpec};

/// The most warnings of each kind for one virtual server.
const NAMED_MAX_COUNT: usize = 5;

/// A rule, and the name of its policy.
type Placed<'a> = (&'a str, &'a PolicyRule);

/// The few rules of a list of policies that the warnings are about.
#[derive(Default)]
struct Relevant<'a> {
    caches: Vec<&'a Cache>,
    disables_cache: bool,
    substitutes: bool,
    removes_range: bool,
    /// Rules that send a unique value, with the header and the variable.
    unique: Vec<(Placed<'a>, &'a str, String)>,
    random_splits: Vec<Placed<'a>>,
    /// Rules that protect an exact path, with the path and whether its `PATH_INFO` is covered.
    exact: Vec<(Placed<'a>, &'a str, bool)>,
    pools: BTreeSet<&'a str>,
}

/// Warnings about the virtual servers that are in `servers` or use one of `policies`.
pub(super) fn warnings(
    config: &Config,
    servers: &BTreeSet<&str>,
    policies: &BTreeSet<&str>,
) -> Vec<Warning> {
    let (mut known, mut warnings) = (BTreeMap::new(), Vec::new());
    for server in config.virtual_servers.iter() {
        let (name, spec) = (server.name.as_str(), &server.spec);
        if !servers.contains(name) && !spec.policies.iter().any(|it| policies.contains(it.as_str()))
        {
            continue;
        }
        let rules =
            &*known.entry(&spec.policies).or_insert_with(|| Relevant::of(config, &spec.policies));
        let found = [
            ("cache_ignores_header", unkeyed_headers(spec, rules)),
            ("cache_breaks_split", broken_splits(spec, rules)),
            ("script_path_unprotected", unprotected_scripts(config, spec, rules)),
        ];
        for (code, message) in [
            ("cache_ignores_sessions", ignored_sessions(spec, rules)),
            ("substitution_skips_ranges", skipped_ranges(spec, rules)),
        ] {
            warnings.extend(message.map(|it| Warning::about(code, Kind::VirtualServer, name, it)));
        }
        for (code, found) in found {
            warnings.extend(found.into_iter().take(NAMED_MAX_COUNT).map(|(policy, message)| {
                Warning::about(code, Kind::VirtualServer, name, message)
                    .naming(Kind::Policy, policy)
            }));
        }
    }
    warnings
}

impl<'a> Relevant<'a> {
    fn of(config: &'a Config, names: &[String]) -> Self {
        let mut found = Self::default();
        let policies = names.iter().filter_map(|name| config.policies.get(name));
        for placed in
            policies.flat_map(|it| it.spec.rules.iter().map(|rule| (it.name.as_str(), rule)))
        {
            let (rule, edits) = (placed.1, &placed.1.request_headers);
            found.disables_cache |= rule.filters.disable.contains(&FilterName::Cache);
            found.substitutes |= substitutes(&rule.filters);
            found.removes_range |= edits.remove.iter().any(|it| it.eq_ignore_ascii_case("range"));
            found.caches.extend(rule.filters.cache.as_deref());
            let replaced = edits.replace.iter().map(|it| (&it.name, &it.to));
            for (name, template) in edits.set.iter().chain(&edits.add).chain(replaced) {
                found
                    .unique
                    .extend(unique_variable(template).map(|it| (placed, name.as_str(), it)));
            }
            found.exact.extend(
                rule.protected_paths()
                    .into_iter()
                    .map(|(path, is_covered)| (placed, path, is_covered)),
            );
            match &rule.action {
                Action::Pool(pool) => _ = found.pools.insert(pool),
                Action::Split(split) => {
                    found.pools.extend(split.pools.iter().map(|it| it.pool.as_str()));
                    found.random_splits.extend(split.stable_by.is_none().then_some(placed));
                }
                _ => {}
            }
        }
        found
    }
}

/// With `ignore_cookies`, the cache has a more serious warning of its own.
fn ignored_sessions(server: &VirtualServerSpec, rules: &Relevant<'_>) -> Option<Message> {
    let cache = server.http.filters.cache.as_deref().filter(|_| !rules.disables_cache)?;
    let is_shared = !cache.default_ttl.is_empty()
        && !cache.ignores_all_cookies()
        && cache.key.cookies.is_empty();
    is_shared.then(|| {
        message!(
            "plan.cache_ignores_sessions",
            "default_ttl stores pages for visitors without cookies, and signed-in users get them too; if pages differ \
             by session, disable the cache for the session cookie with a rule"
        )
    })
}

fn substitutes(filters: &Filters) -> bool {
    filters.substitution.as_ref().is_some_and(|it| !it.replacements.is_empty())
}

fn skipped_ranges(server: &VirtualServerSpec, rules: &Relevant<'_>) -> Option<Message> {
    let is_substituted = rules.substitutes || substitutes(&server.http.filters);
    (is_substituted && !rules.removes_range).then(|| {
        message!(
            "plan.substitution_skips_ranges",
            "a client that requests a range can get the text without substitution; to prevent that, remove the Range \
             header with a rule"
        )
    })
}

fn unique_variable(template: &Template) -> Option<String> {
    let mut pieces = template.pieces().unwrap_or_default().into_iter();
    pieces
        .find(|it| matches!(it, Piece::Variable(variable) if variable.is_unique()))
        .map(|it| it.to_string())
}

fn unkeyed_headers<'a>(
    server: &VirtualServerSpec,
    rules: &Relevant<'a>,
) -> Vec<(&'a str, Message)> {
    let caches = || rules.caches.iter().copied().chain(server.http.filters.cache.as_deref());
    let lacks =
        |cache: &Cache, header| !cache.key.headers.iter().any(|it| it.eq_ignore_ascii_case(header));
    let unkeyed = rules.unique.iter().filter(|(_, header, _)| caches().any(|it| lacks(it, header)));
    let warning = |((policy, rule), header, variable): &(Placed<'a>, &str, String)| {
        let message = message!(
            "plan.cache_ignores_header",
            "rule {rule} sends {variable} in {header}, which the cache key leaves out; if responses depend on it, \
             add the header to the cache's key.headers",
            rule = format!("{policy}/{}", rule.name),
            variable,
            header
        );
        (*policy, message)
    };
    unkeyed.map(warning).collect()
}

fn broken_splits<'a>(server: &VirtualServerSpec, rules: &Relevant<'a>) -> Vec<(&'a str, Message)> {
    let has_cache = server.http.filters.cache.is_some() || !rules.caches.is_empty();
    let handling = server.http.persistence_cookie.as_ref().map(|it| it.cacheable_responses);
    let needs_member =
        |rule: &PolicyRule| match rule.persistence.as_ref().unwrap_or(&server.persistence) {
            Persistence::ApplicationCookie { .. } => true,
            Persistence::Cookie { .. } => handling == Some(CacheableResponses::OmitCookie),
            _ => false,
        };
    let broken = rules.random_splits.iter().filter(|(_, rule)| has_cache && needs_member(rule));
    let warning = |(policy, rule): &Placed<'a>| {
        let message = message!(
            "plan.cache_breaks_split",
            "cached responses cannot start this persistence, so a new client of rule {rule} can get pages from all \
             of its pools; set stable_by on the split",
            rule = format!("{policy}/{}", rule.name)
        );
        (*policy, message)
    };
    broken.map(warning).collect()
}

fn unprotected_scripts<'a>(
    config: &Config,
    server: &VirtualServerSpec,
    rules: &Relevant<'a>,
) -> Vec<(&'a str, Message)> {
    if rules.exact.is_empty() {
        return Vec::new();
    }
    let default = FastCgiSettings::default();
    let pools = rules.pools.iter().copied().chain([server.pool.as_str()]);
    let pools = pools
        .filter_map(|name| config.pools.get(name))
        .filter(|it| it.spec.protocol == MemberProtocol::Fastcgi);
    let all: Vec<&FastCgiSettings> =
        pools.map(|pool| pool.spec.fastcgi.as_ref().map_or(&default, |it| it)).collect();
    let warning = |((policy, rule), path, is_covered): &(Placed<'a>, &str, bool)| {
        Some((
            *policy,
            unprotected_script(&all, &format!("{policy}/{}", rule.name), (path, *is_covered))?,
        ))
    };
    rules.exact.iter().filter_map(warning).collect()
}

/// Names another path that runs the script at `path` with one of the `settings`, and that `rule` does not match.
pub(super) fn unprotected_script(
    settings: &[&FastCgiSettings],
    rule: &str,
    (path, is_covered): (&str, bool),
) -> Option<Message> {
    let other = settings.iter().find_map(|settings| other_path(settings, path, is_covered))?;
    Some(message!(
        "plan.script_path_unprotected",
        "rule {rule} protects only {path}, but {other} runs the same script; make its condition match that \
         path too",
        rule,
        path,
        other
    ))
}

/// A path that runs the same script as `path`, and that an exact condition does not match.
fn other_path(settings: &FastCgiSettings, path: &str, is_covered: bool) -> Option<String> {
    if !is_covered && settings.script_extensions.iter().any(|it| path.ends_with(it.as_str())) {
        return Some(format!("{path}/x"));
    }
    let directory = path.strip_suffix(settings.index.as_str()).filter(|it| it.ends_with('/'));
    let has_index = |directory: &&str| {
        settings.front_controller.is_none()
            || settings.index_directories.iter().any(|it| it == directory)
    };
    let is_front = settings.front_controller.as_deref() == Some(path);
    directory.filter(has_index).or(is_front.then_some("/x")).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::config::AnyDraft;
    use crate::config::edits::Edit;
    use crate::plan::Plan;
    use crate::testing;

    fn codes(rule: Value, server: Value) -> Vec<String> {
        let (mut spec, mut rule) = (server, rule);
        for (field, value) in [
            ("protocol", json!("http")),
            ("addresses", json!(["192.0.2.1"])),
            ("ports", json!([80])),
            ("policies", json!(["site"])),
        ] {
            spec[field] = value;
        }
        rule["name"] = "r".into();
        let php = json!({"protocol": "fastcgi", "fastcgi": {"root": "/srv"}});
        let resources = [
            (Kind::Pool, "php", php),
            (Kind::Pool, "web", json!({})),
            (Kind::Policy, "site", json!({"rules": [rule]})),
            (Kind::VirtualServer, "site", spec),
        ];
        let config = testing::config(resources.map(|(kind, name, spec)| {
            Edit::put(
                AnyDraft::from_value(kind, json!({"name": name, "spec": spec})).unwrap(),
                name,
            )
        }));
        let mut plan = Plan::default();
        plan.warn(warnings(&config, &BTreeSet::new(), &["site"].into()));
        plan.diagnostics.into_iter().map(|it| it.code).collect()
    }

    #[test]
    fn a_unique_value_that_the_cache_key_leaves_out_is_reported() {
        let rule = |value| json!({"request_headers": {"set": {"X-Real-IP": value}}});
        let server = |cache| json!({"http": {"filters": {"cache": cache}}});
        assert_eq!(codes(rule("${client_address}"), server(json!({}))), ["cache_ignores_header"]);
        let keyed = server(json!({"key": {"headers": ["x-real-ip"]}}));
        assert!(codes(rule("${client_address}"), keyed).is_empty());
        assert!(codes(rule("${cookie.ip}"), server(json!({}))).is_empty());
        assert!(codes(rule("${client_address}"), json!({})).is_empty());
    }

    #[test]
    fn a_default_lifetime_is_reported_unless_a_rule_exempts_sessions() {
        let cache = json!({"default_ttl": [{"statuses": ["200"], "ttl_s": 60}]});
        let server = json!({"http": {"filters": {"cache": cache}}});
        assert_eq!(codes(json!({}), server.clone()), ["cache_ignores_sessions"]);
        let rule =
            json!({"when": {"cookie": {"name": "session"}}, "filters": {"disable": ["cache"]}});
        assert!(codes(rule, server).is_empty());
    }

    #[test]
    fn substitution_is_reported_unless_a_rule_removes_ranges() {
        let filters = json!({"substitution": {"replacements": [{"find": "a"}]}});
        let server = json!({"http": {"filters": filters}});
        assert_eq!(codes(json!({}), server.clone()), ["substitution_skips_ranges"]);
        assert_eq!(codes(json!({"filters": filters}), json!({})), ["substitution_skips_ranges"]);
        assert!(codes(json!({"request_headers": {"remove": ["Range"]}}), server).is_empty());
    }

    #[test]
    fn a_split_whose_persistence_needs_a_member_is_reported_with_a_cache() {
        let pools = json!([{"pool": "web", "percent": 90}, {"pool": "php", "percent": 10}]);
        let random = json!({"action": {"split": {"pools": pools}}});
        let stable = json!({"action": {"split": {"pools": pools, "stable_by": "source"}}});
        let server = |kind| json!({"persistence": {"type": kind, "name": "SID"}, "http": {"filters": {"cache": {}}}});
        assert_eq!(codes(random.clone(), server("application_cookie")), ["cache_breaks_split"]);
        assert!(codes(stable, server("application_cookie")).is_empty());
        assert!(codes(random, server("cookie")).is_empty());
    }

    #[test]
    fn an_exact_path_that_cannot_cover_its_script_is_reported() {
        let rule = |path, action| {
            let when = json!({"path": {"exact": path}});
            json!({"when": when, "allow_sources": ["10.0.0.0/8"], "action": action})
        };
        for (path, action, pool, count) in [
            ("/login.php", json!("continue"), "php", 0),
            ("/login.php", json!({"pool": "php"}), "web", 1),
            ("/admin/index.php", json!("continue"), "php", 1),
            ("/admin/index.php", json!("continue"), "web", 0),
        ] {
            let found = codes(rule(path, action), json!({"pool": pool}));
            assert_eq!(found, vec!["script_path_unprotected"; count], "{path} {pool}");
        }
    }
}
