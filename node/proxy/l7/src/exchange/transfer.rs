//! Moves body events from a reader to a writer, at the pace of the slower side.
//!
//! A large body of known length between two plain TCP connections is spliced, and passes through no buffer.
//!
//! Invariant: a transfer holds no content itself, except in one pipe while it splices.

use std::io;
use std::task::{Context, Poll, ready};

use ballast_balance::load_report;
use ballast_workers::splice::{Pipe, SPLICE_MIN_BYTES, SpliceError, Spliced, SplicedBytes};

use crate::codec::endpoint::{BodyReader, BodyWriter, Peek, TransferError};
use crate::codec::trailer::{self, TrailerOf};
use crate::io::buffer::{BUFFER_BYTES, BufferPool};

/// How much is moved before other connections get their turn, in bytes. More would leave the CPU's caches.
pub(super) const TURN_BYTES: usize = 8 * BUFFER_BYTES;
/// The least that a step counts toward [`TURN_BYTES`].
const STEP_BYTES: usize = 64;

/// One direction of an exchange.
#[derive(Debug)]
pub(super) struct Transfer {
    /// The content that the writer has accepted, in bytes.
    pub(super) content_bytes: u64,
    /// The `grpc-status` trailer.
    pub(super) grpc_status: Option<u8>,
    /// Whether a load report in the trailers is removed, and the utilization that it held.
    pub(super) takes_load_report: bool,
    pub(super) utilization: Option<f32>,
    trailer_of: TrailerOf,
    /// Whether the end of the body has been passed to the writer.
    has_ended: bool,
    is_write_pending: bool,
    has_moved: bool,
    /// The writer's `sent_bytes` when it last blocked.
    blocked_at_bytes: u64,
    pipe: Option<Pipe>,
}

impl Transfer {
    #[inline]
    pub(super) fn new(trailer_of: TrailerOf) -> Self {
        Self {
            content_bytes: 0,
            grpc_status: None,
            takes_load_report: false,
            utilization: None,
            trailer_of,
            has_ended: false,
            is_write_pending: false,
            has_moved: false,
            blocked_at_bytes: 0,
            pipe: None,
        }
    }

    /// Whether the writer has the whole body. Some of it may still be buffered.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Whether bytes have moved since the last call.
    pub(super) fn take_progress(&mut self) -> bool {
        std::mem::take(&mut self.has_moved)
    }

    /// Whether it waits for the writer, and not for the reader.
    pub(super) fn waits_for_writer(&self) -> bool {
        self.is_write_pending || self.pipe.as_ref().is_some_and(|pipe| !pipe.is_empty())
    }

