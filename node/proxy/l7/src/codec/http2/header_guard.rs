//! Has a malformed header cost its own stream alone (RFC 9113 §8.1.1), where the protocol below would end
//! the connection: what comes from the other end passes here first.
//!
//! ```text
//!   socket ─► buffer of the protocol ─► admit: frames without malformed fields stay where they are
//!                                         └──► the rest is held until its header is whole, and goes on
//!                                              from here (`take`)
//! ```
//! Invariant: frames go on in their order, and none is held but for an incomplete header; at most
//! [`HELD_MAX_BYTES`] are. What can't be read goes on as it came, for the protocol to refuse.
//!
//! Limit: of a header in several frames the protocol refuses some faults at the first (`connection: close`, a
//! pseudo-field behind others), and then the connection, since it has forgotten the header when the next frame comes.

use std::borrow::Cow;

use tokio::io::ReadBuf;

use super::frames::{HEADER_BYTES, PREFACE, flag, kind};
use super::header_block::{self, FieldTable, Findings, Section};
use crate::codec::huffman::Undecodable;

/// A header in several frames is looked at as a whole up to here; a longer one goes on unseen, and so does
/// everything behind it.
const HELD_MAX_BYTES: usize = 1024 * 1024;
/// Frames that a header may come in besides its first; the protocol takes no more either.
const CONTINUATION_MAX_COUNT: usize = 100;
/// The largest payload that we allow (RFC 9113 §6.5.2).
const FRAME_MAX_BYTES: usize = 16 * 1024;
/// Responses whose body is on its way, at most; of the oldest beyond these a second header is not noticed.
const BODY_MAX_COUNT: usize = 2_000;

/// Who sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sender {
    /// A client; the highest stream that it has opened.
    Client {
        last_stream: u32,
    },
    Member,
}

/// Looks at what one end of a connection sends.
#[derive(Debug)]
pub(crate) struct HeaderGuard {
    sender: Sender,
    table: FieldTable,
    /// Responses that have had their final header, but not their end.
    bodies: Vec<u32>,
    /// Bytes of a frame, or of the preface, that still pass unseen.
    passing_bytes: usize,
    /// Came, but is not whole.
    held: Vec<u8>,
    /// Goes on next.
    outgoing: Vec<u8>,
    /// How much of that is gone.
    gone_bytes: usize,
    /// Whether something came that can't be read: the protocol ends the connection for it.
    is_off: bool,
}

/// What to do with the frames at the beginning of some bytes.
enum Step {
    /// So many bytes go on.
    Pass(usize),
    /// This goes on in the place of so many bytes.
    Replace(usize, Vec<u8>),
    /// More has to come first.
    Hold,
}

impl HeaderGuard {
    /// For what a client sends, from its preface on.
    pub(super) fn of_client() -> Self {
        Self::new(Sender::Client { last_stream: 0 }, PREFACE.len())
    }

    /// For what a member sends.
    pub(crate) fn of_member() -> Self {
        Self::new(Sender::Member, 0)
    }

    fn new(sender: Sender, passing_bytes: usize) -> Self {
        Self {
            sender,
            table: FieldTable::default(),
            bodies: Vec::new(),
            passing_bytes,
            held: Vec::new(),
            outgoing: Vec::new(),
            gone_bytes: 0,
            is_off: false,
        }
    }

    /// Moves what was held, and can go on now, to `space`. Whether there was any.
    pub(crate) fn take(&mut self, space: &mut ReadBuf<'_>) -> bool {
        let waiting = &self.outgoing[self.gone_bytes..];
        if waiting.is_empty() {
            return false;
        }
        let count = waiting.len().min(space.remaining());
        space.put_slice(&waiting[..count]);
        self.gone_bytes += count;
        if self.gone_bytes == self.outgoing.len() {
            (self.outgoing, self.gone_bytes) = (Vec::new(), 0);
        }
        true
    }

