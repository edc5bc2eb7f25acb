//! Finds the member and the pool that a client belongs to. Live traffic and `explain` share this code.
//!
//! Invariant: nothing here changes a persistence table.

use std::net::IpAddr;
use std::sync::Arc;

use ballast_balance::{CookieCodec, CookieTag, Known, MemberKey, Pool, key};
use ballast_http::HeadersRef;
use ballast_model::Persistence;
use ballast_policy::{Decision, PoolIndex, RequestView, Split, Verdict};
use ballast_virtual_servers::{PolicySet, PoolSlot};

use crate::routing::stages::Inbound;

/// The most persistence cookies of one request that are considered.
const COOKIE_MAX_COUNT: usize = 64;

/// The pool for a client that belongs to none. In a rollout, a pool without an available member leaves its share to the
/// other one. That needs no quorum.
pub(crate) fn draw_pool<R: RequestView>(
    policies: &PolicySet,
    decision: &Decision<'_, '_, R>,
    random: u64,
    now_ms: impl Fn() -> u64,
) -> Option<PoolIndex> {
    let drawn = decision.pool(random)?;
    let Verdict::Split(split) = decision.verdict() else { return Some(drawn) };
    let serves =
        |pool| policies.pool(pool).is_some_and(|it| it.current().load().has_available(1, now_ms()));
    Some(split.fallback_of(drawn).filter(|other| !serves(drawn) && serves(*other)).unwrap_or(drawn))
}

/// The parts of a request that identify its client.
#[derive(Clone, Copy)]
pub(crate) struct Client<'r> {
    pub(crate) persistence: &'r Persistence,
    headers: HeadersRef<'r>,
    target: &'r [u8],
    source: IpAddr,
    /// The value of the variable, for `variable` persistence.
    variable: Option<&'r [u8]>,
}

/// The pool that a split chose.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SplitChoice {
    pub(crate) pool: PoolIndex,
    /// Whether persistence decided, and not the percentages.
    pub(crate) is_persistent: bool,
}

impl<'r> Client<'r> {
    #[inline]
    pub(crate) fn new(
        persistence: &'r Persistence,
        inbound: &Inbound<'_, 'r>,
        variable: Option<&'r [u8]>,
    ) -> Self {
        let Inbound { raw, head, fields, source, .. } = *inbound;
        let headers = HeadersRef { bytes: raw, fields };
        Self { persistence, headers, target: head.target.of_head(raw), source, variable }
    }

    /// Like [`new`](Self::new), from the filters' copy of the request.
    pub(super) fn of_filters(
        persistence: &'r Persistence,
        client: &'r ballast_filters::Client,
        variable: Option<&'r [u8]>,
    ) -> Self {
        let (headers, target) = (client.request.headers.view(), &client.request.target);
        Self { persistence, headers, target, source: client.address.ip(), variable }
    }

    /// The client's entry in persistence tables, if the request has what they use as the key. It is the same in every
    /// pool.
    pub(crate) fn known(&self, pool: &Pool) -> Option<Known> {
        let hasher = pool.persistence_table().hasher();
        let value = match self.persistence {
            Persistence::None | Persistence::Cookie { .. } => return None,
            Persistence::Source { .. } => return hasher.by_source(self.persistence, self.source),
            Persistence::Variable { .. } => self.variable,
            Persistence::Header { name, .. } => self.headers.get(name),
            Persistence::ApplicationCookie { name, .. } => {
                let mut cookies = self.headers.get_all("cookie");
                let cookie = cookies.find_map(|value| key::cookie_value(value, name.as_bytes()));
                cookie.or_else(|| key::path_parameter(self.target, name.as_bytes()))
            }
        };
        hasher.by_value(self.persistence, value?)
    }

    /// The tag and member of each persistence cookie. Browsers send the oldest first (RFC 6265 §5.4).
    pub(crate) fn cookies(&self) -> impl Iterator<Item = (Option<CookieTag>, MemberKey)> {
        let name = match self.persistence {
            Persistence::Cookie { name, .. } => Some(name.as_str()),
            _ => None,
        };
        let headers = self.headers;
        let cookies = name.into_iter().flat_map(move |name| {
            headers.get_all("cookie").flat_map(move |header| CookieCodec::all(header, name))
        });
        cookies.take(COOKIE_MAX_COUNT)
    }

    /// The member that the cookie with `tag` names.
    pub(crate) fn cookie(&self, tag: Option<CookieTag>) -> Option<MemberKey> {
        self.cookies().find(|(found, _)| *found == tag).map(|(_, member)| member)
    }

    /// The client's member in `pool`, by a cookie with any tag or by the table. A pool's tag changes when it becomes
    /// the virtual server's default pool, or stops being it.
    fn member_in(&self, pool: &Pool, known: Option<Known>, now_ms: u64) -> Option<MemberKey> {
        match known {
            Some(known) => pool.persistence_table().peek(known, now_ms),
            None => self.cookies().map(|(_, key)| key).find(|key| pool.index_of(*key).is_some()),
        }
    }

