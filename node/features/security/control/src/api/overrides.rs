//! Warns of rules that lose their effect because a `waf` filter's setting replaces the variable that they set.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_model::plan::Warning;
use ballast_model::{Config, Kind, Message, WafRuleSetSpec, message};
use ballast_security::waf_settings;
use ballast_waf::{RuleSet, Tuning};

/// The ends of the names of the variables that settings replace.
const VARIABLES: [&str; 3] = ["allowed_methods=", "anomaly_score_threshold=", "paranoia_level="];

/// Warnings about the filters whose resource or rule set `is_edited`.
pub(crate) fn warnings(config: &Config, is_edited: &dyn Fn(Kind, &str) -> bool) -> Vec<Warning> {
    if config.waf_rule_sets.is_empty() {
        return Vec::new();
    }
    let servers = config
        .virtual_servers
        .iter()
        .map(|it| (Kind::VirtualServer, &it.name, &it.spec.http.filters));
    let rules = config
        .policies
        .iter()
        .flat_map(|it| it.spec.rules.iter().map(|rule| (Kind::Policy, &it.name, &rule.filters)));
    let (mut compiled, mut warnings) = (BTreeMap::new(), Vec::new());
    for (kind, name, filters) in servers.chain(rules) {
        let Some(waf) = filters.waf.as_deref() else { continue };
        let has_setting = waf.paranoia_level.is_some()
            || waf.threshold.is_some()
            || !waf.allowed_methods.is_empty();
        if !has_setting || !(is_edited(kind, name) || is_edited(Kind::WafRuleSet, &waf.rule_set)) {
            continue;
        }
        let set = compiled
            .entry(&waf.rule_set)
            .or_insert_with(|| compile(&config.waf_rule_sets.get(&waf.rule_set)?.spec));
        let Some(set) = set else { continue };
        let tuning = Tuning::new(Arc::clone(set), &waf_settings(waf));
        let ids = tuning
            .replaced_rules()
            .filter(|(_, file)| !is_setup(file))
            .map(|(id, _)| id.to_string());
        let Some(ids) = ids.take(10).reduce(|a, b| format!("{a}, {b}")) else { continue };
        let message = message!(
            "warning.waf_rules_replaced",
            "the WAF's settings replace the variables that these rules of {rule_set} set for every request: {ids}",
            rule_set = Message::resource(Kind::WafRuleSet, &waf.rule_set),
            ids
        );
        warnings.push(
            Warning::about("waf_rules_replaced", kind, name, message)
                .naming(Kind::WafRuleSet, &waf.rule_set),
        );
    }
    warnings.dedup();
    warnings
}

/// Compiling delays the write, so it is skipped unless a file that is not part of CRS sets one of the variables.
fn compile(spec: &WafRuleSetSpec) -> Option<Arc<RuleSet>> {
    let mut own =
        spec.files.iter().filter(|(path, _)| !is_setup(path) && !path.contains("REQUEST-901"));
    let is_set =
        own.any(|(_, text)| VARIABLES.iter().any(|it| text.to_ascii_lowercase().contains(it)));
    is_set.then(|| ballast_security::compile(spec).ok().map(Arc::new))?
}

fn is_setup(path: &str) -> bool {
    path.contains("crs-setup")
}
