//! Decisions on whole connections: who may connect, and routing by the first bytes.

use serde_json::{Value, json};

use crate::address::push;
use crate::context::{Context, Id};
use crate::networks::Networks;
use crate::policy::{Cond, Field, Pattern, StreamTest, server_name};

/// Longer lists of networks become regions.
const INLINE_NETWORK_MAX_COUNT: usize = 32;

/// The result of ordered allow and deny rules on client addresses.
#[derive(Clone, Default)]
pub(crate) struct Admission {
    decided: Networks,
    allowed: Networks,
    denied: Networks,
    dropped: Networks,
}

/// The addresses that a condition holds for, if it depends on nothing else.
pub(crate) fn addresses(cond: &Cond) -> Option<Networks> {
    Some(match cond {
        Cond::Const(true) => Networks::everything(),
        Cond::Const(false) => Networks::default(),
        Cond::Source { networks, .. } => Networks::clone(networks),
        Cond::Not(inner) => addresses(inner)?.complement(),
        Cond::Any(list) => {
            Networks::union(&list.iter().map(addresses).collect::<Option<Vec<_>>>()?)
        }
        Cond::All(list) => {
            let outside = list.iter().map(|it| Some(addresses(it)?.complement()));
            Networks::union(&outside.collect::<Option<Vec<_>>>()?).complement()
        }
        _ => return None,
    })
}

/// The condition with everything but addresses replaced by an unknown part.
fn on_addresses(cond: &Cond) -> Cond {
    match cond {
        Cond::All(list) => Cond::all(list.iter().map(on_addresses)),
        Cond::Any(list) => Cond::any(list.iter().map(on_addresses)),
        Cond::Not(inner) => on_addresses(inner).not(),
        Cond::Const(_) | Cond::Source { .. } | Cond::Unknown(_) => cond.clone(),
        _ => note!("Connection rules can test only the client's address.").into(),
    }
}

/// The condition of a decision on a connection, which cannot depend on the state of a pool.
pub(crate) fn without_pool_state(cx: &mut Context<'_>, id: Id, cond: &Cond) -> Cond {
    if !cond.tests_pools() {
        return cond.clone();
    }
    cx.unconverted(id, note!("Only HTTP rules can test the state of a pool, so its members are assumed to be up. For a failover, use priority groups (docs/balancing.md).").visible());
    cond.while_healthy()
}

/// The condition with each suffix of a server name, such as `example.com`, read as that name and its subdomains.
pub(crate) fn with_whole_labels(cx: &mut Context<'_>, id: Id, cond: &Cond) -> Cond {
    match cond {
        Cond::All(list) => Cond::all(list.iter().map(|it| with_whole_labels(cx, id, it))),
        Cond::Any(list) => Cond::any(list.iter().map(|it| with_whole_labels(cx, id, it))),
        Cond::Match { subject, patterns, ignore_case } if subject.is(&Field::Sni) => {
            let patterns = patterns.iter().flat_map(|it| match it {
                Pattern::Suffix(name) if name.find('.').is_some_and(|at| at > 0) => {
                    cx.differs(id, note!("This matches `{}` and its subdomains, but not other names that end with it.", name).visible().affects("member"));
                    vec![Pattern::Exact(name.clone()), Pattern::Suffix(format!(".{name}"))]
                }
                _ => vec![it.clone()],
            });
            Cond::matches(subject, patterns.collect(), *ignore_case)
        }
        _ => cond.clone(),
    }
}

impl Admission {
    /// Adds a rule with the action `allow`, `deny` or `drop`.
    pub(crate) fn add(&mut self, cx: &mut Context<'_>, id: Id, cond: &Cond, action: &str) {
        let cond = on_addresses(&without_pool_state(cx, id, cond));
        match cond.unknown() {
            Some(why) if action == "allow" => cx.unconverted(id, why.clone()),
            Some(why) => cx.denied(id, why.clone()),
            None => cx.converted(id),
        }
        let all = addresses(&cond.assuming(action != "allow")).unwrap_or_default();
        if !cx.spend(all.range_count() + self.decided.range_count()) {
            return;
        }
        let set = match action {
            "allow" => &mut self.allowed,
            "drop" => &mut self.dropped,
            _ => &mut self.denied,
        };
        *set = Networks::union([&*set, &all.without(&self.decided)]);
        self.decided = Networks::union([&self.decided, &all]);
    }

    /// Exempts clients from `source_limits`.
    pub(crate) fn exempt(&mut self, clients: &Networks) {
        self.allowed = Networks::union([&self.allowed, clients]);
    }

    /// Starts another list of rules, which also applies to the clients that earlier ones allowed.
    pub(crate) fn start_next_list(&mut self) {
        self.decided = self.refused();
    }

    pub(crate) fn refused(&self) -> Networks {
        Networks::union([&self.denied, &self.dropped])
    }