    /// Looks at what has come into `space` behind the first `before` bytes, and takes back what can't go
    /// on as it is, or not yet. Whether nothing is left there, so that [`Self::take`] or the next read has
    /// what comes next.
    pub(crate) fn admit(&mut self, space: &mut ReadBuf<'_>, before: usize) -> bool {
        let came = &space.filled()[before..];
        if came.is_empty() {
            // The end. The protocol shall know that it came within a frame.
            self.outgoing.append(&mut self.held);
            return !self.outgoing.is_empty();
        }
        let mut passed = 0;
        let mut rest = came;
        while self.held.is_empty() && !rest.is_empty() {
            match self.step(rest) {
                Step::Pass(count) => {
                    passed += count;
                    rest = &rest[count..];
                }
                Step::Replace(count, frames) => {
                    self.outgoing = frames;
                    rest = &rest[count..];
                    break;
                }
                Step::Hold => break,
            }
        }
        if !rest.is_empty() {
            self.held.extend_from_slice(rest);
            self.release();
        }
        space.set_filled(before + passed);
        passed == 0
    }

    /// Has what was held go on, as far as it is whole.
    fn release(&mut self) {
        let mut held = std::mem::take(&mut self.held);
        let mut from = 0;
        while from < held.len() {
            match self.step(&held[from..]) {
                Step::Pass(count) => {
                    self.outgoing.extend_from_slice(&held[from..from + count]);
                    from += count;
                }
                Step::Replace(count, frames) => {
                    self.outgoing.extend(frames);
                    from += count;
                }
                Step::Hold => break,
            }
        }
        if from < held.len() {
            held.drain(..from);
            self.held = held;
        }
    }

    fn step(&mut self, bytes: &[u8]) -> Step {
        if self.is_off {
            return Step::Pass(bytes.len());
        }
        if self.passing_bytes > 0 {
            let count = self.passing_bytes.min(bytes.len());
            self.passing_bytes -= count;
            return Step::Pass(count);
        }
        let Some(frame) = Frame::read(bytes) else { return Step::Hold };
        match frame.kind {
            kind::HEADERS => return self.header(bytes, frame),
            kind::DATA if frame.flags & flag::END_STREAM != 0 => self.body_ended(frame.stream),
            kind::RST_STREAM => self.body_ended(frame.stream),
            _ => {}
        }
        self.passing_bytes = frame.payload_bytes;
        Step::Pass(HEADER_BYTES)
    }

    fn header(&mut self, bytes: &[u8], frame: Frame) -> Step {
        let block = match read_block(bytes, frame) {
            Ok(Some(block)) => block,
            Ok(None) if bytes.len() <= HELD_MAX_BYTES => return Step::Hold,
            Ok(None) | Err(Undecodable) => return self.give_up(bytes),
        };
        let section = self.section(frame.stream);
        let Ok(findings) = header_block::check(&mut self.table, &block.fragments, section) else {
            return self.give_up(bytes);
        };
        let ends = frame.flags & flag::END_STREAM != 0;
        self.see(frame.stream, section, ends, &findings);
        match findings.repaired {
            None => Step::Pass(block.length),
            Some(repaired) => Step::Replace(block.length, write_block(&repaired, frame)),
        }
    }

    /// What can't be read here can't be read by the protocol either.
    fn give_up(&mut self, bytes: &[u8]) -> Step {
        self.is_off = true;
        Step::Pass(bytes.len())
    }

    fn section(&self, stream: u32) -> Section {
        match self.sender {
            Sender::Client { last_stream } if stream > last_stream => Section::Request,
            Sender::Member if !self.bodies.contains(&stream) => Section::Response,
            _ => Section::Trailers,
        }
    }

    fn see(&mut self, stream: u32, section: Section, ends: bool, findings: &Findings) {
        match (&mut self.sender, section) {
            (Sender::Client { last_stream }, Section::Request) => *last_stream = stream,
            (Sender::Member, Section::Response) if !ends && !findings.is_informational => {
                if self.bodies.len() >= BODY_MAX_COUNT {
                    // Streams that we broke off have no end.
                    self.bodies.drain(..BODY_MAX_COUNT / 2);
                }
                self.bodies.push(stream);
            }
            (Sender::Member, Section::Trailers) => self.body_ended(stream),
            _ => {}
        }
    }

