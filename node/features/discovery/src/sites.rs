//! Decides which sites and pools the labels of containers create.
//!
//! Invariant: a label never changes a resource that labels have not created, and never takes a domain from another site, a
//! host rule or a team.

use std::collections::{BTreeMap, BTreeSet};

use ballast_api::base::controlled::{LABEL, SUSPENDED};
use ballast_api::base::crypto::random_id;
use ballast_model::discovery::{DiscoveryStatus, SiteClaim};
use ballast_model::plan::Guarded;
use ballast_model::resource::Labels;
use ballast_model::spec::discovery_source::{CONTROLLER, DiscoveryType, LabelSites, is_edited};
use ballast_model::spec::site::rollout::RolloutState;
use ballast_model::spec::site::{ANY_DOMAIN, covers};
use ballast_model::{
    AnyDraft, Config, Draft, Edit, FieldErrors, Kind, Message, PoolService, PoolSpec, Precondition,
    Rejection, Resource, ResourceRef, SiteSpec, Spec, message,
};

pub(crate) mod exposed;
mod host_rules;
pub(crate) mod managed;
pub(crate) mod pending;
pub(crate) mod task;
pub(crate) mod warnings;

/// What the labels ask for, each with the name of its source.
pub(crate) type Claims = BTreeSet<(SiteClaim, String)>;

/// What a site has from labels, and loses when no container has asked for it for long enough.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Domain(String),
    Source(String),
    /// Being enabled while its domains are not allowed.
    Grace,
}

pub(crate) struct Refusal {
    pub(crate) source: String,
    pub(crate) service: String,
    pub(crate) why: Message,
}

#[derive(Default)]
pub(crate) struct Plan {
    /// The edits of each service that needs any.
    pub(crate) changes: BTreeMap<String, Vec<Edit>>,
    pub(crate) refusals: Vec<Refusal>,
}

struct Service<'a> {
    /// Only sources with the same settings can share a site, because each could take the other's clients.
    settings: &'a LabelSites,
    claimed: BTreeSet<Part>,
}

pub(crate) fn claims<'a>(sources: impl Iterator<Item = &'a DiscoveryStatus>) -> Claims {
    sources
        .flat_map(|source| source.sites.iter().map(|it| (it.clone(), source.name.clone())))
        .collect()
}

/// The domains that a service still waits for, and has asked for while another service's containers did too. It must not
/// get them just because those containers are being replaced. `before` is the previous result.
pub(crate) fn contested(
    config: &Config,
    claims: &Claims,
    before: &BTreeSet<String>,
) -> BTreeSet<String> {
    let (held, wanted): (Vec<_>, Vec<_>) = claims.iter().map(|it| &it.0).partition(|claim| {
        config.sites.get(&claim.service).is_some_and(|it| it.spec.domains.contains(&claim.domain))
    });
    let held: BTreeSet<_> = held.into_iter().map(|it| &it.domain).collect();
    let wanted = wanted.into_iter().map(|it| &it.domain);
    wanted.filter(|it| held.contains(it) || before.contains(*it)).cloned().collect()
}

