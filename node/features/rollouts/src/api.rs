//! The routes that start, show and control the rollout of a site.

use axum::http::{Method, StatusCode};
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::{schema, schema_of};
use ballast_api::changes::warnings::outage_rules::tests_only;
use ballast_api::configuration::resources;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_api::peers::reports::reports;
use ballast_clock::now_ms;
use ballast_model::resource::Labels;
use ballast_model::spec::policy::Action;
use ballast_model::spec::site::rollout::{Rollout, RolloutAction, RolloutSettings, RolloutState};
use ballast_model::status::NodeStatus;
use ballast_model::{
    AnyDraft, AnyResource, Edit, EditAction, FieldErrors, Kind, Message, PoolService, Role,
    SiteSpec, State, message,
};

use crate::controller::unconfirmed_change;
use crate::problems::members;
use crate::windows::{gather, is_abandoned, shared_member};

const PATH: &str = "/api/v1/sites/{name}/rollout";
const PARAMETERS: &[&str] = &["dry_run", "note", "wait", "wait_timeout_ms"];
const BODY_MAX_BYTES: usize = 4_096;

pub(crate) fn routes() -> impl Iterator<Item = Route> {
    let show = Route::new(Method::GET, PATH, Access::AtLeast(Role::Viewer), async |call| {
        show(&call).await
    })
    .described(
        "get_rollout",
        "Returns the site's rollout, with the measurements of its current step",
    )
    .answers("200", "The rollout", schema("Rollout"));
    let start = Route::new(Method::POST, PATH, Access::AtLeast(Role::Editor), async |call| {
        start(&call).await
    })
    .described(
        "start_rollout",
        "Starts to move the site, or one of its routes, to another pool in steps",
    )
    .reads(BODY_MAX_BYTES)
    .takes(schema("RolloutSettings"));
    let actions = RolloutAction::ALL.map(|action| {
        // Operators can stop a rollout. Only editors can send more traffic to a canary that was not checked.
        let (role, summary) = match action {
            RolloutAction::Pause => (Role::Operator, "Keeps the rollout at its current step"),
            RolloutAction::Resume => {
                (Role::Operator, "Starts the current step of a paused rollout again")
            }
            RolloutAction::Abort => {
                (Role::Operator, "Returns all traffic to the stable pool, even after a promotion")
            }
            RolloutAction::Advance => {
                (Role::Editor, "Goes to the next step without comparing the pools")
            }
            RolloutAction::Finish => {
                (Role::Editor, "Closes a rollout that has ended; the site keeps its current pool")
            }
        };
        let path = format!("{PATH}/{}", action.as_str());
        Route::new(Method::POST, &path, Access::AtLeast(role), move |call| async move {
            check_destination(&call, action).await?;
            call.explain(format!("rollout {}", action.as_str()))?;
            change(&call, |site| control(site, action)).await
        })
        .described(format!("{}_rollout", action.as_str()), summary)
    });
    let writes = [start].into_iter().chain(actions).map(|route| {
        route.with_parameters(PARAMETERS).answers(
            "200",
            "The site",
            schema_of("Resource", Kind::Site),
        )
    });
    [show].into_iter().chain(writes).map(Route::for_limited)
}

async fn show(call: &Call) -> Answer {
    let snapshot = call.snapshot();
    let site =
        snapshot.state.config.sites.get(call.name()).filter(|it| call.scope().owns(&it.labels));
    let site = site.ok_or_else(|| Failure::missing(Kind::Site, call.name()))?;
    let mut rollout = stored(&site.spec)?;
    if rollout.state.is_active() {
        let report = gather(&call.app, site, &rollout).await;
        rollout.comparison = report.map(|it| it.sample.comparison());
    }
    failure::json(StatusCode::OK, &rollout)
}

