//! Session persistence: returns a client to its member, by Ballast's cookie or by the pool's table.
//!
//! ```text
//! request ─► split: pool ─► find ─► choose a member ─► remember ─► response: set our cookie, or learn the application's
//! ```
//! Invariant: a client is remembered with the member that its last request went to. Concurrent requests follow the
//! first, for as long as that member accepts them.

use std::rc::Rc;

use ballast_balance::{CookieTag, InFlight, Known, MemberKey, NoMember, PersistenceTable, Pool};
use ballast_filters::Selection;
use ballast_http::{Field, FieldName, Headers};
use ballast_model::Persistence;
use ballast_policy::Verdict;

use crate::routing::Routing;
use crate::routing::stages::{Inbound, PolicyRuling};
use crate::session::Session;
use crate::upstream::{Chosen, Wanted, WorkerPool};

mod client;
pub(super) mod cookie;

pub(crate) use client::{Client, draw_pool, variable};
use cookie::SplitCookie;
pub(crate) use cookie::{add_cookie, strip_cookies};

/// The parts of the rules' decision that persistence needs.
#[derive(Debug, Default)]
pub(crate) struct Affinity {
    /// The ID of the split that chose the pool.
    split_id: Option<u64>,
    split_cookie: Option<SplitCookie>,
    variable: Option<Box<[u8]>>,
}

/// The persistence state of a client.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PersistenceState {
    /// Its member.
    pub(crate) member: Option<MemberKey>,
    /// Its entry in the pool's table, if the persistence uses one.
    pub(crate) known: Option<Known>,
    /// Whether the member was not found in the pool's own cookie, so that this cookie must be set.
    pub(crate) needs_cookie: bool,
}

/// The persistence setting: that of the policies, or else of the virtual server.
pub(crate) fn setting<'a>(session: &'a Session, routing: Option<&Routing<'a>>) -> &'a Persistence {
    routing.and_then(|routing| routing.persistence).unwrap_or(&session.server.persistence)
}

/// Whether the cookie needs a tag, because the one without a tag belongs to the virtual server's own pool.
fn needs_tag(session: &Session, routing: Option<&Routing<'_>>) -> bool {
    let is_own = |pool: &Rc<WorkerPool>| Rc::ptr_eq(pool, &session.pool);
    routing.and_then(|routing| routing.pool.as_ref()).is_some_and(|pool| !is_own(pool))
}

/// Keeps a persistent client in its pool of a split, and saves the parts of `ruling` that later steps need.
#[inline]
pub(super) fn follow_ruling<'a>(
    session: &'a Session,
    inbound: &Inbound<'_, '_>,
    ruling: &PolicyRuling<'a, '_>,
    routing: &mut Routing<'a>,
) {
    let persistence = setting(session, Some(routing));
    if matches!(persistence, Persistence::None) || routing.answer.is_some() {
        return;
    }
    let (PolicyRuling { policies, decision, .. }, affinity) = (ruling, &mut routing.affinity);
    affinity.variable = variable(persistence, decision);
    let Verdict::Split(split) = decision.verdict() else { return };
    let context = &session.worker.context;
    let client = Client::new(persistence, inbound, affinity.variable.as_deref());
    let (random, now_ms) = (context.random(), context.clock.coarse_unix_ms());
    let choice = client.choose_pool(policies, (decision, split), random, now_ms);
    let Some(index) = choice.map(|choice| choice.pool) else { return };
    let Some(slot) = policies.pool(index) else { return };
    let chosen = session.worker.pools.of(slot);
    let split_cookie = chosen.with_pool(|pool| {
        let is_ambiguous = client.cookies().any(|(_, key)| pool.index_of(key).is_none());
        (is_ambiguous || split.rolls_out_to(index)).then(|| SplitCookie {
            tag: CookieTag::of_split(split.id()),
            epoch: split.epoch(),
            is_current: client.is_recorded_in(pool, split),
        })
    });
    (affinity.split_id, affinity.split_cookie) = (Some(split.record_id()), split_cookie);
    routing.pool = Some(chosen);
}

