//! The compressors. Each worker reuses a few, because creating one costs more than compressing a small response.

use std::cell::RefCell;
use std::sync::Arc;

use ballast_model::spec::filters::compression::ContentCoding;
use brotli::enc::StandardAlloc;
use brotli::enc::encode::{BrotliEncoderOperation, BrotliEncoderStateStruct};
use zlib_rs::{Deflate, DeflateError, DeflateFlush, Status};
use zstd_safe::zstd_sys::ZSTD_EndDirective;
use zstd_safe::{CCtx, CParameter, InBuffer, OutBuffer, ResetDirective};

use super::CompressionCounters;
use crate::Reservation;
use crate::transform::decoder::{GZIP_WINDOW_BITS, ZLIB_WINDOW_BITS};
use crate::transform::{Operation, Progress, Transform, with_scratch};

/// How many idle compressors a worker keeps.
const IDLE_MAX_COUNT: usize = 8;
/// The window of Brotli and Zstandard is 128 KiB. Their defaults take several MiB for each stream.
const WINDOW_BITS: u32 = 17;
/// Limits the match tables of the higher Zstandard levels to suit that window.
const ZSTD_TABLE_BITS: u32 = 16;

thread_local! {
    /// The most recently used compressor is last.
    static IDLE: RefCell<Vec<(Profile, Engine)>> = const { RefCell::new(Vec::new()) };
}

/// A coding and its level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Profile {
    pub(super) coding: ContentCoding,
    pub(super) level: u8,
}

impl Profile {
    /// The most memory that one stream uses.
    pub(super) fn memory_bytes(self) -> usize {
        let kib = match (self.coding, self.level) {
            (ContentCoding::Gzip | ContentCoding::Deflate, _) => 448,
            (ContentCoding::Zstd, ..=1) => 1088,
            (ContentCoding::Zstd, _) => 1536,
            (ContentCoding::Brotli, ..=4) => 3072,
            (ContentCoding::Brotli, _) => 5120,
        };
        kib * 1024
    }
}

/// Compresses one body, and counts it when dropped.
pub(super) struct Encoder {
    profile: Profile,
    /// Taken when the first data arrives, so that responses that wait for their member hold none.
    engine: Option<Engine>,
    is_finished: bool,
    length: Option<u64>,
    read_bytes: u64,
    written_bytes: u64,
    counters: Arc<CompressionCounters>,
    _reservation: Reservation,
}

impl Encoder {
    /// `length` is that of the uncompressed body.
    pub(super) fn new(
        profile: Profile,
        length: Option<u64>,
        counters: Arc<CompressionCounters>,
        reservation: Reservation,
    ) -> Self {
        Self {
            profile,
            engine: None,
            is_finished: false,
            length,
            read_bytes: 0,
            written_bytes: 0,
            counters,
            _reservation: reservation,
        }
    }
}

impl Transform for Encoder {
    fn step(
        &mut self,
        operation: Operation,
        input: &[u8],
        output: &mut Vec<u8>,
    ) -> Result<Progress, String> {
        let coding = self.profile.coding.token();
        let failed = |cause| format!("{coding} compression failed: {cause}");
        let engine = match &mut self.engine {
            Some(engine) => engine,
            none => none.insert(Engine::take(self.profile, self.length).map_err(failed)?),
        };
        with_scratch(|scratch| {
            let (read_bytes, written, has_more) =
                engine.encode(operation, input, scratch).map_err(failed)?;
            output.extend_from_slice(&scratch[..written]);
            self.read_bytes += read_bytes as u64;
            self.written_bytes += written as u64;
            self.is_finished = operation == Operation::Finish && !has_more;
            let has_more = has_more && operation != Operation::Process;
            Ok(Progress { read_bytes, extra_work_bytes: 0, has_more })
        })
    }
}

impl Drop for Encoder {
    fn drop(&mut self) {
        self.counters.add(self.profile.coding, self.read_bytes, self.written_bytes);
        // The Brotli encoder cannot be reset. Resetting zlib-rs in the middle of a level 1 block corrupts the next stream.
        let engine = self.engine.take().filter(|_| self.is_finished);
        let Some(engine @ (Engine::Deflate(_) | Engine::Zstd(_))) = engine else { return };
        // This fails only while the thread exits.
        let _ = IDLE.try_with(|idle| {
            let mut idle = idle.borrow_mut();
            if idle.len() == IDLE_MAX_COUNT {
                idle.remove(0);
            }
            idle.push((self.profile, engine));
        });
    }
}

enum Engine {
    Deflate(Box<Deflate>),
    Brotli(Box<BrotliEncoderStateStruct<StandardAlloc>>),
    Zstd(CCtx<'static>),
}

impl Engine {
    /// An idle or new compressor at the start of a stream.
    fn take(profile: Profile, length: Option<u64>) -> Result<Self, &'static str> {
        let idle = IDLE.with_borrow_mut(|idle| {
            let at = idle.iter().rposition(|(other, _)| *other == profile)?;
            Some(idle.remove(at).1)
        });
        let mut engine = idle.map_or_else(|| Self::new(profile), Ok)?;
        match &mut engine {
            Self::Deflate(deflate) => deflate.reset(),
            Self::Brotli(_) => {}
            Self::Zstd(context) => {
                context.reset(ResetDirective::SessionOnly).map_err(zstd_safe::get_error_name)?;
                // A known length lets it clear smaller tables.
                context.set_pledged_src_size(length).map_err(zstd_safe::get_error_name)?;
            }
        }
        Ok(engine)
    }