    fn body_ended(&mut self, stream: u32) {
        if let Some(place) = self.bodies.iter().position(|it| *it == stream) {
            self.bodies.remove(place);
        }
    }
}

/// What stands in front of a frame's payload.
#[derive(Clone, Copy, Debug)]
struct Frame {
    payload_bytes: usize,
    kind: u8,
    flags: u8,
    stream: u32,
}

impl Frame {
    fn read(bytes: &[u8]) -> Option<Self> {
        let [l0, l1, l2, kind, flags, s0, s1, s2, s3] = *bytes.first_chunk::<HEADER_BYTES>()?;
        Some(Self {
            payload_bytes: u32::from_be_bytes([0, l0, l1, l2]) as usize,
            kind,
            flags,
            stream: u32::from_be_bytes([s0, s1, s2, s3]) & 0x7fff_ffff,
        })
    }
}

/// A header block, out of its frames.
struct WholeBlock<'a> {
    fragments: Cow<'a, [u8]>,
    /// All of its frames, in bytes.
    length: usize,
}

/// Takes a header block out of its frames (RFC 9113 §4.3); none while its end has not come.
fn read_block(bytes: &[u8], frame: Frame) -> Result<Option<WholeBlock<'_>>, Undecodable> {
    let mut length = HEADER_BYTES + frame.payload_bytes;
    if frame.payload_bytes > FRAME_MAX_BYTES {
        return Err(Undecodable);
    }
    let Some(payload) = bytes.get(HEADER_BYTES..length) else { return Ok(None) };
    let mut fragments = Cow::Borrowed(without_padding(payload, frame.flags)?);
    let mut flags = frame.flags;
    let mut continuation_count = 0;
    while flags & flag::END_HEADERS == 0 {
        continuation_count += 1;
        let Some(next) = Frame::read(&bytes[length..]) else { return Ok(None) };
        let follows = next.kind == kind::CONTINUATION && next.stream == frame.stream;
        let is_allowed =
            continuation_count <= CONTINUATION_MAX_COUNT && next.payload_bytes <= FRAME_MAX_BYTES;
        if !follows || !is_allowed {
            return Err(Undecodable);
        }
        let from = length + HEADER_BYTES;
        length = from + next.payload_bytes;
        let Some(payload) = bytes.get(from..length) else { return Ok(None) };
        fragments.to_mut().extend_from_slice(payload);
        flags = next.flags;
    }
    Ok(Some(WholeBlock { fragments, length }))
}

/// RFC 9113 §6.2: padding and a priority may surround the block.
fn without_padding(payload: &[u8], flags: u8) -> Result<&[u8], Undecodable> {
    let (mut from, mut to) = (0, payload.len());
    if flags & flag::PADDED != 0 {
        from = 1;
        to =
            to.checked_sub(usize::from(*payload.first().ok_or(Undecodable)?)).ok_or(Undecodable)?;
    }
    if flags & flag::PRIORITY != 0 {
        from += 5;
    }
    payload.get(from..to).ok_or(Undecodable)
}

/// Writes a header block into frames of its own.
fn write_block(block: &[u8], frame: Frame) -> Vec<u8> {
    let mut output = Vec::with_capacity(block.len() + HEADER_BYTES);
    let mut pieces = block.chunks(FRAME_MAX_BYTES).peekable();
    let (mut kind, mut flags) = (frame.kind, frame.flags & flag::END_STREAM);
    while let Some(piece) = pieces.next() {
        if pieces.peek().is_none() {
            flags |= flag::END_HEADERS;
        }
        output.extend_from_slice(&(piece.len() as u32).to_be_bytes()[1..]);
        output.extend_from_slice(&[kind, flags]);
        output.extend_from_slice(&frame.stream.to_be_bytes());
        output.extend_from_slice(piece);
        (kind, flags) = (kind::CONTINUATION, 0);
    }
    output
}

#[cfg(test)]
mod tests;