/// `is_over` is called for each part that no container asks for, with its service and a delay in seconds, and says whether to remove it.
/// The set beside the claims is from [`contested`].
pub(crate) fn plan(
    config: &Config,
    (claims, contested): (&Claims, &BTreeSet<String>),
    mut is_over: impl FnMut((&str, &Part), u32) -> bool,
) -> Plan {
    let settings_of = |source: &str| config.discovery_sources.get(source)?.spec.sites.as_ref();
    // A site is left alone if its sources no longer have `sites`, for example because an older file was applied.
    let existing = config.pools.iter().filter(|it| is_own(&it.labels)).filter_map(|pool| {
        let settings = pool.spec.services.iter().find_map(|it| settings_of(&it.source))?;
        Some((pool.name.as_str(), Service { settings, claimed: BTreeSet::new() }))
    });
    let (mut services, mut plan, mut owners) = (
        existing.collect::<BTreeMap<_, _>>(),
        Plan::default(),
        BTreeMap::<&String, &String>::new(),
    );
    let guarded = config.guarded();
    for (claim, source) in claims {
        let Some(settings) = settings_of(source) else { continue };
        if is_served_by_other_site(config, claim, source, settings) {
            continue;
        }
        // An edit of one source must not take its containers from a site that it already shares.
        let is_member = || parts(config, &claim.service).any(|it| it.source() == Some(source));
        let is_shared = services.get(&*claim.service).is_none_or(|it| {
            it.settings == settings || is_member() && allows_domain(it.settings, &claim.domain)
        });
        let owner = owners.get(&claim.domain).filter(|it| **it != &claim.service);
        let why = refusal(config, claim, settings, is_shared)
            .or_else(|| bypass((config, &guarded), &claim.service, source))
            .or_else(|| owner.map(|it| taken(&claim.domain, Kind::Site, it)));
        if let Some(why) = why {
            plan.refusals.push(Refusal {
                source: source.clone(),
                service: claim.service.clone(),
                why,
            });
            continue;
        }
        owners.insert(&claim.domain, &claim.service);
        let service = services
            .entry(&claim.service)
            .or_insert(Service { settings, claimed: BTreeSet::new() });
        service.claimed.extend([Part::Domain(claim.domain.clone()), Part::Source(source.clone())]);
    }
    for (name, Service { settings, mut claimed }) in services {
        let source = claimed.iter().find_map(Part::source).cloned();
        let unclaimed: Vec<_> = parts(config, name).filter(|it| !claimed.contains(it)).collect();
        // When a service is renamed, its domain must not stay with a site that has no containers.
        let is_awaited = |part: &Part| {
            let mut same =
                claims.iter().filter(|(_, source)| settings_of(source) == Some(settings));
            same.any(|(claim, _)| claim.service != name && Some(&claim.domain) == part.domain())
                && !part.domain().is_some_and(|it| contested.contains(it))
        };
        let delay_s = |part: &Part| if is_awaited(part) { 0 } else { settings.delete_after_s };
        // An edited site outlives its containers. Its time must begin only when it no longer counts as edited.
        let is_kept = claimed.is_empty()
            && is_customized(config, name)
            && config
                .sites
                .get(name)
                .is_some_and(|it| it.spec.domains.iter().all(|it| allows_domain(settings, it)));
        if is_kept {
            let edit = config
                .sites
                .get(name)
                .filter(|it| is_own(&it.labels))
                .and_then(|it| follow_source(it, settings, false));
            let edits: Vec<_> = edit.into_iter().collect();
            if !edits.is_empty() && check(config, name, &edits).is_ok() {
                plan.changes.insert(name.to_owned(), edits);
            }
            continue;
        }
        claimed.extend(unclaimed.into_iter().filter(|it| !is_over((name, it), delay_s(it))));
        // After a rollout to another pool, the labels no longer describe the site's containers, so its domains stay as they are.
        if let Some(site) = config.sites.get(name).filter(|it| it.spec.pool != name) {
            let own = &site.spec.domains;
            claimed.retain(|it| it.domain().is_none_or(|it| own.contains(it)));
            let allowed = own.iter().filter(|domain| allows_domain(settings, domain));
            claimed.extend(allowed.cloned().map(Part::Domain));
        }
        // The containers of a site that was rolled out to another service left long ago, so it needs a delay of its own.
        let is_revoked = config.sites.get(name).is_some_and(|it| !allows(settings, &it.spec));
        if is_revoked && !is_over((name, &Part::Grace), settings.delete_after_s) {
            claimed.insert(Part::Grace);
        }
        let edits = edits(config, name, settings, &claimed);
        if edits.is_empty() {
            continue;
        }
        match (check(config, name, &edits), source) {
            (Ok(()), _) => drop(plan.changes.insert(name.to_owned(), edits)),
            (Err(why), Some(source)) => {
                plan.refusals.push(Refusal { source, service: name.to_owned(), why });
            }
            // Another resource uses the pool, so it stays. Its site does not.
            (Err(_), None) if edits.len() > 1 && check(config, name, &edits[..1]).is_ok() => {
                plan.changes.insert(name.to_owned(), edits[..1].to_vec());
            }
            (Err(_), None) => {}
        }
    }
    plan
}