async fn start(call: &Call) -> Answer {
    let settings: RolloutSettings = call.json()?;
    let snapshot = call.fresh_snapshot().await?;
    let config = &snapshot.state.config;
    if config.pools.get(&settings.pool).is_some() {
        check_confirmed(call, &settings.pool)?;
    }
    check_site_confirmed(call, &snapshot.state, settings.route.as_deref())?;
    let is_discovered = config.pools.get(&settings.pool).is_some_and(|it| it.spec.has_discovery());
    let nodes = if is_discovered { reports(&call.app, config).await } else { Vec::new() };
    // A name that is too long for a note is reported below.
    _ = call.explain(format!("rollout start: pool {}", settings.pool));
    change(call, |site| {
        if let Some(other) =
            site.rollout.as_ref().filter(|it| RolloutAction::Abort.applies_to(it.state))
        {
            let pool = &other.settings.pool;
            return Err(conflict(match other.state.is_active() {
                true => message!("rollout.exists", "the site has a rollout to pool {pool}; abort or finish it first", pool),
                false => message!("rollout.unfinished", "the site has a promoted rollout to pool {pool}; finish it first", pool),
            }));
        }
        let mut errors = FieldErrors::default();
        settings.validate(&mut errors);
        errors.require(
            snapshot.state.config.pools.get(&settings.pool).is_some(),
            "pool",
            "unknown_reference",
            || ballast_model::validate::unknown_reference(Kind::Pool, &settings.pool),
        );
        let stable_pool = stable_pool(site, &settings, &mut errors);
        if let Some(pool) = &stable_pool
            && let Some(member) = shared_member(&members(&nodes), [pool, &settings.pool])
        {
            let message = message!(
                "rollout.shared_member",
                "has the member {member}, which pool {pool} selects too, so a rollback would leave it in service; give each \
                 pool its own service or tags",
                member,
                pool
            );
            errors.push("pool", "not_allowed", message);
        }
        if let Some((pool, labels)) = stable_pool.as_ref().and_then(|it| bypass(&call.app.snapshot().state, site, [it, &settings.pool])) {
            let message = message!(
                "rollout.service_exposed",
                "has a service that pool {pool} selects too, where the site's protections do not apply; use another service, or \
                 remove it permanently from that pool",
                pool = if call.scope().sees(&labels) { &pool } else { "…" }
            );
            errors.push("pool", "not_allowed", message);
        }
        if let Some(pool) = stable_pool.as_ref().filter(|it| tests_only(&call.app.snapshot().state.config, site, [it, &settings.pool])) {
            let message = message!(
                "rollout.pool_down_rule",
                "would replace pool {pool}, which a pool_down condition tests, so that rule would apply to all clients once the \
                 old version stops; combine it with a pool_down for the new pool under `all`",
                pool
            );
            errors.push("pool", "not_allowed", message);
        }
        match stable_pool.filter(|_| errors.is_empty()) {
            Some(pool) => site.set_rollout(Rollout::new(settings.clone(), pool), now_ms()),
            None => return Err(Failure::invalid(errors)),
        }
        Ok(())
    })
    .await
}

fn check_confirmed(call: &Call, pool: &str) -> Answer<()> {
    let Some(change) = unconfirmed_change(&call.app.snapshot().state, pool) else { return Ok(()) };
    Err(conflict(message!(
        "rollout.pool_unconfirmed",
        "pool {pool} would be edited again if change {change} were rolled back; confirm that change first",
        pool,
        change
    )))
}

/// Fails if the rollback of an unconfirmed change would give the site or route another pool, and so end the rollout.
fn check_site_confirmed(call: &Call, seen: &State, route: Option<&str>) -> Answer<()> {
    let site = seen.config.sites.get(call.name()).filter(|it| call.scope().owns(&it.labels));
    let Some(site) = site else { return Ok(()) };
    let moves = |edit: &Edit| {
        let EditAction::Put { draft, .. } = &edit.action else { return false };
        matches!(&**draft, AnyDraft::Site(it) if it.name == site.name && it.spec.pool_of(route) != site.spec.pool_of(route))
    };
    let snapshot = call.app.snapshot();
    let mut changes = snapshot.state.cluster.provisional.iter();
    let Some(change) = changes.find(|it| it.rollback_edits().iter().any(moves)) else {
        return Ok(());
    };
    Err(conflict(message!(
        "rollout.site_unconfirmed",
        "the rollout would end if change {change} were rolled back; confirm that change first",
        change = change.index
    )))
}

/// The name and labels of a third pool through which clients could reach the canary's containers without the site's
/// protections, now or after the rollback of an unconfirmed change.
fn bypass(state: &State, site: &SiteSpec, pools: [&String; 2]) -> Option<(String, Labels)> {
    let config = &state.config;
    let canary = config
        .pools
        .get(pools[1])
        .filter(|_| site.has_guards() || site.reserved_pools().contains(pools[0]))?;
    let is_container = |it: &&PoolService| {
        config.discovery_sources.get(&it.source).is_some_and(|it| it.spec.sites.is_some())
    };
    let services: Vec<_> = canary.spec.services.iter().filter(is_container).collect();
    let is_shared =
        |other: &PoolService| services.iter().any(|it| config.is_same_service(it, other));
    let edits = state.cluster.provisional.iter().flat_map(|it| it.rollback_edits());
    let earlier = edits.filter_map(|edit| {
        let EditAction::Put { draft, .. } = &edit.action else { return None };
        let AnyDraft::Pool(pool) = &**draft else { return None };
        Some((&pool.name, &pool.labels, &pool.spec))
    });
    let mut all = config.pools.iter().map(|it| (&it.name, &it.labels, &it.spec)).chain(earlier);
    let found =
        all.find(|(name, _, spec)| !pools.contains(name) && spec.services.iter().any(is_shared))?;
    Some((found.0.clone(), found.1.clone()))
}

