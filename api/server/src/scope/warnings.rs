//! Plan warnings and outages as a scoped account may read them.
//!
//! Invariant: visibility is decided by references to resources, never by the text. A warning about a visible resource
//! is never dropped: if it names a hidden one, it is reworded.

use ballast_model::diagnostic::{Clients, HaProblem, ServingProblem, SiteProblem, Subject};
use ballast_model::plan::Warning;
use ballast_model::{Config, Diagnostic, Kind, Message, Plan, Scope, message};

/// Removes hidden resources from the warnings of `plan`, which leads from `before` to `after`.
pub(crate) fn limit_plan(scope: &Scope, before: &Config, after: &Config, plan: &mut Plan) {
    if scope.is_unlimited() {
        return;
    }
    let sees = |kind: Kind, name: &str| {
        let resource = after.resource(kind, name).or_else(|| before.resource(kind, name));
        kind == Kind::Node
            || (kind.is_declarable() && resource.is_none_or(|it| scope.sees(it.labels())))
            || (kind.is_declarable() && super::sees(scope, after, kind, name))
    };
    let all = plan.take_warnings();
    plan.warn(all.into_iter().filter_map(|warning| limit_warning(warning, &sees)));
}

/// Limits a `virtual_server_unserved` problem to visible virtual servers; none if no visible one is affected.
pub(super) fn limit_outage(
    mut outage: ServingProblem,
    sees: &impl Fn(Kind, &str) -> bool,
) -> Option<Diagnostic> {
    let ServingProblem::Unserved { virtual_servers, clients, hosts, cause, .. } = &mut outage
    else {
        return None;
    };
    if matches!(clients, Clients::Policy(policy) if !sees(Kind::Policy, policy)) {
        hosts.clear();
    }
    virtual_servers.retain(|name| sees(Kind::VirtualServer, name));
    if virtual_servers.is_empty() {
        return None;
    }
    limit_cause(cause, sees);
    let first = Subject::new(Kind::VirtualServer, &virtual_servers[0]);
    let mut limited = Diagnostic::from(outage);
    limited.resource.get_or_insert(first);
    Some(limited)
}

/// The same for a `site_unserved` problem.
pub(super) fn limit_site_outage(
    mut outage: SiteProblem,
    sees: &impl Fn(Kind, &str) -> bool,
) -> Option<Diagnostic> {
    let SiteProblem::Unserved { sites, cause, .. } = &mut outage else { return None };
    sites.retain(|name| sees(Kind::Site, name));
    let first = Subject::new(Kind::Site, sites.first()?);
    limit_cause(cause, sees);
    let mut limited = Diagnostic::from(outage);
    limited.resource.get_or_insert(first);
    Some(limited)
}

/// The same for a `group_clients_failing` problem. The network is not the account's concern unless it sees the group.
pub(super) fn limit_cut_off(
    mut outage: HaProblem,
    sees: &impl Fn(Kind, &str) -> bool,
) -> Option<Diagnostic> {
    let HaProblem::ClientsCutOff { group, virtual_servers, sites, pools, .. } = &mut outage else {
        return None;
    };
    virtual_servers.retain(|name| sees(Kind::VirtualServer, name));
    sites.retain(|name| sees(Kind::Site, name));
    pools.retain(|name| sees(Kind::Pool, name));
    let (kind, name) = sites
        .first()
        .map(|it| (Kind::Site, it))
        .or(virtual_servers.first().map(|it| (Kind::VirtualServer, it)))?;
    if sees(Kind::TrafficGroup, group) {
        return Some(outage.into());
    }
    let resource = Some(Subject::new(kind, name));
    let message = message!(
        "scope.hidden_network_fault",
        "some or all clients of {names} fail because of a fault in the network; an administrator can see the cause",
        names = [&sites[..], virtual_servers].concat().join(", ")
    );
    let mut limited = Diagnostic { resource, ..outage.into() };
    limited.parameters.retain(|key, _| key == "sites" || key == "virtual_servers");
    limited.set_message(message);
    Some(limited)
}

fn limit_cause(cause: &mut Diagnostic, sees: &impl Fn(Kind, &str) -> bool) {
    if !cause.resource.as_ref().is_some_and(|subject| sees_subject(subject, sees)) {
        let message = match cause.code == "mesh_calls_denied" {
            true => message!(
                "scope.hidden_denial",
                "a mesh service outside your scope denies the calls; `ballastctl mesh denied` names it"
            ),
            false => message!(
                "scope.hidden_outage",
                "a pool or JWT provider outside your scope is unavailable"
            ),
        };
        *cause = Diagnostic { code: "outside_scope".to_owned(), ..Diagnostic::text_only("") };
        cause.set_message(message);
    }
}

fn limit_warning(warning: Diagnostic, sees: &impl Fn(Kind, &str) -> bool) -> Option<Warning> {
    if let Some(SiteProblem::Unserved { cause, .. }) = warning.read() {
        let own = limit_site_outage(warning.read()?, sees).map(Warning::from);
        return own.or_else(|| outage_of_others(&cause, sees));
    }
    if let Some(ServingProblem::Unserved { cause, .. }) = warning.read() {
        let own = limit_outage(warning.read()?, sees).map(Warning::from);
        return own.or_else(|| outage_of_others(&cause, sees));
    }
    if warning.resource.as_ref().is_some_and(|subject| !sees_subject(subject, sees)) {
        return None;
    }
    let mut named =
        Warning::resources_of(&warning).into_iter().chain(warning.to_message().resources());
    if named.all(|it| sees(it.kind, &it.name)) {
        return Some(warning.into());
    }
    let Subject { kind: noun, name, .. } = warning.resource.as_ref()?;
    let (kind, code) = (Kind::from_noun(noun)?, &warning.code);
    let message = message!(
        "scope.hidden_warning",
        "{resource}: warning {code} involves a resource outside your scope; an administrator can \
         see the details",
        resource = Message::resource(kind, name),
        code
    );
    Some(Warning::new(code, kind, name, message))
}

/// Warns a team that breaks a shared pool, without naming the virtual servers that use it.
fn outage_of_others(cause: &Diagnostic, sees: &impl Fn(Kind, &str) -> bool) -> Option<Warning> {
    let subject = cause.resource.as_ref().filter(|subject| sees_subject(subject, sees))?;
    let Subject { kind: noun, name, .. } = subject;
    let kind = Kind::from_noun(noun)?;
    let message = message!(
        "scope.others_unserved",
        "{resource}: virtual servers outside your scope would reject clients",
        resource = Message::resource(kind, name)
    );
    Some(Warning::new("others_unserved", kind, name, message))
}

fn sees_subject(subject: &Subject, sees: &impl Fn(Kind, &str) -> bool) -> bool {
    Kind::from_noun(&subject.kind).is_some_and(|kind| sees(kind, &subject.name))
}

#[cfg(test)]
mod tests;
