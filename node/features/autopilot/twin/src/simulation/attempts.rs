//! The steps of a simulated request: select, queue, send, and retry or end. All requests count as idempotent.

use ballast_balance::{InFlight, NoMember, Permit, PickInput, Timing};
use ballast_model::RetryCause;

use super::{Arrival, EPOCH_US, Event, Simulation};

/// Members that are tried without a retry policy.
const DEFAULT_ATTEMPT_MAX_COUNT: u32 = 3;
/// How long a refused connection takes, in µs.
const REFUSAL_US: u64 = 200;

pub(super) struct Request {
    arrival: Arrival,
    tried: Vec<u32>,
    attempt_count: u32,
    was_reset: bool,
    retry_permit: Option<Permit>,
}

pub(super) struct Attempt {
    request: usize,
    member: u32,
    start_us: u64,
    is_persistent: bool,
    /// When its response began, and its row in the recorder, while the body follows.
    first_byte: Option<(u64, u64)>,
    /// None once it has ended.
    in_flight: Option<InFlight>,
}

impl Request {
    pub(super) fn new(arrival: Arrival) -> Self {
        Self { arrival, tried: Vec::new(), attempt_count: 0, was_reset: false, retry_permit: None }
    }
}

impl Simulation<'_> {
    /// Sends a request to a member, queues it, or fails it.
    pub(super) fn dispatch(&mut self, id: usize) {
        let Err(why) = self.send(id) else { return };
        let (request, spec) = (&mut self.requests[id], &self.scenario.setup.spec);
        if why == NoMember::AllTried && spec.retry.is_some() && !request.tried.is_empty() {
            request.tried.clear();
            return self.dispatch(id);
        }
        let (node, queue) =
            (usize::from(request.arrival.node), spec.queue.clone().unwrap_or_default());
        let waiting = &mut self.nodes[node].queue;
        if why.is_passing()
            && request.attempt_count == 0
            && waiting.len() < queue.max_count as usize
        {
            waiting.push_back(id);
            return self.schedule(queue.timeout_ms * 1_000, Event::QueueTimeout { node });
        }
        let is_shed = request.attempt_count == 0;
        self.end(id, false, is_shed);
    }

    fn send(&mut self, id: usize) -> Result<(), NoMember> {
        let now_ms = self.now_ms();
        let request = &mut self.requests[id];
        let (arrival, random) = (request.arrival, self.random.below(u64::MAX));
        let node = &mut self.nodes[usize::from(arrival.node)];
        let input = PickInput {
            client: (random as u32).to_be_bytes().into(),
            key: None,
            random,
            now_ms,
            persistent: arrival.tied_to.and_then(|index| Some(node.pool.member(index)?.key())),
            exclude: &request.tried,
        };
        let permit = node.pool.enter()?;
        let picked = node.pool.pick(node.workers.entry(arrival.worker).or_default(), &input)?;
        let in_flight = Some(picked.begin(0).ok_or(NoMember::AllBusy)?.with_permit(permit));
        let (index, attempt) = (picked.index as usize, self.attempts.len());
        self.attempts.push(Attempt {
            request: id,
            member: picked.index,
            start_us: self.now_us,
            is_persistent: picked.persistent,
            first_byte: None,
            in_flight,
        });
        request.attempt_count += 1;

        let member = &mut self.members[index];
        member.tally.attempt_count += 1;
        if member.is_dead {
            self.schedule(REFUSAL_US, Event::Response { attempt, status: Timing::UNREACHABLE });
        } else if member.profile.failure_rate > 0.0
            && self.random.fraction() < member.profile.failure_rate
        {
            let (status, took_us) = member.profile.failures
                [self.random.below(member.profile.failures.len() as u64) as usize];
            self.schedule(took_us.into(), Event::Response { attempt, status });
        } else {
            let work = member.fit.work_at(arrival.size);
            member.tally.work_us += u64::from(work.total_us);
            member.station.admit(attempt, work, self.now_us);
            self.reschedule(index);
        }
        Ok(())
    }

    /// When the oldest open attempt times out.
    pub(super) fn next_timeout_us(&mut self) -> Option<u64> {
        let is_waiting = |it: &Attempt| it.in_flight.is_some() && it.first_byte.is_none();
        while !is_waiting(self.attempts.get(self.oldest_attempt)?) {
            self.oldest_attempt += 1;
        }
        let setup = &self.scenario.setup;
        let per_try_ms =
            setup.spec.retry.as_ref().and_then(|it| it.per_try_timeout_ms).unwrap_or(u64::MAX);
        Some(
            self.attempts[self.oldest_attempt].start_us
                + setup.response_timeout_ms.min(per_try_ms) * 1_000,
        )
    }

    /// Ends the oldest attempt. The member still does its work.
    pub(super) fn time_out(&mut self) {
        self.conclude(self.oldest_attempt, Timing::NO_RESPONSE, true);
    }

    /// Ends the request for its client, while the attempt stays in flight.
    pub(super) fn begin_response(&mut self, id: usize) {
        if self.attempts[id].in_flight.is_some() {
            self.attempts[id].first_byte = Some((self.now_us, self.observe(id, 200)));
            self.end(self.attempts[id].request, true, false);
        }
    }

    pub(super) fn conclude(&mut self, id: usize, status: u16, is_timeout: bool) {
        let Attempt { request, member, start_us, first_byte, ref in_flight, .. } =
            self.attempts[id];
        if in_flight.is_none() {
            return;
        }
        let node = usize::from(self.requests[request].arrival.node);
        match (first_byte, self.nodes[node].pool.recorder()) {
            (Some((at_us, row)), Some(recorder)) => {
                recorder.add_body(0, row, (self.now_us - at_us) as u32);
            }
            (Some(_), None) => {}
            (None, _) => _ = self.observe(id, status),
        }
        self.attempts[id].in_flight = None;
        self.members[member as usize].tally.took_us += self.now_us - start_us;
        self.serve_queued(node);
        if first_byte.is_some() {
            return;
        }
        let is_failure = Timing { status, ..Timing::default() }.is_failure();
        if is_failure && self.takes_retry(request, status, is_timeout) {
            self.requests[request].tried.push(member);
            self.dispatch(request);
        } else {
            self.end(request, !is_failure, is_timeout);
        }
    }

    /// Reports the first byte or the failure of an attempt to its pool, and returns its row in the recorder.
    fn observe(&self, id: usize, status: u16) -> u64 {
        let attempt = &self.attempts[id];
        let (request, took_us) = (&self.requests[attempt.request], self.now_us - attempt.start_us);
        let pool = &self.nodes[usize::from(request.arrival.node)].pool;
        let member = &pool.members()[attempt.member as usize];
        if pool.observes() {
            let failed = matches!(status, Timing::NO_RESPONSE | Timing::UNREACHABLE | 502..=504);
            pool.observe(
                member,
                ballast_balance::Attempt { worker: 0, took_us, failed, now_ms: self.now_ms() },
            );
        }
        let timing = Timing {
            start_us: EPOCH_US + attempt.start_us,
            took_us: u32::try_from(took_us).unwrap_or(u32::MAX),
            queued_us: u32::try_from(attempt.start_us - request.arrival.at_us).unwrap_or(u32::MAX),
            member: member.id(),
            status,
            basis: attempt.in_flight.as_ref().map(|it| it.basis).unwrap_or_default(),
            is_retry: request.attempt_count > 1,
            is_persistent: attempt.is_persistent,
            ..Timing::default()
        };
        pool.recorder().map_or(0, |recorder| recorder.record(0, &timing))
    }

    fn takes_retry(&mut self, id: usize, status: u16, is_timeout: bool) -> bool {
        let (now_ms, request) = (self.now_ms(), &mut self.requests[id]);
        let (pool, policy) =
            (&self.nodes[usize::from(request.arrival.node)].pool, &self.scenario.setup.spec.retry);
        let cause = match status {
            _ if is_timeout => RetryCause::Timeout,
            Timing::UNREACHABLE => RetryCause::ConnectFailure,
            Timing::NO_RESPONSE => RetryCause::ResetBeforeResponse,
            _ => RetryCause::Status,
        };
        let is_allowed = match policy {
            Some(policy) => {
                let is_listed = cause != RetryCause::Status || policy.statuses.contains(&status);
                policy.is_for(cause) && is_listed && request.attempt_count < policy.max_attempts
            }
            None => {
                let is_first_reset = cause == RetryCause::ResetBeforeResponse
                    && !std::mem::replace(&mut request.was_reset, true);
                (cause == RetryCause::ConnectFailure || is_first_reset)
                    && request.attempt_count < DEFAULT_ATTEMPT_MAX_COUNT
            }
        };
        if is_allowed && request.retry_permit.is_none() {
            let Some(permit) = pool.enter_retry() else { return false };
            request.retry_permit = permit;
        }
        is_allowed && policy.as_ref().is_none_or(|policy| pool.take_retry(policy, now_ms))
    }

    /// Gives a free slot to the first queued request that can use it.
    fn serve_queued(&mut self, node: usize) {
        // A request that waits for its own member must not block those behind it.
        let reach = self.nodes[node].queue.len().min(4 * self.members.len());
        for place in 0..reach {
            if self.send(self.nodes[node].queue[place]).is_ok() {
                self.nodes[node].queue.remove(place);
                return;
            }
        }
    }

    pub(super) fn expire_queued(&mut self, node: usize) {
        let timeout_us =
            self.scenario.setup.spec.queue.clone().unwrap_or_default().timeout_ms * 1_000;
        while let Some(&id) = self.nodes[node].queue.front()
            && self.requests[id].arrival.at_us + timeout_us <= self.now_us
        {
            self.nodes[node].queue.pop_front();
            self.end(id, false, true);
        }
    }

    fn end(&mut self, id: usize, is_success: bool, is_shed: bool) {
        let request = &mut self.requests[id];
        request.retry_permit = None;
        let Some(took_us) = (request.arrival.at_us >= self.measured_from_us)
            .then(|| self.now_us - request.arrival.at_us)
        else {
            return;
        };
        if is_success {
            self.times_us.push(u32::try_from(took_us).unwrap_or(u32::MAX));
        } else {
            self.failure_count += 1;
            self.shed_count += usize::from(is_shed);
        }
    }
}
