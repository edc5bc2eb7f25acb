//! One worker's state for a member: its idle connections, TLS sessions and counters.
//!
//! Invariant: an idle connection is reused only for the member, settings and server name that it was opened with.

use std::cell::RefCell;
use std::collections::HashMap;
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;

use ballast_balance::{Attempt, Member, Pool};
use ballast_http::RequestHead;
use ballast_model::{MemberProtocol, MemberWebSockets, PoolSetting};
use ballast_telemetry::{FailureReason, PoolCounters, PoolShard};
use ballast_tls::{Alpn, DnsName, MemberTls, Security};
use ballast_virtual_servers::{Site, member_tls};
use ballast_workers::WorkerContext;
use rustls::ClientConfig;

use super::by_name::{ByName, Named};
use super::idle::IdleConnections;
use super::{Connected, Http2Connections, MemberStream};

/// One worker's state for a member. Requests hold it by `Rc`, because a reference count shared between workers would
/// bounce its cache line between cores on every request.
#[derive(Debug)]
pub(crate) struct WorkerMember {
    pub(crate) pool: Arc<Pool>,
    pub(crate) member: Arc<Member>,
    pub(crate) index: u32,
    idle: RefCell<IdleConnections>,
    /// Created for the first connection that needs it. Holds the TLS sessions for resumption.
    client_config: RefCell<Option<Arc<ClientConfig>>>,
    /// Used if the pool speaks HTTP/2.
    http2: Rc<Http2Connections>,
    /// Present if the TLS server name follows the host. `idle` and `http2` then serve requests without a DNS name.
    by_name: Option<Rc<ByName>>,
    pub(crate) counters: Counters,
}

/// This worker's counters for a member: those of its pool, and its own if per-member metrics are enabled.
#[derive(Clone, Debug)]
pub(crate) struct Counters {
    pool: Arc<PoolShard>,
    member: Option<Arc<PoolShard>>,
}

impl Counters {
    /// Updates both sets of counters.
    pub(crate) fn count(&self, what: impl Fn(&PoolShard)) {
        what(&self.pool);
        if let Some(member) = &self.member {
            what(member);
        }
    }
}

/// What a member connection is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// An ordinary request.
    Request,
    /// A WebSocket upgrade.
    WebSocket,
    /// An upgrade to another protocol (RFC 9110 §7.8).
    Upgrade,
}

/// The member that a request goes to.
#[derive(Clone, Debug)]
pub(crate) struct Chosen {
    at: Rc<WorkerMember>,
    /// The connections for the request's host, if the TLS server name follows it.
    named: Option<Rc<Named>>,
    pub(crate) is_persistent: bool,
}

impl Chosen {
    #[inline]
    pub(super) fn new(at: Rc<WorkerMember>, is_persistent: bool) -> Self {
        Self { at, named: None, is_persistent }
    }

