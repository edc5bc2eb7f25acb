//! The destinations of a virtual server's requests, derived from its document and those of its policies.
//!
//! Invariant: branches are in the order in which rules are evaluated, so only adjacent ones are merged.

use ballast_model::Condition;
use ballast_model::spec::policy::reach::{Analysis, Outline};
use serde_json::Value;

use crate::forms::rules::{authenticates, is_final};
use crate::i18n::tr;

/// Maximum number of rules to show for one branch.
const RULE_MAX_COUNT: usize = 3;
/// Beyond this many branches, rules are only counted, unless they lead to a pool that is not shown yet.
const BRANCH_MAX_COUNT: usize = 40;
/// The same for rules that are never reached.
const UNREACHABLE_BRANCH_MAX_COUNT: usize = 60;
/// Maximum length of a displayed condition, in characters.
const CONDITION_MAX_CHARS: usize = 90;

/// The destination of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Destination {
    /// A member of the branch's pool.
    Pool,
    /// Requests are mirrored to the branch's pool, and its responses are discarded.
    Copies,
    /// The node responds directly, with this status.
    Answer(u64),
    /// The node serves static files.
    Files,
    /// The node serves the static files that exist; other requests go on.
    ExistingFiles,
    /// The connection is closed.
    Closed,
    /// Clients outside the allowed addresses get 403; the others go on.
    DeniedAddress,
    /// Clients in denied regions get 403; the others go on.
    DeniedRegion,
    /// Clients without a valid token get 401; the others go on.
    NoToken,
    /// Clients that fail an authentication filter are rejected; the others go on.
    NotAuthenticated,
    /// Requests above a rate get 429; the others go on.
    AboveRate { requests: u64, interval_s: u64 },
    /// Rules that are counted and not shown.
    Omitted,
}

/// A destination, and the rules that send requests there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Branch {
    pub(crate) end: Destination,
    /// Empty if the destination is not a pool.
    pub(crate) pool: String,
    /// The first few rules that send requests there.
    pub(crate) rules: Vec<Rule>,
    /// The number of rules that are not listed.
    pub(crate) more_count: usize,
    /// Whether it receives the requests that no rule decides.
    pub(crate) is_rest: bool,
    /// Whether its rules are never reached.
    pub(crate) is_unreachable: bool,
}

/// A policy rule or a setting that routes requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    /// `policy/rule`, as in the logs, or the name of a setting.
    pub(crate) name: String,
    /// A summary of its condition. Empty if it matches all requests.
    pub(crate) when: String,
    /// The share of matching requests that it sends to this destination, in percent.
    pub(crate) percent: Option<u64>,
    /// The earlier rule that decides all its requests, so that it is never reached.
    pub(crate) covered_by: Option<String>,
}

/// All destinations of the requests to `server`, in rule order. `policies` are the server's policies, in order.
pub(crate) fn branches(server: &Value, policies: &[Value]) -> Vec<Branch> {
    let spec = &server["spec"];
    let mut found = BranchBuilder::default();
    if let Some(force) = spec.pointer("/http/force_https").filter(|force| force.is_object()) {
        let status = force["status"].as_u64().unwrap_or(308);
        found.add(Destination::Answer(status), "", false, || setting("http.force_https", ""));
    }
    let passthrough = &spec["tls_passthrough"];
    for route in entries(&passthrough["routes"]) {
        let names = || setting("tls_passthrough", &list(&route["server_names"]));
        found.add(Destination::Pool, text(&route["pool"]), false, names);
    }
    for route in entries(&passthrough["non_tls_routes"]) {
        let prefix = route["prefix"].as_str().unwrap_or_else(|| text(&route["prefix_hex"]));
        let rule = || setting("tls_passthrough.non_tls_routes", prefix);
        found.add(Destination::Pool, text(&route["pool"]), false, rule);
    }
    if let Some(pool) = passthrough["silent_pool"].as_str() {
        found.add(Destination::Pool, pool, false, || setting("tls_passthrough.silent_pool", ""));
    }
    for item in entries(&spec["packets"]["region_pools"]) {
        let region = || setting("packets.region_pools", text(&item["region"]));
        found.add(Destination::Pool, text(&item["pool"]), false, region);
    }
    let is_refused = passthrough["unmatched"] == "refuse";
    if is_refused {
        found.branch(Destination::Closed, "", false).is_rest = true;
    }
    let is_decided = found.add_policies(policies) || is_refused;
    let pool = text(&spec["pool"]);
    let is_used =
        |it: &Branch| it.end == Destination::Pool && it.pool == pool && !it.is_unreachable;
    if pool.is_empty() && spec["protocol"].as_str().is_some_and(|it| it.starts_with("http")) {
        let http = &spec["http"];
        let end = match http["filters"]["static_files"].is_object() {
            true => Destination::Files,
            false => Destination::Answer(http["no_route_status"].as_u64().unwrap_or(404)),
        };
        if !is_decided {
            found.branch(end, "", false).is_rest = true;
        }
    } else if !is_decided && files(&spec["http"]["filters"]) == Some(Destination::Files) {
        found.branch(Destination::Files, "", false).is_rest = true;
    } else if !is_decided || !found.0.iter().any(is_used) {
        if let Some(end) = files(&spec["http"]["filters"]).filter(|_| !is_decided) {
            found.branch(end, "", false).is_rest = true;
        }
        found.branch(Destination::Pool, pool, false).is_rest = !is_decided;
    }
    found.0
}

