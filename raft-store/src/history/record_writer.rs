//! Hashes and compresses the documents of history records, one record at a time.
//!
//! Invariant: each record's documents are compressed separately, so a record can be read without the others.

use std::io::Write;

use flate2::Compression;
use flate2::write::DeflateEncoder;

use super::digest::Digest;

/// Bytes to buffer before calling the compressor. Each call has a high fixed cost.
const CHUNK_BYTES: usize = 64 * 1024;

/// Documents up to this total size are stored uncompressed, because starting the compressor costs more than it saves.
const PLAIN_MAX_BYTES: u16 = 2 * 1024;

/// Builds the documents of a record. Its buffers take a few hundred kilobytes and are reused between records.
#[derive(Debug)]
pub(crate) struct RecordWriter {
    line: Vec<u8>,
    /// Lines to be compressed.
    lines: Vec<u8>,
    encoder: DeflateEncoder<Vec<u8>>,
    /// Whether some of the current record's lines have already been compressed.
    has_begun: bool,
}

impl Default for RecordWriter {
    fn default() -> Self {
        let encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
        Self { line: Vec::new(), lines: Vec::new(), encoder, has_begun: false }
    }
}

impl RecordWriter {
    /// Returns the hash of what `write` writes, or `None` if `write` returns false.
    pub(super) fn hash(&mut self, write: impl FnOnce(&mut Vec<u8>) -> bool) -> Option<Digest> {
        self.line.clear();
        if write(&mut self.line) {
            return Some(Digest::of(&self.line));
        }
        self.line.clear();
        None
    }

    /// Appends the last hashed document to the record as a line. If there was no document, the line is empty.
    pub(super) fn keep(&mut self) {
        self.lines.extend_from_slice(&self.line);
        self.lines.push(b'\n');
        if self.lines.len() >= CHUNK_BYTES {
            self.compress();
        }
    }

    /// Returns the record's compressed lines and resets the writer for the next record.
    pub(super) fn finish(&mut self) -> Option<Vec<u8>> {
        let length = u16::try_from(self.lines.len()).ok();
        if let Some(length) = length.filter(|length| !self.has_begun && *length <= PLAIN_MAX_BYTES)
        {
            let plain = plain_block(length, &self.lines);
            self.lines.clear();
            return Some(plain);
        }
        self.compress();
        self.has_begun = false;
        let mut compressed = self.encoder.reset(Vec::new()).ok()?;
        compressed.shrink_to_fit();
        Some(compressed)
    }

    fn compress(&mut self) {
        // Writing to a `Vec` cannot fail.
        let _ = self.encoder.write_all(&self.lines);
        self.lines.clear();
        self.has_begun = true;
    }
}

/// Builds a final, uncompressed DEFLATE block (RFC 1951 §3.2.4).
fn plain_block(length: u16, bytes: &[u8]) -> Vec<u8> {
    const LAST_AND_PLAIN: u8 = 1;
    let (low, high) = (length.to_le_bytes(), (!length).to_le_bytes());
    [&[LAST_AND_PLAIN], &low[..], &high[..], bytes].concat()
}
