//! What operators and automation do with single members of a pool. A member is part of its pool:
//! every change here changes the pool's revision, and answers the pool.

use std::net::SocketAddr;

use ballast_clock::now_ms;
use ballast_model::api::DrainRequest;
use ballast_model::member_wait::find_member;
use ballast_model::{
    AdminState, AnyDraft, AnyResource, Edit, FieldErrors, Kind, MemberSpec, MemberState, PoolSpec,
    Precondition, Rejection, ResourceRef, message,
};

use crate::base::failure::{Answer, Failure};
use crate::changes::contention::{self, Retries};
use crate::configuration::resources::{self, merge};
use crate::context::call::{self, Call};

mod discovered;
pub(super) mod guard;
pub(crate) mod parameters;
mod wait;

use guard::Guard;
use wait::Wait;

/// Longest drain, in seconds (one day).
const DRAIN_MAX_S: u64 = 24 * 60 * 60;

/// Enables, disables or drains a member, or forces it offline, and waits as the caller asks.
pub(crate) async fn set_state(mut call: Call, admin_state: AdminState) -> Answer {
    let wait = Wait::take(&mut call, admin_state)?;
    select_by_address(&mut call);
    if !discovered::select(&mut call).await? {
        discovered::refuse(&call, None).await?;
    }
    let call = &call;
    let drain_until_ms = match admin_state {
        AdminState::Draining => drain_until_ms(call.json_or_default()?)?,
        AdminState::Disabled | AdminState::Enabled | AdminState::ForcedOffline => None,
    };
    let state = MemberState { admin_state, drain_until_ms };
    let response = match Guard::observe(call, admin_state == AdminState::Draining).await? {
        Some(guard) => write_guarded_state(call, state, &guard).await?,
        None => write_state(call, state, call.precondition()?).await?,
    };
    match wait {
        Some(wait) => wait.finish(call, response).await,
        None => Ok(response),
    }
}

/// Replaces an address in the path with the name of the member that has it.
fn select_by_address(call: &mut Call) {
    let snapshot = call.snapshot();
    let pool = snapshot.state.config.pools.get(call.name());
    let member = pool.and_then(|pool| find_member(&pool.spec, call.path_part("member")));
    let part = call.path.iter_mut().find(|(key, _)| key == "member");
    if let Some((member, (_, value))) = member.zip(part) {
        *value = member.name().into_owned();
    }
}

/// Writes the state for exactly the revision that the guard accepted, so that two drains cannot both count on the other
/// member.
async fn write_guarded_state(call: &Call, state: MemberState, guard: &Guard) -> Answer {
    let asked = call.precondition()?;
    contention::lock(call, Kind::Pool).await?;
    let mut retries = Retries::new();
    loop {
        let snapshot = call.snapshot();
        let Some(pool) = snapshot.state.config.pools.get(call.name()) else {
            return write_state(call, state, asked).await;
        };
        let is_unconditional = matches!(asked, Precondition::Any | Precondition::Exists);
        if !is_unconditional && asked != Precondition::Revision(pool.revision) {
            // Either this node or the caller is behind.
            let fresh = call.fresh_snapshot().await?;
            if fresh.index == snapshot.index {
                return write_state(call, state, asked).await;
            }
            retries.back_off().await?;
            continue;
        }
        guard.check(call, &pool.spec)?;
        match write_state(call, state, Precondition::Revision(pool.revision)).await {
            Err(failure) if is_unconditional && failure.code() == "revision_mismatch" => {
                retries.back_off().await?;
                call.fresh_snapshot().await?;
            }
            answer => return answer,
        }
    }
}

/// The one place where the state of a member is written.
async fn write_state(call: &Call, state: MemberState, precondition: Precondition) -> Answer {
    let snapshot = call.snapshot();
    if snapshot.state.keeps_member_states_apart() {
        let edit = Edit::set_member(call.name(), member_name(call), state);
        return resources::edit(call, edit.only_if(precondition)).await;
    }
    // Older nodes can only read the whole pool.
    resources::change(call, Kind::Pool, |resource| {
        if let Precondition::Revision(wanted) = precondition
            && wanted != resource.revision()
        {
            let found = Some(resource.revision());
            let resource = ResourceRef { kind: Kind::Pool, name: call.name().to_owned() };
            return Err(Rejection::RevisionMismatch { resource, wanted, found }.into());
        }
        changed_pool(resource, |pool| {
            let member = member_mut(call, pool)?;
            (member.admin_state, member.drain_until_ms) = (state.admin_state, state.drain_until_ms);
            Ok(())
        })
    })
    .await
}

