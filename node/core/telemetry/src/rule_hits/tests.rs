use ballast_model::{AnyDraft, Draft, Edit, Kind, PolicyRule, PoolSpec, Protocol};

use super::*;
use crate::prometheus::{Metrics, RULE_SERIES_MAX_COUNT, write_rule_hits};

struct Bench {
    config: Config,
    index: u64,
    registry: RuleHitRegistry,
}

impl Bench {
    fn new(rule_max_count: usize, edits: &[Edit]) -> Self {
        let registry = RuleHitRegistry { rule_max_count, ..RuleHitRegistry::new(2) };
        let mut bench = Self { config: Config::default(), index: 0, registry };
        bench.edit(&[Edit::put(AnyDraft::Pool(Draft::new("web", PoolSpec::default())), "web")]);
        bench.edit(edits);
        bench
    }

    fn edit(&mut self, edits: &[Edit]) {
        self.index += 1;
        self.config = self.config.edited(edits, self.index, 0).unwrap();
        self.registry.reconcile(&self.config);
    }

    /// Gives the first rule one hit, the second two, and so on, on alternating workers.
    fn hit(&self, server: &str) {
        for (position, counter) in self.registry.counters(server).unwrap().iter().enumerate() {
            (0..=position).for_each(|hit| counter.count(hit % 2));
        }
    }

    fn hits(&self) -> String {
        let all = self.registry.all();
        let rules = all.iter().flat_map(|server| {
            server.rules().map(|(policy, rule, counter)| {
                format!("{}/{}/{rule}={}", server.name, policy.name, counter.total())
            })
        });
        rules.collect::<Vec<_>>().join(" ")
    }
}

fn policy(name: &str, rules: &str) -> Edit {
    let rules = rules.split(' ').map(|rule| PolicyRule::new(rule, None)).collect();
    Edit::put(AnyDraft::Policy(Draft::new(name, PolicySpec::new(rules))), name)
}

fn server(name: &str, port: u16, policies: &[&str], enabled: bool) -> Edit {
    let mut spec = VirtualServerSpec::new(Protocol::Http, ([192, 0, 2, 1], port).into(), "web");
    spec.policies = policies.iter().map(|name| (*name).to_owned()).collect();
    spec.enabled = enabled;
    Edit::put(AnyDraft::VirtualServer(Draft::new(name, spec)), name)
}

#[test]
fn counts_follow_rules_by_name() {
    let edits = [policy("p", "a b c"), policy("q", "a"), server("s", 80, &["p", "q"], true)];
    let mut bench = Bench::new(100, &edits);
    bench.hit("s");
    bench.edit(&[policy("p", "new c a"), server("s", 81, &["q", "p"], true)]);
    assert_eq!(bench.hits(), "s/q/a=4 s/p/new=0 s/p/c=3 s/p/a=1");
    bench.edit(&[policy("p", "b a")]);
    assert_eq!(bench.hits(), "s/q/a=4 s/p/b=0 s/p/a=1");
}

#[test]
fn a_request_on_the_old_revision_counts_for_the_right_rule() {
    let mut bench = Bench::new(100, &[policy("p", "a b"), server("s", 80, &["p"], true)]);
    let old = bench.registry.counters("s").unwrap();
    bench.edit(&[policy("p", "b")]);
    bench.edit(&[policy("p", "b c")]);
    old.iter().for_each(|counter| counter.count(0));
    assert_eq!(bench.hits(), "s/p/b=1 s/p/c=0");
}

#[test]
fn virtual_servers_count_separately_until_they_drop_the_policy() {
    let edits = [policy("p", "a b"), server("s", 80, &["p"], true), server("t", 81, &["p"], true)];
    let mut bench = Bench::new(100, &edits);
    bench.hit("s");
    assert_eq!(bench.hits(), "s/p/a=1 s/p/b=2 t/p/a=0 t/p/b=0");
    bench.edit(&[server("s", 80, &["p"], false), policy("p", "b")]);
    assert_eq!(bench.hits(), "s/p/b=2 t/p/b=0");
    let lines = Arc::downgrade(&bench.registry.counters("s").unwrap()[0].lines);
    bench.edit(&[server("s", 80, &[], true), Edit::delete(Kind::VirtualServer, "t")]);
    assert!(bench.registry.all().is_empty() && lines.upgrade().is_none());
}

#[test]
fn rules_beyond_the_limit_are_not_counted() {
    let mut bench = Bench::new(5, &[policy("p", "a b"), server("t", 80, &["p"], true)]);
    bench.hit("t");
    bench.edit(&[policy("p", "a b c"), server("s", 81, &["p"], true)]);
    assert_eq!(bench.hits(), "t/p/a=1 t/p/b=2 t/p/c=0");
    assert!(bench.registry.all()[0].policies().all(|(_, counters)| counters.is_none()));
    bench.edit(&[policy("p", "a b")]);
    assert_eq!(bench.hits(), "s/p/a=0 s/p/b=0 t/p/a=1 t/p/b=2");
}

#[test]
fn the_number_of_series_is_limited() {
    let names: Vec<_> = (0..=RULE_SERIES_MAX_COUNT).map(|n| format!("r{n}")).collect();
    let edits = [policy("p", &names.join(" ")), server("s", 80, &["p"], true)];
    let bench = Bench::new(COUNTED_RULE_MAX_COUNT, &edits);
    bench.registry.counters("s").unwrap()[1].count(1);
    let mut metrics = Metrics::new();
    write_rule_hits(&mut metrics, &bench.registry);
    let text = metrics.finish();
    assert!(text.contains("_hits_total{virtual_server=\"s\",policy=\"p\",rule=\"r1\"} 1\n"));
    assert_eq!(text.matches("_hits_total{").count(), RULE_SERIES_MAX_COUNT);
    assert!(text.ends_with(&format!("ballast_policy_rules {}\n", names.len())));
}
