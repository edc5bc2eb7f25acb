//! QPACK field sections without a dynamic table (RFC 9204 §4.5).
//!
//! Invariant: a decoded field is at most 8/5 of its encoding, or an entry of the static table.

use super::static_table::{self, ENTRIES};
use super::{Violation, code};
use crate::codec::huffman;

const INVALID: Violation =
    Violation::new(code::QPACK_DECOMPRESSION_FAILED, &"an invalid QPACK field section");

/// The beginning of a section that does not use the dynamic table.
pub(super) const PREFIX: [u8; 2] = [0, 0];

/// Calls `take` with each name and value of `section`. They are assembled in `scratch`.
pub(super) fn decode<E: From<Violation>>(
    mut section: &[u8],
    scratch: &mut Vec<u8>,
    mut take: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let input = &mut section;
    let insert_count = integer(input, 8)?;
    let is_negative = input.first().is_some_and(|byte| byte & 0x80 != 0);
    integer(input, 7)?;
    if insert_count != 0 || is_negative {
        return Err(INVALID.into());
    }
    let entry = |index: usize| ENTRIES.get(index).ok_or(INVALID);
    while let Some(&first) = input.first() {
        scratch.clear();
        if first & 0b1100_0000 == 0b1100_0000 {
            let (name, value) = entry(integer(input, 6)?)?;
            take(name.as_bytes(), value.as_bytes())?;
        } else if first & 0b1101_0000 == 0b0101_0000 {
            let (name, _) = entry(integer(input, 4)?)?;
            string(input, 7, scratch)?;
            take(name.as_bytes(), scratch)?;
        } else if first & 0b1110_0000 == 0b0010_0000 {
            string(input, 3, scratch)?;
            let name_bytes = scratch.len();
            string(input, 7, scratch)?;
            take(&scratch[..name_bytes], &scratch[name_bytes..])?;
        } else {
            // It refers to the dynamic table.
            return Err(INVALID.into());
        }
    }
    Ok(())
}

/// An integer that starts in the lower `bits` of a byte (RFC 7541 §5.1).
fn integer(input: &mut &[u8], bits: u32) -> Result<usize, Violation> {
    let mask = (1 << bits) - 1;
    let mut number = usize::from(*input.split_off_first().ok_or(INVALID)?) & mask;
    if number < mask {
        return Ok(number);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *input.split_off_first().ok_or(INVALID)?;
        number += usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(number);
        }
    }
    Err(INVALID)
}

/// Appends a string whose length starts in the lower `bits` of a byte. The bit above says whether it is compressed.
fn string(input: &mut &[u8], bits: u32, output: &mut Vec<u8>) -> Result<(), Violation> {
    let is_compressed = input.first().ok_or(INVALID)? >> bits & 1 != 0;
    let length = integer(input, bits)?;
    let bytes = input.split_off(..length).ok_or(INVALID)?;
    if is_compressed {
        return huffman::decode(bytes, |byte| output.push(byte)).map_err(|_| INVALID);
    }
    output.extend_from_slice(bytes);
    Ok(())
}

fn put_integer(output: &mut Vec<u8>, flags: u8, bits: u32, number: usize) {
    let mask = (1 << bits) - 1;
    output.push(flags | number.min(mask) as u8);
    let Some(mut rest) = number.checked_sub(mask) else { return };
    while rest >= 0x80 {
        output.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    output.push(rest as u8);
}

fn put_value(output: &mut Vec<u8>, value: &[u8]) {
    put_integer(output, 0, 7, value.len());
    output.extend_from_slice(value);
}

/// Appends the `:status` field.
pub(super) fn put_status(output: &mut Vec<u8>, status: u16) {
    match status {
        200 => put_integer(output, 0b1100_0000, 6, 25),
        _ => {
            put_integer(output, 0b0101_0000, 4, 25);
            put_value(output, itoa::Buffer::new().format(status).as_bytes());
        }
    }
}

/// Appends a field, with its name in lower case.
pub(super) fn put_field(output: &mut Vec<u8>, name: &[u8], value: &[u8]) {
    let known = static_table::of_response_name(name);
    if let Some(index) = known.clone().find(|index| ENTRIES[*index].1.as_bytes() == value) {
        return put_integer(output, 0b1100_0000, 6, index);
    }
    if known.is_empty() {
        put_integer(output, 0b0010_0000, 3, name.len());
        output.extend(name.iter().map(u8::to_ascii_lowercase));
    } else {
        put_integer(output, 0b0101_0000, 4, known.start);
    }
    put_value(output, value);
}
