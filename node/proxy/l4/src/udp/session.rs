//! One session: a client, its member, and what passes between them.
//!
//! Invariant: it ends by silence, by the number of its responses, by an error of its member, or where
//! member or virtual server are taken away, or the member is down and another is not; whichever comes first.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};

use ballast_balance::{InFlight, Member, NoMember, Pool};
use ballast_model::AnnouncedDatagrams;
use ballast_telemetry::{AccessRecord, FailureReason, Outcome};
use ballast_workers::{
    Admitted, Delivery, Interrupted, MovedFacts, MovedSession, Receipt, proxy_protocol,
};
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::UdpSocket;

use super::socket::{self, Exchange, Outbox, Replies, Way};
use super::train::Train;
use super::{SessionKey, connected};
use crate::choice::{Choice, Chosen};
use crate::watch::{Watch, Watched};
use crate::worker::TcpWorker;

/// Members whose socket can't be made that are passed over.
const ATTEMPT_MAX_COUNT: usize = 3;
/// Batches that are read of a member before it is the others' turn.
const TURN_BATCH_COUNT: usize = 4;
/// Largest datagrams in trains, in bytes, as long as the network has not refused them.
const STRIDE_MAX_BYTES: usize = u16::MAX as usize;

/// See the module.
#[derive(Debug)]
pub(crate) struct Session {
    socket: UdpSocket,
    member: SocketAddr,
    watch: Watch,
    in_flight: RefCell<Option<InFlight>>,
    facts: Facts,
    announcement: Announcement,
    /// Datagrams that went to the member.
    asked_count: Cell<u64>,
    /// Datagrams that came from it.
    answered_count: Cell<u64>,
    received_bytes: Cell<u64>,
    sent_bytes: Cell<u64>,
    /// Largest datagrams in trains, in bytes: to the member, and to the client.
    stride_max_bytes: [Cell<usize>; 2],
}

/// Who the client is, in front of datagrams to members that are to be told.
#[derive(Debug)]
enum Announcement {
    None,
    /// Of the first datagram, until that has left.
    First(RefCell<Vec<u8>>),
    Each(Vec<u8>),
}

/// What is known of a session whatever becomes of it.
struct Facts {
    worker: Rc<TcpWorker>,
    admitted: Admitted,
    peer: SocketAddr,
    start_us: u64,
    /// How long it had lasted when this process took it over, in µs.
    earlier_us: u64,
    chosen: Option<(Arc<Pool>, Arc<Member>)>,
    attempt_count: u32,
    /// The server that its first datagram named; 0 if none.
    quic_server_id: u16,
}

/// A session that never came to be.
pub(crate) struct Unserved {
    facts: Facts,
    reason: FailureReason,
}

impl Session {
    /// Chooses a member for a client that sends `first` to `reached`, and makes a socket to it.
    pub(crate) fn begin(
        worker: &Rc<TcpWorker>,
        admitted: Admitted,
        peer: SocketAddr,
        reached: SocketAddr,
        first: &[u8],
    ) -> Result<Self, Box<Unserved>> {
        let start_us = worker.context.clock.now_us();
        let worker = Rc::clone(worker);
        let mut facts = Facts::new(worker, admitted, peer, start_us);
        match facts.reach_member(reached.port(), first) {
            Ok((socket, in_flight, member)) => {
                let announcement = facts.announcement(reached);
                Ok(Self::new(facts, socket, in_flight, &member, announcement))
            }
            Err(reason) => Err(Box::new(Unserved { facts, reason })),
        }
    }

