//! The routes that start and end incident actions.

use axum::http::Method;
use ballast_clock::now_ms;
use ballast_model::incident::{ActionChange, ActionType, BlockRequest, IncidentAction, ROUTES};
use ballast_model::limits::{BLOCK_NETWORK_MAX_COUNT, INCIDENT_ACTION_MAX_S};
use ballast_model::{
    Algorithm, Cidr, Config, Edit, FieldErrors, Kind, Maintenance, ResourceRef, Role, message,
};
use serde_json::json;

use crate::base::failure::{Answer, Failure};
use crate::base::schema::{schema, schema_of};
use crate::configuration::resources;
use crate::context::call::Call;
use crate::context::route::{Access, ParameterText, Route};

const BODY_MAX_BYTES: usize = 64 * 1024;
const START: &[&str] = &["dry_run", "duration_s", "note", "wait", "wait_timeout_ms"];
const END: &[&str] = &["dry_run", "note", "wait", "wait_timeout_ms"];

pub(crate) fn routes() -> Vec<Route> {
    let route = |(kind, action, verb): (Kind, Option<ActionType>, &str)| {
        let path = format!("/api/v1/{}/{{name}}/{verb}", kind.plural());
        let (id, summary) = describe(kind, action);
        let route = Route::new(
            Method::POST,
            &path,
            Access::AtLeast(Role::Operator),
            move |call| async move { set(&call, kind, action).await },
        )
        .described(id, summary)
        .with_header("If-Match", "Apply the change only if the resource still has this ETag")
        .with_parameters(if action.is_some() { START } else { END })
        .with_own_parameters(duration_parameter)
        .answers("200", "The resource", schema_of("Resource", kind));
        match kind {
            Kind::GlobalSite | Kind::Node => route.unless_limited(),
            Kind::Region => route.for_limited().reads(BODY_MAX_BYTES).takes(schema("BlockRequest")),
            Kind::Site if action.is_some() => {
                route.for_limited().reads(BODY_MAX_BYTES).may_take(schema("Maintenance"))
            }
            _ => route.for_limited(),
        }
    };
    ROUTES.into_iter().map(route).collect()
}

/// A route's operation ID and summary.
fn describe(kind: Kind, action: Option<ActionType>) -> (&'static str, &'static str) {
    match (kind, action) {
        (Kind::GlobalSite, Some(_)) => {
            ("drain_global_site", "Sends a location's new clients to other locations")
        }
        (Kind::GlobalSite, None) => ("enable_global_site", "Ends the drain of a location"),
        (Kind::Node, Some(ActionType::Offline)) => {
            ("take_node_offline", "Takes a node offline, so that it owns no traffic groups")
        }
        (Kind::Node, Some(_)) => (
            "put_node_in_maintenance",
            "Puts a node in maintenance, so that it owns a traffic group only if no other node can",
        ),
        (Kind::Node, None) => {
            ("make_node_available", "Makes a node available to own traffic groups")
        }
        (Kind::Pool, Some(_)) => (
            "freeze_pool",
            "Stops the adaptive algorithm's learning, and keeps the current weights",
        ),
        (Kind::Pool, None) => ("unfreeze_pool", "Resumes the adaptive algorithm's learning"),
        (Kind::Region, Some(_)) => (
            "block_networks",
            "Adds networks to a region for duration_s. Requires the editor role unless only deny lists use the region",
        ),
        (Kind::Region, None) => (
            "unblock_networks",
            "Removes temporary networks from a region. Requires the editor role unless only deny lists use the region",
        ),
        (Kind::Site, Some(_)) => {
            ("put_site_in_maintenance", "Puts a site in maintenance, so that its requests get 503")
        }
        (Kind::Site, None) => ("resume_site", "Ends the maintenance of a site"),
        (_, Some(_)) => ("silence_notifier", "Stops a notifier from sending"),
        (_, None) => ("unsilence_notifier", "Lets a notifier send again"),
    }
}

fn duration_parameter(name: &str) -> Option<ParameterText> {
    (name == "duration_s").then(|| {
        (
            json!({ "type": "integer", "minimum": 1, "maximum": INCIDENT_ACTION_MAX_S }),
            "End the action after this many seconds. Required for a block. Default: it lasts until someone ends it",
        )
    })
}

/// Starts `action` on the resource in the path or, without one, ends its action.
async fn set(call: &Call, kind: Kind, action: Option<ActionType>) -> Answer {
    let resource = ResourceRef { kind, name: call.name().to_owned() };
    let networks = match kind {
        Kind::Region => networks(call)?.into_iter().map(Some).collect(),
        _ => vec![None],
    };
    let start = action.map(|action| started(call, action, resource.clone())).transpose()?;
    let snapshot = call.app.snapshot();
    check(call, &snapshot.state.config, &resource)?;
    let change = |network| match start.clone() {
        Some(mut start) => {
            start.network = network;
            extend(&snapshot.state.config, &mut start);
            ActionChange::Start(Box::new(start))
        }
        None => ActionChange::End { network },
    };
    let changes: Vec<_> = networks.into_iter().map(change).collect();
    let needs_record = kind != Kind::Region && call.parameter("duration_s").is_some();
    if needs_record || call.snapshot().state.keeps_incident_actions() {
        let precondition = call.precondition()?;
        let edit = |change| Edit::set_action(resource.clone(), change).only_if(precondition);
        return resources::edit_all(call, &resource, changes.into_iter().map(edit).collect()).await;
    }
    // Older nodes can only read the whole resource.
    resources::change(call, kind, |resource| {
        let mut draft = resource.to_draft();
        changes.iter().for_each(|change| draft.apply_action(change));
        Ok(draft)
    })
    .await
}

