//! What a declaration may not have been meant to do, as far as that shows on a node only.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use ballast_clock::now_ms;
use ballast_model::plan::{self, Plan, PlanAction, Warning};
use ballast_model::{
    AnyDraft, Config, Diagnostic, Kind, Message, Scope, VirtualServerSpec, message,
};
use ballast_tls::leaf;
use serde_json::Value;

use crate::base::controlled;
use crate::base::node::NodeView;
use crate::context::app::App;
use crate::scope;

pub mod listeners;
mod locations;
pub(crate) mod mesh;
mod nodes;
pub mod outage_rules;
pub(crate) mod reverts;
pub(crate) mod sites;
pub(crate) mod snat;
mod tls;

/// The fields that say where a virtual server listens.
const LISTENER_FIELDS: [&str; 5] = ["addresses", "enabled", "port_ranges", "ports", "protocol"];

/// Warnings about what `plan` changes; `config` is the configuration with it.
pub(crate) fn warnings(app: &App, config: &Config, plan: &Plan) -> Vec<Warning> {
    let node = &*app.node;
    let mut warnings = Vec::new();
    taken_addresses(node, config, &changed(plan, Kind::VirtualServer), &mut warnings);
    certificates(config, &changed(plan, Kind::Certificate), &mut warnings);
    warnings.extend(past_deadlines(config, plan, now_ms()));
    warnings.extend(listeners::shadowed(&|it| node.listens_at(it), config, &moved(plan)));
    warnings.extend(nodes::taken_ports(config, &moved(plan)));
    warnings.extend(nodes::unassigned_addresses(
        &|it| node.lacks_address(it),
        config,
        &moved(plan),
    ));
    warnings.extend(nodes::without_standby(config, plan));
    let mut edited = plan.items.iter().filter(|it| it.action != PlanAction::Unchanged);
    warnings.extend(
        edited.find_map(|it| controlled::overwritten(config, it.resource.kind, &it.resource.name)),
    );
    let (servers, policies) = (changed(plan, Kind::VirtualServer), changed(plan, Kind::Policy));
    warnings.extend(plan::unreachable_across_policies(config, &servers, &policies));
    warnings.extend(tls::of_servers(config, &servers));
    let edited: BTreeSet<_> = plan
        .items
        .iter()
        .filter(|it| matches!(it.action, PlanAction::Create | PlanAction::Update))
        .map(|it| (it.resource.kind, it.resource.name.as_str()))
        .collect();
    let is_edited = |kind, name: &str| edited.contains(&(kind, name));
    warnings.extend(tls::of_client_certificates(config, &is_edited));
    warnings.extend(node.warnings(config, &is_edited));
    warnings.extend(locations::own_fingerprint(app, config, &is_edited));
    warnings.extend(locations::shared_cookies(config, &is_edited));
    warnings.extend(app.features.iter().flat_map(|it| it.warnings(config, &is_edited)));
    warnings.extend(crate::status::file_roots::warnings(node, config, |kind, name| match kind {
        Kind::Policy => policies.contains(name),
        Kind::Site => is_edited(kind, name),
        _ => servers.contains(name),
    }));
    warnings
}

