//! Warns of security settings that have no effect, or that would refuse legitimate requests.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::RangeInclusive;

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::security::{WafMatch, WafOutcome};
use ballast_model::spec::filters::Filters;
use ballast_model::spec::filters::waf::{OnLargeBody, WafMode};
use ballast_model::{AutoBan, Config, Kind, Message, VirtualServerSpec, message};
use ballast_security::SecurityStore;

/// The engine's own rules for malformed bodies.
const BUILT_IN_IDS: RangeInclusive<u32> = 200_000..=200_007;

pub(crate) fn of_servers(
    store: Option<&SecurityStore>,
    config: &Config,
    is_edited: Selector<'_>,
) -> Vec<Warning> {
    let (mut known, mut warnings) = (HashMap::new(), Vec::new());
    for server in
        config.virtual_servers.iter().filter(|it| is_edited(Kind::VirtualServer, &it.name))
    {
        let (name, spec, kind) = (&server.name, &server.spec, Kind::VirtualServer);
        let rules = spec
            .policies
            .iter()
            .filter_map(|it| config.policies.get(it))
            .flat_map(|it| &it.spec.rules);
        let filters: Vec<&Filters> =
            rules.map(|rule| &rule.filters).chain([&spec.http.filters]).collect();
        let unknown = unknown_rules(spec, &filters, |set, id| {
            known.entry(set).or_insert_with(|| rule_ids(config, set)).contains(&id)
        });
        warnings.extend(unknown.map(|it| Warning::about("unknown_waf_rule", kind, name, it)));
        warnings.extend(
            uncounted_logins(spec.security.auto_ban.as_deref(), &filters)
                .map(|it| Warning::about("no_login_path", kind, name, it)),
        );
        warnings.extend(
            large_bodies(store, &server.uid, &filters)
                .map(|it| Warning::about("waf_large_bodies", kind, name, it)),
        );
    }
    for site in config
        .sites
        .iter()
        .filter(|it| it.spec.auto_ban.is_some() && is_edited(Kind::Site, &it.name))
    {
        let own = site.spec.rules().policy.rules;
        let shared = config.servers_of(&site.spec).flat_map(|it| &it.spec.site_policies);
        let shared = shared.filter_map(|it| config.policies.get(it)).flat_map(|it| &it.spec.rules);
        let filters: Vec<_> = shared.chain(&own).map(|rule| &rule.filters).collect();
        let message = uncounted_logins(site.spec.auto_ban.as_deref(), &filters);
        warnings
            .extend(message.map(|it| Warning::about("no_login_path", Kind::Site, &site.name, it)));
    }
    warnings
}

fn unknown_rules<'a>(
    spec: &VirtualServerSpec,
    filters: &[&'a Filters],
    mut has_rule: impl FnMut(&'a str, u32) -> bool,
) -> Option<Message> {
    let sets: BTreeSet<_> =
        filters.iter().flat_map(|it| &it.waf).map(|waf| &waf.rule_set).collect();
    let mut ids: BTreeSet<u32> =
        spec.security.waf_exclusions.iter().flat_map(|it| &it.rule_ids).copied().collect();
    ids.retain(|id| {
        !sets.is_empty() && !BUILT_IN_IDS.contains(id) && !sets.iter().any(|set| has_rule(set, *id))
    });
    let ids = ids.iter().take(10).map(ToString::to_string).reduce(|a, b| format!("{a}, {b}"))?;
    Some(message!(
        "warning.unknown_waf_rule",
        "security.waf_exclusions names rules that its rule sets do not have: {ids}",
        ids
    ))
}

/// Every number after `id:`. That is enough to catch a typo, and compiling the rules would delay the write.
fn rule_ids(config: &Config, set: &str) -> HashSet<u32> {
    let files = config.waf_rule_sets.get(set).into_iter().flat_map(|it| it.spec.files.values());
    let number = |text: &str| {
        text.trim_start_matches(['\'', ' '])
            .split(|it: char| !it.is_ascii_digit())
            .next()?
            .parse()
            .ok()
    };
    files.flat_map(|text| text.split("id:").skip(1)).filter_map(number).collect()
}

fn uncounted_logins(auto_ban: Option<&AutoBan>, filters: &[&Filters]) -> Option<Message> {
    let auto_ban = auto_ban?;
    let authenticates = |it: &&Filters| {
        it.basic_auth.is_some() || it.api_key.is_some() || it.forward_auth.is_some()
    };
    (auto_ban.login_failures.is_some()
        && auto_ban.login_paths.is_empty()
        && !filters.iter().any(authenticates))
    .then(|| {
        message!(
            "warning.no_login_path",
            "auto_ban.login_failures has no effect without login_paths or an authentication filter"
        )
    })
}

/// Whether this node has forwarded a body in `detect` mode that every filter would now refuse.
fn large_bodies(store: Option<&SecurityStore>, uid: &str, filters: &[&Filters]) -> Option<Message> {
    let wafs: Vec<_> = filters.iter().flat_map(|it| &it.waf).collect();
    let is_refused = |found: &WafMatch| {
        wafs.iter().all(|waf| {
            let limits = [
                ("body_max_bytes", waf.body_max_bytes),
                ("upload_max_bytes", waf.upload_max_bytes),
            ];
            let has_limit = limits
                .iter()
                .any(|(name, bytes)| *found == WafMatch::oversize(name, *bytes as usize));
            has_limit && waf.mode == WafMode::Block && waf.on_large_body == OnLargeBody::Reject
        })
    };
    let events = store.filter(|_| !wafs.is_empty())?.events(&[uid.to_owned()].into(), |event| {
        event.outcome == WafOutcome::Detected
            && event.matches.iter().any(|it| it.rule_id == 0 && is_refused(it))
    });
    (!events.is_empty()).then(|| {
        message!("warning.waf_large_bodies", "recent requests exceeded the WAF's body limits, and block mode refuses those with 413; the WAF \
             proposals list their paths")
    })
}
