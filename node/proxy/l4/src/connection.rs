//! A client connection from its acceptance to its record in the access log.
//!
//! Invariant: every accepted connection is counted and written down exactly once, with at most one
//! reason why it failed; nothing of a member's attempt is left when another is tried.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use ballast_balance::{Basis, InFlight, Member, Pool};
use ballast_l4_packet::server_name::{NameRules, NameVerdict, Scanner};
use ballast_model::Protocol;
use ballast_telemetry::{AccessRecord, CounterShard, FailureReason, Outcome, Phase, Phases};
use ballast_tls::{Security, fault};
use ballast_virtual_servers::{Admission, PoolSlot, VirtualServer, client_tls, member_tls};
use ballast_workers::descriptors::within_limit;
use ballast_workers::source;
use ballast_workers::{Connection, ConnectionGuard, Interrupted, Refused, proxy_protocol};
use rustls::HandshakeKind;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::TcpStream;

use crate::choice::{Choice, Chosen};
use crate::preread::{self, Opening};
use crate::queue;
use crate::relay::{Moved, Relay, reset};
use crate::secure;
use crate::side::Side;
use crate::watch::{Watch, Watched};
use crate::worker::TcpWorker;

/// Probes of the kernel that stay unanswered before it gives a silent connection up.
const KEEP_ALIVE_PROBE_COUNT: u32 = 4;
/// A member that has sent nothing hangs if it has not closed this long after its client did.
const HUNG_AFTER_US: u64 = 4_000_000;

/// Serves a connection to its end.
pub(crate) async fn serve(worker: Rc<TcpWorker>, connection: Connection) {
    let Connection { stream, peer, local, server, admission, guard } = connection;
    let counters = Arc::clone(admission.slot().counters.shard(worker.context.index));
    let start_us = worker.context.clock.now_us();
    let session = Session { worker, server, counters, peer, local, start_us, admission, guard };
    let mut record = Record::default();
    record.reason = match stream.into_registered() {
        Ok(stream) => session.run(stream, &mut record).await.err(),
        Err(_) => Some(FailureReason::Internal),
    };
    session.finish(&record);
}

struct Session {
    worker: Rc<TcpWorker>,
    server: Arc<VirtualServer>,
    counters: Arc<CounterShard>,
    peer: SocketAddr,
    /// Where the client connected to.
    local: SocketAddr,
    /// When it was accepted, by the worker's clock.
    start_us: u64,
    admission: Admission,
    guard: ConnectionGuard,
}

/// A connection on its way into the counters and the access log.
#[derive(Default)]
struct Record {
    reason: Option<FailureReason>,
    chosen: Option<(Arc<Pool>, Arc<Member>)>,
    attempt_count: u32,
    connect_us: Option<u64>,
    /// Until the first response from a member of an adaptive pool: how it was selected, and when it last got data.
    awaited: Option<(Basis, u64)>,
    received_bytes: u64,
    sent_bytes: u64,
    /// When the client closed its side, if it had got nothing by then.
    left_us: Option<u64>,
    /// Whether it has already been counted as failed.
    is_abandoned: bool,
    /// The pool's place, once it is known.
    slot: Option<Arc<PoolSlot>>,
    /// The server that a client of TLS asks for.
    server_name: Option<String>,
    /// What failed, where the reason alone does not tell.
    detail: String,
    /// The mesh caller, at a sidecar's inbound port.
    caller: Option<Arc<ballast_mesh::Caller>>,
}

/// Where a connection goes, and what was read from it to know that.
struct Routed {
    slot: Arc<PoolSlot>,
    hello: Vec<u8>,
}

/// A member that accepted the connection.
struct Connected {
    side: Side,
    /// Who the client is, where the member is to be told first of all and was not yet.
    announcement: Vec<u8>,
    member: Arc<Member>,
    in_flight: InFlight,
}