impl Part {
    fn source(&self) -> Option<&String> {
        if let Self::Source(name) = self { Some(name) } else { None }
    }

    fn domain(&self) -> Option<&String> {
        if let Self::Domain(name) = self { Some(name) } else { None }
    }
}

/// A scoped account can set the controller's label too, but only together with its own.
fn is_own(labels: &Labels) -> bool {
    labels.iter().filter(|it| it.0 != SUSPENDED).eq(&own_labels())
}

fn own_labels() -> Labels {
    [(LABEL.to_owned(), CONTROLLER.to_owned())].into()
}

/// The present domains and sources of a service.
fn parts<'a>(config: &'a Config, name: &'a str) -> impl Iterator<Item = Part> {
    let site = config.sites.get(name).filter(|it| is_own(&it.labels));
    let domains = site.into_iter().flat_map(|it| it.spec.domains.iter().cloned().map(Part::Domain));
    let services = config.pools.get(name).into_iter().flat_map(|it| &it.spec.services);
    domains.chain(
        services.filter(move |it| it.service == name).map(|it| Part::Source(it.source.clone())),
    )
}

/// Whether the domain's site already sends its clients to the service, as it does in a rollout to that service.
fn is_served_by_other_site(
    config: &Config,
    claim: &SiteClaim,
    source: &str,
    settings: &LabelSites,
) -> bool {
    let sites = settings.virtual_servers.iter().filter_map(|it| config.site_for(it, &claim.domain));
    let others =
        sites.filter(|it| it.name != claim.service && it.spec.domains.contains(&claim.domain));
    let pools =
        others.flat_map(|it| it.spec.references()).filter(|it| it.target.kind == Kind::Pool);
    let mut services =
        pools.filter_map(|it| config.pools.get(&it.target.name)).flat_map(|it| &it.spec.services);
    services.any(|it| it.source == source && it.service == claim.service)
}

/// Why a container cannot have a domain. `is_shared` is false if a source with other settings has its service.
fn refusal(
    config: &Config,
    SiteClaim { service, domain }: &SiteClaim,
    settings: &LabelSites,
    is_shared: bool,
) -> Option<Message> {
    let mut errors = FieldErrors::default();
    Draft::new(service, SiteSpec::new(vec![domain.clone()], settings.virtual_servers.clone()))
        .validate(&mut errors);
    let errors = errors.into_vec();
    if errors.iter().any(|it| it.pointer == "/name") {
        return Some(message!(
            "discovery.invalid_service",
            "the container that asks for {domain} needs the label ballast.service, with letters, digits, '.', '_' and '-' only",
            domain
        ));
    }
    if domain.contains('*') || errors.iter().any(|it| it.pointer.starts_with("/spec/domains")) {
        return Some(message!(
            "discovery.invalid_domain",
            "{domain:?} must be a host name without a wildcard, scheme or port",
            domain
        ));
    }
    if !allows_domain(settings, domain) {
        return Some(message!(
            "discovery.domain_not_allowed",
            "{domain} is not in the source's sites.domains",
            domain
        ));
    }
    let is_foreign = |kind| config.resource(kind, service).is_some_and(|it| !is_own(it.labels()));
    if let Some(kind) =
        [Kind::Site, Kind::Pool].into_iter().find(|it| !is_shared || is_foreign(*it))
    {
        return Some(message!(
            "discovery.name_taken",
            "{resource} was not created by this source; remove the label ballast.domains, or use another value for \
             ballast.service",
            resource = Message::resource(kind, service)
        ));
    }
    if let Some(team) = config.team_of_domain(domain) {
        return Some(taken(domain, Kind::Team, &team.name));
    }
    // A name that is served on an internal port must not appear on a public one. A site keeps a domain that it already has.
    let is_held = config.sites.get(service).is_some_and(|it| it.spec.domains.contains(domain));
    let servers = config.virtual_servers.iter().map(|it| &it.name);
    let servers = servers.filter(|it| !is_held || settings.virtual_servers.contains(it));
    let mut sites = servers.filter_map(|server| config.site_for(server, domain));
    let other = sites.find(|site| {
        site.name != *service
            && site.spec.domains.iter().any(|it| it != ANY_DOMAIN && covers(it, domain))
    });
    let Some(other) = other else {
        return if is_held { None } else { host_rules::refusal(config, domain) };
    };
    Some(match is_own(&other.labels) {
        // After a rollout, containers with the site's own name would get no traffic.
        true if other.spec.pool == other.name && is_customized(config, &other.name) => message!(
            "discovery.domain_of_edited_site",
            "{domain} belongs to site {site}, which has been edited; to keep its settings, label the containers with \
             ballast.service={site}",
            domain,
            site = other.name
        ),
        true => message!(
            "discovery.domain_of_label_site",
            "{domain} belongs to site {site}; to move it, roll that site out to a pool with the new service, or remove its \
             containers and delete it",
            domain,
            site = other.name
        ),
        false => taken(domain, Kind::Site, &other.name),
    })
}

