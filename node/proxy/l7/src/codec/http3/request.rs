//! The frames of a request stream: HEADERS, any number of DATA, and optional trailers (RFC 9114 §4.1).

use bytes::Bytes;

use super::frame::{self, FrameReader, Handling};
use super::{RequestFault, Violation, code};

/// A part of a request.
#[derive(Debug, PartialEq, Eq)]
pub enum Part {
    /// The encoded header section.
    Head(Bytes),
    /// Content; never empty.
    Data(Bytes),
    /// The encoded trailer section.
    Trailers(Bytes),
    /// An empty DATA frame or an unknown frame, which counts as a control frame.
    Filler,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Head,
    Body,
    Tunnel,
    End,
}

/// Reads a request stream.
#[derive(Debug)]
pub struct RequestReader {
    frames: FrameReader,
    stage: Stage,
    section_max_bytes: u32,
}

impl RequestReader {
    /// A reader that accepts encoded field sections of at most that size.
    pub fn new(section_max_bytes: u32) -> Self {
        Self { frames: FrameReader::default(), stage: Stage::Head, section_max_bytes }
    }

    /// Returns the next part, or none once `input` is used up.
    ///
    /// # Errors
    /// A frame is not allowed here, or is too large. Do not call it again.
    pub fn next(&mut self, input: &mut Bytes) -> Result<Option<Part>, RequestFault> {
        let (stage, max_bytes) = (self.stage, self.section_max_bytes.into());
        let unexpected = |rule| Err(Violation::new(code::FRAME_UNEXPECTED, rule).into());
        let decide = |kind, length| match (kind, stage) {
            (frame::DATA, Stage::Body | Stage::Tunnel) => Ok(Handling::Stream),
            (frame::DATA, _) => unexpected(&"DATA before the header or after the trailers"),
            (frame::HEADERS, Stage::End | Stage::Tunnel) => {
                unexpected(&"HEADERS after the trailers or in a tunnel")
            }
            (frame::HEADERS, _) if length > max_bytes => Err(RequestFault::TooLarge),
            (frame::HEADERS, _) => Ok(Handling::Collect),
            _ if is_forbidden(kind) => {
                unexpected(&"a frame that is not allowed on a request stream")
            }
            _ => frame::check_length(length).map(|()| Handling::Skip).map_err(Into::into),
        };
        let Some((kind, payload)) = self.frames.next(input, decide)? else { return Ok(None) };
        Ok(Some(match kind {
            frame::HEADERS if stage == Stage::Head => {
                self.stage = Stage::Body;
                Part::Head(payload)
            }
            frame::HEADERS => {
                self.stage = Stage::End;
                Part::Trailers(payload)
            }
            _ if payload.is_empty() => Part::Filler,
            _ => Part::Data(payload),
        }))
    }

    /// Checks that the stream may end here.
    ///
    /// # Errors
    /// It ends within a frame.
    pub fn end(&self) -> Result<(), Violation> {
        match self.frames.is_between_frames() {
            true => Ok(()),
            false => Err(Violation::new(code::FRAME_ERROR, &"the stream ends within a frame")),
        }
    }

    /// Allows only DATA from now on (RFC 9114 §4.4).
    pub fn begin_tunnel(&mut self) {
        self.stage = Stage::Tunnel;
    }

    /// The bytes of an incomplete field section that it holds.
    pub fn held_bytes(&self) -> usize {
        self.frames.held_bytes()
    }
}

fn is_forbidden(kind: u64) -> bool {
    use frame::{CANCEL_PUSH, GOAWAY, MAX_PUSH_ID, PUSH_PROMISE, SETTINGS};
    matches!(kind, CANCEL_PUSH | SETTINGS | PUSH_PROMISE | GOAWAY | MAX_PUSH_ID)
        || frame::OF_HTTP2.contains(&kind)
        || frame::PRIORITY_UPDATES.contains(&kind)
}