    /// Sets `connection_rules`. Explicitly allowed clients are exempt from `source_limits`.
    pub(crate) fn write(&self, cx: &mut Context<'_>, id: Id, name: &str, spec: &mut Value) {
        let has_limits = !spec["source_limits"].is_null();
        let refused = self.refused();
        let exempt = if has_limits { self.allowed.without(&refused) } else { Networks::default() };
        let ordinary = Networks::union([&refused, &exempt]).complement();
        let mut classes = vec![
            ("exempt", exempt.cidrs(), json!({ "action": "allow", "skip_source_limits": true })),
            ("dropped", self.dropped.cidrs(), json!({ "action": "drop" })),
            ("denied", self.denied.cidrs(), json!({ "action": "deny" })),
            ("allowed", ordinary.cidrs(), json!({ "action": "allow" })),
        ];
        classes.retain(|it| !it.1.is_empty());
        // The class with the most networks needs no list, because it comes last.
        classes.sort_by_key(|it| it.1.len());
        let last = classes.pop().filter(|it| it.0 != "allowed");
        for (class, cidrs, mut rule) in classes {
            if cidrs.len() > INLINE_NETWORK_MAX_COUNT {
                let region = cx.add_described(
                    "regions",
                    &format!("{name}-{class}"),
                    id,
                    "",
                    json!({ "cidrs": cidrs }),
                );
                rule["regions"] = json!([region]);
            } else {
                rule["sources"] = json!(cidrs);
            }
            push(&mut spec["connection_rules"], rule);
        }
        if let Some((_, _, rule)) = last {
            push(&mut spec["connection_rules"], rule);
        }
    }
}

/// Routes of a `tls_passthrough` virtual server, made from conditions of which the first match wins.
#[derive(Default)]
pub(crate) struct Passthrough {
    pub(crate) settings: Value,
    /// The names that earlier routes take regardless of ALPN.
    taken: std::collections::HashSet<String>,
}

impl Passthrough {
    /// Adds a route, and returns whether the condition could be converted.
    pub(crate) fn add(&mut self, cond: &Cond, pool: &str) -> bool {
        let results: Vec<_> =
            cond.alternatives().iter().map(|it| self.add_alternative(it, pool)).collect();
        results.iter().all(|it| it.is_some())
    }

    fn add_alternative(&mut self, cond: &Cond, pool: &str) -> Option<()> {
        let tls = Cond::Stream(StreamTest::Tls);
        let mut tests: Vec<_> =
            cond.conjuncts().iter().filter(|it| **it != tls && **it != tls.not()).collect();
        let alpn = tests.iter().find_map(|it| {
            if let Cond::Stream(StreamTest::Alpn(list)) = it { Some(list) } else { None }
        });
        tests.retain(|it| !matches!(it, Cond::Stream(StreamTest::Alpn(_))));
        match tests[..] {
            [Cond::Match { subject, patterns, .. }] if subject.is(&Field::Sni) => {
                let mut names = patterns.iter().map(server_name).collect::<Option<Vec<_>>>()?;
                names.retain(|name| !self.is_taken(name));
                self.taken.extend(names.iter().filter(|_| alpn.is_none()).cloned());
                if !names.is_empty() {
                    push(
                        &mut self.settings["routes"],
                        json!({ "server_names": names, "alpn_protocols": alpn, "pool": pool }),
                    );
                }
            }
            [Cond::Const(false)] => {}
            [Cond::Stream(StreamTest::Silent)] => self.settings["silent_pool"] = json!(pool),
            [Cond::Stream(StreamTest::PrefixHex(hex))] => {
                push(
                    &mut self.settings["non_tls_routes"],
                    json!({ "prefix_hex": hex, "pool": pool }),
                );
            }
            [] if *cond == tls.not() => self.catch_other_protocols(pool),
            _ => return None,
        }
        Some(())
    }

    /// Sends what is not TLS, and has no other route, to a pool.
    pub(crate) fn catch_other_protocols(&mut self, pool: &str) {
        let last = self.settings["non_tls_routes"].as_array().and_then(|it| it.last());
        if last.is_none_or(|it| !it["prefix_hex"].is_null()) {
            push(&mut self.settings["non_tls_routes"], json!({ "pool": pool }));
        }
        if self.settings["silent_pool"].is_null() {
            self.settings["silent_pool"] = json!(pool);
        }
    }

    /// A pool that one of the routes uses.
    pub(crate) fn any_pool(&self) -> Option<&str> {
        ["routes", "non_tls_routes"].iter().find_map(|key| self.settings[key][0]["pool"].as_str())
    }

    fn is_taken(&self, name: &str) -> bool {
        let mut wildcards = name.match_indices('.').map(|(at, _)| format!("*{}", &name[at..]));
        self.taken.contains(name) || wildcards.any(|it| self.taken.contains(&it))
    }
}