/// Refuses a new site for containers that are already served through a pool, where they may be protected. An existing site
/// is refused only if it has no access controls of its own, and lacks one that is in front of that pool.
fn bypass(
    (config, guarded): (&Config, &[Guarded]),
    service: &str,
    source: &str,
) -> Option<Message> {
    let claimed = PoolService::new(source, service);
    let is_new = config.pools.get(service).is_none();
    let site = config.sites.get(service).map(|it| &it.spec);
    // A pool that has outlived its site has the containers of other sources too.
    let left = config.pools.get(service).filter(|_| site.is_none());
    let published = || left.iter().flat_map(|it| &it.spec.services).chain([&claimed]);
    let is_same = |it: &PoolService| published().any(|other| config.is_same_service(it, other));
    let is_open = !site.is_some_and(SiteSpec::has_guards);
    let shared = site.map(|it| config.shared_guards(it)).unwrap_or_default();
    let is_protected =
        |pool: &str| guarded.iter().any(|it| it.pools.contains(pool) && it.exceeds(&shared));
    // A rollback or an abort must not publish the canary. Nobody reads warnings at that moment.
    let is_canary = |pool: &str| {
        let mut rollouts = config.sites.iter().flat_map(|it| &it.spec.rollout);
        rollouts.any(|it| {
            it.settings.pool == pool
                && matches!(it.state, RolloutState::RolledBack | RolloutState::Aborted)
        })
    };
    let is_used = |pool: &str| {
        is_new
            && !config
                .referrers(&ResourceRef { kind: Kind::Pool, name: pool.to_owned() })
                .is_empty()
            || site.is_none() && is_canary(pool)
    };
    let pool = config.pools.iter().find(|pool| {
        (pool.name == service || pool.spec.services.iter().any(is_same))
            && (is_used(&pool.name) || is_open && is_protected(&pool.name))
    });
    let Some(pool) = pool else {
        // One engine can have several URLs.
        let may_be_same = |it: &PoolService| {
            let source = config.discovery_sources.get(&it.source);
            it.service == service && source.is_some_and(|it| it.spec.kind == DiscoveryType::Docker)
        };
        let mut pools = config
            .pools
            .iter()
            .filter(|it| site.is_none() && it.spec.services.iter().any(may_be_same));
        return Some(message!(
            "discovery.service_name_protected",
            "a site with protections uses a service of that name through {resource}, which may have the same containers; use \
             another value for ballast.service",
            resource =
                Message::resource(Kind::Pool, &pools.find(|it| is_protected(&it.name))?.name)
        ));
    };
    let resource = Message::resource(Kind::Pool, &pool.name);
    Some(match is_used(&pool.name) {
        true => message!(
            "discovery.service_in_use",
            "{resource} already uses its containers, so add the domain to that pool's site instead",
            resource
        ),
        false => message!(
            "discovery.service_protected",
            "a site or virtual server with access controls serves its containers through {resource}, and a second site would \
             bypass those; remove the label ballast.domains",
            resource
        ),
    })
}