    /// For a client that has no available member in `pool`: the member that is the same server as the one it uses
    /// under another cookie name, in the pool's persistence group, or in one of the `siblings`.
    #[cold]
    pub(crate) fn inherited<S: AsRef<[Arc<PoolSlot>]>>(
        &self,
        pool: &Pool,
        siblings: impl FnOnce() -> S,
        now_ms: u64,
    ) -> Option<MemberKey> {
        let known = self.known(pool);
        if known.is_none() {
            let mut keys = self.cookies().map(|(_, key)| key).peekable();
            keys.peek()?;
            if let Some(key) = keys.find(|key| pool.keeps(*key, now_ms)) {
                return Some(key);
            }
        }
        if let Some(key) = known.and_then(|known| pool.member_by_group(known, now_ms)) {
            return Some(key);
        }
        siblings().as_ref().iter().find_map(|slot| {
            let sibling = slot.current().load();
            let theirs = sibling.index_of(self.member_in(&sibling, known, now_ms)?)?;
            let address = sibling.member(theirs)?.address;
            let ours = pool.members().iter().find(|member| member.address == address)?;
            pool.keeps(ours.key(), now_ms).then(|| ours.key())
        })
    }

    /// Chooses among the pools of `split`. The percentages apply only to clients that belong to none of them.
    pub(crate) fn choose_pool<R: RequestView>(
        &self,
        policies: &PolicySet,
        (decision, split): (&Decision<'_, '_, R>, &Split),
        random: u64,
        now_ms: u64,
    ) -> Option<SplitChoice> {
        let drawn = |pool| SplitChoice { pool, is_persistent: false };
        if *self.persistence == Persistence::None {
            return draw_pool(policies, decision, random, || now_ms).map(drawn);
        }
        let pools = || {
            split.pools().filter_map(|index| Some((index, policies.pool(index)?.current().load())))
        };
        let known = self.known(&pools().next()?.1);
        let claims = pools().filter_map(|(index, pool)| {
            let rank = self.rank((index, &pool), known, split, now_ms)?;
            let is_kept =
                self.member_in(&pool, known, now_ms).is_some_and(|it| pool.keeps(it, now_ms));
            let is_unserved = !is_kept && pool.why_unserved(now_ms).is_some();
            Some((is_unserved, rank, index))
        });
        // Concurrent first requests of one client must not end up in different pools.
        let random = known.map_or(random, |known| known.draw(split.id()));
        let draw = || draw_pool(policies, decision, random, || now_ms);
        match claims.min_by_key(|(is_unserved, rank, _)| (*is_unserved, *rank)) {
            Some((false, _, pool)) => Some(SplitChoice { pool, is_persistent: true }),
            Some((true, ..)) => {
                let serving = || pools().filter(|(_, pool)| pool.why_unserved(now_ms).is_none());
                let wanted = draw()?;
                let found =
                    serving().find(|(index, _)| *index == wanted).or_else(|| serving().next());
                Some(drawn(found.map_or(wanted, |(index, _)| index)))
            }
            None => draw().map(drawn),
        }
    }

    /// How strongly the client belongs to `pool`; the lowest rank wins. A client can have a member in several pools,
    /// through other rules or an earlier rollout, so the split's own record of its last choice comes first.
    fn rank(
        &self,
        (index, pool): (PoolIndex, &Pool),
        known: Option<Known>,
        split: &Split,
        now_ms: u64,
    ) -> Option<(bool, u32)> {
        // A rollout records the clients that it sends to its canary. Any other session in that pool is from earlier.
        let counts_sessions = !split.rolls_out_to(index);
        if let Some(known) = known {
            let idle_ms = |known| Some(pool.persistence_table().record(known, now_ms)?.idle_ms);
            let chosen = idle_ms(known.in_split(split.record_id())).map(|idle_ms| (false, idle_ms));
            return chosen.or_else(|| Some((true, idle_ms(known).filter(|_| counts_sessions)?)));
        }
        if self.is_recorded_in(pool, split) {
            return Some((false, 0));
        }
        let (_, position) =
            self.cookies().zip(0..).find(|((_, key), _)| pool.index_of(*key).is_some())?;
        counts_sessions.then_some((true, position))
    }

    /// Whether the cookie of `split` names a member of `pool`.
    pub(super) fn is_recorded_in(&self, pool: &Pool, split: &Split) -> bool {
        let value = self.cookie(Some(CookieTag::of_split(split.id())));
        value.is_some_and(|it| pool.index_of(it.masked(split.epoch())).is_some())
    }
}

/// The value that identifies the client, if `persistence` uses a variable.
pub(crate) fn variable<R: RequestView>(
    persistence: &Persistence,
    decision: &Decision<'_, '_, R>,
) -> Option<Box<[u8]>> {
    let Persistence::Variable { name, .. } = persistence else { return None };
    Some(decision.variable(name).into())
}
