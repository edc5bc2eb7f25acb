//! What the TCP connections of one worker share.
//!
//! Invariant: nothing here is borrowed across an `await`.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use ballast_balance::{
    Attempt, Basis, InFlight, Member, MemberKey, NoMember, PickInput, PickState, Pool, Timing,
};
use ballast_model::Protocol;
use ballast_telemetry::{AccessLog, AccessLogWriter, AccessRecord, FailureReason, Outcome, Tail};
use ballast_tls::{Alpn, MemberTls};
use ballast_virtual_servers::PoolSlot;
use ballast_workers::{
    Connection, ConnectionHandler, ConnectionTask, HandlerFactory, Refused, WorkerContext,
};
use rustls::ClientConfig;

use crate::buffer::BufferPool;
use crate::connection;
use crate::preread;
use crate::secure::MemberConfigs;
use crate::udp::DatagramSockets;
use crate::watch::Watches;

/// Picks that are made where other workers take the room between pick and begin.
const RACE_MAX_COUNT: usize = 4;

/// Makes the TCP handler of each worker.
#[derive(Clone, Debug)]
pub struct TcpHandlers {
    access_log: AccessLog,
    tail: Tail,
}

impl TcpHandlers {
    /// Handlers that write one record per connection to `access_log`.
    pub fn new(access_log: AccessLog) -> Self {
        Self { access_log, tail: Tail::default() }
    }

    /// The same with a live tail that others share.
    #[must_use]
    pub fn with_tail(self, tail: Tail) -> Self {
        Self { tail, ..self }
    }
}

impl HandlerFactory for TcpHandlers {
    fn protocols(&self) -> &'static [Protocol] {
        &[Protocol::Tcp, Protocol::Tls, Protocol::TlsPassthrough]
    }

    fn build(&self, worker: &Rc<WorkerContext>) -> Rc<dyn ConnectionHandler> {
        Rc::new(TcpWorker::new(worker, &self.access_log, self.tail.clone()))
    }
}

/// What the TCP connections of one worker share.
#[derive(Debug)]
pub(crate) struct TcpWorker {
    pub(crate) context: Rc<WorkerContext>,
    pub(crate) buffers: BufferPool,
    pub(crate) watches: Rc<Watches>,
    /// Whose turn it is, by the slot of the pool.
    picks: RefCell<HashMap<u64, PickPlace>>,
    access_log: RefCell<AccessLogWriter>,
    tail: Tail,
    pub(crate) datagram_sockets: DatagramSockets,
}

#[derive(Debug)]
struct PickPlace {
    slot: Weak<PoolSlot>,
    state: PickState,
    configs: MemberConfigs,
}

impl TcpWorker {
    pub(crate) fn new(worker: &Rc<WorkerContext>, access_log: &AccessLog, tail: Tail) -> Self {
        Self {
            context: Rc::clone(worker),
            buffers: BufferPool::default(),
            watches: Rc::default(),
            picks: RefCell::default(),
            access_log: RefCell::new(access_log.writer()),
            tail,
            datagram_sockets: DatagramSockets::default(),
        }
    }

    /// Chooses a member of `pool`, which is in `slot`, and counts a connection as in flight there; its
    /// index.
    pub(crate) fn begin(
        &self,
        slot: &Arc<PoolSlot>,
        pool: &Pool,
        input: &PickInput<'_>,
    ) -> Result<(u32, InFlight), NoMember> {
        let mut picks = self.picks.borrow_mut();
        let place = picks.entry(slot.id).or_insert_with(|| PickPlace {
            slot: Arc::downgrade(slot),
            state: PickState::default(),
            configs: MemberConfigs::default(),
        });
        let permit = pool.enter_stream()?;
        for _ in 0..RACE_MAX_COUNT {
            let picked = pool.pick(&mut place.state, input)?;
            if let Some(in_flight) = picked.begin(self.context.index) {
                return Ok((picked.index, in_flight.with_permit(permit)));
            }
        }
        Err(NoMember::AllBusy)
    }