/// Finds the member that the client of `inbound` belongs to.
#[inline]
pub(crate) fn find(
    session: &Session,
    routing: Option<&Routing<'_>>,
    pool: &WorkerPool,
    inbound: &Inbound<'_, '_>,
) -> PersistenceState {
    match setting(session, routing) {
        Persistence::None => PersistenceState::default(),
        persistence => {
            let variable = routing.and_then(|routing| routing.affinity.variable.as_deref());
            look_up(session, routing, pool, &Client::new(persistence, inbound, variable))
        }
    }
}

/// Like [`find`], after a filter has selected the pool, a member or the persistence key.
pub(crate) fn find_selected(
    session: &Session,
    routing: Option<&Routing<'_>>,
    pool: &WorkerPool,
    client: &ballast_filters::Client,
    selection: &Selection,
) -> PersistenceState {
    let member = pool.with_pool(|pool| selected_member(pool, selection));
    if member.is_some() {
        return PersistenceState { member, ..PersistenceState::default() };
    }
    let by_key = of_selection(selection);
    let (persistence, variable) = match &by_key {
        Some((persistence, key)) => (persistence, Some(*key)),
        None => (setting(session, routing), routing.and_then(|it| it.affinity.variable.as_deref())),
    };
    look_up(session, routing, pool, &Client::of_filters(persistence, client, variable))
}

/// The member that a filter has selected, if it is in `pool`.
pub(crate) fn selected_member(pool: &Pool, selection: &Selection) -> Option<MemberKey> {
    let endpoint = selection.member.as_deref()?;
    pool.members().iter().find(|member| member.endpoint() == endpoint).map(|member| member.key())
}

/// The persistence method and key that a filter has selected.
pub(crate) fn of_selection(selection: &Selection) -> Option<(Persistence, &[u8])> {
    let (key, idle_timeout_s) = selection.persistence.as_ref()?;
    // Not a valid variable name, so it cannot collide with one.
    let name = "(script)".to_owned();
    Some((Persistence::Variable { name, idle_timeout_s: *idle_timeout_s }, key))
}

fn look_up(
    session: &Session,
    routing: Option<&Routing<'_>>,
    at: &WorkerPool,
    client: &Client<'_>,
) -> PersistenceState {
    let now_ms = session.worker.context.clock.coarse_unix_ms();
    at.with_pool(|pool| {
        let (table, known) = (pool.persistence_table(), client.known(pool));
        let member = match known {
            Some(known) => table.remembered(known, now_ms),
            None => client.cookie(needs_tag(session, routing).then(|| pool.cookie_tag())),
        };
        let own = PersistenceState { member, known, needs_cookie: false };
        if member.is_some_and(|key| pool.keeps(key, now_ms)) {
            return own;
        }
        let siblings = || session.worker.pools.siblings.of(&session.server, at.slot_id(), now_ms);
        let Some(inherited) = client.inherited(pool, siblings, now_ms) else { return own };
        if let Some(known) = known {
            table.put(known, inherited, now_ms);
        }
        PersistenceState { member: Some(inherited), known, needs_cookie: known.is_none() }
    })
}

/// Records in the pool's table that a split has sent the client there.
#[inline]
pub(crate) fn note_split(
    session: &Session,
    routing: Option<&Routing<'_>>,
    pool: &WorkerPool,
    wanted: &Wanted,
) {
    if let Some(known) = wanted.known {
        let now_ms = session.worker.context.clock.coarse_unix_ms();
        pool.with_table(|table| mark_split(table, routing, known, now_ms));
    }
}

/// Keeps a client in its pool of a split when the response came from the cache instead of a member. The response
/// consists of `fields` of `raw`, and `added`.
pub(crate) fn keep_in_split<'a>(
    response: (&[u8], &mut Vec<Field>, &mut Headers),
    session: &'a Session,
    routing: Option<&Routing<'a>>,
    pool: &WorkerPool,
    wanted: &Wanted,
) {
    if routing.is_none_or(|routing| routing.affinity.split_id.is_none()) {
        return;
    }
    note_split(session, routing, pool, wanted);
    if matches!(setting(session, routing), Persistence::Cookie { .. })
        && let Some(mut chosen) = pool.assign(&session.worker.context, wanted)
    {
        chosen.is_persistent &= !wanted.needs_cookie;
        add_cookie(response, session, routing, &chosen);
    }
}