/// Why the containers of a site get no traffic, if it has moved to another pool, as after a rollout.
pub(crate) fn unused(config: &Config, service: &str) -> Option<Refusal> {
    let site = &config.sites.get(service).filter(|it| is_own(&it.labels))?.spec;
    let is_used = site
        .references()
        .iter()
        .any(|it| it.target.kind == Kind::Pool && it.target.name == service);
    let source =
        config.pools.get(service).filter(|_| !is_used)?.spec.services.first()?.source.clone();
    let why = message!(
        "discovery.pool_replaced",
        "its site uses pool {pool} instead, so its containers get no traffic; remove them, or roll the site out to pool {service}",
        pool = site.pool,
        service
    );
    Some(Refusal { source, service: service.to_owned(), why })
}

/// The notice that a site will be deleted, because none of its containers asks for it.
pub(crate) fn expiring(config: &Config, service: &str, claims: &Claims) -> Option<Refusal> {
    config.sites.get(service).filter(|it| is_own(&it.labels) && !is_customized(config, service))?;
    let source = config.pools.get(service)?.spec.services.first()?.source.clone();
    let seconds = config.discovery_sources.get(&source)?.spec.sites.as_ref()?.delete_after_s;
    let why = message!(
        "discovery.site_expiring",
        "no container has the label ballast.domains, so its site will be deleted within {seconds} s although it has members; \
         add that label, or edit the site to keep it",
        seconds
    );
    claims.iter().all(|it| it.0.service != service).then(|| Refusal {
        source,
        service: service.to_owned(),
        why,
    })
}

/// A site that a change deletes, and that the labels would create again.
pub(crate) fn deleted_in_vain<'a>(
    before: &Config,
    after: &Config,
    claims: &'a Claims,
) -> Option<&'a String> {
    let is_deleted = |name: &str| {
        before.sites.get(name).is_some_and(|it| is_own(&it.labels))
            && after.sites.get(name).is_none()
    };
    let mut deleted = claims.iter().map(|it| &it.0.service).filter(|it| is_deleted(it)).peekable();
    deleted.peek()?;
    let changes = plan(after, (claims, &BTreeSet::new()), |_, _| false).changes;
    deleted.find(|it| changes.contains_key(*it))
}

fn taken(domain: &str, kind: Kind, name: &str) -> Message {
    message!(
        "discovery.domain_taken",
        "{domain} belongs to {resource}",
        domain,
        resource = Message::resource(kind, name)
    )
}

/// Fails with the reason if the edits of service `name` cannot be made.
fn check(config: &Config, name: &str, edits: &[Edit]) -> Result<(), Message> {
    match config.edited(edits, 0, 0) {
        Ok(next) => host_rules::refusal_of_move(config, &next, name).map_or(Ok(()), Err),
        Err(Rejection::Invalid { errors }) if !errors.is_empty() => {
            Err(Message::verbatim(format!("{}: {}", errors[0].pointer, errors[0].message)))
        }
        Err(other) => Err(Message::verbatim(other)),
    }
}

/// The edits that give a service these parts. The site's edit comes first.
fn edits(config: &Config, name: &str, settings: &LabelSites, parts: &BTreeSet<Part>) -> Vec<Edit> {
    let (site, pool) =
        (config.sites.get(name).map(|it| &**it), config.pools.get(name).map(|it| &**it));
    if site.is_some_and(|it| !is_own(&it.labels)) {
        return Vec::new();
    }
    let domains: Vec<_> = parts.iter().filter_map(Part::domain).cloned().collect();
    let sources: Vec<_> = parts.iter().filter_map(Part::source).collect();
    if domains.is_empty() || sources.is_empty() {
        // A site that was created again would lack what someone has added, such as authentication.
        if is_customized(config, name) {
            let has_grace = parts.contains(&Part::Grace);
            return site
                .and_then(|it| follow_source(it, settings, has_grace))
                .into_iter()
                .collect();
        }
        return site.map(delete).into_iter().chain(pool.map(delete)).collect();
    }
    let mut site_spec = site.map_or_else(|| new_site(name), |it| it.spec.clone());
    (site_spec.domains, site_spec.virtual_servers, site_spec.acme) =
        (domains, settings.virtual_servers.clone(), settings.acme.clone());
    let is_allowed = |domain: &String| allows_domain(settings, domain);
    if site.is_some_and(|it| it.labels.contains_key(SUSPENDED)) {
        site_spec.domains.retain(is_allowed);
        if site_spec.domains.is_empty() {
            return Vec::new();
        }
        site_spec.enabled = true;
    }
    let mut pool_spec = pool.map_or_else(new_pool, |it| it.spec.clone());
    pool_spec.services.retain(|it| it.service != name || sources.contains(&&it.source));
    for source in sources {
        if !pool_spec.services.iter().any(|it| it.service == name && it.source == *source) {
            pool_spec.services.push(PoolService::new(source, name));
        }
    }
    put(name, site, site_spec, AnyDraft::Site)
        .into_iter()
        .chain(put(name, pool, pool_spec, AnyDraft::Pool))
        .collect()
}

