//! Unidirectional streams: the control streams of both sides (RFC 9114 §6.2), and the client's QPACK streams.

use bytes::{Buf, Bytes};

use super::frame::{self, FrameReader, Handling, VarintReader, put_header, put_varint};
use super::{Violation, code};

/// Stream types.
const CONTROL: u64 = 0;
const PUSH: u64 = 1;
const ENCODER: u64 = 2;
const DECODER: u64 = 3;
/// Settings.
const MAX_FIELD_SECTION_SIZE: u64 = 0x06;
const ENABLE_CONNECT_PROTOCOL: u64 = 0x08;
/// The highest ID of a request stream. A GOAWAY with it rejects nothing that is on its way (RFC 9114 §5.2).
pub(crate) const LAST_REQUEST_ID: u64 = (1 << 62) - 4;

/// The beginning of the server's control stream. The defaults leave QPACK's dynamic table off.
pub(crate) fn preface(section_max_bytes: u32) -> Vec<u8> {
    let mut settings = Vec::new();
    for number in [MAX_FIELD_SECTION_SIZE, section_max_bytes.into(), ENABLE_CONNECT_PROTOCOL, 1] {
        put_varint(&mut settings, number);
    }
    let mut output = vec![CONTROL as u8];
    put_header(&mut output, frame::SETTINGS, settings.len());
    [output, settings].concat()
}

/// Appends a GOAWAY frame: requests from `id` on are not served.
pub(crate) fn put_goaway(output: &mut Vec<u8>, id: u64) {
    let mut payload = Vec::new();
    put_varint(&mut payload, id);
    put_header(output, frame::GOAWAY, payload.len());
    output.extend(payload);
}

/// What a client has said on all its unidirectional streams.
#[derive(Debug, Default)]
pub struct ClientControl {
    /// By stream type, whether it has opened one.
    opened: [bool; 4],
    frames: FrameReader,
    has_settings: bool,
    max_push_id: Option<u64>,
    goaway_id: Option<u64>,
    /// How many bytes of an unfinished instruction on the decoder stream have been read.
    instruction_bytes: u8,
    /// Frames, instructions and unknown streams since the caller last reset it.
    pub event_count: u32,
}

/// One unidirectional stream of a client.
#[derive(Debug, Default)]
pub struct ClientUniStream {
    varint: VarintReader,
    kind: Option<u64>,
}

impl ClientUniStream {
    /// Whether it has a type that nobody knows, so that it should not be read.
    pub fn is_unknown(&self) -> bool {
        self.kind.is_some_and(|kind| kind > DECODER)
    }

    /// Checks that the stream may end.
    ///
    /// # Errors
    /// It must stay open as long as the connection.
    pub fn end(&self) -> Result<(), Violation> {
        match self.kind.is_none() || self.is_unknown() {
            true => Ok(()),
            false => {
                Err(Violation::new(code::CLOSED_CRITICAL_STREAM, &"a control stream was closed"))
            }
        }
    }
}

impl ClientControl {
    /// Reads the next bytes of a stream.
    ///
    /// # Errors
    /// They violate the protocol.
    pub fn read(
        &mut self,
        stream: &mut ClientUniStream,
        mut input: Bytes,
    ) -> Result<(), Violation> {
        if stream.kind.is_none() {
            stream.kind = stream.varint.read(&mut input);
            stream.kind.map(|kind| self.open(kind)).transpose()?;
        }
        match stream.kind {
            Some(CONTROL) => self.read_frames(input),
            Some(ENCODER) => self.read_encoder_instructions(&input),
            Some(DECODER) => self.read_decoder_instructions(&input),
            _ => Ok(()),
        }
    }

    fn open(&mut self, kind: u64) -> Result<(), Violation> {
        self.event_count += 1;
        let seen = usize::try_from(kind).ok().and_then(|kind| self.opened.get_mut(kind));
        if kind == PUSH || seen.is_some_and(|seen| std::mem::replace(seen, true)) {
            let rule = &"a push stream, or a second control stream";
            return Err(Violation::new(code::STREAM_CREATION_ERROR, rule));
        }
        Ok(())
    }

