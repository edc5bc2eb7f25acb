//! The unidirectional streams of an HTTP/3 connection: sends SETTINGS and GOAWAY, and reads the client's.

use std::task::{Context, Poll};

use ballast_quic::{Connection, Dir, StreamError, StreamId};
use bytes::Bytes;

use crate::codec::http3::control::{self, ClientControl, ClientUniStream};
use crate::codec::http3::{Violation, code};

pub(super) struct Control {
    /// Our control stream, once the client allows one.
    own: Option<StreamId>,
    unsent: Bytes,
    client: ClientControl,
    incoming: Vec<(StreamId, ClientUniStream)>,
}

impl Control {
    pub(super) fn new(section_max_bytes: u32) -> Self {
        let unsent = control::preface(section_max_bytes).into();
        Self { own: None, unsent, client: ClientControl::default(), incoming: Vec::new() }
    }

    /// Queues a GOAWAY: requests from `id` on are not served.
    pub(super) fn go_away(&mut self, id: u64) {
        let mut unsent = self.unsent.to_vec();
        control::put_goaway(&mut unsent, id);
        self.unsent = unsent.into();
    }

    /// The streams that it keeps open for sending.
    pub(super) fn sending_count(&self) -> usize {
        self.own.is_some().into()
    }

    /// Hands what is queued to QUIC.
    pub(super) fn poll_send(&mut self, cx: &Context<'_>, quic: &Connection) {
        self.own = self.own.or_else(|| quic.open_unidirectional());
        if let Some(id) = self.own.filter(|_| !self.unsent.is_empty()) {
            // `poll_receive` notices if the client has stopped it.
            let _stopped = quic.poll_write_urgent(cx, id, &mut self.unsent);
        }
    }

    /// Reads what has arrived. Returns how many frames and unknown streams that was.
    pub(super) fn poll_receive(
        &mut self,
        cx: &Context<'_>,
        quic: &Connection,
    ) -> Result<u32, Violation> {
        if self.own.is_some_and(|id| quic.is_stopped(id)) {
            return Err(Violation::new(
                code::CLOSED_CRITICAL_STREAM,
                &"a control stream was closed",
            ));
        }
        while let Some(id) = quic.accept(Dir::Uni) {
            self.incoming.push((id, ClientUniStream::default()));
        }
        let mut index = 0;
        while let Some((id, stream)) = self.incoming.get_mut(index) {
            match quic.poll_read(cx, *id) {
                Poll::Pending | Poll::Ready(Err(StreamError::Lost)) => {
                    index += 1;
                    continue;
                }
                Poll::Ready(Ok(Some(bytes))) => {
                    self.client.read(stream, bytes)?;
                    if !stream.is_unknown() {
                        continue;
                    }
                }
                Poll::Ready(Ok(None) | Err(StreamError::Canceled)) => {
                    stream.end()?;
                    self.client.event_count += 1;
                }
            }
            // RFC 9114 §6.2.
            quic.release(*id, Some(code::STREAM_CREATION_ERROR), None);
            self.incoming.swap_remove(index);
        }
        Ok(std::mem::take(&mut self.client.event_count))
    }
}
