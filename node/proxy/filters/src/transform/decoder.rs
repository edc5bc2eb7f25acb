//! Decompresses a response body, with limits on its window and its size.

use ballast_http::{Body, Method, Response};
use ballast_model::spec::filters::compression::ContentCoding;
use ballast_telemetry::FailureReason;
use brotli::enc::StandardAlloc;
use brotli::{BrotliDecompressStream, BrotliResult, BrotliState};
use zlib_rs::{Inflate, InflateFlush, Status};
use zstd_safe::{DCtx, DParameter, InBuffer, OutBuffer};

use super::{Operation, Progress, Transform, with_scratch};
use crate::{Context, Need, Rejection, Reservation};

/// zlib's `window_bits` for the zlib format with a 32 KiB window.
pub(crate) const ZLIB_WINDOW_BITS: u8 = 15;
/// The same for the gzip format.
pub(crate) const GZIP_WINDOW_BITS: u8 = ZLIB_WINDOW_BITS + 16;
/// HTTP allows a window of 8 MiB (RFC 9659).
const ZSTD_WINDOW_MAX_BITS: u32 = 23;

/// Decompresses `response`, and removes its `Content-Encoding`. The body fails if it grows beyond `max_bytes`.
///
/// # Errors
/// The worker has no memory for the largest window that the coding allows.
pub(crate) fn decompress(
    cx: &Context<'_>,
    response: &mut Response,
    coding: ContentCoding,
    max_bytes: u64,
    need: Need,
) -> Result<(), Rejection> {
    response.head.headers.remove("content-encoding");
    if cx.client.request.method == Method::HEAD {
        response.body = Body::omitted(None);
        return Ok(());
    }
    let no_memory = || {
        let detail = format!("cannot decompress {}: buffering memory is exhausted", coding.token());
        Rejection::new(503, FailureReason::Overload).with_detail(detail)
    };
    let reservation = match coding {
        // About 40 KiB, which is no more than the buffers of a connection.
        ContentCoding::Gzip | ContentCoding::Deflate => None,
        ContentCoding::Zstd => Some(cx.reserve(9 << 20, need).ok_or_else(no_memory)?),
        ContentCoding::Brotli => Some(cx.reserve(20 << 20, need).ok_or_else(no_memory)?),
    };
    let decoder = Decoder {
        engine: Engine::new(coding).ok_or_else(no_memory)?,
        coding,
        stream: Stream::Empty,
        written_bytes: 0,
        max_bytes,
        _reservation: reservation,
    };
    super::apply(&mut response.body, decoder);
    Ok(())
}

struct Decoder {
    engine: Engine,
    coding: ContentCoding,
    stream: Stream,
    written_bytes: u64,
    max_bytes: u64,
    _reservation: Option<Reservation>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stream {
    Empty,
    Open,
    Complete,
}

impl Decoder {
    fn error(&self, cause: &str) -> String {
        format!("cannot decompress the {} response body: {cause}", self.coding.token())
    }

    /// gzip and Zstandard allow several streams in a row.
    fn start_next_stream(&mut self) -> Result<(), String> {
        match self.coding {
            ContentCoding::Gzip => self.engine = Engine::inflate(GZIP_WINDOW_BITS),
            ContentCoding::Zstd => {}
            ContentCoding::Brotli | ContentCoding::Deflate => {
                return Err(self.error("data follows the end of the stream"));
            }
        }
        Ok(())
    }
}

impl Transform for Decoder {
    fn step(
        &mut self,
        operation: Operation,
        input: &[u8],
        output: &mut Vec<u8>,
    ) -> Result<Progress, String> {
        match (operation, self.stream) {
            (Operation::Finish, Stream::Open) => return Err(self.error("it is truncated")),
            (Operation::Flush | Operation::Finish, _) => return Ok(Progress::default()),
            (Operation::Process, Stream::Complete) => self.start_next_stream()?,
            (Operation::Process, _) => {}
        }
        with_scratch(|scratch| {
            let (read_bytes, written, is_complete) =
                self.engine.decode(input, scratch).map_err(|cause| self.error(cause))?;
            self.stream = if is_complete { Stream::Complete } else { Stream::Open };
            self.written_bytes += written as u64;
            if self.written_bytes > self.max_bytes {
                return Err(self.error(&format!("it exceeds {} bytes", self.max_bytes)));
            }
            output.extend_from_slice(&scratch[..written]);
            let has_more = !is_complete && written == scratch.len();
            Ok(Progress { read_bytes, extra_work_bytes: 0, has_more })
        })
    }
}

enum Engine {
    Inflate(Box<Inflate>),
    Brotli(Box<BrotliState<StandardAlloc, StandardAlloc, StandardAlloc>>),
    Zstd(DCtx<'static>),
}

impl Engine {
    fn new(coding: ContentCoding) -> Option<Self> {
        Some(match coding {
            ContentCoding::Gzip => Self::inflate(GZIP_WINDOW_BITS),
            ContentCoding::Deflate => Self::inflate(ZLIB_WINDOW_BITS),
            ContentCoding::Brotli => {
                // The strict decoder rejects the extension for windows above 16 MiB.
                let alloc = StandardAlloc::default();
                Self::Brotli(Box::new(BrotliState::new_strict(alloc, alloc, alloc)))
            }
            ContentCoding::Zstd => {
                let mut context = DCtx::try_create()?;
                context.set_parameter(DParameter::WindowLogMax(ZSTD_WINDOW_MAX_BITS)).ok()?;
                Self::Zstd(context)
            }
        })
    }

    fn inflate(window_bits: u8) -> Self {
        Self::Inflate(Box::new(Inflate::new(true, window_bits)))
    }

    /// Returns the bytes read, the bytes written, and whether the stream is complete.
    fn decode(
        &mut self,
        input: &[u8],
        output: &mut [u8],
    ) -> Result<(usize, usize, bool), &'static str> {
        match self {
            Self::Inflate(inflate) => {
                let (read, written) = (inflate.total_in(), inflate.total_out());
                let status = inflate
                    .decompress(input, output, InflateFlush::NoFlush)
                    .map_err(|error| inflate.error_message().unwrap_or(error.as_str()))?;
                let (read, written) = (inflate.total_in() - read, inflate.total_out() - written);
                Ok((read as usize, written as usize, status == Status::StreamEnd))
            }
            Self::Brotli(state) => {
                let (mut read, mut written) = (0, 0);
                let result = BrotliDecompressStream(
                    &mut input.len(),
                    &mut read,
                    input,
                    &mut output.len(),
                    &mut written,
                    output,
                    &mut 0,
                    state,
                );
                match result {
                    BrotliResult::ResultFailure => Err("invalid data"),
                    result => Ok((read, written, matches!(result, BrotliResult::ResultSuccess))),
                }
            }
            Self::Zstd(context) => {
                let (mut input, mut output) = (InBuffer::around(input), OutBuffer::around(output));
                let remaining = context
                    .decompress_stream(&mut output, &mut input)
                    .map_err(zstd_safe::get_error_name)?;
                Ok((input.pos(), output.pos(), remaining == 0))
            }
        }
    }
}