    /// Goes on with a session of the process before. None where its member is not there any more, or
    /// takes no more: then the client, which sends to `reached`, begins anew.
    pub(crate) fn resume(
        worker: &Rc<TcpWorker>,
        admitted: Admitted,
        moved: MovedSession,
        reached: SocketAddr,
    ) -> Option<Self> {
        let MovedSession { socket, facts: moved, delivery: _ } = moved;
        let pool = admitted.server.pool.current().load_full();
        let is_it = |member: &&Arc<Member>| member.address == moved.member;
        let member = Arc::clone(pool.members().iter().find(is_it)?);
        if pool.uid() != moved.pool {
            return None;
        }
        let permit = pool.enter_stream().ok()?;
        let in_flight = member.state.begin(worker.context.index)?.with_permit(permit);
        let socket = std::net::UdpSocket::from(socket);
        socket.set_nonblocking(true).ok()?;
        let socket = UdpSocket::from_std(socket).ok()?;
        let start_us = worker.context.clock.now_us();
        let mut facts = Facts::new(Rc::clone(worker), admitted, moved.client, start_us);
        facts.earlier_us = moved.age_us;
        facts.chosen = Some((pool, Arc::clone(&member)));
        facts.attempt_count = 1;
        let announcement = match facts.announcement(reached) {
            Announcement::First(_) if moved.asked_count > 0 => Announcement::None,
            announcement => announcement,
        };
        let session = Self::new(facts, socket, in_flight, &member, announcement);
        session.asked_count.set(moved.asked_count);
        session.answered_count.set(moved.answered_count);
        session.received_bytes.set(moved.received_bytes);
        session.sent_bytes.set(moved.sent_bytes);
        session.prolong();
        Some(session)
    }

    fn new(
        facts: Facts,
        socket: UdpSocket,
        in_flight: InFlight,
        member: &Member,
        announcement: Announcement,
    ) -> Self {
        let slot = facts.admitted.admission.slot();
        let watch = facts.worker.watches.add(Watched::Session, &member.state, slot);
        let session = Self {
            socket,
            member: member.address,
            watch,
            in_flight: RefCell::new(Some(in_flight)),
            facts,
            announcement,
            asked_count: Cell::new(0),
            answered_count: Cell::new(0),
            received_bytes: Cell::new(0),
            sent_bytes: Cell::new(0),
            stride_max_bytes: [const { Cell::new(STRIDE_MAX_BYTES) }; 2],
        };
        session.prolong();
        session
    }

    /// What another process needs to go on with it, and what tells whether it has it; `listener` is the cookie of the socket that its client
    /// sends to.
    ///
    /// # Errors
    /// There is no descriptor left.
    pub(crate) fn give(
        &self,
        (client, reached): SessionKey,
        listener: u64,
    ) -> io::Result<(MovedSession, Receipt)> {
        let socket = self.socket.as_fd().try_clone_to_owned()?;
        let pool = self.facts.chosen.as_ref().map_or("", |(pool, _)| pool.uid()).to_owned();
        let facts = MovedFacts {
            listener,
            client,
            reached,
            pool,
            member: self.member,
            age_us: self.facts.total_us(),
            asked_count: self.asked_count.get(),
            answered_count: self.answered_count.get(),
            received_bytes: self.received_bytes.get(),
            sent_bytes: self.sent_bytes.get(),
        };
        let (delivery, receipt) = Delivery::tracked();
        Ok((MovedSession { socket, facts, delivery }, receipt))
    }

    /// Whether the QUIC connection ID in `datagram` names another member: its client has migrated to this session's port.
    pub(crate) fn is_for_another_member(&self, datagram: &[u8]) -> bool {
        let Facts { admitted, chosen, .. } = &self.facts;
        let id = if admitted.server.udp.quic_lb { quic_server_id(datagram) } else { 0 };
        let is_named = |member: &Arc<Member>| member.quic_server_id == Some(id);
        // If the first datagram named that member too, it was unavailable, and a new session would do no better.
        ![0, self.facts.quic_server_id].contains(&id)
            && !chosen.as_ref().is_some_and(|(_, member)| is_named(member))
            && admitted.server.pool.current().load().members().iter().any(is_named)
    }