impl Session {
    async fn run(&self, client: TcpStream, record: &mut Record) -> Result<(), FailureReason> {
        let Some(mut client) = self.accept(client, record).await? else { return Ok(()) };
        if self.server.gate.is_some()
            && !record.caller.as_ref().is_some_and(|it| it.authorize(None))
        {
            reset(client.tcp());
            return Err(FailureReason::MeshDenied);
        }
        let connected = match self.route(&mut client, record).await {
            Ok(routed) => {
                record.slot = Some(Arc::clone(&routed.slot));
                let connected = self.connect(&client, &routed.slot, record).await;
                connected.map(|connected| (connected, routed.hello))
            }
            Err(reason) => Err(reason),
        };
        if let Some(caller) = &record.caller {
            caller.count(record.connect_us, connected.is_err());
        }
        let (Connected { side, announcement, member, in_flight }, hello) = match connected {
            Ok(connected) => connected,
            Err(reason) => {
                // The client must not take this for an answer without content.
                reset(client.tcp());
                return Err(reason);
            }
        };
        self.keep_alive(client.tcp(), side.tcp());
        let preface = if announcement.is_empty() { hello } else { [announcement, hello].concat() };
        let watch = self.worker.watches.add(Watched::Stream, &member.state, self.admission.slot());
        self.guard.set_limit_ms(self.life_left_ms());
        self.guard.set_timeout_ms(self.server.tcp.idle_timeout_ms);
        let mut relay = Relay::new(client, side, preface);
        let end = poll_fn(|cx| self.poll_relay(cx, &mut relay, &watch, record)).await;
        relay.close(&self.worker.buffers);
        // A member that accepts and then closes without a response must not look fast.
        if record.received_bytes > 0 || end.is_err_and(FailureReason::is_members_fault) {
            self.teach(record, true);
        }
        if end.is_err_and(FailureReason::is_members_fault) {
            in_flight.count_failure();
        }
        end
    }