#[derive(Default)]
struct BranchBuilder(Vec<Branch>);

impl BranchBuilder {
    /// The last branch if it is the same, or else a new one.
    fn branch(&mut self, end: Destination, pool: &str, is_unreachable: bool) -> &mut Branch {
        if !self.ends_with(end, pool, is_unreachable) {
            let (pool, rules) = (pool.to_owned(), Vec::new());
            self.0.push(Branch { end, pool, rules, more_count: 0, is_rest: false, is_unreachable });
        }
        let last = self.0.len() - 1;
        &mut self.0[last]
    }

    fn ends_with(&self, end: Destination, pool: &str, is_unreachable: bool) -> bool {
        let last = self.0.last();
        last.is_some_and(|it| (it.end, &*it.pool, it.is_unreachable) == (end, pool, is_unreachable))
    }

    /// A policy may have thousands of rules, so `rule` is called only for those that are shown.
    fn add(
        &mut self,
        end: Destination,
        pool: &str,
        is_unreachable: bool,
        rule: impl FnOnce() -> Rule,
    ) {
        let max_count =
            if is_unreachable { UNREACHABLE_BRANCH_MAX_COUNT } else { BRANCH_MAX_COUNT };
        let is_shown = self.0.len() < max_count
            || self.ends_with(end, pool, is_unreachable)
            || !(is_unreachable || pool.is_empty() || self.0.iter().any(|it| it.pool == pool));
        if !is_shown {
            self.branch(Destination::Omitted, "", false).more_count += 1;
            return;
        }
        let branch = self.branch(end, pool, is_unreachable);
        if branch.rules.len() < RULE_MAX_COUNT {
            branch.rules.push(rule());
        } else {
            branch.more_count += 1;
        }
    }

    /// Adds the rules of the policies, and returns whether they decide every request.
    fn add_policies(&mut self, policies: &[Value]) -> bool {
        let rules = policies.iter().flat_map(|policy| {
            entries(&policy["spec"]["rules"]).iter().map(|rule| (text(&policy["name"]), rule))
        });
        let rules: Vec<_> = rules.collect();
        let conditions =
            rules.iter().map(|(_, rule)| ballast_model::json::from_value(&rule["when"]));
        let conditions: Vec<Result<Option<Condition>, _>> = conditions.collect();
        let outlines = rules.iter().zip(&conditions).map(|((_, rule), when)| match when {
            Ok(when) => Outline::new(when.as_ref(), is_final(rule), !checks(rule).is_empty()),
            // A condition of a newer version covers nothing.
            Err(_) => Outline::new(None, false, false),
        });
        let mut outlines: Vec<_> = outlines.collect();
        // Stands for the requests that no rule decides.
        outlines.push(Outline::new(None, false, true));
        let unreachable = Analysis::default().unreachable(&outlines);
        let name = |at: usize| format!("{}/{}", rules[at].0, text(&rules[at].1["name"]));
        for (at, (_, rule)) in rules.iter().enumerate() {
            let covered_by = unreachable.get(&at).copied();
            for (end, pool, percent) in ends(rule) {
                self.add(end, pool, covered_by.is_some(), || Rule {
                    name: name(at),
                    when: shortened(&condition(&rule["when"])),
                    percent,
                    covered_by: covered_by.map(name),
                });
            }
        }
        let reaches_default = rules.iter().enumerate().any(|(at, (_, rule))| {
            rule["action"] == "stop"
                && !unreachable.contains_key(&at)
                && ends(rule).iter().all(|(end, ..)| *end != Destination::Files)
        });
        unreachable.contains_key(&rules.len()) && !reaches_default
    }
}