/// The warnings about access and clients for a write of one resource, which has no plan. `before` is the configuration
/// without the write.
pub(crate) fn of_write(
    app: &App,
    scope: &Scope,
    [before, after]: [&Config; 2],
    kind: Kind,
    name: &str,
) -> Vec<String> {
    let node = &*app.node;
    let (mut plan, one, none) = (Plan::default(), BTreeSet::from([name]), BTreeSet::new());
    let rollouts = [before, after].map(|it| it.sites.get(name).map(|it| &it.spec.rollout));
    if kind != Kind::Site || rollouts[0].is_none() || rollouts[0] == rollouts[1] {
        plan.warn(controlled::overwritten(after, kind, name));
    }
    plan.warn(snat::warnings(before, after));
    if kind == Kind::IdentityProvider
        && let Some(provider) = after.identity_providers.get(name)
    {
        plan.warn(provider.spec.problems(name).into_iter().map(Diagnostic::from));
    } else if kind == Kind::Policy
        && let Some(policy) = after.policies.get(name)
    {
        plan.warn(plan::unreachable_in_policy(name, &policy.spec));
        plan.warn(plan::unreachable_across_policies(after, &none, &one));
    } else if kind == Kind::MeshService
        && let Some(service) = after.mesh_services.get(name)
    {
        let draft = AnyDraft::MeshService(service.to_draft());
        plan.warn(plan::mesh_warnings(&scope::seen_config(scope, before), &[draft]));
    } else if kind == Kind::Pool {
        let has_enabled = |config: &Config| {
            config.pools.get(name).is_some_and(|pool| {
                let members = pool.spec.members.iter().map(|it| (it.admin_state, it.weight));
                let hosts = pool.spec.dns_members.iter().map(|it| (it.admin_state, it.weight));
                let enabled = ballast_model::AdminState::Enabled;
                !pool.spec.services.is_empty()
                    || members.chain(hosts).any(|(state, weight)| state == enabled && weight > 0)
            })
        };
        if has_enabled(before) && !has_enabled(after) {
            let message = message!(
                "warning.no_enabled_member",
                "pool {name}: no enabled member would be left",
                name
            );
            plan.warn([Warning::new("no_enabled_member", Kind::Pool, name, message)]);
        }
    } else if kind == Kind::VirtualServer {
        let listeners = |config: &Config| {
            let server = config.virtual_servers.get(name).filter(|it| it.spec.enabled);
            server.map(|it| it.spec.socket_spans().collect::<Vec<_>>())
        };
        if listeners(before) != listeners(after) {
            plan.warn(listeners::shadowed(&|it| node.listens_at(it), after, &one));
            plan.warn(nodes::taken_ports(after, &one));
            plan.warn(nodes::unassigned_addresses(&|it| node.lacks_address(it), after, &one));
        }
        plan.warn(plan::unreachable_across_policies(after, &one, &none));
        plan.warn(tls::of_servers(after, &one));
    }
    let is_written = |other_kind: Kind, other: &str| other_kind == kind && other == name;
    plan.warn(plan::site_warnings(before, after, &is_written));
    plan.warn(sites::without_certificates([before, after], &is_written));
    plan.warn(tls::of_client_certificates(after, &is_written));
    plan.warn(node.warnings(after, &is_written));
    plan.warn(locations::own_fingerprint(app, after, &is_written));
    plan.warn(locations::shared_cookies(after, &is_written));
    for feature in app.features.iter() {
        let mut own = feature.warnings(after, &is_written);
        if !own.is_empty() {
            // This write has not caused what is true without it.
            let earlier = feature.warnings(before, &|_, _| false);
            own.retain(|it| !earlier.contains(it));
        }
        plan.warn(own);
    }
    if matches!(kind, Kind::VirtualServer | Kind::Policy | Kind::Site) {
        plan.warn(crate::status::file_roots::warnings(node, after, is_written));
    }
    plan.remove_accepted(|kind, name| Some(after.resource(kind, name)?.labels().clone()));
    scope::limit_plan(scope, before, after, &mut plan);
    plan.warnings
}

/// The virtual servers that `plan` creates, or whose listeners it changes.
fn moved(plan: &Plan) -> BTreeSet<&str> {
    let is_listener_field = |pointer: &str| {
        let field = pointer.strip_prefix("/spec/").and_then(|rest| rest.split('/').next());
        field.is_some_and(|field| LISTENER_FIELDS.contains(&field))
    };
    let items = plan.items.iter().filter(|item| {
        item.resource.kind == Kind::VirtualServer
            && (item.action == PlanAction::Create
                || item.fields.iter().any(|field| is_listener_field(&field.pointer)))
    });
    items.map(|item| item.resource.name.as_str()).collect()
}

/// The resources of a kind that `plan` makes or changes.
pub(crate) fn changed(plan: &Plan, kind: Kind) -> BTreeSet<&str> {
    let items = plan.items.iter().filter(|item| item.resource.kind == kind);
    let items = items.filter(|i| matches!(i.action, PlanAction::Create | PlanAction::Update));
    items.map(|item| item.resource.name.as_str()).collect()
}