fn mark_split(table: &PersistenceTable, routing: Option<&Routing<'_>>, known: Known, now_ms: u64) {
    let Some(split_id) = routing.and_then(|routing| routing.affinity.split_id) else { return };
    let entry = known.in_split(split_id);
    if table.remembered(entry, now_ms).is_none() {
        table.put(entry, MemberKey::default(), now_ms);
    }
}

/// Chooses a member, and records it in the persistence table if the pool tracks this client.
pub(crate) fn choose(
    session: &Session,
    pool: &WorkerPool,
    wanted: &mut Wanted,
    tried: &[Chosen],
) -> Result<(Chosen, InFlight), NoMember> {
    let context = &session.worker.context;
    // A member that authenticated the client's connection is preferred, but the pool's table does not remember it.
    let belongs = wanted.persistent.is_some() && !wanted.needs_cookie;
    let persistent = wanted.persistent.or_else(|| session.authenticated_member());
    let (mut chosen, in_flight) = pool.choose(context, Wanted { persistent, ..*wanted }, tried)?;
    chosen.is_persistent &= belongs;
    if wanted.known.is_none() || chosen.is_persistent {
        return Ok((chosen, in_flight));
    }
    if remember(session, pool, wanted, &chosen) {
        return Ok((chosen, in_flight));
    }
    // Another request of this client was remembered first, so this one follows it.
    drop(in_flight);
    let (chosen, in_flight) = pool.choose(context, *wanted, tried)?;
    if !chosen.is_persistent
        && let Some(known) = wanted.known
    {
        wanted.persistent = Some(chosen.member.key());
        let now_ms = context.clock.coarse_unix_ms();
        pool.with_table(|table| table.put(known, chosen.member.key(), now_ms));
    }
    Ok((chosen, in_flight))
}

/// Records a client's member. Returns false, and stores the winner in `wanted`, if another one was recorded first.
pub(crate) fn remember(
    session: &Session,
    pool: &WorkerPool,
    wanted: &mut Wanted,
    chosen: &Chosen,
) -> bool {
    let Some(known) = wanted.known else { return true };
    let (member, before) = (chosen.member.key(), wanted.persistent);
    let now_ms = session.worker.context.clock.coarse_unix_ms();
    let theirs = pool.with_table(|table| table.remember(known, member, before, now_ms));
    wanted.persistent = Some(theirs.unwrap_or(member));
    theirs.is_none()
}

/// Maps the application cookie that a response sets to the member that sent it. `raw` is the response head.
pub(crate) fn learn(
    session: &Session,
    routing: Option<&Routing<'_>>,
    chosen: Option<&Chosen>,
    raw: &[u8],
    fields: &[Field],
) {
    let persistence = setting(session, routing);
    let (Persistence::ApplicationCookie { name, .. }, Some(chosen)) = (persistence, chosen) else {
        return;
    };
    let set = fields.iter().filter(|field| {
        field.name == FieldName::Other && field.name_of(raw).eq_ignore_ascii_case(b"set-cookie")
    });
    let now_ms = session.worker.context.clock.coarse_unix_ms();
    let table = chosen.pool.persistence_table();
    for field in set {
        let value = given_value(field.value.of_head(raw), name.as_bytes());
        if let Some(known) = value.and_then(|value| table.hasher().by_value(persistence, value)) {
            table.put(known, chosen.member.key(), now_ms);
            mark_split(table, routing, known, now_ms);
        }
    }
}

/// The value that a `Set-Cookie` field assigns to the cookie `name` (RFC 6265 §5.2). Returns `None` if the field sets
/// another cookie or deletes this one.
fn given_value<'a>(field: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    let mut parts = field.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
    let value = parts.next()?.strip_prefix(name)?.strip_prefix(b"=")?;
    let deletes = |attribute: &[u8]| {
        let mut sides = attribute.splitn(2, |byte| *byte == b'=').map(<[u8]>::trim_ascii);
        let is_age = sides.next().is_some_and(|side| side.eq_ignore_ascii_case(b"max-age"));
        is_age && sides.next().is_some_and(|age| age == b"0" || age.starts_with(b"-"))
    };
    (!value.is_empty() && !parts.any(deletes)).then_some(value)
}

#[cfg(test)]
mod tests;