    fn read_frames(&mut self, mut input: Bytes) -> Result<(), Violation> {
        loop {
            let has_settings = self.has_settings;
            let decide = |kind, length| handling(kind, length, has_settings);
            let Some((kind, payload)) = self.frames.next(&mut input, decide)? else {
                return Ok(());
            };
            self.event_count += 1;
            let id_error = |rule| Err(Violation::new(code::ID_ERROR, rule));
            match kind {
                frame::SETTINGS => {
                    check_settings(payload)?;
                    self.has_settings = true;
                }
                frame::CANCEL_PUSH => {
                    return single_id(payload)
                        .and(id_error(&"CANCEL_PUSH, but nothing was pushed"));
                }
                frame::GOAWAY => {
                    let id = single_id(payload)?;
                    if self.goaway_id.replace(id).is_some_and(|before| id > before) {
                        return id_error(&"GOAWAY with a higher ID than before");
                    }
                }
                frame::MAX_PUSH_ID => {
                    let id = single_id(payload)?;
                    if self.max_push_id.replace(id).is_some_and(|before| id < before) {
                        return id_error(&"MAX_PUSH_ID with a lower ID than before");
                    }
                }
                _ => {}
            }
        }
    }

    /// The only instruction that fits a table of capacity 0 sets that capacity (RFC 9204 §3.2.3).
    fn read_encoder_instructions(&mut self, input: &[u8]) -> Result<(), Violation> {
        self.event_count += input.len() as u32;
        if input.iter().all(|byte| *byte == 0x20) {
            return Ok(());
        }
        Err(Violation::new(code::QPACK_ENCODER_STREAM_ERROR, &"the dynamic table is disabled"))
    }

    /// Responses never use the table, so only stream cancellations are valid (RFC 9204 §4.4).
    fn read_decoder_instructions(&mut self, input: &[u8]) -> Result<(), Violation> {
        for byte in input {
            let continues = match self.instruction_bytes {
                0 if byte >> 6 == 1 => byte & 0x3f == 0x3f,
                1..=9 => byte & 0x80 != 0,
                _ => {
                    let rule = &"an invalid instruction on the QPACK decoder stream";
                    return Err(Violation::new(code::QPACK_DECODER_STREAM_ERROR, rule));
                }
            };
            self.instruction_bytes = if continues { self.instruction_bytes + 1 } else { 0 };
            self.event_count += u32::from(!continues);
        }
        Ok(())
    }
}

fn handling(kind: u64, length: u64, has_settings: bool) -> Result<Handling, Violation> {
    if kind != frame::SETTINGS && !has_settings {
        return Err(Violation::new(code::MISSING_SETTINGS, &"the first frame is not SETTINGS"));
    }
    if matches!(kind, frame::DATA | frame::HEADERS | frame::PUSH_PROMISE)
        || frame::OF_HTTP2.contains(&kind)
        || (kind == frame::SETTINGS && has_settings)
    {
        let rule = &"a frame that is not allowed on the control stream";
        return Err(Violation::new(code::FRAME_UNEXPECTED, rule));
    }
    frame::check_length(length)?;
    Ok(match kind {
        frame::SETTINGS | frame::CANCEL_PUSH | frame::GOAWAY | frame::MAX_PUSH_ID => {
            Handling::Collect
        }
        _ => Handling::Skip,
    })
}

const INVALID_LENGTH: Violation =
    Violation::new(code::FRAME_ERROR, &"a frame's length does not match its content");

fn single_id(mut payload: Bytes) -> Result<u64, Violation> {
    VarintReader::default().read(&mut payload).filter(|_| payload.is_empty()).ok_or(INVALID_LENGTH)
}

/// No setting of a client changes what is sent, but they must be well-formed (RFC 9114 §7.2.4).
fn check_settings(mut payload: Bytes) -> Result<(), Violation> {
    let (mut ids, mut varint) = (Vec::new(), VarintReader::default());
    while payload.has_remaining() {
        let (id, _value) =
            varint.read(&mut payload).zip(varint.read(&mut payload)).ok_or(INVALID_LENGTH)?;
        ids.push(id);
    }
    ids.sort_unstable();
    if ids.iter().any(|id| matches!(id, 0 | 2..=5)) || ids.windows(2).any(|it| it[0] == it[1]) {
        return Err(Violation::new(code::SETTINGS_ERROR, &"a duplicate setting, or one of HTTP/2"));
    }
    Ok(())
}
