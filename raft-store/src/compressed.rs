//! Compresses large log entries for storage and replication. Configurations are repetitive: 10,000 virtual servers
//! shrink to a twentieth of their size, and LZ4 costs less time than it saves in copying.
//!
//! ```text
//! LZ4 frame of the JSON │ length of the JSON, u32 LE
//! ```
//!
//! Invariant: decompressed data never exceeds the maximum size of a message between nodes.

use std::io::{self, Read, Write};

use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use serde::Serialize;

use crate::transport::MESSAGE_MAX_BYTES;

/// Commands smaller than this are not compressed.
pub(crate) const MIN_BYTES: usize = 64 * 1024;

/// Serializes `value` as JSON and compresses it. CPU-intensive.
pub(crate) fn encode(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let frame = FrameInfo::new().block_size(BlockSize::Max256KB);
    let mut json = Counted { into: FrameEncoder::with_frame_info(frame, Vec::new()), bytes: 0 };
    serde_json::to_writer(&mut json, value)?;
    let mut compressed = json.into.finish()?;
    let length = u32::try_from(json.bytes).map_err(io::Error::other)?;
    compressed.extend_from_slice(&length.to_le_bytes());
    Ok(compressed)
}

/// Decompresses the output of [`encode`] back to JSON. CPU-intensive.
pub(crate) fn decode(compressed: &[u8]) -> io::Result<Vec<u8>> {
    let (frame, length) = compressed.split_last_chunk().ok_or(io::ErrorKind::UnexpectedEof)?;
    let length = u32::from_le_bytes(*length) as usize;
    if length > MESSAGE_MAX_BYTES {
        return Err(io::Error::other(format!(
            "the decompressed size ({length} bytes) exceeds the limit"
        )));
    }
    let mut json = vec![0; length];
    FrameDecoder::new(frame).read_exact(&mut json)?;
    Ok(json)
}

/// A writer that counts the bytes passing through it.
struct Counted<W> {
    into: W,
    bytes: usize,
}

impl<W: Write> Write for Counted<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.into.write(bytes).inspect(|written| self.bytes += written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.into.flush()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn repetitive_data_compresses_well_and_round_trips() {
        let value = vec![("10.0.0.1", 8080); 50_000];
        let (json, compressed) = (serde_json::to_vec(&value).unwrap(), encode(&value).unwrap());
        assert!(compressed.len() * 20 < json.len(), "{}", compressed.len());
        assert_eq!(decode(&compressed).unwrap(), json);
    }

    #[test]
    fn length_above_the_limit_or_the_content_size_is_rejected() {
        for length in [u32::MAX, 100] {
            let mut compressed = encode(&"short").unwrap();
            *compressed.last_chunk_mut().unwrap() = length.to_le_bytes();
            decode(&compressed).unwrap_err();
        }
    }

    proptest! {
        #[test]
        fn corruption_never_changes_the_decoded_length(text in "[ab]{0,200}", at: usize, byte: u8) {
            let mut compressed = encode(&text).unwrap();
            let at = at % (compressed.len() - 4);
            compressed[at] = byte;
            prop_assert!(decode(&compressed).ok().is_none_or(|json| json.len() == text.len() + 2));
        }
    }
}