    /// The client's side: under TLS, where that ends here. None where the client closes without a word.
    async fn accept(
        &self,
        client: TcpStream,
        record: &mut Record,
    ) -> Result<Option<Side>, FailureReason> {
        let Some(tls) = self.server.tls.as_ref().filter(|_| self.server.passthrough.is_none())
        else {
            return Ok(Some(Side::plain(client)));
        };
        self.guard.set_timeout_ms(self.server.tcp.handshake_timeout_ms);
        let challenges = self.server.challenges.as_deref();
        let accepting = Box::pin(secure::accept(
            client,
            tls,
            challenges,
            self.local.ip(),
            &mut record.server_name,
        ));
        let accepted = self.guard.until_ended(accepting).await;
        let rejects_certificate =
            matches!(&accepted, Ok(Err(error)) if fault::refuses_certificate(error));
        let why = match accepted {
            Ok(Ok(None)) => return Ok(None),
            Ok(Ok(Some(stream))) => {
                let is_resumed =
                    stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed);
                self.counters.tls_handshake(is_resumed);
                if let Some(gate) = &self.server.gate {
                    let tls = stream.get_ref().1;
                    let caller = gate.caller(tls.peer_certificates(), tls.server_name());
                    record.caller = caller.inspect(|caller| self.guard.set_caller(caller));
                }
                return Ok(Some(Side::secured(stream)));
            }
            Ok(Err(error)) => fault::describe_client(&error),
            Err(Interrupted::Expired) => client_tls::TOO_LATE.to_owned(),
            Err(Interrupted::Cut) => return Err(FailureReason::Shutdown),
        };
        record.detail = why;
        if record.server_name.is_some() {
            let waited_us = self.worker.context.clock.now_us().saturating_sub(self.start_us);
            self.counters
                .outcomes
                .count(Outcome::of_failed_handshake(rejects_certificate, waited_us));
        }
        Err(FailureReason::TlsHandshake)
    }

    /// Finds the pool; for a TLS passthrough by what the client's first message shows.
    async fn route(&self, client: &mut Side, record: &mut Record) -> Result<Routed, FailureReason> {
        let Some(passthrough) = &self.server.passthrough else {
            let hello = match &self.server.server_names {
                Some(rules) => Box::pin(self.check_name(client, rules, record)).await?,
                None => Vec::new(),
            };
            return Ok(Routed { slot: Arc::clone(&self.server.pool), hello });
        };
        self.guard.set_timeout_ms(passthrough.hello_timeout_ms);
        let mut bytes = Vec::new();
        let reading = Box::pin(preread::read(client, passthrough, &mut bytes));
        let read = self.guard.until_ended(reading).await;
        let opening = match read {
            Ok(opening) => opening?,
            Err(Interrupted::Expired) => preread::timed_out(passthrough, &bytes)?,
            Err(Interrupted::Cut) => return Err(FailureReason::Shutdown),
        };
        record.received_bytes += bytes.len() as u64;
        self.counters.received_bytes(bytes.len() as u64);
        let hello = match opening {
            Opening::Tls(hello) => hello,
            Opening::Other(slot) => return Ok(Routed { slot, hello: bytes }),
        };
        let offers = |protocol: &str| hello.alpn_protocols.iter().any(|p| p == protocol.as_bytes());
        let slot = passthrough.find(hello.server_name.as_deref(), offers).cloned();
        record.server_name = hello.server_name;
        let slot = slot.ok_or(FailureReason::UnknownServerName)?;
        Ok(Routed { slot, hello: bytes })
    }

    /// Applies `packets.server_names` in place of the XDP program, and returns what was read.
    async fn check_name(
        &self,
        client: &mut Side,
        rules: &NameRules,
        record: &mut Record,
    ) -> Result<Vec<u8>, FailureReason> {
        self.guard.set_timeout_ms(self.server.tcp.handshake_timeout_ms);
        let (mut scanner, mut bytes) = (Scanner::default(), Vec::new());
        let read =
            self.guard.until_ended(Box::pin(preread::scan(client, &mut scanner, &mut bytes))).await;
        record.received_bytes += bytes.len() as u64;
        self.counters.received_bytes(bytes.len() as u64);
        match (read, rules.check(&scanner)) {
            (Err(Interrupted::Cut), _) => Err(FailureReason::Shutdown),
            (_, NameVerdict::Allowed) => Ok(bytes),
            (Ok(()), _) if !scanner.is_done() => Err(FailureReason::ClientClosed),
            _ => {
                record.detail = "refused by packets.server_names".into();
                Err(FailureReason::UnknownServerName)
            }
        }
    }

    /// Who the client is, for a member that is to be told.
    fn announcement(&self, pool: &Pool, member: &Member, client: &TcpStream) -> Vec<u8> {
        let Some(version) = pool.proxy_protocol_for(member) else { return Vec::new() };
        // A listener on every address does not know which of them the client reached.
        let local = if self.local.ip().is_unspecified() { client.local_addr().ok() } else { None };
        proxy_protocol::header(version, self.peer, local.unwrap_or(self.local))
    }

    fn keep_alive(&self, client: &TcpStream, member: &TcpStream) {
        let Some(keep_alive_s) = self.server.tcp.keep_alive_s else { return };
        let pause = Duration::from_secs(keep_alive_s.into());
        let settings = TcpKeepalive::new()
            .with_time(pause)
            .with_interval(pause)
            .with_retries(KEEP_ALIVE_PROBE_COUNT);
        for stream in [client, member] {
            // One that is gone already is told of by the next read.
            let _gone = SockRef::from(stream).set_tcp_keepalive(&settings);
        }
    }

    fn life_left_ms(&self) -> Option<u64> {
        let lived_us = self.worker.context.clock.coarse_us().saturating_sub(self.start_us);
        Some(self.server.tcp.lifetime_max_ms?.saturating_sub(lived_us / 1_000))
    }

    /// Chooses a member and connects to it, and to another one if that fails.
    async fn connect(
        &self,
        client: &Side,
        slot: &Arc<PoolSlot>,
        record: &mut Record,
    ) -> Result<Connected, FailureReason> {
        let context = &self.worker.context;
        let attempt_max_count = self.server.tcp.connect_attempt_max_count.into();
        let client_ip = self.peer.ip();
        let mut choice =
            Choice::new(&self.worker, &self.server, slot, client_ip, attempt_max_count);
        loop {
            let chosen = match choice.next()? {
                Ok(chosen) => chosen,
                Err(busy) => {
                    let waiting = (self.server.queue_priority, busy);
                    let wait = queue::wait(&self.worker, &self.guard, client, &mut choice, waiting);
                    Box::pin(wait).await?
                }
            };
            let pool = Arc::clone(choice.pool());
            record.chosen = Some((Arc::clone(&pool), Arc::clone(&chosen.member)));
            record.attempt_count += 1;
            let begin_us = context.clock.now_us();
            let place = (&**slot, &*pool, &*chosen.member);
            match self.connect_to(client.tcp(), place, record.server_name.as_deref()).await {
                Ok((side, announcement)) => {
                    let took_us = context.clock.now_us().saturating_sub(begin_us);
                    record.connect_us = Some(took_us);
                    self.worker.observe(&pool, &chosen.member, took_us, false);
                    chosen.member.state.traffic.count_response(self.worker.context.index, took_us);
                    let Chosen { member, mut in_flight } = chosen;
                    in_flight.responded(0, context.clock.coarse_unix_ms());
                    record.awaited = pool.learns().then_some((in_flight.basis, begin_us + took_us));
                    return Ok(Connected { side, announcement, member, in_flight });
                }
                // A client must not get a member ejected by asking for names that it does not serve.
                Err(reason)
                    if member_tls::depends_on_name(reason)
                        && record.server_name.is_some()
                        && pool
                            .spec()
                            .tls
                            .as_ref()
                            .is_some_and(|tls| tls.server_name_from_host) =>
                {
                    choice.skip(reason);
                }
                Err(reason) => {
                    let (member, basis) = (Arc::clone(&chosen.member), chosen.in_flight.basis);
                    if reason.is_members_fault() {
                        self.worker.teach(&pool, (&member, basis), 0, true);
                    }
                    choice.failed(chosen, reason)?;
                    let took_us = context.clock.now_us().saturating_sub(begin_us);
                    self.worker.observe(&pool, &member, took_us, true);
                }
            }
        }
    }

    async fn connect_to(
        &self,
        client: &TcpStream,
        place: (&PoolSlot, &Pool, &Member),
        server_name: Option<&str>,
    ) -> Result<(Side, Vec<u8>), FailureReason> {
        self.guard.set_timeout_ms(place.1.spec().connect_timeout_ms);
        // Cancel-safe: a connection that is not there yet is given up.
        let connect = Box::pin(async {
            tokio::select! {
                biased;
                opened = self.open(client, place, server_name) => opened,
                // A reset; half-closed connections are in order.
                _ = client.ready(Interest::ERROR) => Err(FailureReason::ClientClosed),
            }
        });
        match self.guard.until_ended(connect).await {
            Ok(opened) => opened,
            Err(Interrupted::Expired) => Err(FailureReason::ConnectTimeout),
            Err(Interrupted::Cut) => Err(FailureReason::Shutdown),
        }
    }

    /// Opens a connection to a member, under TLS where the pool says so; with what it is to be told first
    /// and was not yet.
    async fn open(
        &self,
        client: &TcpStream,
        (slot, pool, member): (&PoolSlot, &Pool, &Member),
        server_name: Option<&str>,
    ) -> Result<(Side, Vec<u8>), FailureReason> {
        let note = |text| {
            let now_ms = self.worker.context.clock.coarse_unix_ms();
            member.state.notes.set_last_error(text, now_ms);
        };
        let tls = match Security::of(pool.attachment_for(member)) {
            // The client's own goes through.
            _ if matches!(self.server.protocol, Protocol::TlsPassthrough | Protocol::Https) => None,
            Security::Plain => None,
            Security::Tls(tls) => Some(tls),
            Security::Unusable(why) => {
                note(why.to_string());
                return Err(FailureReason::PoolTlsUnusable);
            }
        };
        if let Some(socket) = &member.socket {
            let stream = ballast_workers::unix_socket::connect(socket).await.map_err(|error| {
                note(error.failure(socket).to_string());
                error.reason(member)
            })?;
            return Ok((Side::plain(stream), self.announcement(pool, member, client)));
        }
        let address = self.server.member_address(member.address, self.local.port());
        let of_connect = |error| FailureReason::of_connect(&error, address);
        let clock = &self.worker.context.clock;
        let begin_us = clock.now_us();
        let connected = source::connect_tcp(address, &pool.spec().source_addresses).await;
        if pool.may_be_misdirected(&member.state, clock.now_us().saturating_sub(begin_us)) {
            return Err(FailureReason::ConnectTimeout);
        }
        if let Some(error) = connected.as_ref().err().filter(|error| source::is_missing(error)) {
            note(error.to_string());
        }
        let mut stream = connected.and_then(within_limit).map_err(of_connect)?;
        // Bytes are passed on as they come; without it they would only be slower.
        let _slower = stream.set_nodelay(true);
        let announcement = self.announcement(pool, member, client);
        let Some(tls) = tls else { return Ok((Side::plain(stream), announcement)) };
        // In front of TLS, not within.
        stream.write_all(&announcement).await.map_err(of_connect)?;
        let config = self.worker.client_config(slot, tls, member.key());
        let name = server_name.and_then(|name| tls.name_for_host(name.as_bytes()));
        match member_tls::connect_as(stream, member.address, tls, config, name).await {
            Ok(stream) => Ok((Side::secured(stream), Vec::new())),
            Err(failure) => {
                note(failure.text);
                Err(failure.reason)
            }
        }
    }

    fn poll_relay(
        &self,
        cx: &mut Context<'_>,
        relay: &mut Relay,
        watch: &Watch,
        record: &mut Record,
    ) -> Poll<Result<(), FailureReason>> {
        let mut moved = Moved::default();
        let end = relay.poll(cx, &self.worker.buffers, &mut moved);
        if moved.any {
            record.received_bytes += moved.received_bytes;
            record.sent_bytes += moved.sent_bytes;
            // Counted as they pass: connections may stay open for days.
            self.counters.received_bytes(moved.received_bytes);
            self.counters.sent_bytes(moved.sent_bytes);
            self.guard.set_timeout_ms(self.server.tcp.idle_timeout_ms);
            if moved.sent_bytes > 0 {
                self.teach(record, false);
            } else if let Some((_, asked_us)) = &mut record.awaited {
                *asked_us = self.worker.context.clock.now_us();
            }
        }
        if end.is_ready() {
            return end;
        }
        match self.guard.check(cx) {
            Ok(()) => {}
            Err(Interrupted::Expired) => {
                let is_over = self.guard.is_over_limit();
                let reason =
                    if is_over { FailureReason::LifetimeEnd } else { FailureReason::IdleTimeout };
                return Poll::Ready(Err(reason));
            }
            Err(Interrupted::Cut) => {
                return Poll::Ready(Err(FailureReason::Shutdown));
            }
        }
        if self.guard.is_ending() {
            // Ending asks for patience where the node drains, and for haste where the virtual
            // server is gone.
            watch.look(self.worker.context.clock.coarse_unix_ms())?;
        }
        let may_hang = record.sent_bytes == 0 && relay.has_asked() && self.count_if_hung(record);
        watch.attend(relay.waits_for_member() || may_hang);
        watch.check(cx)?;
        Poll::Pending
    }

    /// Counts a failure once the member has ignored the client's close for too long. The connection stays open, because a
    /// half-closed client may still be waiting. Returns whether that is still undecided.
    #[cold]
    fn count_if_hung(&self, record: &mut Record) -> bool {
        let context = &self.worker.context;
        let now_us = context.clock.coarse_us();
        let waited_us = now_us.saturating_sub(*record.left_us.get_or_insert(now_us));
        if waited_us >= HUNG_AFTER_US && !std::mem::replace(&mut record.is_abandoned, true) {
            self.counters.outcomes.count(Outcome::Failed);
            if let Some(slot) = &record.slot {
                slot.counters.shard(context.index).outcomes.count(Outcome::Failed);
            }
        }
        !record.is_abandoned
    }

    /// Ends the wait for the member's first response, if its pool learns from that.
    fn teach(&self, record: &mut Record, failed: bool) {
        if let Some((basis, asked_us)) = record.awaited.take()
            && let Some((pool, member)) = &record.chosen
        {
            let waited_us = self.worker.context.clock.now_us().saturating_sub(asked_us);
            self.worker.teach(
                pool,
                (member, basis),
                record.connect_us.unwrap_or(0) + waited_us,
                failed,
            );
        }
    }

    fn finish(&self, record: &Record) {
        let clock = &self.worker.context.clock;
        let total_us = clock.now_us().saturating_sub(self.start_us);
        self.counters.request_unanswered(total_us);
        let outcome = match record.is_abandoned && record.sent_bytes == 0 {
            true => Outcome::Neutral,
            false => Outcome::of_connection(record.sent_bytes, record.reason),
        };
        self.counters.outcomes.count(outcome);
        if let Some(reason) = record.reason {
            self.counters.failure(reason);
        }
        let start_ms = clock.coarse_unix_ms().saturating_sub(total_us / 1_000);
        let mut phases = Phases::default();
        if let Some(connect_us) = record.connect_us {
            phases.set(Phase::Connect, connect_us);
        }
        if let Some(slot) = &record.slot {
            self.worker.count(slot, (outcome, record.reason), record.connect_us);
        }
        // A connection that found no member is logged with the pool that it was meant for.
        let meant =
            record.slot.as_ref().filter(|_| record.chosen.is_none()).map(|it| it.current().load());
        let pool = record.chosen.as_ref().map(|(pool, _)| pool).or(meant.as_deref());
        self.worker.log(&AccessRecord {
            host: record.server_name.as_deref().unwrap_or_default().as_bytes(),
            reason: record.reason,
            user: record.caller.as_ref().map_or("", |caller| caller.spiffe_id()),
            detail: &record.detail,
            pool: pool.map_or("", |pool| pool.name()),
            member: record.chosen.as_ref().map(|(_, member)| &*member.name),
            attempts: record.attempt_count,
            received_bytes: record.received_bytes,
            sent_bytes: record.sent_bytes,
            total_us,
            phases,
            ..AccessRecord::new(start_ms, &self.server.name, self.peer)
        });
    }
}

/// Writes down a connection that was refused before it was served.
pub(crate) fn log_refused(worker: &TcpWorker, refused: &Refused) {
    let now_ms = worker.context.clock.coarse_unix_ms();
    worker.log(&AccessRecord {
        reason: Some(refused.reason),
        ..AccessRecord::new(now_ms, &refused.server.name, refused.peer)
    });
}