    /// Whether connections to this member and to `other` are interchangeable: same member and connection settings.
    pub(crate) fn can_share_connection_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.member.state, &other.member.state)
            && self.member.address == other.member.address
            && self.has_same_connection_settings(&other.pool, &other.member)
            && self.server_name() == other.server_name()
    }

    /// Restricts the request to connections for its host or its site, if the TLS server name depends on either.
    #[inline]
    pub(crate) fn follow_host(&mut self, head: &RequestHead, site: Option<&Site>) {
        let Some(by_name) = &self.at.by_name else { return };
        let tls = Security::of(self.at.pool.attachment()).tls();
        let name = tls.and_then(|tls| {
            tls.name_for_host(head.authority()).or_else(|| tls.name_for_site(site?.name()))
        });
        self.named = name.map(|name| by_name.get(name));
    }

    /// The server name that [`Self::follow_host`] chose.
    pub(super) fn server_name(&self) -> Option<&DnsName<'static>> {
        self.named.as_ref().map(|named| &named.name)
    }

    /// Whether the client's host may have caused the failure. Clients must not be able to get a member ejected.
    pub(crate) fn may_blame_host(&self, reason: FailureReason) -> bool {
        self.named.is_some()
            && member_tls::depends_on_name(reason)
            && !Security::of(self.at.pool.attachment()).tls().is_some_and(|it| it.is_mesh())
    }

    /// Takes an idle connection. For HTTP/1, also returns its idle time in ms; see [`IdleConnections::take`].
    pub(crate) fn take_idle(
        &self,
        now_ms: u64,
        purpose: Purpose,
        is_repeatable: bool,
    ) -> Option<(Connected, Option<u64>)> {
        if self.is_http2(purpose) {
            let settings = &self.pool.spec().http2;
            let stream = match purpose {
                Purpose::WebSocket => self.http2().tunnel(settings)?,
                Purpose::Request | Purpose::Upgrade => self.http2().stream(settings)?,
            };
            return Some((Connected::Http2(Box::new(stream)), None));
        }
        let timeout_ms = self.pool.spec().idle_connection_timeout_ms;
        let taken = self.idle().borrow_mut().take(now_ms, timeout_ms, is_repeatable);
        taken.map(|(stream, idle_ms)| (Connected::Stream(stream), Some(idle_ms)))
    }

    /// Keeps a connection for reuse, or closes it. `current` is this member in the current version of the pool.
    #[inline]
    pub(super) fn put_idle(&self, current: &Rc<WorkerMember>, stream: MemberStream, now_ms: u64) {
        let keeps_none = current.pool.spec().idle_connection_max_count == 0;
        // A PROXY protocol header ties the connection to one client.
        let is_announced = current.pool.proxy_protocol_for(&current.member).is_some();
        if keeps_none
            || is_announced
            || !(Rc::ptr_eq(current, &self.at)
                || current.has_same_connection_settings(&self.pool, &self.member))
            || current.is_http2(Purpose::Request)
        {
            return stream.close();
        }
        let idle = self.named.as_ref().map_or(&current.idle, |named| &named.idle);
        idle.borrow_mut().put(stream, now_ms);
    }

    /// Records that the member closed a connection while a request was in flight, after `idle_ms` of idle time.
    pub(crate) fn was_closed(&self, idle_ms: u64) {
        self.idle().borrow_mut().was_closed(idle_ms);
    }

    /// The HTTP/2 connections that the request may use.
    pub(super) fn http2(&self) -> &Http2Connections {
        self.named.as_ref().map_or(&*self.at.http2, |named| &named.http2)
    }

    fn idle(&self) -> &RefCell<IdleConnections> {
        self.named.as_ref().map_or(&self.at.idle, |named| &named.idle)
    }
}

impl Deref for Chosen {
    type Target = WorkerMember;

    fn deref(&self) -> &WorkerMember {
        &self.at
    }
}

impl WorkerMember {
    /// Closes expired idle connections, or all of them if the member is forced offline. Returns whether any are left.
    pub(super) fn sweep(&self, now_ms: u64, now_unix_ms: u64) -> bool {
        if self.member.state.admin.is_cut(now_unix_ms) {
            self.close_idle();
        }
        let spec = self.pool.spec();
        let timeout_ms = spec.idle_connection_timeout_ms;
        let max_count = spec.idle_connection_max_count as usize;
        let has_idle = self.idle.borrow_mut().sweep(now_ms, timeout_ms, max_count);
        let has_named =
            self.by_name.as_ref().is_some_and(|it| it.sweep(now_ms, timeout_ms, max_count));
        self.http2.sweep(now_ms, timeout_ms) || has_idle || has_named
    }

    pub(super) fn close_idle(&self) {
        self.idle.borrow_mut().close();
        self.http2.close();
        self.by_name.iter().for_each(|by_name| by_name.close());
    }

    /// Whether its connections are interchangeable with those to the same member in another version of the pool.
    fn has_same_connection_settings(&self, pool: &Pool, member: &Member) -> bool {
        have_same_tls_and_protocol(&self.pool, pool)
            && self.pool.spec().source_addresses == pool.spec().source_addresses
            && self.pool.proxy_protocol_for(&self.member) == pool.proxy_protocol_for(member)
            && self.member.uses(PoolSetting::Tls) == member.uses(PoolSetting::Tls)
    }

