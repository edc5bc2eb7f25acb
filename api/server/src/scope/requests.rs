//! What a scoped account learns about requests to its own virtual servers, which may use other teams' policies and pools.
//!
//! Invariant: it learns what a client would get, and nothing of a hidden policy's rules or a hidden pool's members.

use std::collections::BTreeSet;

use ballast_model::explain::{ExplainReport, ExplainStep};
use ballast_model::packets::PacketVerdict;
use ballast_model::security::WafMatch;
use ballast_model::spec::site::{self, Protection};
use ballast_model::{Config, Kind, Scope, message};
use serde_json::{Map, Value};

use super::sees;

/// Stands for the name of something that the account may not see.
const HIDDEN: &str = "(hidden)";

/// Removes hidden rules and members from the result of `explain`.
pub(crate) fn limit_explanation(
    scope: &Scope,
    config: &Config,
    server: &str,
    report: &mut ExplainReport,
) {
    if scope.is_unlimited() {
        return;
    }
    // Every field is listed, so that a new one cannot be shown before someone has decided how it is limited.
    let ExplainReport {
        // What a client can observe.
        index: _,
        host: _,
        path: _,
        http3: _,
        status: _,
        reason: _,
        responding_filter: _,
        untold_count: _,
        site: _,
        // Limited below.
        steps: _,
        rewritten: _,
        filters: _,
        verdict: _,
        rule: _,
        pool: _,
        member: _,
        why: _,
        why_key: _,
        members: _,
    } = report;
    let sees_policy = |name: &str| sees(scope, config, Kind::Policy, name);
    let site = report.site.as_deref().map(site::key);
    // Of the site policies, only the rules that match can have a part in the result.
    let has_matched = |policy: &str, rule: &str| {
        let mut steps = report.steps.iter();
        report.untold_count > 0
            || site.is_none()
            || steps.any(|it| it.matched && it.policy == policy && it.rule == rule)
    };
    let mut hidden = hidden_where(scope, config, site.as_deref().unwrap_or(server), has_matched);
    // A hidden rule may have configured any of the filters. A site's team can read the requests that such rules pass on,
    // so there only the rules' own filters and rewrites are hidden.
    let (mut hides_rest, mut hides_rewrite) = (false, false);
    for step in report.steps.iter().filter(|it| it.matched && !sees_policy(&it.policy)) {
        let mut rules = config.policies.get(&step.policy).into_iter().flat_map(|it| &it.spec.rules);
        match rules.find(|it| site.is_some() && it.name == step.rule) {
            Some(rule) => {
                hidden.extend(rule.filters.configured().map(|it| it.as_str().to_owned()));
                hides_rewrite |= rule.rewrite.is_some();
            }
            None => (hides_rest, hides_rewrite) = (true, true),
        }
    }
    let mut steps = Vec::<ExplainStep>::new();
    for step in std::mem::take(&mut report.steps) {
        if sees_policy(&step.policy) {
            steps.push(step);
        } else if step.matched && steps.last().is_none_or(|last| last.policy != step.policy) {
            let does = vec!["applies a policy outside your scope".to_owned()];
            let rule = HIDDEN.to_owned();
            steps.push(ExplainStep { rule, position: 0, condition: None, why: None, does, ..step });
        }
    }
    let mut hides_verdict = false;
    for line in &mut report.filters {
        let name = line.split(':').next().unwrap_or_default();
        // A hidden script may have changed what later filters see.
        hides_rest |= name == "lua" && hidden.contains(name);
        if hides_rest || hidden.contains(name) {
            *line = format!("{name}: {HIDDEN}");
        }
    }
    report.filters.dedup();
    report.rewritten.take_if(|_| hides_rewrite);
    if let Some(name) =
        report.responding_filter.as_ref().filter(|it| hides_rest || hidden.contains(*it))
    {
        report.verdict =
            format!("decided by filter {name}, which involves a resource outside your scope");
        hides_verdict = true;
    }
    report.steps = steps;
    let mut is_decided_by_others = false;
    let last_rule = report.rule.as_deref().and_then(|rule| rule.split_once('/'));
    if let Some((policy, rule)) = last_rule.filter(|(policy, _)| !sees_policy(policy)) {
        let mut rules = config.policies.get(policy).into_iter().flat_map(|it| &it.spec.rules);
        let continues = rules.any(|it| it.name == rule && it.action.is_continue());
        is_decided_by_others = !continues || report.pool.is_none();
        report.rule = Some(format!("{policy}/{HIDDEN}"));
    }
    if is_decided_by_others && !hides_verdict {
        "decided by a policy outside your scope".clone_into(&mut report.verdict);
    }
    if report.pool.as_ref().is_some_and(|pool| !sees(scope, config, Kind::Pool, pool)) {
        // Otherwise the name is in a resource that the account can read.
        report.pool =
            report.pool.take().filter(|_| !is_decided_by_others && !hidden.contains("lua"));
        report.member = None;
        report.members.clear();
        report.set_why(message!("scope.hidden_pool", "the pool is outside your scope"));
    }
}

