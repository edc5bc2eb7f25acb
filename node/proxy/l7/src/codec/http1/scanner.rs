//! Finds the end of a head.
//!
//! Invariant: every line of a complete head ends in CRLF, and only the last one is empty.

use super::search::{BLOCK_BYTES, line_feeds};
use crate::codec::head::HeadError;

/// Finds the end of a head incrementally, reading each byte once.
#[derive(Clone, Copy, Debug, Default)]
pub struct HeadScanner {
    scanned_bytes: usize,
    line_start: usize,
    line_count: usize,
}

/// The result of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scan {
    /// The head is incomplete.
    Partial,
    /// The head is complete.
    Complete {
        /// The length of the head, including the empty line.
        length: usize,
        /// Lines between the start line and the empty line.
        field_count: usize,
    },
    /// An empty line precedes the start line. A server should skip it (RFC 9112 §2.2).
    EmptyLine,
}

impl HeadScanner {
    /// Whether the end of the start line has not been seen yet.
    pub fn is_in_start_line(&self) -> bool {
        self.line_count == 0
    }

    /// Continues the scan. `input` must start with the bytes that earlier calls have seen.
    ///
    /// # Errors
    /// A line ends in a bare LF.
    pub fn advance(&mut self, input: &[u8]) -> Result<Scan, HeadError> {
        let Self { mut scanned_bytes, mut line_start, mut line_count } = *self;
        while scanned_bytes < input.len() {
            let mut found = line_feeds(input, scanned_bytes);
            while found != 0 {
                let lf = scanned_bytes + found.trailing_zeros() as usize;
                found &= found - 1;
                if lf == line_start || input[lf - 1] != b'\r' {
                    return Err(HeadError::BareLf);
                }
                if lf - line_start == 1 {
                    let length = lf + 1;
                    *self = Self { scanned_bytes: length, line_start: length, line_count };
                    return Ok(match line_count.checked_sub(1) {
                        Some(field_count) => Scan::Complete { length, field_count },
                        None => Scan::EmptyLine,
                    });
                }
                (line_start, line_count) = (lf + 1, line_count + 1);
            }
            scanned_bytes += BLOCK_BYTES;
        }
        *self = Self { scanned_bytes: input.len(), line_start, line_count };
        Ok(Scan::Partial)
    }
}
