//! Generates valid scenarios. The vocabulary is small, so that rules match, credentials pass and URLs repeat.
//!
//! Invariant: two data planes that get the same scenario respond alike. So splits are stable, and no header that a
//! member reads has a value that is unique to a request.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use serde_json::{Map, Value, json};

use crate::scenario::{HOSTS, ROOT, SCRIPTS, Scenario};

mod requests;
mod sites;

/// The filters that decide who gets access.
pub(crate) const GUARDS: [&str; 5] = ["basic_auth", "api_key", "forward_auth", "challenge", "waf"];
const OTHERS: [&str; 10] = [
    "bandwidth",
    "cors",
    "compression",
    "error_pages",
    "lua",
    "substitution",
    "url_mapping",
    "cache_purge",
    "static_files",
    "cache",
];

pub(crate) struct Generator(Xoshiro256PlusPlus);

impl Generator {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0.random_range(0..end)
    }

    pub(crate) fn chance(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }

    pub(crate) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    /// One element of a JSON list.
    pub(crate) fn one_of(&mut self, choices: &Value) -> Value {
        self.pick(choices.as_array().expect("a list"))
    }

    /// The virtual server always has the `wanted` filters. Rules that protect are named `guard-N`.
    pub(crate) fn scenario(&mut self, wanted: &[&str]) -> Scenario {
        let mut filters = self.filters(&GUARDS, 14);
        filters.extend(self.filters(&OTHERS, 22));
        filters.extend(wanted.iter().map(|name| ((*name).to_owned(), self.filter(name))));
        let rule = |number| if self.chance(35) { self.guard(number) } else { self.rule(number) };
        let rules = (0..5).map(rule).collect::<Vec<_>>();
        let rules = rules[..self.below(6)].to_vec();
        let persistence = self.chance(30).then(|| self.persistence());
        let http = Map::from_iter([("filters".to_owned(), filters.into())]);
        Scenario { http, persistence, rules, sites: Vec::new(), requests: self.requests() }
    }

    fn filters(&mut self, names: &[&str], percent: usize) -> Map<String, Value> {
        let mut filters = Map::new();
        for name in names {
            if self.chance(percent) {
                filters.insert((*name).to_owned(), self.filter(name));
            }
        }
        filters
    }

    fn filter(&mut self, name: &str) -> Value {
        let variants = match name {
            "api_key" => json!([
                {"credential_set": "staff", "header": "X-API-Key", "user_header": "X-User"},
                {"credential_set": "staff", "header": "X-API-Key", "user_header": "X-Role", "allowed_keys": ["ann"]},
            ]),
            "basic_auth" => json!([
                {"credential_set": "staff", "user_header": "X-User"},
                {"credential_set": "staff", "forward_credentials": true},
                {"credential_set": "staff", "allowed_users": ["ann"]},
            ]),
            "cache" => return self.cache(),
            "cache_purge" => json!([{"sources": ["10.0.0.0/8"]}]),
            "challenge" => json!([{"when": "always", "exempt_user_agents": ["feed"]}]),
            "compression" => {
                json!([{"min_bytes": 1}, {"algorithms": ["gzip"], "min_bytes": 1, "decompress": true}])
            }
            "cors" => {
                json!([{"allow_origins": ["*"]}, {"allow_origins": ["https://app.test"], "allow_credentials": true}])
            }
            "error_pages" => json!([
                {"pages": [{"body": "sorry"}]},
                {"pages": [{"statuses": [404, 500], "body": "an old page", "intercept": true}]},
            ]),
            "forward_auth" => json!([
                {"pool": "auth", "timeout_ms": 30_000, "copy_headers": ["X-User"]},
                {"pool": "auth", "timeout_ms": 30_000, "copy_headers": ["X-Checked", "X-Role"]},
                {"pool": "auth", "timeout_ms": 30_000, "user_from": "X-User", "copy_headers": ["X-Checked"]},
            ]),
            "lua" => {
                let scripts: Vec<_> =
                    SCRIPTS.iter().map(|it| it.0).filter(|_| self.chance(25)).collect();
                return json!({"scripts": if scripts.is_empty() { vec!["append"] } else { scripts }});
            }
            "static_files" => {
                json!([{"root": ROOT, "fallback": "pool"}, {"root": format!("{ROOT}/beta"), "fallback": "pool"}])
            }
            "substitution" => {
                json!([{"replacements": [{"find": "old", "replace": "newer"}]}, {"default_charset": "utf-8"}])
            }
            "bandwidth" => {
                json!([{"download_bytes_per_s": 50_000_000, "upload_bytes_per_s": 50_000_000}])
            }
            "url_mapping" => json!([{}]),
            "waf" => {
                json!([{"rule_set": "rules", "mode": "block"}, {"rule_set": "rules", "mode": "detect"}])
            }
            other => panic!("the generator does not know the filter {other}"),
        };
        self.one_of(&variants)
    }

    fn cache(&mut self) -> Value {
        let keys = json!([
            {}, {"per_user": true}, {"headers": ["authorization"]}, {"headers": ["X-User"]}, {"headers": ["X-Role"]},
            {"cookies": ["session"]},
        ]);
        let mut cache = json!({"key": self.one_of(&keys)});
        if self.chance(60) {
            cache["default_ttl"] = json!([{"statuses": ["200"], "ttl_s": 600}]);
        }
        cache
    }

    fn persistence(&mut self) -> Value {
        self.one_of(&json!([
            {"type": "none"}, {"type": "cookie"}, {"type": "source"}, {"type": "header", "name": "X-Token"},
            {"type": "application_cookie", "name": "session"}, {"type": "variable", "name": "lang"},
        ]))
    }

    /// A rule that only protects.
    fn guard(&mut self, number: usize) -> Value {
        let mut rule = self.one_of(&json!([
            {"allow_sources": ["10.0.0.0/8"]},
            {"deny_regions": ["abroad"]},
            {"require_jwt": {"provider": "login"}},
            {"require_jwt": {"provider": "login", "token_from": {"cookie": "jwt"}},
             "request_headers": {"set": {"X-Role": "${jwt.sub}"}}},
            {"require_jwt": {"provider": "login", "token_from": {"cookie": "jwt"}},
             "request_headers": {"set": {"X-Checked": "jwt"}}},
            {"action": {"respond": {"status": 403, "content_type": "text/html", "body": "an old denial"}}},
            {"action": "close"},
            {}, {}, {},
        ]));
        if rule == json!({}) {
            let name = self.pick(&GUARDS);
            rule["filters"][name] = self.filter(name);
        }
        (rule["name"], rule["when"]) = (format!("guard-{number}").into(), self.condition(0));
        rule
    }

    fn rule(&mut self, number: usize) -> Value {
        let settings = json!({
            "request_headers": [
                {"set": {"X-Tag": "rule"}}, {"set": {"X-Tag": "${var.lang}"}}, {"add": {"X-Tag": "${header.X-Lang}"}},
                {"remove": ["Cookie"], "set": {"X-Role": "${cookie.session}"}}, {"remove": ["Authorization"]},
                {"set": {"Authorization": "Bearer member"}}, {"set": {"X-Real-IP": "${client_address}"}},
                {"replace": [{"name": "X-Lang", "pattern": "de", "to": "en"}]},
            ],
            "response_headers": [
                {"set": {"Cache-Control": "max-age=86400", "Content-Security-Policy": "default-src 'self'"}},
                {"set": {"X-Seen": "${header.X-Lang}"}}, {"statuses": [403, 404], "set": {"X-Seen": "error"}},
                {"content_types": ["text/html"], "add": {"X-Seen": "html"}}, {"remove": ["WWW-Authenticate"]},
            ],
            "rewrite": [
                {"path": {"prefix": {"from": "/admin", "to": "/"}}}, {"host": "origin.test"}, {"query": "drop"},
                {"query": {"set": "lang=${header.X-Lang}"}},
            ],
            "variables": [[{"name": "lang", "value": "${header.X-Lang}"}]],
            "rate_limits": [[{"requests": 4, "interval_s": 86_400}], [{"requests": 2, "interval_s": 86_400, "key": ["path"]}]],
            "mirror": [{"pool": "mirror", "percent": 100}],
            "timeouts": [{"response_timeout_ms": 120_000}],
            "queue_priority": [5], "body_max_bytes": [4], "access_log": [true, false], "keep_alive": [false],
        });
        let mut rule = json!({"name": format!("rule-{number}")});
        for (name, variants) in settings.as_object().expect("an object") {
            let percent = match name.as_str() {
                "request_headers" => 45,
                "response_headers" | "rewrite" | "variables" => 20,
                _ => 5,
            };
            if self.chance(percent) {
                rule[name] = self.one_of(variants);
            }
        }
        if self.chance(80) {
            rule["when"] = self.condition(0);
        }
        if self.chance(10) {
            rule["persistence"] = self.persistence();
        }
        if self.chance(25) {
            rule["filters"] = self.filters(&OTHERS, 20).into();
        } else if self.chance(10) {
            rule["filters"] = json!({"disable": [self.pick(&OTHERS)]});
        }
        if self.chance(40) {
            let pools = json!([{"pool": "a", "percent": 50}, {"pool": "b", "percent": 50}]);
            rule["action"] = self.one_of(&json!([
                "continue", "stop", {"pool": "a"}, {"pool": "b"}, {"pool": "b"}, {"pool": "empty"},
                {"split": {"pools": pools, "stable_by": "source"}}, {"split": {"pools": pools, "stable_by": {"cookie": "session"}}},
                {"redirect": {"host": "new.test"}}, {"respond": {"status": 200, "content_type": "text/html", "body": "an old notice"}},
            ]));
        }
        rule
    }

    fn condition(&mut self, depth: usize) -> Value {
        match self.below(if depth < 2 { 10 } else { 7 }) {
            0..=2 => self.one_of(&json!([
                {"path": {"prefix": "/admin"}}, {"path": {"prefix_ignore_case": "/admin"}}, {"path": {"prefix": "/"}},
                {"path": {"exact": "/login.php"}}, {"path": {"regex": "pa?ge$"}}, {"uri": {"regex": "v=2"}},
            ])),
            3..=5 => self.one_of(&json!([
                {"source": ["10.0.0.0/8"]}, {"region": ["abroad"]}, {"header": {"name": "X-Lang", "equals": "de"}},
                {"cookie": {"name": "beta"}}, {"variable": {"name": "lang", "equals": "de"}}, {"host": [HOSTS[1]]},
            ])),
            6 => self.one_of(&json!([
                {"method": ["POST", "HEAD"]}, {"query": {"name": "v"}}, {"content_type": ["application/json"]},
                {"scheme": "https"}, {"port": [80]}, {"sni": [HOSTS[0]]}, {"client_certificate": {}},
                {"pool_down": {"pool": "empty"}},
            ])),
            7 => json!({"not": self.condition(depth + 1)}),
            8 => json!({"all": [self.condition(depth + 1), self.condition(depth + 1)]}),
            _ => json!({"any": [self.condition(depth + 1), self.condition(depth + 1)]}),
        }
    }
}
