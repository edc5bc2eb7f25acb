//! Access control for accounts that are scoped by label: what they can see and change.
//!
//! Invariant: every route declares how it treats scoped accounts ([`Limited`]), and refuses them by default. Their
//! reads go through [`seen`], and every edit passes [`check_command`] before it is proposed.

mod discovery;
mod domains;
mod errors;
mod escalation;
mod fastcgi;
pub(crate) mod listeners;
mod mesh;
pub(crate) mod observed;
mod requests;
mod shared_names;
mod teams;
mod unconfirmed;
mod warnings;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use ballast_model::validate::unknown_reference;
use ballast_model::{
    AnyDraft, AnyResource, CommandBody, Config, Edit, EditAction, FieldErrors, Kind, Message,
    Precondition, Reference, ResourceRef, Scope, Snapshot, Spec, State, message,
};

use crate::base::failure::{Answer, Failure};

pub(crate) use errors::without_others;
pub(crate) use escalation::check_no_escalation;
pub(crate) use mesh::check_new_identities;
pub use observed::{limit_diagnostics, owns_frontend, sees};
pub(crate) use observed::{limit_event, limit_metrics};
pub use requests::limit_matches;
pub(crate) use requests::{limit_explanation, limit_packet, limit_record};
pub(crate) use unconfirmed::owns_change;
pub(crate) use warnings::limit_plan;

/// The error for a request that is outside the caller's scope.
pub(crate) fn refused(detail: Message) -> Failure {
    Failure::new(403, "outside_scope", "Outside your account's scope", detail)
}

/// Refuses an operation that is not about individual resources.
pub(crate) fn cluster_wide() -> Failure {
    refused(message!(
        "scope.cluster_wide",
        "this operation affects the whole cluster and is not available to scoped accounts"
    ))
}

fn name_taken(resource: &ResourceRef) -> Failure {
    let mut failure = refused(message!(
        "scope.name_taken",
        "{resource} already exists outside your scope; choose another name",
        resource = Message::from(resource)
    ));
    failure.problem.referrers.push(resource.clone());
    failure
}

/// Returns the part of a snapshot that an account can see. Nodes are kept for the checks of version compatibility.
pub(crate) fn seen(scope: &Scope, snapshot: Arc<Snapshot>) -> Arc<Snapshot> {
    if scope.is_unlimited() {
        return snapshot;
    }
    let config = seen_config(scope, &snapshot.state.config).into_owned();
    let state = State { config, ..snapshot.state.clone() };
    Arc::new(Snapshot { index: snapshot.index, state })
}

/// Like [`seen`], for a configuration.
pub(crate) fn seen_config<'a>(scope: &Scope, config: &'a Config) -> Cow<'a, Config> {
    if scope.is_unlimited() {
        return Cow::Borrowed(config);
    }
    let mut seen = config.filtered(|kind, labels| match kind {
        Kind::Node => true,
        _ => kind.is_declarable() && scope.sees(labels),
    });
    for team in teams::of_scope(scope, config) {
        seen.teams = seen.teams.with(Arc::clone(team));
        let shared =
            team.spec.virtual_servers.iter().filter_map(|it| config.virtual_servers.get(it));
        seen.virtual_servers = shared.cloned().fold(seen.virtual_servers, |all, it| all.with(it));
    }
    Cow::Owned(seen)
}

/// The part of a configuration that an account may change.
pub(crate) fn owned_config<'a>(scope: &Scope, config: &'a Config) -> Cow<'a, Config> {
    if scope.is_unlimited() {
        return Cow::Borrowed(config);
    }
    Cow::Owned(config.filtered(|kind, labels| kind.is_declarable() && scope.owns(labels)))
}

/// Whether resources of this kind decide where every team's clients go.
fn is_routing(kind: Kind) -> bool {
    matches!(kind, Kind::BgpPeer | Kind::DnsZone | Kind::GlobalSite)
}