/// Whether someone has edited the site or the pool of a service.
fn is_customized(config: &Config, name: &str) -> bool {
    let (site, pool) = (config.sites.get(name), config.pools.get(name));
    let is_site_edited = site.is_some_and(|it| is_edited(name, &it.spec));
    let is_pool_edited = pool.is_some_and(|it| {
        let services =
            it.spec.services.iter().map(|it| PoolService::new(&it.source, name)).collect();
        it.spec
            != PoolSpec {
                services,
                discovered_states: it.spec.discovered_states.clone(),
                ..new_pool()
            }
    });
    is_site_edited || is_pool_edited
}

/// Keeps a site without containers on the source's virtual servers. Unless `has_grace`, it loses the domains that are not
/// allowed, and is disabled while none is.
fn follow_source(
    site: &Resource<SiteSpec>,
    settings: &LabelSites,
    has_grace: bool,
) -> Option<Edit> {
    let mut draft = site.to_draft();
    draft.spec.virtual_servers.clone_from(&settings.virtual_servers);
    draft.spec.acme.clone_from(&settings.acme);
    let is_allowed = |domain: &String| allows_domain(settings, domain);
    if !has_grace && site.spec.domains.iter().any(is_allowed) {
        draft.spec.domains.retain(is_allowed);
    }
    if allows(settings, &draft.spec) {
        draft.spec.enabled |= draft.labels.remove(SUSPENDED).is_some();
    } else if site.spec.enabled && !has_grace {
        draft.labels.insert(SUSPENDED.to_owned(), "true".to_owned());
        draft.spec.enabled = false;
    }
    (!draft.is_as(site)).then(|| {
        Edit::put(AnyDraft::Site(draft), &site.uid).only_if(Precondition::Revision(site.revision))
    })
}

fn allows_domain(settings: &LabelSites, domain: &str) -> bool {
    settings.domains.iter().any(|it| covers(it, domain))
}

fn allows(settings: &LabelSites, site: &SiteSpec) -> bool {
    site.domains.iter().all(|domain| allows_domain(settings, domain))
}

fn new_site(pool: &str) -> SiteSpec {
    let mut site = SiteSpec::new(Vec::new(), Vec::new());
    pool.clone_into(&mut site.pool);
    site
}

/// Many containers have no health check, so one that fails its requests is ejected.
fn new_pool() -> PoolSpec {
    PoolSpec {
        outlier_ejection: Some(ballast_model::OutlierEjection::default()),
        ..PoolSpec::default()
    }
}

fn delete<S: Spec>(resource: &Resource<S>) -> Edit {
    Edit::delete(S::KIND, &resource.name).only_if(Precondition::Revision(resource.revision))
}

fn put<S: Spec>(
    name: &str,
    present: Option<&Resource<S>>,
    spec: S,
    wrap: fn(Draft<S>) -> AnyDraft,
) -> Option<Edit> {
    let mut draft = Draft::new(name, spec);
    draft.labels = own_labels();
    let Some(present) = present else {
        return Some(Edit::put(wrap(draft), random_id()).only_if(Precondition::Absent));
    };
    draft.description.clone_from(&present.description);
    (!draft.is_as(present)).then(|| {
        Edit::put(wrap(draft), &present.uid).only_if(Precondition::Revision(present.revision))
    })
}

#[cfg(test)]
mod tests;
