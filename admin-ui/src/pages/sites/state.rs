//! The state of one site, which depends on its own pools and certificates and not on those of its neighbors.

use std::collections::BTreeMap;

use ballast_model::diagnostic::Severity;
use ballast_model::status::ClusterStatus;
use ballast_model::{Diagnostic, Kind, Resource};
use serde_json::Value;

use crate::declared::{Declared, PoolView, ServerView};
use crate::i18n::{say, sentence, tr};
use crate::list::{Cell, State};
use crate::pages::member::down_reason;
use crate::site::hosts::{Hosts, shown_all, sites_of};
use crate::site::listing::Listed;
use crate::summary::{Condition, Reports, ServerState, server_state};

/// How a site is, and why.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SiteState {
    pub(crate) state: State,
    pub(crate) text: String,
    pub(crate) reason: String,
    /// Whether the reason is that of a member that is down.
    pub(crate) is_about_member: bool,
}

/// What is known about all sites.
pub(crate) struct Observed<'a> {
    servers: BTreeMap<&'a str, &'a Resource<ServerView>>,
    pools: BTreeMap<&'a str, &'a PoolView>,
    /// By certificate.
    problems: BTreeMap<&'a str, Vec<&'a Diagnostic>>,
    /// By site resource.
    site_problems: BTreeMap<&'a str, Vec<&'a Diagnostic>>,
    /// Expired revocation lists, by virtual server.
    ended_lists: BTreeMap<&'a str, &'a Diagnostic>,
    reports: Reports<'a>,
    hosts: &'a Hosts,
    now_ms: u64,
}

impl SiteState {
    pub(crate) fn new(state: State, text: &str, reason: String) -> Self {
        Self { state, text: text.to_owned(), reason, is_about_member: false }
    }

    /// The worse, the smaller.
    pub(crate) fn rank(&self) -> u8 {
        match self.state {
            State::Bad => 0,
            State::Warning => 1,
            State::Waiting => 2,
            State::Good => 3,
            State::Off => 4,
        }
    }
}

impl<'a> Observed<'a> {
    pub(crate) fn new(
        declared: &'a Declared,
        status: Option<&'a ClusterStatus>,
        hosts: &'a Hosts,
        now_ms: u64,
    ) -> Self {
        let mut problems = BTreeMap::<&str, Vec<&Diagnostic>>::new();
        let (mut site_problems, mut ended_lists) = (problems.clone(), BTreeMap::new());
        for diagnostic in status.iter().flat_map(|status| &status.diagnostics) {
            sites_of(diagnostic)
                .for_each(|site| site_problems.entry(site).or_default().push(diagnostic));
            let subject = diagnostic.resource.as_ref();
            if let Some(it) = subject.filter(|it| it.kind == Kind::Certificate.singular()) {
                problems.entry(&it.name).or_default().push(diagnostic);
            } else if let Some(it) = subject.filter(|_| diagnostic.code == "revocation_list_ended")
            {
                ended_lists.insert(it.name.as_str(), diagnostic);
            }
        }
        Self {
            servers: declared.virtual_servers.iter().map(|it| (it.name.as_str(), it)).collect(),
            pools: declared.pools.iter().map(|it| (it.name.as_str(), &it.spec)).collect(),
            problems,
            site_problems,
            ended_lists,
            reports: Reports::new(status),
            hosts,
            now_ms,
        }
    }

    /// The worst of what is known about the site's listeners, pools and certificates.
    pub(crate) fn state(&self, site: &Listed) -> SiteState {
        let servers = site.servers.iter().filter_map(|name| self.servers.get(name.as_str()));
        let enabled: Vec<_> = servers.filter(|server| server.spec.enabled).collect();
        // A scoped account may not see the virtual servers of its site.
        if site.is_disabled || (enabled.is_empty() && !site.is_resource) {
            return SiteState::new(State::Off, tr!("Disabled"), String::new());
        }
        let problems = self.site_problems.get(site.name.as_str()).filter(|_| site.is_resource);
        let problems: Vec<_> =
            problems.into_iter().flatten().filter_map(|it| of_problem(it)).collect();
        if let Some(off) = problems.iter().find(|it| it.state == State::Off) {
            return off.clone();
        }
        let uncovered = (!site.uncovered.is_empty()).then(|| {
            let domains = shown_all(&site.uncovered);
            let why = say!("No certificate covers {domains}", domains);
            SiteState::new(State::Bad, tr!("Certificate error"), why)
        });
        let inherited: Vec<_> =
            enabled.iter().filter_map(|server| self.inherited(site, server)).collect();
        let listeners = enabled.into_iter().filter_map(|server| self.of_server(server));
        let pools = site.pools.iter().filter_map(|name| self.of_pool(name, site.pools.len() == 1));
        let certificates = site.certificates.iter().filter_map(|name| self.of_certificate(name));
        let worst = listeners
            .chain(pools)
            .chain(certificates)
            .chain(uncovered)
            .chain(problems)
            .chain(inherited)
            .min_by_key(SiteState::rank);
        worst.unwrap_or_else(|| SiteState::new(State::Good, tr!("Online" @ "site"), String::new()))
    }