    /// Sends datagrams of the client to the member. One for which the kernel has no room is lost, and
    /// an error of the member shows where its answers are read.
    pub(crate) fn pass_on<'a>(&self, trains: impl Iterator<Item = Train<'a>>, outbox: &mut Outbox) {
        let (mut bytes, mut count) = (0, 0);
        let way = Way {
            socket: SockRef::from(&self.socket),
            to: self.member,
            from: None,
            is_connected: true,
            stride_max_bytes: &self.stride_max_bytes[0],
        };
        let mut counted = trains.inspect(|train| {
            bytes += train.bytes.len();
            count += train.count();
        });
        match &self.announcement {
            Announcement::Each(header) => outbox.send_prefixed(&way, header, counted.by_ref()),
            Announcement::First(header) => {
                let header = header.take();
                if !header.is_empty()
                    && let Some(first) = counted.next()
                {
                    announce(header, first, &way, outbox);
                }
            }
            Announcement::None => {}
        }
        outbox.send(&way, counted);
        add(&self.received_bytes, bytes);
        self.facts.admitted.counters.received_bytes(bytes as u64);
        add(&self.asked_count, count);
        self.prolong();
    }

    /// Passes answers on until the session ends.
    pub(crate) async fn run(
        &self,
        replies: &Replies,
        key: SessionKey,
        exchange: &Exchange,
    ) -> Result<(), FailureReason> {
        // Cancel-safe: an answer is passed on in the poll that reads it.
        tokio::select! {
            biased;
            end = poll_fn(|cx| self.poll_run(cx, replies, key, exchange)) => end,
            error = self.socket.async_io(Interest::ERROR, || socket::take_error(&self.socket)) => {
                let (Ok(error) | Err(error)) = error;
                Err(FailureReason::of_connect(&error, self.member))
            }
        }
    }

    fn poll_run(
        &self,
        cx: &mut Context<'_>,
        replies: &Replies,
        key: SessionKey,
        exchange: &Exchange,
    ) -> Poll<Result<(), FailureReason>> {
        let way = replies.way(key, &self.stride_max_bytes[1]);
        let mut batch_count = 0;
        while let Poll::Ready(ready) = self.socket.poll_recv_ready(cx) {
            match ready.and_then(|()| self.answer(&way, exchange)) {
                Ok(()) if self.has_all_answers() => return Poll::Ready(Ok(())),
                Ok(()) => {}
                Err(error) => {
                    return Poll::Ready(Err(FailureReason::of_connect(&error, self.member)));
                }
            }
            batch_count += 1;
            if batch_count == TURN_BATCH_COUNT {
                cx.waker().wake_by_ref();
                break;
            }
        }
        let guard = &self.facts.admitted.guard;
        match guard.check(cx) {
            Ok(()) => {}
            Err(Interrupted::Expired) => return Poll::Ready(self.silence()),
            Err(Interrupted::Cut) => {
                return Poll::Ready(Err(FailureReason::Shutdown));
            }
        }
        if guard.is_ending() {
            // As with TCP: patience where the node drains, haste where the virtual server is gone.
            self.watch.look(self.facts.worker.context.clock.coarse_unix_ms())?;
        }
        self.watch.check(cx)?;
        Poll::Pending
    }

    /// Passes a batch of answers on, no more of them than the member sends.
    fn answer(&self, way: &Way<'_>, exchange: &Exchange) -> io::Result<()> {
        let inbox = &mut *exchange.inbox.borrow_mut();
        let (batch_count, _) = inbox.receive(&self.socket)?;
        if batch_count == 0 {
            return Ok(());
        }
        let mut left = self.answers_left();
        let (mut bytes, mut count) = (0, 0);
        let trains = (0..batch_count).map_while(|index| {
            if left == 0 {
                return None;
            }
            let train = inbox.train(index).first(left);
            left -= train.count();
            bytes += train.bytes.len();
            count += train.count();
            Some(train)
        });
        exchange.outbox.borrow_mut().send(way, trains);
        add(&self.sent_bytes, bytes);
        self.facts.admitted.counters.sent_bytes(bytes as u64);
        if self.answered_count.get() == 0 && count > 0 {
            self.observe(false);
        }
        add(&self.answered_count, count);
        self.prolong();
        Ok(())
    }

    /// How many datagrams the member may still send.
    fn answers_left(&self) -> usize {
        let Some(responses) = self.facts.admitted.server.udp.responses else { return usize::MAX };
        let owed = self.asked_count.get().saturating_mul(responses.into());
        usize::try_from(owed.saturating_sub(self.answered_count.get())).unwrap_or(usize::MAX)
    }

    /// Whether the member has sent as many datagrams as it sends for those that it got.
    fn has_all_answers(&self) -> bool {
        let Some(responses) = self.facts.admitted.server.udp.responses else { return false };
        self.answered_count.get() >= self.asked_count.get().saturating_mul(responses.into())
    }

    /// What silence means: that a member owes answers, or nothing.
    fn silence(&self) -> Result<(), FailureReason> {
        let owes = self.facts.admitted.server.udp.responses.is_some();
        if owes && !self.has_all_answers() { Err(FailureReason::ResponseTimeout) } else { Ok(()) }
    }

    fn prolong(&self) {
        let Admitted { guard, server, .. } = &self.facts.admitted;
        guard.set_timeout_ms(server.udp.silence_max_ms(self.answered_count.get() > 0));
    }

    /// Reports the session's first response, or its end without one, to outlier ejection and to the learner.
    fn observe(&self, failed: bool) {
        let Some((pool, member)) = &self.facts.chosen else { return };
        let (worker, took_us) = (&self.facts.worker, self.facts.total_us());
        worker.observe(pool, member, took_us, failed);
        if let Some(in_flight) = &*self.in_flight.borrow() {
            worker.teach(pool, (member, in_flight.basis), took_us, failed);
        }
    }

    /// Counts the session and writes it down.
    pub(crate) fn finish(&self, reason: Option<FailureReason>) {
        let is_members_fault = reason.is_some_and(FailureReason::is_members_fault);
        // Who has no answers to give has done well if nothing went wrong.
        if is_members_fault || (reason.is_none() && self.answered_count.get() == 0) {
            self.observe(is_members_fault);
        }
        if let Some(in_flight) = self.in_flight.take()
            && is_members_fault
        {
            in_flight.count_failure();
        }
        self.facts.finish(reason, self.received_bytes.get(), self.sent_bytes.get());
    }
}