/// Certificates that no client gets, or that browsers don't accept.
fn certificates(config: &Config, changed: &BTreeSet<&str>, warnings: &mut Vec<Warning>) {
    if changed.is_empty() {
        return;
    }
    let shown = config.virtual_servers.iter().flat_map(|server| &server.spec.certificates);
    let shown = shown.chain(config.sites.iter().flat_map(|site| &site.spec.certificates));
    let shown: BTreeSet<_> = shown.map(String::as_str).collect();
    for name in changed {
        let Some(certificate) = config.certificates.get(name) else { continue };
        let Some(facts) = leaf::facts_of_pem(&certificate.spec.chain_pem) else { continue };
        // What pools show to their members needs no name.
        if !shown.contains(name) {
            continue;
        }
        let warning = |message: Message| {
            Warning::new("certificate_without_name", Kind::Certificate, name, message)
        };
        if !facts.addresses.is_empty() {
            continue;
        }
        if facts.names.is_empty() {
            let message = message!(
                "warning.certificate_without_name",
                "certificate {name} contains no host names, so it is only served when no other \
                 certificate matches",
                name
            );
            warnings.push(warning(message));
        } else if facts.is_named_by_subject {
            let message = message!(
                "warning.certificate_without_san",
                "certificate {name} has no subject alternative name (SAN); browsers do not accept \
                 the common name alone",
                name
            );
            warnings.push(warning(message));
        }
    }
}

/// Addresses that differ, and are one on this node: the younger virtual server does not listen there.
fn taken_addresses(
    node: &dyn NodeView,
    config: &Config,
    changed: &BTreeSet<&str>,
    warnings: &mut Vec<Warning>,
) {
    if changed.is_empty() {
        return;
    }
    let mut owners = BTreeMap::new();
    let listened_for = |spec: &VirtualServerSpec| spec.enabled && spec.is_listened_for();
    for server in config.virtual_servers.iter().filter(|server| listened_for(&server.spec)) {
        for (transport, declared) in server.spec.sockets() {
            let address = node.listens_at(declared);
            let mut owner = match owners.entry((transport, address)) {
                Entry::Vacant(entry) => {
                    entry.insert(server);
                    continue;
                }
                Entry::Occupied(entry) => entry,
            };
            let mut other = server;
            if server.created_at_ms < owner.get().created_at_ms {
                other = owner.insert(server);
            }
            let (owner, other) = (&owner.get().name, &other.name);
            let is_new = changed.contains(owner.as_str()) || changed.contains(other.as_str());
            if is_new && owner != other {
                let message = message!(
                    "warning.listener_taken",
                    "{server} will not listen on {address}, because {owner} was created first and \
                     uses that address",
                    server = Message::resource(Kind::VirtualServer, other),
                    address,
                    owner = Message::resource(Kind::VirtualServer, owner)
                );
                let warning = Warning::new("listener_taken", Kind::VirtualServer, other, message);
                warnings.push(warning.naming(Kind::VirtualServer, owner));
            }
        }
    }
}

/// Says of which members a plan cuts the connections, since they drain until a time that is over.
fn past_deadlines(config: &Config, plan: &Plan, now_ms: u64) -> Vec<Warning> {
    let is_over = |until_ms: Option<u64>| until_ms.is_some_and(|until_ms| until_ms <= now_ms);
    let mut warnings = Vec::new();
    for item in plan.items.iter().filter(|item| item.resource.kind == Kind::Pool) {
        let Some(pool) = config.pools.get(&item.resource.name) else { continue };
        // What was so before is no news.
        let is_new = |until_ms: Option<u64>| {
            let sets = |after: &Value| {
                after.as_u64() == until_ms
                    || after.get("drain_until_ms").and_then(Value::as_u64) == until_ms
            };
            let mut changed = item.fields.iter().filter_map(|field| field.after.as_ref());
            item.action == PlanAction::Create || changed.any(sets)
        };
        let is_told = |until: Option<u64>| is_over(until) && is_new(until);
        let dns = pool.spec.dns_members.iter().filter(|dns| is_told(dns.drain_until_ms));
        let members = pool.spec.members.iter().filter(|member| is_told(member.drain_until_ms));
        let members = members.map(|member| member.name().into_owned());
        let over: Vec<_> = members.chain(dns.map(|dns| dns.name())).collect();
        if !over.is_empty() {
            let message = message!(
                "warning.drain_deadline_passed",
                "pool {pool}: drain_until_ms is in the past, so connections to these members are \
                 closed immediately: {members}",
                pool = pool.name,
                members = over.join(", ")
            );
            warnings.push(Warning::new("drain_deadline_passed", Kind::Pool, &pool.name, message));
        }
    }
    warnings
}