/// The pool that `settings` would replace. Reports an error if there is none, or if no request can reach it.
fn stable_pool(
    site: &SiteSpec,
    settings: &RolloutSettings,
    errors: &mut FieldErrors,
) -> Option<String> {
    let route = settings.route.as_deref();
    let mut enabled = site.routes.iter().filter(|it| it.enabled);
    let is_reachable = match route {
        Some(name) => enabled.any(|it| it.name == name),
        None => !enabled.any(|it| it.when.is_none() && it.action != Action::Continue),
    };
    let pool = site.pool_of(route).filter(|_| is_reachable);
    errors.require(pool.is_some(), "route", "not_allowed", || match route {
        Some(_) => {
            message!("rollout.invalid_route", "must name an enabled route whose action is one pool")
        }
        None => message!(
            "rollout.route_required",
            "is required, because no request goes to the site's own pool"
        ),
    });
    errors.require(pool != Some(&settings.pool), "pool", "not_allowed", || {
        message!("rollout.same_pool", "must differ from the current pool")
    });
    pool.cloned()
}

/// Refuses an action that would send more traffic to a pool without an available member. The servers of the stable pool
/// are often stopped after a promotion.
async fn check_destination(call: &Call, action: RolloutAction) -> Answer<()> {
    let snapshot = call.snapshot();
    let site =
        snapshot.state.config.sites.get(call.name()).filter(|it| call.scope().owns(&it.labels));
    let rollout =
        site.and_then(|it| it.spec.rollout.as_ref()).filter(|it| action.applies_to(it.state));
    let (pool, canary) = match (action, rollout) {
        (RolloutAction::Advance, Some(it)) => {
            check_confirmed(call, &it.settings.pool)?;
            (&it.settings.pool, None)
        }
        (RolloutAction::Abort, Some(it)) if it.percent() > 0 => {
            (&it.stable_pool, Some(&it.settings.pool))
        }
        _ => return Ok(()),
    };
    let nodes = reports(&call.app, &call.app.snapshot().state.config).await;
    let mut statuses = nodes.iter().flat_map(|it| &it.status);
    let lists_only_other = |status: &NodeStatus| {
        let is_unlisted = |name: &String| {
            let pool = snapshot.state.config.pools.get(name);
            pool.is_some_and(|it| is_abandoned(name, &it.spec, &status.discovery))
        };
        // A source that lists neither pool may have lost its data, which must not prevent an abort.
        is_unlisted(pool) && !canary.is_some_and(is_unlisted)
    };
    if statuses.clone().any(lists_only_other) {
        return Err(conflict(message!(
            "rollout.pool_unlisted",
            "the discovery source of pool {pool} lists no healthy instance; register one first",
            pool
        )));
    }
    if !statuses.any(|it| it.pool_outages.iter().any(|it| it.pool == *pool)) {
        return Ok(());
    }
    let (resource, warning) = (
        Message::resource(Kind::Pool, pool),
        message!("explain.no_member", "no member is available"),
    );
    Err(conflict(message!("plan.about", "{resource}: {warning}", resource, warning)))
}

fn control(site: &mut SiteSpec, action: RolloutAction) -> Answer<()> {
    let rollout = stored(site)?;
    let state = rollout.state;
    let next = match action {
        RolloutAction::Pause => rollout.with_state(RolloutState::Paused),
        RolloutAction::Resume => rollout.with_state(RolloutState::Running),
        RolloutAction::Advance => rollout.advanced(),
        RolloutAction::Abort => rollout.with_state(RolloutState::Aborted),
        RolloutAction::Finish => rollout.with_state(RolloutState::Finished),
    };
    if action.applies_to(state) {
        site.set_rollout(next, now_ms());
    } else if state == RolloutState::Preparing && action != RolloutAction::Finish {
        return Err(conflict(message!(
            "rollout.not_begun",
            "the rollout has not begun, so its canary gets no traffic yet; wait for the first step, or abort it"
        )));
    } else if next.state != state || action == RolloutAction::Advance {
        return Err(conflict(message!(
            "rollout.wrong_state",
            "cannot {action} a rollout in the state {state}",
            action = action.as_str(),
            state = state.as_str()
        )));
    }
    Ok(())
}

/// Applies `edit` to the latest revision of the site in the path.
async fn change(call: &Call, edit: impl Fn(&mut SiteSpec) -> Answer<()> + Sync) -> Answer {
    resources::change(call, Kind::Site, |resource| {
        let AnyResource::Site(site) = resource else {
            return Err(Failure::missing(Kind::Site, call.name()));
        };
        let mut draft = site.redacted().to_draft();
        edit(&mut draft.spec)?;
        Ok(AnyDraft::Site(draft))
    })
    .await
}

fn stored(site: &SiteSpec) -> Answer<Rollout> {
    let rollout = site.rollout.as_deref().cloned();
    rollout.ok_or_else(|| Failure::not_found(message!("rollout.none", "the site has no rollout")))
}

fn conflict(detail: Message) -> Failure {
    Failure::new(409, "not_able", "Cannot change the rollout", detail)
}