    /// Takes in what came of asking that member, where the pool wants to know.
    pub(crate) fn observe(&self, pool: &Pool, member: &Member, took_us: u64, failed: bool) {
        if !pool.observes() {
            return;
        }
        let (worker, now_ms) = (self.context.index, self.context.clock.coarse_unix_ms());
        if let Some(reason) = pool.observe(member, Attempt { worker, took_us, failed, now_ms }) {
            let (pool, member) = (pool.name(), &*member.name);
            tracing::warn!(pool, member, reason, "member ejected");
        }
    }

    /// Gives the learner of an adaptive pool the time to a stream's first response, or to its failure.
    pub(crate) fn teach(
        &self,
        pool: &Pool,
        (member, basis): (&Member, Basis),
        took_us: u64,
        failed: bool,
    ) {
        let Some(recorder) = pool.recorder().filter(|_| pool.learns()) else { return };
        let timing = Timing {
            took_us: u32::try_from(took_us).unwrap_or(u32::MAX),
            member: member.id(),
            status: if failed { Timing::NO_RESPONSE } else { Timing::RESPONDED },
            basis,
            is_stream: true,
            ..Timing::default()
        };
        recorder.record(self.context.index, &timing);
    }

    /// What a connection to that member is secured with.
    pub(crate) fn client_config(
        &self,
        slot: &PoolSlot,
        tls: &Arc<MemberTls>,
        member: MemberKey,
    ) -> Arc<ClientConfig> {
        match self.picks.borrow_mut().get_mut(&slot.id) {
            Some(place) => place.configs.of(tls, member),
            None => tls.client_config(Alpn::None),
        }
    }

    /// Counts a connection or session that has ended, for its pool.
    pub(crate) fn count(
        &self,
        slot: &PoolSlot,
        (outcome, reason): (Outcome, Option<FailureReason>),
        connect_us: Option<u64>,
    ) {
        let shard = slot.counters.shard(self.context.index);
        shard.request(0);
        shard.outcomes.count(outcome);
        if let Some(reason) = reason {
            shard.failure(reason);
        }
        if let Some(connect_us) = connect_us {
            shard.connected(connect_us);
        }
    }

    /// Writes a record down.
    pub(crate) fn log(&self, record: &AccessRecord<'_>) {
        self.access_log.borrow_mut().record(record);
        self.tail.publish(self.context.index, record, self.context.clock.coarse_unix_ms());
    }
}

/// Why a connection fails that no member was found for; `failed` is why the ones before did not serve.
pub(crate) fn why_none(why: NoMember, failed: FailureReason) -> FailureReason {
    match why {
        NoMember::CircuitOpen if failed == FailureReason::NoMember => FailureReason::CircuitOpen,
        _ => failed,
    }
}

impl ConnectionHandler for TcpWorker {
    fn serve(self: Rc<Self>, connection: Connection) -> ConnectionTask {
        Box::pin(connection::serve(self, connection))
    }

    fn serve_or(
        self: Rc<Self>,
        mut connection: Connection,
        other: Rc<dyn ConnectionHandler>,
    ) -> ConnectionTask {
        Box::pin(async move {
            if Box::pin(preread::is_passed_through(&mut connection)).await {
                connection.guard.outlast_quiesce();
                self.serve(connection).await;
            } else {
                other.serve(connection).await;
            }
        })
    }

    /// A stream has no words for it: it is reset.
    fn refuse(&self, refused: &Refused, _may_tell: bool) -> Option<Vec<u8>> {
        connection::log_refused(self, refused);
        None
    }

    fn tick(&self) -> bool {
        self.look_after()
    }
}

impl TcpWorker {
    /// What is done once a second; whether there is more to look after.
    pub(crate) fn look_after(&self) -> bool {
        self.watches.look(self.context.clock.coarse_unix_ms());
        let now_ms = self.context.clock.coarse_unix_ms();
        self.picks.borrow_mut().retain(|_, place| {
            let Some(slot) = place.slot.upgrade() else { return false };
            let pool = slot.current().load();
            place.configs.fit(&pool);
            for (member, reason) in pool.compare(now_ms) {
                let (pool, member) = (pool.name(), &*member.name);
                tracing::warn!(pool, member, reason, "member ejected");
            }
            true
        });
        self.access_log.borrow_mut().flush();
        // Without connections there is nothing to look after.
        false
    }
}