fn started(call: &Call, action: ActionType, resource: ResourceRef) -> Answer<IncidentAction> {
    let duration_s = match call.parameter("duration_s") {
        Some(_) => Some(call.number("duration_s", 1, 1, INCIDENT_ACTION_MAX_S)?),
        None if action == ActionType::Block => {
            let why = message!(
                "api.block_needs_duration",
                "is required; to list a network permanently, add it to the region's cidrs"
            );
            return Err(Failure::parameter("duration_s", why));
        }
        None => None,
    };
    let (is_site, now_ms) = (resource.kind == Kind::Site, now_ms());
    let mut started = IncidentAction::new(action, resource);
    started.maintenance = if is_site { maintenance(call)? } else { None };
    (started.actor, started.note) = (Some(call.actor().to_owned()), call.reason()?);
    (started.since_ms, started.until_ms) = (Some(now_ms), duration_s.map(|s| now_ms + s * 1_000));
    Ok(started)
}

fn networks(call: &Call) -> Answer<Vec<Cidr>> {
    let BlockRequest { mut networks } = call.json()?;
    let mut errors = FieldErrors::default();
    errors.count("networks", networks.len(), 1, BLOCK_NETWORK_MAX_COUNT);
    networks.sort_unstable();
    networks.dedup();
    if errors.is_empty() { Ok(networks) } else { Err(Failure::invalid(errors)) }
}

/// An action that is started again keeps the reason and settings that the request omits, and a block is never shortened.
fn extend(config: &Config, start: &mut IncidentAction) {
    let present = config
        .actions
        .get(&start.resource, start.network)
        .filter(|it| it.action == start.action && !it.is_over(now_ms()));
    start.note = start.note.take().or_else(|| present?.note.clone());
    if start.action == ActionType::Block {
        start.until_ms = start.until_ms.max(present.and_then(|it| it.until_ms));
    }
    if start.resource.kind == Kind::Site && start.maintenance.is_none() {
        let site = config.sites.get(&start.resource.name);
        start.maintenance =
            Some(site.and_then(|it| it.spec.maintenance.clone()).unwrap_or_default());
    }
}

fn maintenance(call: &Call) -> Answer<Option<Maintenance>> {
    let maintenance: Option<Maintenance> = call.json_or_default()?;
    let mut errors = FieldErrors::default();
    maintenance.iter().for_each(|it| it.validate(&mut errors));
    if errors.is_empty() { Ok(maintenance) } else { Err(Failure::invalid(errors)) }
}

/// Refuses an action that would do nothing, or that would let an operator grant access.
fn check(call: &Call, config: &Config, resource: &ResourceRef) -> Answer<()> {
    let role = call.caller.as_ref().map_or(Role::Viewer, |caller| caller.role);
    // What the account cannot see is reported as missing later.
    if !crate::scope::sees(call.scope(), config, resource.kind, &resource.name) {
        return Ok(());
    }
    let is_declared = || {
        let mut shown = config.actions_in_effect(now_ms()).into_iter();
        shown.any(|it| it.resource == *resource && it.actor.is_none())
    };
    // An unused region may be meant for an allow list.
    let only_denies =
        || config.only_denies(&resource.name) && !config.referrers(resource).is_empty();
    match (resource.kind, config.pools.get(&resource.name)) {
        (kind, _)
            if kind != Kind::Region && call.parameter("duration_s").is_some() && is_declared() =>
        {
            let detail = message!(
                "api.action_is_declared",
                "the configuration of {resource} already sets {field}, which the deadline would clear; edit the configuration instead",
                resource = ballast_model::Message::from(resource),
                field = ballast_model::incident::field(kind).unwrap_or_default()
            );
            Err(Failure::new(409, "not_able", "Set by the configuration", detail))
        }
        (Kind::Pool, Some(pool)) if pool.spec.algorithm != Algorithm::Adaptive => {
            let detail = message!(
                "adaptive.other_algorithm",
                "the pool uses {algorithm}; only the adaptive algorithm learns weights",
                algorithm = pool.spec.algorithm.as_str()
            );
            Err(Failure::new(409, "not_able", "Not adaptive", detail))
        }
        (Kind::Region, _) if role < Role::Editor && !only_denies() => {
            let detail = message!(
                "api.region_grants_access",
                "region {region} is unused or is used for more than deny lists, so changing it requires the editor role",
                region = resource.name
            );
            Err(Failure::new(403, "forbidden", "Permission denied", detail))
        }
        _ => Ok(()),
    }
}