    /// What is wrong with the TLS settings that a site gets from its virtual server. A team cannot see that certificate.
    fn inherited(&self, site: &Listed, server: &Resource<ServerView>) -> Option<SiteState> {
        let hidden = server.spec.certificates.iter().filter(|name| {
            site.is_resource
                && site.certificates.is_empty()
                && !self.hosts.validities.contains_key(*name)
        });
        let of_certificates = hidden.filter_map(|name| self.problems.get(name.as_str())).flatten();
        let mut all = of_certificates.chain(self.ended_lists.get(server.name.as_str()));
        let problem = all.find(|it| it.severity == Severity::Critical)?;
        Some(SiteState::new(State::Bad, tr!("Certificate error"), sentence(problem)))
    }

    fn of_server(&self, server: &Resource<ServerView>) -> Option<SiteState> {
        let listeners = self.reports.listeners(server);
        match server_state(&server.spec, &listeners) {
            ServerState::NotListening => {
                let (node, why) = listeners.iter().flat_map(|it| &it.faults).next()?;
                Some(SiteState::new(State::Bad, tr!("Not listening"), format!("{node}: {why}")))
            }
            ServerState::Starting => {
                Some(SiteState::new(State::Waiting, tr!("Starting"), String::new()))
            }
            ServerState::Disabled | ServerState::Listening => None,
        }
    }

    fn of_pool(&self, name: &str, is_only: bool) -> Option<SiteState> {
        let spec = self.pools.get(name)?;
        let members = self.reports.members(name, spec);
        let has = |wanted| members.iter().any(|member| member.condition == wanted);
        let is_up = has(Condition::Up) || has(Condition::Unmonitored) || has(Condition::Partial);
        if !is_up && has(Condition::Checking) {
            return Some(SiteState::new(State::Waiting, tr!("Checking"), String::new()));
        }
        let down = members.iter().find_map(|member| {
            if member.condition == Condition::Failing {
                return self.reports.failure(name, &member.name).map(sentence);
            }
            let (name, why) = (&member.name, sentence(&down_reason(member)?));
            Some(say!("{name} is down. {why}", name, why))
        });
        if is_up && down.is_none() {
            return None;
        }
        let serves = is_up || !is_only || (spec.fail_open && down.is_some());
        let is_about_member = down.is_some();
        let why = down.unwrap_or_else(|| say!("Pool {name} has no enabled members", name));
        let state = match serves {
            true => SiteState::new(State::Warning, tr!("Degraded" @ "site"), why),
            false => SiteState::new(State::Bad, tr!("Unavailable"), why),
        };
        Some(SiteState { is_about_member, ..state })
    }

    fn of_certificate(&self, name: &str) -> Option<SiteState> {
        let problems = self.problems.get(name).map(Vec::as_slice).unwrap_or_default();
        let validity = self.hosts.validities.get(name)?;
        let Cell::State { state, text, reason, .. } = validity.state(problems, self.now_ms) else {
            return None;
        };
        let dates = validity.facts.as_ref().map(|it| it.not_before_ms..it.not_after_ms);
        let is_usable = dates.is_some_and(|dates| dates.contains(&self.now_ms));
        let (state, title) = match state {
            State::Good | State::Off => return None,
            State::Waiting => (state, tr!("Ordering certificate")),
            _ if is_usable => (State::Warning, tr!("Needs attention")),
            _ => (State::Bad, tr!("Certificate error")),
        };
        let why = match reason.is_empty() {
            true => say!("Certificate {name}: {text}", name, text),
            false => say!("Certificate {name}: {text}. {reason}", name, text, reason),
        };
        Some(SiteState::new(
            state,
            title,
            if state == State::Waiting { String::new() } else { why },
        ))
    }
}

fn of_problem(problem: &Diagnostic) -> Option<SiteState> {
    let (state, text) = match (problem.code.as_str(), problem.severity) {
        ("site_in_maintenance", _) => (State::Off, tr!("In maintenance")),
        ("site_unreachable", _) => (State::Off, tr!("Disabled")),
        // The state of the certificate says how its order is going.
        ("site_without_certificate", _)
            if problem.parameters.get("is_ordered") == Some(&Value::Bool(true)) =>
        {
            return None;
        }
        ("site_without_certificate", _) => (State::Bad, tr!("Certificate error")),
        ("site_degraded", _) => (State::Warning, tr!("Degraded" @ "site")),
        (_, Severity::Critical) => (State::Bad, tr!("Failing" @ "site")),
        _ => (State::Warning, tr!("Needs attention")),
    };
    Some(SiteState::new(state, text, sentence(problem)))
}