    /// Moves what it can. Ready when the whole body has been flushed.
    pub(super) fn poll<R: BodyReader + ?Sized, W: BodyWriter + ?Sized>(
        &mut self,
        cx: &mut Context<'_>,
        reader: &mut R,
        writer: &mut W,
        buffers: &BufferPool,
    ) -> Poll<Result<(), TransferError>> {
        let mut turn_bytes = 0;
        while !self.has_ended {
            if self.pipe.is_some() {
                ready!(self.poll_splice(cx, reader, writer, buffers))?;
                continue;
            }
            if turn_bytes >= TURN_BYTES {
                ready!(self.poll_flush(cx, writer))?;
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            match reader.peek(cx)? {
                Peek::Data { bytes, is_last } => {
                    let written = writer.poll_data(cx, bytes, is_last);
                    let count = ready!(self.note_write(written, writer))?;
                    reader.consume(count);
                    self.content_bytes += count as u64;
                    self.has_moved = true;
                    turn_bytes += count.max(STEP_BYTES);
                }
                Peek::End => self.end(reader, writer)?,
                Peek::Empty => {
                    ready!(self.poll_flush(cx, writer))?;
                    if reader.splice_source().is_some_and(|(_, left)| left >= SPLICE_MIN_BYTES)
                        && writer.splice_target().is_some()
                    {
                        self.pipe = buffers.pipes.take();
                    }
                    if self.pipe.is_none() {
                        ready!(reader.poll_fill(cx))?;
                        self.has_moved = true;
                        turn_bytes += STEP_BYTES;
                    }
                }
            }
        }
        self.poll_flush(cx, writer)
    }

    fn end<R: BodyReader + ?Sized, W: BodyWriter + ?Sized>(
        &mut self,
        reader: &mut R,
        writer: &mut W,
    ) -> Result<(), TransferError> {
        self.has_ended = true;
        let Some(mut trailers) = reader.take_trailers() else {
            return writer.end(None).map_err(TransferError::Write);
        };
        if self.trailer_of == TrailerOf::Call {
            self.grpc_status = trailer::grpc_status(trailers.view());
        }
        if self.takes_load_report {
            let mut reports = trailers.iter().filter(|(name, _)| load_report::is_header(name));
            self.utilization =
                reports.find_map(|(_, value)| load_report::utilization(value)).map(|it| it as f32);
            drop(reports);
            trailers.retain(|name, _| !load_report::is_header(name));
        }
        trailers.retain(|name, _| self.trailer_of.allows(name));
        writer.end(Some(&trailers)).map_err(TransferError::Write)
    }

    #[inline]
    fn poll_flush<W: BodyWriter + ?Sized>(
        &mut self,
        cx: &mut Context<'_>,
        writer: &mut W,
    ) -> Poll<Result<(), TransferError>> {
        let flushed = writer.poll_flush(cx);
        self.note_write(flushed, writer)
    }

    /// Records whether the writer is blocked, and whether it has made progress since it last was.
    #[inline]
    fn note_write<T, W: BodyWriter + ?Sized>(
        &mut self,
        written: Poll<io::Result<T>>,
        writer: &W,
    ) -> Poll<Result<T, TransferError>> {
        let was_pending = std::mem::replace(&mut self.is_write_pending, written.is_pending());
        if written.is_pending() {
            let sent_bytes = writer.sent_bytes();
            self.has_moved |=
                std::mem::replace(&mut self.blocked_at_bytes, sent_bytes) != sent_bytes;
        } else {
            self.has_moved |= was_pending;
        }
        written.map_err(TransferError::Write)
    }

    /// Moves the rest of the content through the pipe, and returns the pipe to the pool whenever it is idle.
    fn poll_splice<R: BodyReader + ?Sized, W: BodyWriter + ?Sized>(
        &mut self,
        cx: &mut Context<'_>,
        reader: &mut R,
        writer: &mut W,
        buffers: &BufferPool,
    ) -> Poll<Result<(), TransferError>> {
        let sockets = reader.splice_source().zip(writer.splice_target());
        let (Some(pipe), Some(((source, left_bytes), target))) = (&mut self.pipe, sockets) else {
            return Poll::Ready(Err(TransferError::Truncated));
        };
        let mut moved = SplicedBytes::default();
        let end = pipe.poll_move(cx, source, target, left_bytes, &mut moved);
        self.has_moved |= moved != SplicedBytes::default();
        self.content_bytes += moved.read;
        reader.spliced_in(moved.read);
        let write_error = match &end {
            Poll::Ready(Err(SpliceError::Write(error))) => Some(error),
            _ => None,
        };
        writer.spliced_out(moved.written, write_error);
        if (pipe.is_idle() || matches!(end, Poll::Ready(Ok(Spliced::All))))
            && let Some(pipe) = self.pipe.take()
        {
            buffers.pipes.give(pipe);
        }
        Poll::Ready(match ready!(end) {
            Ok(Spliced::All) => Ok(()),
            Ok(Spliced::SourceEnded) => Err(TransferError::Truncated),
            Err(SpliceError::Read(error)) => Err(TransferError::Read(error)),
            Err(SpliceError::Write(error)) => Err(TransferError::Write(error)),
        })
    }
}

#[cfg(test)]
mod tests;