/// The checks of a rule that reject some of its requests, in the order in which they run.
fn checks(rule: &Value) -> Vec<Destination> {
    let address =
        (!entries(&rule["allow_sources"]).is_empty()).then_some(Destination::DeniedAddress);
    let region = (!entries(&rule["deny_regions"]).is_empty()).then_some(Destination::DeniedRegion);
    let token = rule["require_jwt"].is_object().then_some(Destination::NoToken);
    let login = authenticates(rule).then_some(Destination::NotAuthenticated);
    let limits = entries(&rule["rate_limits"]).iter().map(|limit| Destination::AboveRate {
        requests: limit["requests"].as_u64().unwrap_or_default(),
        interval_s: limit["interval_s"].as_u64().unwrap_or(1),
    });
    address.into_iter().chain(region).chain(token).chain(limits).chain(login).collect()
}

/// Where a rule sends requests: the destination, its pool, and the share in percent.
fn ends(rule: &Value) -> Vec<(Destination, &str, Option<u64>)> {
    let mut ends: Vec<_> = checks(rule).into_iter().map(|check| (check, "", None)).collect();
    let (mirror, action) = (&rule["mirror"], &rule["action"]);
    if mirror.is_object() {
        ends.push((Destination::Copies, text(&mirror["pool"]), mirror["percent"].as_u64()));
    }
    for (name, usual) in [("redirect", 302), ("respond", 200)] {
        if action[name].is_object() {
            ends.push((
                Destination::Answer(action[name]["status"].as_u64().unwrap_or(usual)),
                "",
                None,
            ));
        }
    }
    let files = files(&rule["filters"]);
    ends.extend(files.map(|end| (end, "", None)));
    ends.extend((action == "close").then_some((Destination::Closed, "", None)));
    if files == Some(Destination::Files) {
        return ends;
    }
    ends.extend(action["pool"].as_str().map(|pool| (Destination::Pool, pool, None)));
    for share in entries(&action["split"]["pools"]) {
        ends.push((Destination::Pool, text(&share["pool"]), share["percent"].as_u64()));
    }
    ends
}

/// What `static_files` in `filters` does with requests, if it serves any.
fn files(filters: &Value) -> Option<Destination> {
    let settings = &filters["static_files"];
    let end = if settings["fallback"] == "pool" {
        Destination::ExistingFiles
    } else {
        Destination::Files
    };
    settings["root"].is_string().then_some(end)
}

fn setting(name: &str, when: &str) -> Rule {
    Rule { name: name.to_owned(), when: shortened(when), percent: None, covered_by: None }
}

/// A short summary of a condition, such as `shop.example · /api… · GET`.
fn condition(value: &Value) -> String {
    let Some((name, value)) = value.as_object().and_then(|fields| fields.iter().next()) else {
        return String::new();
    };
    let inner = || entries(value).iter().map(condition).collect::<Vec<_>>();
    match name.as_str() {
        "all" => inner().join(" · "),
        "any" => format!("({})", inner().join(tr!(" or "))),
        "not" => format!("{} ({})", tr!("not"), condition(value)),
        "path" => matched("", value),
        "header" => matched(&format!("{}: ", text(&value["name"])), value),
        "cookie" => matched(&format!("Cookie {}=", text(&value["name"])), value),
        "query" => matched(&format!("?{}=", text(&value["name"])), value),
        "uri" => matched("", value),
        "variable" => matched(&format!("${{var.{}}}=", text(&value["name"])), value),
        "scheme" => format!("{}://", text(value)),
        "port" => entries(value).iter().map(|it| format!(":{it}")).collect::<Vec<_>>().join(", "),
        "pool_down" => format!("{} {}", text(&value["pool"]), tr!("is down")),
        "sni" => format!("SNI {}", list(value)),
        "client_certificate" => matched(tr!("client certificate "), value),
        _ => list(value),
    }
}

/// A short summary of a string match: an exact value, a prefix or a regular expression.
fn matched(before: &str, value: &Value) -> String {
    let of = |name: &str| value[name].as_str();
    let begins = of("prefix").or_else(|| of("prefix_ignore_case"));
    match (of("exact").or_else(|| of("equals")), begins, of("regex")) {
        (Some(text), ..) => format!("{before}{text}"),
        (None, Some(text), _) => format!("{before}{text}…"),
        (None, None, Some(text)) => format!("{before}~ {text}"),
        (None, None, None) => format!("{before}…"),
    }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(CONDITION_MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn list(value: &Value) -> String {
    entries(value).iter().map(text).collect::<Vec<_>>().join(", ")
}

fn entries(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