/// Removes the messages of a hidden rule set. Rule IDs stay, because the virtual server's exclusions need them.
pub fn limit_matches<'a>(
    scope: &Scope,
    config: &Config,
    server: &str,
    matches: impl IntoIterator<Item = &'a mut WafMatch>,
) {
    for found in matches.into_iter().filter(|it| it.rule_id != 0 && !scope.is_unlimited()) {
        let is_visible = match found.rule_set.as_str() {
            "" => !hidden_filters(scope, config, server).contains("waf"),
            name => config.waf_rule_sets.get(name).is_some_and(|it| scope.sees(&it.labels)),
        };
        if !is_visible {
            (found.rule_set, found.message) = (String::new(), HIDDEN.to_owned());
        }
    }
}

/// The filters of a virtual server or `site:NAME`, and of its rules, whose settings refer to a hidden resource.
fn hidden_filters(scope: &Scope, config: &Config, key: &str) -> BTreeSet<String> {
    hidden_where(scope, config, key, |_, _| true)
}

/// The same, but of the policies' rules only those for which `counts` holds, given the names of the policy and the rule.
fn hidden_where(
    scope: &Scope,
    config: &Config,
    key: &str,
    counts: impl Fn(&str, &str) -> bool,
) -> BTreeSet<String> {
    let mut hidden = BTreeSet::new();
    let server = config.virtual_servers.get(key).map(|it| &it.spec);
    let site = site::of_key(key).and_then(|name| config.sites.get(name)).map(|it| &it.spec);
    let hosts = site.iter().flat_map(|site| config.servers_of(site));
    let names = server
        .iter()
        .flat_map(|it| &it.policies)
        .chain(hosts.flat_map(|it| &it.spec.site_policies));
    let policies = names.filter_map(|name| config.policies.get(name));
    let rules = policies.flat_map(|it| it.spec.rules.iter().map(move |rule| (&it.name, rule)));
    let of_rules =
        rules.filter(|(policy, rule)| counts(policy, &rule.name)).map(|(_, rule)| &rule.filters);
    let protections: Vec<_> =
        site.iter().flat_map(|it| &it.protections).map(Protection::filters).collect();
    let of_site = site.iter().flat_map(|it| it.route_filters()).chain(&protections);
    for filters in of_rules.chain(of_site).chain(server.map(|it| &it.http.filters)) {
        filters.visit_references(|pointer, kind, name| {
            if !sees(scope, config, kind, name) {
                hidden.extend(pointer.split('/').nth(1).map(str::to_owned));
            }
        });
    }
    hidden
}

/// Removes a hidden pool's member from the result of `explain` for a packet.
pub(crate) fn limit_packet(scope: &Scope, config: &Config, verdict: &mut PacketVerdict) {
    let is_hidden = |kind, name: &Option<String>| {
        name.as_ref().is_some_and(|name| !sees(scope, config, kind, name))
    };
    if is_hidden(Kind::Pool, &verdict.pool) {
        verdict.member = Some(HIDDEN.to_owned());
        verdict.slot = None;
        verdict.becomes = None;
    }
}

/// Removes hidden rules, pools and members from a record of the live tail, which is a JSON object.
pub(crate) fn limit_record(scope: &Scope, config: &Config, record: String) -> String {
    if scope.is_unlimited() {
        return record;
    }
    let mut fields: Map<String, Value> = serde_json::from_str(&record).unwrap_or_default();
    let policy = fields.get("rule").and_then(Value::as_str).and_then(|it| it.split_once('/'));
    if policy.is_some_and(|(policy, _)| !sees(scope, config, Kind::Policy, policy)) {
        fields.retain(|name, _| !matches!(name.as_str(), "detail" | "rule"));
    }
    let pool = fields.get("pool").and_then(Value::as_str);
    if pool.is_some_and(|pool| !sees(scope, config, Kind::Pool, pool)) {
        fields.retain(|name, _| !matches!(name.as_str(), "detail" | "member" | "pool"));
    }
    // Scripts log to `detail`, and the WAF names its rules there.
    let server = fields.get("virtual_server").and_then(Value::as_str).unwrap_or_default();
    let name = fields.get("site").and_then(Value::as_str);
    // After a change, the configuration no longer shows whose filters ran.
    let time = fields
        .get("time")
        .and_then(Value::as_str)
        .and_then(|it| chrono::DateTime::parse_from_rfc3339(it).ok());
    let time_ms = time.and_then(|it| u64::try_from(it.timestamp_millis()).ok()).unwrap_or(u64::MAX);
    let is_outdated = config.virtual_servers.get(server).is_none_or(|it| {
        let names = if name.is_some() { &it.spec.site_policies } else { &it.spec.policies };
        let mut policies = names.iter().filter_map(|name| config.policies.get(name));
        it.updated_at_ms > time_ms || policies.any(|it| it.updated_at_ms > time_ms)
    }) || name
        .is_some_and(|name| config.sites.get(name).is_none_or(|it| it.updated_at_ms > time_ms));
    let site = name.map(site::key);
    if fields.contains_key("detail")
        && (is_outdated
            || !hidden_filters(scope, config, site.as_deref().unwrap_or(server)).is_empty())
    {
        fields.remove("detail");
    }
    Value::Object(fields).to_string()
}

#[cfg(test)]
mod tests;
