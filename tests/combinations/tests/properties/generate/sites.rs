//! Generates sites from the same vocabulary as policies.

use serde_json::{Value, json};

use super::{GUARDS, Generator, OTHERS};
use crate::scenario::named;

impl Generator {
    /// A site for `domains` on the virtual server `site`.
    pub(crate) fn site(&mut self, name: &str, domains: &[&str]) -> Value {
        let mut filters = self.filters(&GUARDS, 8);
        filters.extend(self.filters(&OTHERS, 22));
        let protections: Vec<_> =
            (0..self.below(3)).map(|number| self.protection(number)).collect();
        let routes: Vec<_> = (0..self.below(5)).map(|number| self.route(number)).collect();
        let mut spec = json!({
            "domains": domains, "virtual_servers": ["site"], "pool": self.pick(&["a", "a", "b"]),
            "filters": filters, "protections": protections, "routes": routes,
        });
        let settings = json!({
            "persistence": self.persistence(), "body_max_bytes": 4, "allow_ambiguous_paths": true, "enabled": false,
            "hsts": {"max_age_s": 60}, "error_pages": [{"statuses": [403, 404, 503], "body": name}],
            "maintenance": {"allow_sources": ["10.0.0.0/8"]}, "auto_ban": {"rate_limit_hits": 1, "waf_blocks": 1},
        });
        for (field, value) in settings.as_object().expect("an object") {
            if self.chance(8) {
                spec[field] = value.clone();
            }
        }
        named(name, &spec)
    }

    fn protection(&mut self, number: usize) -> Value {
        let mut protection = self.one_of(&json!([
            {"allow_sources": ["10.0.0.0/8"]}, {"deny_regions": ["abroad"]}, {"deny": true},
            {"require_jwt": {"provider": "login"}},
            {"rate_limits": [{"requests": 3, "interval_s": 86_400, "zone": "login"}]}, {}, {}, {},
        ]));
        if protection == json!({}) {
            let name = self.pick(&GUARDS);
            protection[name] = self.filter(name);
        }
        protection["name"] = format!("guard-{number}").into();
        for (field, percent) in [("when", 85), ("except", 25)] {
            let condition = self.condition(0);
            if self.chance(percent) && !condition.to_string().contains("variable") {
                protection[field] = condition;
            }
        }
        protection
    }

    fn route(&mut self, number: usize) -> Value {
        if self.chance(15) {
            let (from, to) =
                self.pick(&[("/admin", "/"), ("/page", "/admin/page"), ("/", "/again")]);
            let rewrite = json!({"path": {"prefix": {"from": from, "to": to}}});
            let when = json!({"path": {"prefix": from}});
            return json!({"name": format!("move-{number}"), "when": when, "rewrite": rewrite, "rematch": true});
        }
        let mut route = self.rule(number);
        route.as_object_mut().expect("an object").remove("rate_limits");
        route["enabled"] = self.chance(90).into();
        route
    }
}