pub(crate) async fn put(call: &Call) -> Answer {
    let value = call.json_value()?;
    let is_given = MemberState::is_given(&value);
    let mut member: MemberSpec = call::read(value)?;
    let name = &member_name(call);
    if member.name.is_none() && member.name() != *name {
        member.name = Some(name.clone());
    }
    check_name(&member, name)?;
    if member.admin_state != AdminState::Enabled {
        // Adding a second member at the address would not take the server out of service.
        discovered::refuse(call, Some(member.socket_address())).await?;
    }
    change_member(call, member.admin_state == AdminState::Draining, |pool| {
        let mut member = member.clone();
        let Some(present) = pool.member_mut(name) else {
            pool.members.push(member);
            return Ok(());
        };
        if !is_given {
            (member.admin_state, member.drain_until_ms) =
                (present.admin_state, present.drain_until_ms);
        }
        *present = member;
        Ok(())
    })
    .await
}

pub(crate) async fn patch(call: &Call) -> Answer {
    let patch = call.json_value()?;
    discovered::refuse(call, None).await?;
    let name = &member_name(call);
    let state = patch.get("admin_state").and_then(|state| state.as_str());
    change_member(call, state == Some(AdminState::Draining.as_str()), |pool| {
        let member = member_mut(call, pool)?;
        let mut document = serde_json::to_value(&*member).map_err(Failure::internal)?;
        merge(&mut document, &patch);
        let mut changed: MemberSpec = call::read(document)?;
        if changed.name.is_none() && changed.name() != *name {
            // It was named after its address, which changed: it stays the same member.
            changed.name = Some(name.clone());
        }
        check_name(&changed, name)?;
        if changed.admin_state != AdminState::Draining {
            changed.drain_until_ms = None;
        }
        *member = changed;
        Ok(())
    })
    .await
}

pub(crate) async fn delete(call: &Call) -> Answer {
    discovered::refuse(call, None).await?;
    change_member(call, false, |pool| {
        member_mut(call, pool)?;
        let name = member_name(call);
        pool.members.retain(|member| member.name() != name);
        Ok(())
    })
    .await
}

/// Has the pool's tables forget who is known now; that it did stands in the pool, so that every node
/// does, whenever it gets to know.
pub(crate) async fn forget_clients(call: &Call) -> Answer {
    change_pool(call, |pool| {
        let table = pool.persistence_table.get_or_insert_default();
        table.forgotten_until_ms = Some(now_ms());
        Ok(())
    })
    .await
}

/// Changes the member in the path, under the guard. `drains`: the request sets the state `draining`.
async fn change_member(
    call: &Call,
    drains: bool,
    change: impl Fn(&mut PoolSpec) -> Answer<()>,
) -> Answer {
    let Some(guard) = Guard::observe(call, drains).await? else {
        return change_pool(call, change).await;
    };
    change_pool(call, |pool| {
        let before = pool.clone();
        change(pool)?;
        match pool.member(&member_name(call)).is_some_and(guard::takes_clients) {
            true => Ok(()),
            false => guard.check(call, &before),
        }
    })
    .await
}

/// Applies `change` to the pool that the request's path names.
pub async fn change_pool(call: &Call, change: impl Fn(&mut PoolSpec) -> Answer<()>) -> Answer {
    resources::change(call, Kind::Pool, |resource| changed_pool(resource, &change)).await
}

fn changed_pool(
    resource: &AnyResource,
    change: impl Fn(&mut PoolSpec) -> Answer<()>,
) -> Answer<AnyDraft> {
    let AnyResource::Pool(pool) = resource else {
        return Err(Failure::internal("expected a pool resource"));
    };
    let mut draft = pool.to_draft();
    change(&mut draft.spec)?;
    Ok(AnyDraft::Pool(draft))
}

/// The member that the path names. Its address may be written in any form there, as in the pool itself.
fn member_name(call: &Call) -> String {
    let name = call.path_part("member");
    name.parse::<SocketAddr>().map_or_else(|_| name.to_owned(), |address| address.to_string())
}

fn member_mut<'a>(call: &Call, pool: &'a mut PoolSpec) -> Result<&'a mut MemberSpec, Failure> {
    let name = member_name(call);
    pool.member_mut(&name).ok_or_else(|| Failure::missing_member(call.name(), &name))
}

pub(super) fn drain_until_ms(request: DrainRequest) -> Answer<Option<u64>> {
    let Some(deadline_s) = request.deadline_s else { return Ok(None) };
    let mut errors = FieldErrors::default();
    errors.range("deadline_s", deadline_s, 0, DRAIN_MAX_S);
    if !errors.is_empty() {
        return Err(Failure::invalid(errors));
    }
    Ok(Some(now_ms() + deadline_s * 1_000))
}

fn check_name(member: &MemberSpec, name: &str) -> Result<(), Failure> {
    if member.name() == name {
        return Ok(());
    }
    let mut errors = FieldErrors::default();
    let message = message!(
        "api.name_mismatch",
        "must match the name in the URL, {name:?} (got {given:?})",
        name,
        given = member.name()
    );
    errors.push("name", "name_mismatch", message);
    Err(Failure::invalid(errors))
}
