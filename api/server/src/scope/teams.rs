//! Holds scoped accounts to what their teams are given: domains, addresses, ports, shared virtual servers and quotas.
//!
//! Invariant: only what a change adds is checked, so a team can still edit what it had before a grant was reduced.

use std::collections::BTreeSet;
use std::sync::Arc;

use ballast_model::config::{TeamUsage, is_derived};
use ballast_model::resource::Labels;
use ballast_model::spec::site::{SiteSpec, certificate_name, covers};
use ballast_model::spec::team::TeamSpec;
use ballast_model::{
    AnyResource, CertificateSpec, Config, Edit, EditAction, FieldErrors, Kind, MemberSpec, Message,
    PoolSpec, Precondition, Resource, Scope, Snapshot, VirtualServerSpec, message,
};

use crate::base::failure::{Answer, Failure};

type Team = Arc<Resource<TeamSpec>>;

/// The teams that an account belongs to.
pub(super) fn of_scope<'a>(scope: &'a Scope, config: &'a Config) -> impl Iterator<Item = &'a Team> {
    config.teams.iter().filter(|team| scope.selectors().contains(&team.spec.label))
}

/// Whether the account may put a site with these labels on a virtual server that it does not own.
pub(super) fn may_attach(scope: &Scope, config: &Config, labels: &Labels, server: &str) -> bool {
    let mut teams = of_scope(scope, config).filter(|team| team.spec.label.matches(labels));
    teams.any(|team| team.spec.virtual_servers.iter().any(|it| it == server))
}