    /// Reports the outcome of an attempt that began at `begin_us`, if the pool tracks outcomes. `status` is `None` if
    /// there was no response.
    pub(crate) fn observe(&self, worker: &WorkerContext, begin_us: u64, status: Option<u16>) {
        if !self.pool.observes() {
            return;
        }
        let is_ignored =
            || self.pool.spec().outlier_ejection.as_ref().is_some_and(|it| it.ignore_statuses);
        let attempt = Attempt {
            worker: worker.index,
            took_us: worker.clock.now_us().saturating_sub(begin_us),
            // A gateway error that the member passes on also counts as a failure.
            failed: status.is_none_or(|status| matches!(status, 502..=504) && !is_ignored()),
            now_ms: worker.clock.coarse_unix_ms(),
        };
        if let Some(reason) = self.pool.observe(&self.member, attempt) {
            log_ejection(&self.pool, &self.member, &reason);
        }
    }

    /// Whether a request for this purpose is sent over HTTP/2.
    pub(crate) fn is_http2(&self, purpose: Purpose) -> bool {
        let spec = self.pool.spec();
        // Streams of several clients share a connection, but a PROXY protocol header names only one client.
        let is_shared = spec.send_proxy_protocol.is_none();
        spec.protocol == MemberProtocol::Http2
            && is_shared
            && match purpose {
                Purpose::Request => true,
                Purpose::WebSocket => spec.http2.websockets != MemberWebSockets::Http1,
                Purpose::Upgrade => false,
            }
    }

    /// The TLS configuration for connections to this member.
    pub(crate) fn client_config(&self, tls: &MemberTls, alpn: Alpn) -> Arc<ClientConfig> {
        if alpn == Alpn::Http1 && self.is_http2(Purpose::Request) {
            // A WebSocket over HTTP/1 in an HTTP/2 pool. This is too rare to cache sessions for.
            return tls.client_config(alpn);
        }
        let mut config = self.client_config.borrow_mut();
        Arc::clone(config.get_or_insert_with(|| tls.client_config(alpn)))
    }
}

/// The members of `pool`, with their idle connections. Connections to members that were removed, or whose connection
/// settings have changed, are closed.
pub(super) fn fit_members(
    pool: &Arc<Pool>,
    previous_members: &[Rc<WorkerMember>],
    counters: &PoolCounters,
    worker: usize,
) -> Vec<Rc<WorkerMember>> {
    let has_own = pool.spec().member_metrics;
    let mut previous: HashMap<_, _> =
        previous_members.iter().map(|at| (Arc::as_ptr(&at.member.state), at)).collect();
    let fitted = pool.members().iter().zip(0..).map(|(member, index)| {
        let before = previous.remove(&Arc::as_ptr(&member.state));
        let before = before.filter(|at| at.has_same_connection_settings(pool, member));
        let tls = Security::of(pool.attachment_for(member)).tls();
        let by_name = || before.and_then(|at| at.by_name.clone()).unwrap_or_default();
        Rc::new(WorkerMember {
            pool: Arc::clone(pool),
            member: Arc::clone(member),
            index,
            idle: before.map(|at| at.idle.take()).unwrap_or_default().into(),
            client_config: before.map(|at| at.client_config.take()).unwrap_or_default().into(),
            http2: before.map(|at| Rc::clone(&at.http2)).unwrap_or_default(),
            by_name: tls.is_some_and(|tls| tls.has_several_names()).then(by_name),
            counters: Counters {
                pool: Arc::clone(counters.shard(worker)),
                member: has_own.then(|| Arc::clone(counters.member(&member.name).shard(worker))),
            },
        })
    });
    let fitted = fitted.collect();
    // Close the connections that were not carried over above.
    previous_members.iter().for_each(|at| at.idle.borrow_mut().close());
    fitted
}

pub(super) fn log_ejection(pool: &Pool, member: &Member, reason: &str) {
    tracing::warn!(pool = pool.name(), member = &*member.name, reason, "member ejected");
}

/// Whether a connection to a member of one pool may be used for the other.
fn have_same_tls_and_protocol(one: &Pool, other: &Pool) -> bool {
    let (was, is) = (Security::of(one.attachment()), Security::of(other.attachment()));
    was.is_same(is) && one.spec().protocol == other.spec().protocol
}
