//! Keeps path parameters from widening an exception from authentication.
//!
//! Rules see `/public;x/a` as `/public/a`, as servlet containers do. Most other members take `public;x` for a segment of
//! its own, which the exception was not meant for. Such a path is therefore evaluated both ways.

use std::net::IpAddr;

use ballast_model::FilterName;
use ballast_model::spec::filters::Filters;

use crate::compile::CompiledPolicy;
use crate::decision::{Scratch, Verdict};
use crate::request::{RequestView, Scheme};

/// The authentication filters that a rule sets and disables, with a bit for each.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AuthFilters {
    set: u8,
    disabled: u8,
}

impl AuthFilters {
    pub(crate) fn of(filters: &Filters) -> Self {
        let bit = |name: FilterName| match name {
            FilterName::BasicAuth => 1,
            FilterName::ApiKey => 2,
            FilterName::ForwardAuth => 4,
            _ => 0,
        };
        let add = |bits: u8, name: FilterName| bits | bit(name);
        Self {
            set: filters.configured().fold(0, add),
            disabled: filters.disable.iter().copied().fold(0, add),
        }
    }
}

impl CompiledPolicy {
    /// Whether `request` is served without authentication only because rules ignore the parameters in its path. `own` are
    /// the virtual server's filters.
    #[cold]
    pub fn parameters_skip_authentication<R: RequestView>(
        &self,
        request: &R,
        own: &Filters,
    ) -> bool {
        // The protections of a site are always checked both ways.
        if self.site.is_some() {
            return self.base().is_some_and(|it| it.parameters_skip_authentication(request, own));
        }
        if !self.authenticates && !own.authenticates() {
            return false;
        }
        let (own, scratch) = (AuthFilters::of(own).set, &mut Scratch::default());
        // Returns whether the request is served, and whether it is authenticated.
        let mut judge = |path: &[u8]| {
            let request = WithPath { request, path };
            let decision = self.evaluate(&request, scratch);
            let rules = decision.matched.iter().map(|at| self.rules[*at as usize].auth);
            let filters = rules.fold(own, |bits, rule| (bits | rule.set) & !rule.disabled);
            (
                matches!(
                    decision.verdict(),
                    Verdict::Default | Verdict::Pool(_) | Verdict::Split(_)
                ),
                filters != 0 || decision.gates().any(|gate| gate.require_jwt.is_some()),
            )
        };
        let literal = || request.path().split(|b| *b == b';').collect::<Vec<_>>().join(&b"%3B"[..]);
        judge(request.path()) == (true, false) && judge(&literal()).1
    }
}

/// A request with another path.
pub(crate) struct WithPath<'a, R> {
    pub(crate) request: &'a R,
    pub(crate) path: &'a [u8],
}

impl<R: RequestView> RequestView for WithPath<'_, R> {
    fn path(&self) -> &[u8] {
        self.path
    }

    fn method(&self) -> &[u8] {
        self.request.method()
    }

    fn scheme(&self) -> Scheme {
        self.request.scheme()
    }

    fn authority(&self) -> &[u8] {
        self.request.authority()
    }

    fn query(&self) -> Option<&[u8]> {
        self.request.query()
    }

    fn source(&self) -> IpAddr {
        self.request.source()
    }

    fn request_id(&self) -> &[u8] {
        self.request.request_id()
    }

    fn headers(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.request.headers()
    }

    fn port(&self) -> u16 {
        self.request.port()
    }

    fn sni(&self) -> Option<&[u8]> {
        self.request.sni()
    }

    fn country(&self) -> Option<[u8; 2]> {
        self.request.country()
    }

    fn peer_address(&self) -> IpAddr {
        self.request.peer_address()
    }

    fn client_certificate(&self, header: &str) -> Option<&[u8]> {
        self.request.client_certificate(header)
    }

    fn now_s(&self) -> u64 {
        self.request.now_s()
    }

    fn has_members(&self, pool: crate::PoolIndex, count: u16) -> bool {
        self.request.has_members(pool, count)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::testing::{get, policy};

    fn skips(rules: &Value, own: &Value, path: &str) -> bool {
        let own = serde_json::from_value(own.clone()).unwrap();
        policy(&rules.to_string()).parameters_skip_authentication(&get("a.test", path), &own)
    }

    #[test]
    fn parameters_do_not_widen_an_exception() {
        let (login, none) = (json!({ "basic_auth": { "credential_set": "staff" } }), json!({}));
        let when = json!({ "path": { "prefix": "/public" } });
        let first = json!({ "name": "public", "when": when, "action": { "pool": "a" } });
        for (rules, own) in [
            (
                json!([{ "name": "public", "when": when, "filters": { "disable": ["basic_auth"] } }]),
                &login,
            ),
            (json!([first, { "name": "rest", "filters": login }]), &none),
            (json!([first, { "name": "rest", "require_jwt": { "provider": "login" } }]), &none),
        ] {
            for path in ["/public;x/a", "/public;x", "/;x/public/a"] {
                assert!(skips(&rules, own, path), "{rules} {path}");
            }
            for path in ["/public/a;jsessionid=1", "/public/a;x/b", "/private;x/a"] {
                assert!(!skips(&rules, own, path), "{rules} {path}");
            }
        }
        let guard = json!([{ "name": "guard", "when": when, "filters": login }]);
        assert!(!skips(&guard, &none, "/public;x/a"));
        assert!(!skips(&json!([first]), &none, "/public;x/a"));
    }
}