/// Refuses edits that use something that the account's teams were not given.
pub(super) fn check(scope: &Scope, before: &Config, edits: &[Edit], after: &Config) -> Answer<()> {
    let mut errors = FieldErrors::default();
    let mut checked = BTreeSet::new();
    for edit in edits {
        let Some(is) = after.resource(edit.kind, &edit.name) else { continue };
        let was = before.resource(edit.kind, &edit.name);
        let (own, others): (Vec<_>, Vec<_>) = (after.teams.iter())
            .filter(|team| team.spec.label.matches(is.labels()))
            .partition(|team| scope.selectors().contains(&team.spec.label));
        errors.of(edit.resource(), |errors| {
            let had =
                |team: &&Team| was.as_ref().is_some_and(|it| team.spec.label.matches(it.labels()));
            errors.require(others.iter().all(had), "labels", "outside_scope", || {
                message!(
                    "team.foreign_label",
                    "must not include the label of a team outside your scope"
                )
            });
            // A site's domains count as new on another virtual server, and in a new automatic certificate.
            let is_extended = matches!((&was, &is), (Some(AnyResource::Site(was)), AnyResource::Site(is))
                if is.spec.virtual_servers.iter().any(|it| !was.spec.virtual_servers.contains(it))
                    || is.spec.acme.is_some() && was.spec.acme.is_none());
            let known = was.as_ref().filter(|_| !is_extended).map(domains).unwrap_or_default();
            let is_private = own.is_empty() && is_private(scope, after, &is);
            for (pointer, domain) in
                domains(&is).iter().filter(|it| !is_private && known.iter().all(|old| old.1 != it.1))
            {
                if let Some(why) = domain_refusal(after, &own, domain) {
                    errors.at(pointer, "outside_scope", || why);
                }
            }
            match &is {
                AnyResource::Certificate(it) if was.is_none() && !after.teams.is_empty() => {
                    check_certificate_name(it, errors);
                }
                AnyResource::Pool(pool) => {
                    // A team's site can use a pool that has only another label of the account's scope.
                    let teams = if own.is_empty() { of_scope(scope, after).collect() } else { own.clone() };
                    let was = before.pools.get(&pool.name).map(|it| &it.spec);
                    check_members(&teams, was, &pool.spec, errors);
                }
                AnyResource::Site(site) => check_client_auth(scope, [before, after], site, errors),
                AnyResource::VirtualServer(server) => {
                    let was = before.virtual_servers.get(&server.name).map(|it| &it.spec);
                    check_listeners(after, &own, was, &server.spec, errors);
                }
                _ => {}
            }
            for team in own.iter().filter(|team| checked.insert((&team.name, edit.kind))) {
                if let Some(why) = quota_refusal([before, after], team, edit.kind) {
                    errors.at("/spec", "quota_exceeded", || why);
                }
            }
        });
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

/// Whether it is a site that no team's requests can reach, because only its account uses its virtual servers. A policy on
/// those could serve any host too.
fn is_private(scope: &Scope, config: &Config, resource: &AnyResource) -> bool {
    let AnyResource::Site(site) = resource else { return false };
    let is_granted = |name| config.teams.iter().any(|it| it.spec.virtual_servers.contains(name));
    site.spec.acme.is_none()
        && config.servers_of(&site.spec).all(|it| scope.owns(&it.labels) && !is_granted(&it.name))
}

/// Reserves the names of automatic certificates, because their sites may belong to another team.
fn check_certificate_name(certificate: &Resource<CertificateSpec>, errors: &mut FieldErrors) {
    let is_reserved = certificate.name.starts_with(&certificate_name(""))
        && !is_derived(Kind::Certificate, &certificate.labels);
    errors.require(!is_reserved, "name", "outside_scope", || {
        message!(
            "team.certificate_name",
            "must not start with \"site.\", which is for the automatic certificates of sites"
        )
    });
}

/// The domains that a resource claims, each with its JSON pointer.
fn domains(resource: &AnyResource) -> Vec<(String, String)> {
    let list = |field: &str, names: &[String]| {
        names
            .iter()
            .enumerate()
            .map(|(i, it)| (format!("/spec/{field}/{i}"), it.to_ascii_lowercase()))
            .collect()
    };
    match resource {
        AnyResource::Certificate(it) => {
            it.spec.acme.as_ref().map_or_else(Vec::new, |it| list("acme/names", &it.names))
        }
        AnyResource::GlobalName(it) => {
            vec![("/spec/domain".to_owned(), it.spec.domain.to_ascii_lowercase())]
        }
        AnyResource::Site(it) => list("domains", &it.spec.domains),
        _ => Vec::new(),
    }
}

/// Why a resource of the teams `own`, of which there may be none, cannot have `domain`.
fn domain_refusal(config: &Config, own: &[&Team], domain: &str) -> Option<Message> {
    let is_own = |name: &str| own.iter().any(|team| team.name == name);
    let owner = config.team_of_domain(domain);
    if let Some(team) = own.first().filter(|_| !owner.is_some_and(|it| is_own(&it.name))) {
        return Some(message!(
            "team.domain_not_granted",
            "is not one of the domains of {team}; an administrator can add it",
            team = Message::resource(Kind::Team, &team.name)
        ));
    }
    // A wildcard would receive the requests for the other team's hosts whenever that team has no site for them.
    let mut foreign =
        config.teams.iter().filter(|it| !is_own(&it.name)).flat_map(|it| &it.spec.domains);
    let conflicts =
        owner.is_some_and(|it| !is_own(&it.name)) || foreign.any(|it| covers(domain, it));
    conflicts.then(|| message!("scope.conflict", "conflicts with a resource outside your scope"))
}

fn check_listeners(
    config: &Config,
    own: &[&Team],
    was: Option<&VirtualServerSpec>,
    is: &VirtualServerSpec,
    errors: &mut FieldErrors,
) {
    if config.teams.is_empty() || !is.enabled {
        return;
    }
    let known: BTreeSet<_> =
        was.filter(|it| it.enabled).into_iter().flat_map(VirtualServerSpec::sockets).collect();
    let refused = is.sockets().filter(|it| !known.contains(it)).map(|it| it.1).find(|socket| {
        let has =
            |team: &Team| team.spec.has_address(socket.ip()) && team.spec.has_port(socket.port());
        if own.is_empty() { config.teams.iter().any(has) } else { !own.iter().copied().any(has) }
    });
    let Some(socket) = refused else { return };
    errors.at("/spec/addresses", "outside_scope", || match own.first() {
        Some(team) => message!(
            "team.listener_not_granted",
            "would listen on {socket}, which is not among the addresses and ports of {team}; publish a site on a \
             shared virtual server, or ask an administrator",
            socket,
            team = Message::resource(Kind::Team, &team.name)
        ),
        None => message!("scope.conflict", "conflicts with a resource outside your scope"),
    });
}

fn check_members(own: &[&Team], was: Option<&PoolSpec>, is: &PoolSpec, errors: &mut FieldErrors) {
    let Some(team) =
        own.first().filter(|_| own.iter().all(|it| !it.spec.member_addresses.is_empty()))
    else {
        return;
    };
    let known: BTreeSet<_> =
        was.iter().flat_map(|it| &it.members).map(MemberSpec::endpoint).collect();
    let is_granted = |member: &MemberSpec| {
        let mut networks = own.iter().flat_map(|it| &it.spec.member_addresses);
        member.path.is_none() && networks.any(|it| it.contains(member.address))
    };
    let member =
        is.members.iter().position(|it| !is_granted(it) && !known.contains(&it.endpoint()));
    let name =
        is.dns_members.iter().position(|it| was.is_none_or(|was| !was.dns_members.contains(it)));
    let service =
        is.services.iter().position(|it| was.is_none_or(|was| !was.services.contains(it)));
    let pointers = [
        service.map(|i| format!("/spec/services/{i}")),
        member.map(|i| format!("/spec/members/{i}")),
        name.map(|i| format!("/spec/dns_members/{i}")),
    ];
    for pointer in pointers.into_iter().flatten() {
        errors.at(&pointer, "outside_scope", || {
            message!(
                "team.member_not_granted",
                "must be an IP address in the member_addresses of {team}",
                team = Message::resource(Kind::Team, &team.name)
            )
        });
    }
}

/// A site's `client_auth` replaces its virtual server's, so it must not undo what the owner of that port requires.
fn check_client_auth(
    scope: &Scope,
    [before, after]: [&Config; 2],
    site: &Resource<SiteSpec>,
    errors: &mut FieldErrors,
) {
    let mut shared = after.servers_of(&site.spec).filter(|it| !scope.owns(&it.labels));
    let is_required = shared.any(|it| it.spec.requires_client_certificate(&site.spec.domains));
    let is_same = before.sites.get(&site.name).is_some_and(|was| {
        was.spec.client_auth == site.spec.client_auth
            && was.spec.domains == site.spec.domains
            && was.spec.virtual_servers == site.spec.virtual_servers
    });
    if is_required && site.spec.client_auth.is_some() && !is_same {
        errors.at("/spec/client_auth", "outside_scope", || {
            message!(
                "team.client_auth_required",
                "cannot replace the client certificates that a shared virtual server requires; ask an administrator"
            )
        });
    }
}

/// The quotas that resources of a kind count toward: each one's name, its limit, and what is used.
fn quotas(team: &TeamSpec, kind: Kind, usage: TeamUsage) -> Vec<(&'static str, u64, u64)> {
    let quotas = &team.quotas;
    let all = [
        (Kind::Site, "site_max_count", quotas.site_max_count, usage.site_count),
        (
            Kind::VirtualServer,
            "listener_max_count",
            quotas.listener_max_count,
            usage.listener_count,
        ),
        (Kind::Pool, "member_max_count", quotas.member_max_count, usage.member_count),
        (
            Kind::Script,
            "script_memory_max_bytes",
            quotas.script_memory_max_bytes,
            usage.script_memory_bytes,
        ),
        (
            Kind::Script,
            "script_time_max_us",
            quotas.script_time_max_us.map(u64::from),
            usage.script_time_us,
        ),
    ];
    let of_kind = all.into_iter().filter(|it| it.0 == kind);
    of_kind.filter_map(|(_, name, max, used)| Some((name, max?, used))).collect()
}

fn has_quota(team: &TeamSpec, kind: Kind) -> bool {
    !quotas(team, kind, TeamUsage::default()).is_empty()
}

fn quota_refusal(configs: [&Config; 2], team: &Team, kind: Kind) -> Option<Message> {
    if !has_quota(&team.spec, kind) {
        return None;
    }
    let [before, after] =
        configs.map(|config| quotas(&team.spec, kind, config.usage_of(&team.spec)));
    let mut pairs = before.into_iter().zip(after);
    let (_, (quota, max, used)) =
        pairs.find(|(before, (_, max, used))| used > max && *used > before.2)?;
    Some(message!(
        "team.quota_exceeded",
        "would bring {team} to {used}, over its {quota} of {max}; use less, or ask an administrator",
        team = Message::resource(Kind::Team, &team.name),
        used,
        quota,
        max
    ))
}

/// Makes edits that count toward a quota depend on all resources of their kind being as [`check`] saw them. Otherwise
/// concurrent writes could each use what is left.
pub(super) fn pin(scope: &Scope, before: &Snapshot, edits: &mut [Edit]) {
    let (config, mut pinned) = (&before.state.config, BTreeSet::new());
    for edit in edits.iter_mut().filter(|edit| matches!(edit.action, EditAction::Put { .. })) {
        if of_scope(scope, config).any(|team| has_quota(&team.spec, edit.kind))
            && pinned.insert(edit.kind)
        {
            let exists = config.resource(edit.kind, &edit.name).is_some();
            edit.precondition = Precondition::KindUnchanged { since: before.index, exists };
        }
    }
}