/// Refuses a command that would change another team's resources or take its clients. `after` is the resulting
/// configuration, or `None` if the command cannot be applied.
///
/// # Errors
/// Fails if the command affects anything outside the scope.
pub(crate) fn check_command(
    scope: &Scope,
    before: &State,
    body: &CommandBody,
    after: Option<&Config>,
) -> Answer<()> {
    if !scope.is_unlimited() {
        if let CommandBody::Confirm { change } | CommandBody::Undo { change, .. } = body {
            return unconfirmed::check_settled_by(scope, before, *change);
        }
        check(scope, &before.config, body, after)?;
        if let Some(after) = after {
            listeners::check(scope, before, body.edits(), after)?;
            teams::check(scope, &before.config, body.edits(), after)?;
            fastcgi::check(scope, &before.config, body.edits(), after)?;
            domains::check(scope, &before.config, body.edits(), after)?;
            shared_names::check(scope, &before.config, body.edits(), after)?;
            unconfirmed::check_room(before, body)?;
            unconfirmed::check_deletions(before, body.edits())?;
        }
    }
    after.map_or(Ok(()), |_| unconfirmed::check_names(scope, before, body.edits()))
}

/// Refuses edits to resources that the account does not own. `after` is the resulting configuration, or `None` if the
/// edits cannot be applied.
///
/// # Errors
/// A resource that the account cannot see is reported as not found, or its name as taken.
pub(crate) fn check(
    scope: &Scope,
    before: &Config,
    body: &CommandBody,
    after: Option<&Config>,
) -> Answer<()> {
    if scope.is_unlimited() {
        return Ok(());
    }
    let edits = match body {
        CommandBody::Edit { edits } | CommandBody::ProvisionalEdit { edits, .. } => edits,
        CommandBody::NoteIssuance { certificate, .. } => {
            let certificate = before.certificates.get(certificate);
            return match certificate.is_some_and(|it| scope.owns(&it.labels)) {
                true => Ok(()),
                false => Err(refused(message!(
                    "scope.shared_certificate",
                    "this certificate is outside your scope, so you cannot renew it"
                ))),
            };
        }
        CommandBody::ChangeMesh { change } => return mesh::check_change(scope, before, change),
        _ => return Err(cluster_wide()),
    };
    let mut errors = FieldErrors::default();
    for edit in edits {
        let was = before.resource(edit.kind, &edit.name);
        check_before(scope, before, edit, was.as_ref())?;
        let is = after.and_then(|after| Some((after, after.resource(edit.kind, &edit.name)?)));
        if let Some((after, is)) = is {
            errors.of(edit.resource(), |errors| {
                check_after(scope, after, was.as_ref(), &is, errors);
            });
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

/// Refuses a password or key for a resource that the account cannot change. Otherwise "unchanged" in a plan would
/// confirm a guess.
///
/// # Errors
/// As for a change to that resource.
pub(crate) fn check_secrets(scope: &Scope, config: &Config, draft: &AnyDraft) -> Answer<()> {
    fn has_secret<S: Spec + Clone + PartialEq>(spec: &S) -> bool {
        let mut redacted = spec.clone();
        redacted.redact();
        redacted != *spec
    }
    let is_guess = !scope.is_unlimited()
        && match draft {
            AnyDraft::CredentialSet(draft) => has_secret(&draft.spec),
            AnyDraft::JwtProvider(draft) => has_secret(&draft.spec),
            AnyDraft::Monitor(draft) => has_secret(&draft.spec),
            AnyDraft::Script(draft) => has_secret(&draft.spec),
            AnyDraft::Site(draft) => has_secret(&draft.spec),
            _ => false,
        };
    if !is_guess {
        return Ok(());
    }
    let was = config.resource(draft.kind(), draft.name());
    check_before(scope, config, &Edit::put(draft.clone(), ""), was.as_ref())
}

fn check_before(
    scope: &Scope,
    config: &Config,
    edit: &Edit,
    was: Option<&AnyResource>,
) -> Answer<()> {
    if !edit.kind.is_declarable() {
        return Err(refused(message!(
            "scope.accounts_and_nodes",
            "scoped accounts cannot change users, tokens, identity providers or nodes"
        )));
    }
    if edit.kind == Kind::TrafficGroup {
        return Err(refused(message!(
            "scope.traffic_groups",
            "scoped accounts cannot change traffic groups, because their addresses affect the \
             whole network"
        )));
    }
    if is_routing(edit.kind) {
        return Err(refused(message!(
            "scope.routing",
            "scoped accounts cannot change BGP peers, DNS zones or locations"
        )));
    }
    if edit.kind == Kind::Mesh {
        return Err(refused(message!(
            "scope.mesh",
            "scoped accounts cannot change the mesh, only their mesh services"
        )));
    }
    if edit.kind == Kind::AcmeAccount {
        return Err(refused(message!(
            "scope.acme_accounts",
            "scoped accounts cannot change ACME accounts"
        )));
    }
    if edit.kind == Kind::Team {
        return Err(refused(message!(
            "scope.teams",
            "scoped accounts cannot change teams; ask an administrator for more domains, ports or quota"
        )));
    }
    let is_silence = edit.kind == Kind::Notifier && matches!(edit.action, EditAction::SetAction(_));
    if !edit.kind.is_for_teams() && !is_silence {
        return Err(cluster_wide());
    }
    if was.is_none_or(|was| scope.owns(was.labels())) {
        return Ok(());
    }
    if sees(scope, config, edit.kind, &edit.name) {
        return Err(refused(message!(
            "scope.shared",
            "{resource} is shared and is read-only for your account",
            resource = Message::from(&edit.resource())
        )));
    }
    match edit.action {
        EditAction::Put { .. } => Err(name_taken(&edit.resource())),
        EditAction::Delete | EditAction::SetAction(_) | EditAction::SetMember { .. } => {
            Err(Failure::missing(edit.kind, &edit.name))
        }
    }
}

/// Checks that an edited resource stays in scope and references only visible resources. Existing references may remain.
fn check_after(
    scope: &Scope,
    after: &Config,
    was: Option<&AnyResource>,
    is: &AnyResource,
    errors: &mut FieldErrors,
) {
    errors.require(scope.owns(is.labels()), "labels", "outside_scope", || {
        message!("scope.labels_required", "must match your account's scope ({scope})", scope)
    });
    mesh::check_port(scope, after, is, errors);
    discovery::check_sources(scope, after, was, is, errors);
    discovery::check_services(after, was, is, errors);
    let named = |resource: &AnyResource| resource.to_draft().references();
    // That a site is on a virtual server gives it no other right to it.
    let is_attachment = |it: &Reference| it.pointer.starts_with("/spec/virtual_servers/");
    let before = was.map(named).unwrap_or_default().into_iter();
    let before: BTreeSet<_> = before.map(|it| (is_attachment(&it), it.target)).collect();
    for reference in named(is) {
        let ResourceRef { kind, name } = &reference.target;
        let target = after.resource(*kind, name);
        let is_seen = match kind {
            Kind::Node => true,
            Kind::VirtualServer
                if is_attachment(&reference)
                    && teams::may_attach(scope, after, is.labels(), name) =>
            {
                true
            }
            // `cache_purge` changes the virtual server that it names.
            Kind::VirtualServer => target.is_some_and(|it| scope.owns(it.labels())),
            // The service's workloads become the pool's members.
            Kind::Pool if is.kind() == Kind::MeshService => {
                target.is_some_and(|it| scope.owns(it.labels()))
            }
            _ => target.is_some_and(|it| scope.sees(it.labels())),
        };
        if !is_seen && !before.contains(&(is_attachment(&reference), reference.target.clone())) {
            // Use the same error as for a resource that does not exist.
            errors.at(&reference.pointer, "unknown_reference", || unknown_reference(*kind, name));
        }
    }
}

/// Adds preconditions, so that the edits fail if a resource has changed since [`check`] ran. Member states and
/// incident actions are exempt, because they affect neither labels nor references.
pub(crate) fn pin(scope: &Scope, before: &Snapshot, body: &mut CommandBody) {
    let (CommandBody::Edit { edits } | CommandBody::ProvisionalEdit { edits, .. }) = body else {
        return;
    };
    if scope.is_unlimited() {
        return;
    }
    for edit in edits.iter_mut() {
        let is_open = matches!(edit.precondition, Precondition::Any | Precondition::Exists);
        if is_open && !edit.is_operation() {
            edit.precondition = match before.state.config.resource(edit.kind, &edit.name) {
                Some(resource) => Precondition::Revision(resource.revision()),
                None => Precondition::Absent,
            };
        }
    }
    listeners::pin(before, edits);
    shared_names::pin(before, edits);
    teams::pin(scope, before, edits);
}

#[cfg(test)]
mod tests;
