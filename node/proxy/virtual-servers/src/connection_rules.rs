//! A virtual server's allow and deny rules, compiled.

use std::net::IpAddr;

use ballast_model::{ConnectionAction, ConnectionRule, RegionSpec};
use ballast_policy::CompiledRegion;
use ballast_telemetry::FailureReason;

/// Rules in order. A lookup takes one binary search per list of networks.
#[derive(Clone, Debug)]
pub struct ConnectionRules(Vec<Rule>);

#[derive(Clone, Debug)]
struct Rule {
    /// `None` matches every client.
    networks: Option<Vec<CompiledRegion>>,
    action: ConnectionAction,
    skips_source_limits: bool,
}

/// A client that the rules let in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Allowed {
    /// Whether it is exempt from `source_limits`.
    pub skips_source_limits: bool,
}

impl ConnectionRules {
    /// Compiles `rules` with the regions that `region` finds by name. Returns `None` if there are no rules.
    pub(crate) fn new(
        rules: &[ConnectionRule],
        region: impl Fn(&str) -> Option<CompiledRegion>,
    ) -> Option<Self> {
        let compile = |rule: &ConnectionRule| {
            let own = CompiledRegion::new(&RegionSpec::new(rule.sources.clone()), 0);
            // A configuration with a dangling reference is never committed.
            let regions = rule.regions.iter().filter_map(|name| region(name));
            Rule {
                networks: (!rule.matches_all()).then(|| regions.chain([own]).collect()),
                action: rule.action,
                skips_source_limits: rule.skip_source_limits,
            }
        };
        (!rules.is_empty()).then(|| Self(rules.iter().map(compile).collect()))
    }

    /// The index of the first rule that matches `client`.
    pub fn position(&self, client: IpAddr) -> Option<usize> {
        self.0.iter().position(|rule| {
            rule.networks.as_ref().is_none_or(|sets| sets.iter().any(|set| set.contains(client)))
        })
    }

    /// Applies the first rule that matches `client`.
    ///
    /// # Errors
    /// The rule denies or drops the client.
    pub fn check(&self, client: IpAddr) -> Result<Allowed, FailureReason> {
        let Some(rule) = self.position(client).and_then(|index| self.0.get(index)) else {
            return Ok(Allowed::default());
        };
        match rule.action {
            ConnectionAction::Allow => {
                Ok(Allowed { skips_source_limits: rule.skips_source_limits })
            }
            ConnectionAction::Deny => Err(FailureReason::ConnectionDenied),
            ConnectionAction::Drop => Err(FailureReason::ConnectionDropped),
        }
    }
}
