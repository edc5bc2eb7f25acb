//! Which team a domain belongs to, and how much of its quotas a team uses.

use serde::{Deserialize, Serialize};

use super::Config;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::{Draft, Resource};
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::pool::PoolSpec;
use crate::spec::site::{covers, specificity};
use crate::spec::team::TeamSpec;
use crate::spec::virtual_server::VirtualServerSpec;

/// What a team's resources use of its quotas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct TeamUsage {
    /// Number of sites.
    pub site_count: u64,
    /// Number of listeners.
    pub listener_count: u64,
    /// Number of pool members.
    pub member_count: u64,
    /// Sum of the scripts' memory limits, in bytes.
    pub script_memory_bytes: u64,
    /// The longest time limit of any script, in µs.
    pub script_time_us: u64,
}

impl Config {
    /// The team that lists `domain` most specifically. The domain is lowercase, and can be a wildcard.
    pub fn team_of_domain(&self, domain: &str) -> Option<&Resource<TeamSpec>> {
        let listed =
            self.teams.iter().flat_map(|team| team.spec.domains.iter().map(move |it| (team, it)));
        let covering = listed.filter(|(_, pattern)| covers(pattern, domain));
        covering.max_by_key(|(_, pattern)| specificity(pattern)).map(|(team, _)| &**team)
    }

    /// What the resources with a team's label use.
    pub fn usage_of(&self, team: &TeamSpec) -> TeamUsage {
        let label = &team.label;
        let servers = self.virtual_servers.iter().filter(|it| label.matches(&it.labels));
        let pools = self.pools.iter().filter(|it| label.matches(&it.labels));
        let scripts =
            || self.scripts.iter().filter(|it| label.matches(&it.labels)).map(|it| it.spec.limits);
        TeamUsage {
            site_count: self.sites.iter().filter(|it| label.matches(&it.labels)).count() as u64,
            listener_count: servers.map(|it| it.spec.quota_listener_count()).sum(),
            member_count: pools.map(|it| it.spec.quota_member_count()).sum(),
            script_memory_bytes: scripts().map(|it| u64::from(it.memory_max_bytes)).sum(),
            script_time_us: scripts().map(|it| it.time_max_us.into()).max().unwrap_or(0),
        }
    }

    /// A label and a domain belong to one team.
    pub(super) fn check_team(&self, draft: &Draft<TeamSpec>, errors: &mut FieldErrors) {
        for other in self.teams.iter().filter(|it| it.name != draft.name) {
            let domains = draft.spec.domains.iter().enumerate();
            let domains = domains.filter(|(_, domain)| other.spec.domains.contains(domain));
            let label = (other.spec.label == draft.spec.label).then(|| "/spec/label".to_owned());
            for pointer in
                label.into_iter().chain(domains.map(|(i, _)| format!("/spec/domains/{i}")))
            {
                errors.at(&pointer, "duplicate", || {
                    message!(
                        "team.taken",
                        "already belongs to {team}",
                        team = Message::resource(Kind::Team, &other.name)
                    )
                });
            }
        }
    }
}

impl VirtualServerSpec {
    /// How many listeners a node's workers open for it. The kernel forwards packets without any.
    pub fn socket_count(&self) -> u64 {
        let spans = self.socket_spans().filter(|_| self.enabled && !self.mode.forwards_packets());
        spans.map(|(_, span)| span.ports().len() as u64).sum()
    }

    /// How much it counts toward a team's `listener_max_count`.
    pub fn quota_listener_count(&self) -> u64 {
        if self.enabled { self.listener_count() as u64 } else { 0 }
    }
}

impl PoolSpec {
    /// How much it counts toward a team's `member_max_count`.
    pub fn quota_member_count(&self) -> u64 {
        self.member_max_count() as u64
    }
}
