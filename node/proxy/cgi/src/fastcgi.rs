//! FastCGI 1.0 records, for one request in the responder role on a connection of its own.
//!
//! ```text
//! to the member:    BEGIN_REQUEST  PARAMS…  PARAMS(empty)  STDIN…  STDIN(empty)
//! from the member:  (STDOUT | STDERR)…  END_REQUEST
//! ```
//! Connections are never kept: a PHP-FPM worker serves one connection at a time, so an idle one would occupy a worker.
//!
//! Invariant: a response is complete only after `END_REQUEST`.

use crate::Refusal;
use crate::variables::Variables;

/// The size of a record's header.
pub const HEADER_BYTES: usize = 8;
/// The most content in one record.
pub const CONTENT_MAX_BYTES: usize = u16::MAX as usize;
/// The most error output that is kept of one request.
pub const STDERR_MAX_BYTES: usize = 2_048;

const VERSION: u8 = 1;
const REQUEST_ID: u8 = 1;
const BEGIN_REQUEST: u8 = 1;
const END_REQUEST: u8 = 3;
const PARAMS: u8 = 4;
const STDIN: u8 = 5;
const STDOUT: u8 = 6;
const STDERR: u8 = 7;
/// The content of `BEGIN_REQUEST`: the responder role, without `FCGI_KEEP_CONN`.
const RESPONDER: [u8; 8] = [0, 1, 0, 0, 0, 0, 0, 0];
/// The content of `END_REQUEST`: an exit status of 4 bytes, the protocol status, and 3 reserved bytes.
const END_BYTES: usize = 8;

/// The header of a record with `length` bytes of the request body. Length 0 ends the body.
pub fn stdin_header(length: u16) -> [u8; HEADER_BYTES] {
    header(STDIN, length)
}

pub(crate) fn encode_head(variables: &Variables<'_>) -> Result<Vec<u8>, Refusal> {
    let mut output = Vec::with_capacity(1_024);
    output.extend(header(BEGIN_REQUEST, RESPONDER.len() as u16));
    output.extend(RESPONDER);
    let (mut start, mut length) = (output.len(), 0_u16);
    output.extend(header(PARAMS, 0));
    for (name, value) in variables.iter() {
        let size = |text: &[u8]| text.len() + if text.len() < 0x80 { 1 } else { 4 };
        let pair_bytes = u16::try_from(size(name) + size(value)).map_err(|_| Refusal::TooLarge)?;
        // The specification lets a pair span records, but PHP parses each record separately.
        if length.checked_add(pair_bytes).is_none() {
            (start, length) = (output.len(), 0);
            output.extend(header(PARAMS, 0));
        }
        for text in [name, value] {
            match text.len() {
                short @ ..0x80 => output.push(short as u8),
                long => output.extend((long as u32 | 1 << 31).to_be_bytes()),
            }
        }
        output.extend(name);
        output.extend(value);
        length += pair_bytes;
        output[start..start + HEADER_BYTES].copy_from_slice(&header(PARAMS, length));
    }
    output.extend(header(PARAMS, 0));
    Ok(output)
}

fn header(kind: u8, length: u16) -> [u8; HEADER_BYTES] {
    let [high, low] = length.to_be_bytes();
    [VERSION, kind, 0, REQUEST_ID, high, low, 0, 0]
}

/// Why a member's records are not a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The version, type, request ID or length of a record is wrong.
    #[error("the data is not a FastCGI response; check the pool's protocol")]
    Malformed,
    /// `END_REQUEST` has this protocol status instead of `FCGI_REQUEST_COMPLETE`.
    #[error("the FastCGI server rejected the request with protocol status {0}")]
    Rejected(u8),
}

/// Extracts the CGI response from a member's records.
#[derive(Debug, Default)]
pub struct Decoder {
    header: [u8; HEADER_BYTES],
    header_bytes: usize,
    /// What remains of the current record.
    content_bytes: usize,
    padding_bytes: usize,
    stderr: Vec<u8>,
    is_done: bool,
}

impl Decoder {
    /// Consumes all of `input`, moves the response bytes in it to its start, and returns their number.
    ///
    /// # Errors
    /// The records are invalid.
    pub fn decode(&mut self, input: &mut [u8]) -> Result<usize, RecordError> {
        let (mut read, mut written) = (0, 0);
        while read < input.len() && !self.is_done {
            let rest = &input[read..];
            if self.content_bytes > 0 {
                let count = rest.len().min(self.content_bytes);
                if self.header[1] == STDOUT {
                    input.copy_within(read..read + count, written);
                    written += count;
                } else {
                    self.take_control_content(&rest[..count])?;
                }
                self.content_bytes -= count;
                self.is_done = self.header[1] == END_REQUEST && self.content_bytes == 0;
                read += count;
            } else if self.padding_bytes > 0 {
                let count = rest.len().min(self.padding_bytes);
                self.padding_bytes -= count;
                read += count;
            } else {
                read += self.take_header(rest)?;
            }
        }
        Ok(written)
    }

    /// Whether the member has ended the response.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// The first [`STDERR_MAX_BYTES`] of the error output.
    pub fn stderr(&self) -> &[u8] {
        self.stderr.trim_ascii()
    }

    fn take_header(&mut self, input: &[u8]) -> Result<usize, RecordError> {
        let count = input.len().min(HEADER_BYTES - self.header_bytes);
        self.header[self.header_bytes..][..count].copy_from_slice(&input[..count]);
        self.header_bytes = (self.header_bytes + count) % HEADER_BYTES;
        if self.header_bytes > 0 {
            return Ok(count);
        }
        let [VERSION, kind, 0, REQUEST_ID, high, low, padding, _] = self.header else {
            return Err(RecordError::Malformed);
        };
        self.content_bytes = u16::from_be_bytes([high, low]).into();
        self.padding_bytes = padding.into();
        match (kind, self.content_bytes) {
            (STDOUT | STDERR, _) | (END_REQUEST, END_BYTES) => Ok(count),
            _ => Err(RecordError::Malformed),
        }
    }

    fn take_control_content(&mut self, content: &[u8]) -> Result<(), RecordError> {
        if self.header[1] == STDERR {
            self.stderr.extend(content.iter().take(STDERR_MAX_BYTES - self.stderr.len()));
            return Ok(());
        }
        // The protocol status is the fourth byte from the end.
        match self.content_bytes.checked_sub(4).and_then(|at| content.get(at)) {
            Some(&status @ 1..) => Err(RecordError::Rejected(status)),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