impl Unserved {
    /// Counts it and writes it down.
    pub(crate) fn finish(&self) {
        self.facts.finish(Some(self.reason), 0, 0);
    }
}

impl Facts {
    fn new(worker: Rc<TcpWorker>, admitted: Admitted, peer: SocketAddr, start_us: u64) -> Self {
        Self {
            worker,
            admitted,
            peer,
            start_us,
            earlier_us: 0,
            chosen: None,
            attempt_count: 0,
            quic_server_id: 0,
        }
    }

    fn total_us(&self) -> u64 {
        let now_us = self.worker.context.clock.now_us();
        now_us.saturating_sub(self.start_us).saturating_add(self.earlier_us)
    }

    /// Chooses a member for a client that sent `first` to `port`.
    fn reach_member(
        &mut self,
        port: u16,
        first: &[u8],
    ) -> Result<(UdpSocket, InFlight, Arc<Member>), FailureReason> {
        let (server, sockets) = (&self.admitted.server, &self.worker.datagram_sockets);
        let now_ms = self.start_us / 1_000;
        if sockets.are_exhausted(now_ms) {
            return Err(FailureReason::Overload);
        }
        let client = self.peer.ip();
        let mut choice = Choice::new(&self.worker, server, &server.pool, client, ATTEMPT_MAX_COUNT);
        if server.udp.quic_lb {
            self.quic_server_id = quic_server_id(first);
            choice.follow_server_id(self.quic_server_id);
        }
        loop {
            // Datagrams don't wait: by the time that there is room they are asked for again.
            let chosen = choice.next()?.map_err(|why| match why {
                NoMember::Unresolved | NoMember::Rechecking => FailureReason::NoMember,
                _ => FailureReason::QueueFull,
            })?;
            self.chosen = Some((Arc::clone(choice.pool()), Arc::clone(&chosen.member)));
            self.attempt_count += 1;
            let address = server.member_address(chosen.member.address, port);
            match connected(address, &choice.pool().spec().source_addresses) {
                Ok(socket) => {
                    if server.udp.responses.is_none() {
                        socket::ask_for_trains(&socket);
                    }
                    let Chosen { in_flight, member } = chosen;
                    return Ok((socket, in_flight, member));
                }
                Err(error) => {
                    if ballast_workers::source::is_missing(&error) {
                        let now_unix_ms = self.worker.context.clock.coarse_unix_ms();
                        chosen.member.state.notes.set_last_error(error.to_string(), now_unix_ms);
                    }
                    let reason = FailureReason::of_connect(&error, address);
                    if reason == FailureReason::Overload {
                        sockets.note_exhausted(now_ms);
                    }
                    choice.failed(chosen, reason)?;
                }
            }
        }
    }