    fn new(Profile { coding, level }: Profile) -> Result<Self, &'static str> {
        let deflate = |bits| Self::Deflate(Box::new(Deflate::new(level.into(), true, bits)));
        Ok(match coding {
            ContentCoding::Gzip => deflate(GZIP_WINDOW_BITS),
            ContentCoding::Deflate => deflate(ZLIB_WINDOW_BITS),
            ContentCoding::Brotli => {
                let mut state = Box::new(BrotliEncoderStateStruct::new(StandardAlloc::default()));
                state.params.quality = level.into();
                state.params.lgwin = WINDOW_BITS.cast_signed();
                Self::Brotli(state)
            }
            ContentCoding::Zstd => {
                let mut context = CCtx::try_create().ok_or("out of memory")?;
                let mut set =
                    |parameter| context.set_parameter(parameter).map_err(zstd_safe::get_error_name);
                set(CParameter::CompressionLevel(level.into()))?;
                set(CParameter::WindowLog(WINDOW_BITS))?;
                if level > 1 {
                    set(CParameter::HashLog(ZSTD_TABLE_BITS))?;
                    set(CParameter::ChainLog(ZSTD_TABLE_BITS))?;
                }
                Self::Zstd(context)
            }
        })
    }

    /// Returns the bytes read, the bytes written, and whether a flush or finish is incomplete.
    fn encode(
        &mut self,
        operation: Operation,
        input: &[u8],
        output: &mut [u8],
    ) -> Result<(usize, usize, bool), &'static str> {
        match self {
            Self::Deflate(deflate) => encode_deflate(deflate, operation, input, output),
            Self::Brotli(state) => encode_brotli(state, operation, input, output),
            Self::Zstd(context) => {
                let directive = match operation {
                    Operation::Process => ZSTD_EndDirective::ZSTD_e_continue,
                    Operation::Flush => ZSTD_EndDirective::ZSTD_e_flush,
                    Operation::Finish => ZSTD_EndDirective::ZSTD_e_end,
                };
                let (mut input, mut output) = (InBuffer::around(input), OutBuffer::around(output));
                let remaining = context
                    .compress_stream2(&mut output, &mut input, directive)
                    .map_err(zstd_safe::get_error_name)?;
                Ok((input.pos(), output.pos(), remaining > 0))
            }
        }
    }
}

fn encode_deflate(
    deflate: &mut Deflate,
    operation: Operation,
    input: &[u8],
    output: &mut [u8],
) -> Result<(usize, usize, bool), &'static str> {
    let flush = match operation {
        Operation::Process => DeflateFlush::NoFlush,
        Operation::Flush => DeflateFlush::SyncFlush,
        Operation::Finish => DeflateFlush::Finish,
    };
    let (read, written) = (deflate.total_in(), deflate.total_out());
    let status = deflate.compress(input, output, flush).map_err(DeflateError::as_str)?;
    let read = (deflate.total_in() - read) as usize;
    let written = (deflate.total_out() - written) as usize;
    let has_more = match operation {
        Operation::Finish => status != Status::StreamEnd,
        Operation::Process | Operation::Flush => written == output.len(),
    };
    Ok((read, written, has_more))
}

fn encode_brotli(
    state: &mut BrotliEncoderStateStruct<StandardAlloc>,
    operation: Operation,
    input: &[u8],
    output: &mut [u8],
) -> Result<(usize, usize, bool), &'static str> {
    let directive = match operation {
        Operation::Process => BrotliEncoderOperation::BROTLI_OPERATION_PROCESS,
        Operation::Flush => BrotliEncoderOperation::BROTLI_OPERATION_FLUSH,
        Operation::Finish => BrotliEncoderOperation::BROTLI_OPERATION_FINISH,
    };
    let (mut read, mut written) = (0, 0);
    let is_ok = state.compress_stream(
        directive,
        &mut input.len(),
        input,
        &mut read,
        &mut output.len(),
        output,
        &mut written,
        &mut None,
        &mut |_, _, _, _| {},
    );
    let has_more = match operation {
        Operation::Finish => !state.is_finished(),
        Operation::Process | Operation::Flush => state.has_more_output(),
    };
    if is_ok { Ok((read, written, has_more)) } else { Err("encoder error") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compression::tests::text;
    use crate::transform::OUTPUT_BYTES;

    #[test]
    fn a_compressor_uses_no_more_memory_than_is_reserved() {
        use ContentCoding::{Brotli, Gzip, Zstd};
        let content = text(600_000);
        let mut exceeded = Vec::new();
        for (coding, level) in
            [(Gzip, 1), (Zstd, 1), (Zstd, 4), (Zstd, 9), (Brotli, 1), (Brotli, 4), (Brotli, 6)]
        {
            let profile = Profile { coding, level };
            let (mut output, mut foreign_bytes) = (vec![0; OUTPUT_BYTES], 0);
            let allocated = allocation_counter::measure(|| {
                let mut engine = Engine::new(profile).unwrap();
                let mut rest = &content[..];
                while !rest.is_empty() {
                    let input = &rest[..rest.len().min(32 * 1024)];
                    rest =
                        &rest[engine.encode(Operation::Process, input, &mut output).unwrap().0..];
                }
                while engine.encode(Operation::Finish, &[], &mut output).unwrap().2 {}
                if let Engine::Zstd(context) = &engine {
                    foreign_bytes = context.sizeof();
                }
            });
            let used = allocated.bytes_max as usize + foreign_bytes + 2 * OUTPUT_BYTES;
            println!("{profile:?} uses {} KiB", used / 1024);
            exceeded.extend((used > profile.memory_bytes()).then_some((profile, used)));
        }
        assert_eq!(exceeded, []);
    }
}
