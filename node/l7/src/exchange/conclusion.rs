//! What becomes of both connections once a request is served.

use ballast_balance::InFlight;

use super::{Answered, Ending, Exchange, Request};
use crate::buffer::BUFFER_BYTES;
use crate::member::MemberStream;
use crate::peer::{Peer, Stream};
use crate::record::Record;
use crate::tunnel::Tunnel;

impl<S: Stream> Exchange<'_, S> {
    pub(super) fn conclude(
        &mut self,
        request: &Request<'_>,
        answered: Answered,
        mut member: Peer<MemberStream>,
        in_flight: InFlight,
    ) -> Ending {
        let worker = &self.session.worker;
        let timeouts = request.routing.as_ref().map(|routing| routing.timeouts);
        let Answered::Fully { keeps_alive, is_reusable } = answered else {
            return Ending::Tunnel(Box::new(Tunnel {
                member,
                in_flight,
                record: Record::default(),
                idle_timeout_ms: timeouts
                    .and_then(|timeouts| timeouts.tunnel_idle_timeout_ms)
                    .unwrap_or(self.session.server.http.tunnel_idle_timeout_ms),
            }));
        };
        // The request's buffer goes first. The next response takes those that are given back last, and the CPU's caches
        // still hold those of this response.
        member.output.release(&worker.buffers);
        self.client.output.release(&worker.buffers);
        if is_reusable && let Some(chosen) = &self.record.chosen {
            member.input.release(&worker.buffers);
            if request.is_authenticated {
                self.session.keep_authenticated(chosen.clone(), member.stream);
            } else {
                let now_ms = worker.context.clock.coarse_ms();
                worker.pools.put_idle(&self.pool, chosen, member.stream, now_ms);
            }
        }
        if keeps_alive {
            return Ending::KeepAlive;
        }
        // Who asked for the end knows that it comes; everybody else may be sending.
        Ending::Close { linger: !request.pump.is_read() || request.head.keeps_alive() }
    }

    /// Whether the client has sent something behind its request, such as an empty line or the end of TLS.
    pub(super) fn has_sent_more(&self, request: &Request<'_>) -> bool {
        // Most that ask for the end of the connection send a head alone, and get little: they are spared
        // the system call.
        let is_brief = request.head.body.is_empty()
            && self.record.sent_bytes <= BUFFER_BYTES as u64
            && self.client.stream.ends_by_drop();
        !is_brief && self.client.stream.has_unread()
    }
}