    fn announcement(&self, reached: SocketAddr) -> Announcement {
        let chosen = self.chosen.as_ref();
        let chosen = chosen.filter(|(pool, member)| pool.proxy_protocol_for(member).is_some());
        let Some(pool) = chosen.map(|(pool, _)| pool.spec()) else {
            return Announcement::None;
        };
        // By version 2 whatever the pool says: version 1 has no datagrams (§2.1).
        let header = proxy_protocol::datagram_header(self.peer, reached);
        match pool.proxy_protocol_datagrams {
            AnnouncedDatagrams::Each => Announcement::Each(header),
            AnnouncedDatagrams::First => Announcement::First(RefCell::new(header)),
        }
    }

    fn finish(&self, reason: Option<FailureReason>, received_bytes: u64, sent_bytes: u64) {
        let clock = &self.worker.context.clock;
        let total_us = self.total_us();
        self.admitted.counters.request_unanswered(total_us);
        if let Some(reason) = reason {
            self.admitted.counters.failure(reason);
        }
        let outcome = Outcome::of_connection(sent_bytes, reason);
        self.admitted.counters.outcomes.count(outcome);
        self.worker.count(&self.admitted.server.pool, (outcome, reason), None);
        let start_ms = clock.coarse_unix_ms().saturating_sub(total_us / 1_000);
        let meant = self.admitted.server.pool.current().load();
        self.worker.log(&AccessRecord {
            reason,
            pool: self.chosen.as_ref().map_or(&*meant, |(pool, _)| pool).name(),
            member: self.chosen.as_ref().map(|(_, member)| &*member.name),
            attempts: self.attempt_count,
            received_bytes,
            sent_bytes,
            total_us,
            ..AccessRecord::new(start_ms, &self.admitted.server.name, self.peer)
        });
    }
}

impl std::fmt::Debug for Facts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Facts").field("peer", &self.peer).finish_non_exhaustive()
    }
}

/// The QUIC server that a datagram names; 0 if none.
fn quic_server_id(datagram: &[u8]) -> u16 {
    datagram.first_chunk().map_or(0, ballast_l4_packet::quic::server_id)
}

/// Sends `first` with the announcement in front of its first datagram, in one with it.
fn announce(mut announcement: Vec<u8>, first: Train<'_>, way: &Way<'_>, outbox: &mut Outbox) {
    let datagram = first.datagrams().next().unwrap_or_default();
    announcement.extend_from_slice(datagram);
    let announced = Train { bytes: &announcement, stride: announcement.len() };
    let rest = Train { bytes: &first.bytes[datagram.len()..], ..first };
    let rest = (!rest.bytes.is_empty()).then_some(rest);
    outbox.send(way, std::iter::once(announced).chain(rest));
}

fn add(counter: &Cell<u64>, count: usize) {
    counter.set(counter.get() + count as u64);
}
