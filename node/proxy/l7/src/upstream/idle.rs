//! Connections to a member on which nothing is asked at the moment.
//!
//! Members close them after a time of their own, of which they tell nobody. A request that is on its way just then is
//! lost, and may or may not have been acted on. Most are sent again; one that must not be sent twice gets a connection that
//! was used a moment ago, or a new one.
//!
//! Invariant: an idle connection has no request under way and nothing unread.

use crate::upstream::MemberStream;

/// How long a connection may have been idle, in ms, for a request that can't be sent again: few members close
/// one that soon.
const SAFE_MAX_MS: u64 = 1_000;
/// How long a connection must have been idle, in ms, to be closed because there are too many: those used since are what
/// requests need at the moment, however many that are.
const SURPLUS_MS: u64 = 1_000;

/// The idle connections to one member.
#[derive(Debug)]
pub(crate) struct IdleConnections {
    /// The one used last is at the end.
    connections: Vec<IdleConnection>,
    /// See [`SAFE_MAX_MS`]: less where the member was seen to close them sooner.
    safe_ms: u64,
}

#[derive(Debug)]
struct IdleConnection {
    stream: MemberStream,
    since_ms: u64,
}

impl Default for IdleConnections {
    fn default() -> Self {
        Self { connections: Vec::new(), safe_ms: SAFE_MAX_MS }
    }
}

impl IdleConnections {
    /// Keeps one.
    pub(crate) fn put(&mut self, stream: MemberStream, now_ms: u64) {
        self.connections.push(IdleConnection { stream, since_ms: now_ms });
    }

    /// The one used last, and for how long it has been idle, in ms.
    ///
    /// Whether the member closed it meanwhile is known without a system call: the reactor has
    /// noted it, and a read is attempted only then.
    pub(crate) fn take(
        &mut self,
        now_ms: u64,
        timeout_ms: u64,
        is_repeatable: bool,
    ) -> Option<(MemberStream, u64)> {
        while let Some(mut last) = self.connections.pop() {
            let idle_ms = now_ms.saturating_sub(last.since_ms);
            if idle_ms >= timeout_ms {
                // The others have been idle for longer.
                last.stream.close();
                self.close();
                return None;
            }
            if !last.stream.is_alive() {
                self.was_closed(idle_ms);
                continue;
            }
            if is_repeatable || self.is_safe(idle_ms, now_ms) {
                return Some((last.stream, idle_ms));
            }
            if idle_ms < SAFE_MAX_MS {
                // How long it lasts will tell whether the next one was safe.
                self.connections.push(last);
            } else {
                last.stream.close();
            }
            return None;
        }
        None
    }

    /// Notes that the member closed a connection that had been idle for so long, or before.
    pub(crate) fn was_closed(&mut self, idle_ms: u64) {
        self.safe_ms = self.safe_ms.min(safe_part(idle_ms));
    }

    /// Whether the member has no reason yet to close a connection that has been idle for so long.
    fn is_safe(&mut self, idle_ms: u64, now_ms: u64) -> bool {
        if idle_ms > self.safe_ms
            && let Some(oldest) = self.connections.first_mut()
            && oldest.stream.is_alive()
        {
            // The member may have closed the others for another reason, such as a restart.
            let lasted_ms = now_ms.saturating_sub(oldest.since_ms);
            self.safe_ms = self.safe_ms.max(safe_part(lasted_ms));
        }
        idle_ms <= self.safe_ms
    }

    /// Closes what has been idle for too long, what the member has closed, and of more than `max_count` the oldest,
    /// but for those that are needed; whether any are left.
    pub(crate) fn sweep(&mut self, now_ms: u64, timeout_ms: u64, max_count: usize) -> bool {
        let surplus_count = self.connections.len().saturating_sub(max_count);
        let is_needed =
            |connection: &IdleConnection| now_ms.saturating_sub(connection.since_ms) < SURPLUS_MS;
        let surplus = &self.connections[..surplus_count];
        let closed_count = surplus.iter().position(is_needed).unwrap_or(surplus_count);
        self.connections.drain(..closed_count).for_each(|connection| connection.stream.close());
        let is_old = |connection: &mut IdleConnection| {
            now_ms.saturating_sub(connection.since_ms) >= timeout_ms
                || !connection.stream.is_alive()
        };
        self.connections.extract_if(.., is_old).for_each(|connection| connection.stream.close());
        !self.connections.is_empty()
    }

    /// Closes all.
    pub(crate) fn close(&mut self) {
        self.connections.drain(..).for_each(|connection| connection.stream.close());
    }
}

/// How much of a time after which connections were seen open, or closed, is safe, in ms.
fn safe_part(idle_ms: u64) -> u64 {
    (idle_ms.saturating_mul(4) / 5).min(SAFE_MAX_MS)
}

#[cfg(test)]
mod tests;
