//! The annotations that decide who gets in, as protections.

use serde_json::{Value, json};

use super::annotations::Options;
use crate::addresses::networks;
use crate::output::local_name;
use crate::rules::private_zone;

impl Options<'_> {
    /// The networks in an annotation.
    fn networks(&self, names: &[&str]) -> Option<Vec<String>> {
        networks(names.iter().find_map(|it| self.get(it))?)
    }

    /// Adds the protections for addresses and rates. `authentication` has the fields for basic and external authentication.
    pub(super) fn protect(&mut self, mut authentication: Vec<Value>) {
        let allowed = self.networks(&["allowlist-source-range", "whitelist-source-range"]);
        match (allowed, &mut authentication[..]) {
            (Some(allowed), [only]) if self.get("satisfy") == Some("any") => {
                only["except"] = json!({ "source": allowed });
            }
            (allowed, _) => {
                self.protections.extend(allowed.map(|it| json!({ "allow_sources": it })));
            }
        }
        self.authentication = authentication;
        let denied = self.networks(&["denylist-source-range"]);
        self.protections.extend(denied.map(|it| json!({"deny": true, "when": {"source": it}})));
        let limits = [("limit-rps", 1), ("limit-rpm", 60)].into_iter().filter_map(|(name, interval_s)| {
            let requests = u64::from(self.number(name).filter(|it| *it > 0)?);
            let burst = requests * u64::from(self.number("limit-burst-multiplier").unwrap_or(5));
            let zone = private_zone(&local_name(self.id(), name), &self.ingress.metadata.uid);
            Some(json!({
                "key": ["address"], "requests": requests, "interval_s": interval_s, "burst": burst, "status": 503,
                "zone": zone, "across_policies": true,
            }))
        });
        let limits: Vec<_> = limits.collect();
        let exempt = self
            .networks(&["limit-allowlist", "limit-whitelist"])
            .map(|it| json!({ "source": it }));
        self.protections
            .extend((!limits.is_empty()).then(|| json!({"rate_limits": limits, "except": exempt})));
    }

    /// Whether its annotations admit clients that `allow` and `deny` in a snippet refuse, or the other way around.
    pub(super) fn overrides_address_lists(&self) -> bool {
        self.get("allowlist-source-range").or(self.get("whitelist-source-range")).is_some()
            || self.get("satisfy") == Some("any") && !self.authentication.is_empty()
    }

    /// Whether it decides who gets in. Rate limits and snippets that only edit headers do not.
    pub(super) fn controls_access(&self) -> bool {
        let mut statements = self.statements.iter().chain(self.server_snippet.iter().flatten());
        self.is_closed
            || !self.authentication.is_empty()
            || !self.fields["filters"]["lua"].is_null()
            || self.protections.iter().any(|it| it["rate_limits"].is_null() || self.has_filter())
            || statements.any(|it| {
                it.block.is_some() || ["deny", "internal", "return"].contains(&it.word(0))
            })
    }

    /// Whether some clients may be refused.
    pub(super) fn may_restrict(&self) -> bool {
        self.is_closed
            || !self.protections.is_empty()
            || !self.authentication.is_empty()
            || !self.fields["filters"]["lua"].is_null()
            || ["configuration-snippet", "server-snippet"]
                .iter()
                .any(|it| self.get(it).is_some_and(|it| !it.is_empty()))
    }
}
