//! A header block while it is read: integers, texts and literal fields (RFC 7541 §5 and §6.2).
//!
//! Invariant: what is written in the place of a text stands for as many bytes as that text.

use std::ops::Range;

use super::Name;
use super::table::{Field, FieldTable};
use crate::codec::huffman::{self, Undecodable};

/// As much of a name as tells which pseudo-field it is: one byte more than the longest has.
const NAME_START_BYTES: usize = 11;
/// Most bytes of an integer, as the protocol's own reader has it.
const INTEGER_MAX_BYTES: usize = 5;
/// Says that a text is in the code of [`huffman`].
const IS_CODED: u8 = 0x80;

pub(super) struct Block<'a> {
    bytes: &'a [u8],
    at: usize,
    /// Places that can't go on as they are, and what stands there instead.
    repairs: Vec<(Range<usize>, Vec<u8>)>,
}

/// A text as it stands in the block, with its length in front.
struct Text<'a> {
    at: Range<usize>,
    bytes: &'a [u8],
    is_coded: bool,
}

impl Text<'_> {
    #[inline(always)]
    fn each(&self, mut see: impl FnMut(u8)) -> Result<(), Undecodable> {
        if self.is_coded {
            return huffman::decode(self.bytes, see);
        }
        self.bytes.iter().for_each(|byte| see(*byte));
        Ok(())
    }

    /// Whether it is UTF-8, without which the protocol takes no pseudo-field.
    fn is_utf8(&self) -> Result<bool, Undecodable> {
        let mut decoded = Vec::new();
        self.each(|byte| decoded.push(byte))?;
        Ok(std::str::from_utf8(&decoded).is_ok())
    }
}

impl<'a> Block<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, at: 0, repairs: Vec::new() }
    }

    /// The first byte of the next field.
    pub(super) fn peek(&self) -> Option<u8> {
        self.bytes.get(self.at).copied()
    }

    fn next(&mut self) -> Result<u8, Undecodable> {
        let byte = self.peek().ok_or(Undecodable)?;
        self.at += 1;
        Ok(byte)
    }

    /// RFC 7541 §5.1.
    pub(super) fn integer(&mut self, prefix_bits: u32) -> Result<usize, Undecodable> {
        let most = (1 << prefix_bits) - 1;
        let mut value = usize::from(self.next()?) & most;
        if value < most {
            return Ok(value);
        }
        for place in 0..INTEGER_MAX_BYTES - 1 {
            let byte = self.next()?;
            value += usize::from(byte & 0x7f) << (7 * place);
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(Undecodable)
    }

    fn text(&mut self) -> Result<Text<'a>, Undecodable> {
        let start = self.at;
        let is_coded = self.peek().ok_or(Undecodable)? & IS_CODED != 0;
        let length = self.integer(7)?;
        let bytes = self.bytes.get(self.at..self.at + length).ok_or(Undecodable)?;
        self.at += length;
        Ok(Text { at: start..self.at, bytes, is_coded })
    }

    /// A field whose value stands in the block, and its name too unless the table has it.
    pub(super) fn literal(
        &mut self,
        table: &FieldTable,
        prefix_bits: u32,
    ) -> Result<Field, Undecodable> {
        let start = self.at;
        let kind = self.peek().ok_or(Undecodable)? & !((1 << prefix_bits) - 1);
        let mut has_good_name = false;
        let mut field = match self.integer(prefix_bits)? {
            0 => self.literal_name()?,
            index => {
                let Field { name, name_bytes, is_name_replaced, .. } = table.field(index)?;
                // The protocol's table has the harmless name that went on, which is as long unless there was none.
                has_good_name = is_name_replaced && name_bytes > 0;
                let name = if has_good_name { Name::Plain } else { name };
                Field { is_name_replaced, ..Field::named(name, name_bytes) }
            }
        };
        let value = self.text()?;
        see_value(&mut field, &value)?;
        has_good_name |= field.name == Name::Plain && !field.is_name_replaced;
        if has_good_name {
            if field.is_value_malformed {
                self.repairs.push((value.at, zeros(field.value_bytes)));
            }
        } else if field.is_malformed() {
            // Nothing harmless can be said under the name of a pseudo-field.
            field.is_name_replaced = true;
            // There are no fields without a name.
            let name_bytes = field.name_bytes.max(1);
            let value_bytes = (field.name_bytes + field.value_bytes).saturating_sub(name_bytes);
            let texts = [&[kind][..], &zeros(name_bytes), &zeros(value_bytes)];
            self.repairs.push((start..self.at, texts.concat()));
        }
        Ok(field)
    }

    fn literal_name(&mut self) -> Result<Field, Undecodable> {
        let text = self.text()?;
        let (mut start, mut length, mut is_fine) = ([0; NAME_START_BYTES], 0, true);
        text.each(|byte| {
            if let Some(place) = start.get_mut(length) {
                *place = byte;
            }
            is_fine &= is_name_byte(byte) || (length == 0 && byte == b':');
            length += 1;
        })?;
        let name = Name::of_literal(&start[..length.min(NAME_START_BYTES)]);
        let is_name_replaced = !is_fine || length == 0 || name.is_none();
        Ok(Field { is_name_replaced, ..Field::named(name.unwrap_or(Name::Plain), length) })
    }

    /// The block with other texts where some can't go on.
    pub(super) fn repaired(&self) -> Vec<u8> {
        let mut output = Vec::with_capacity(self.bytes.len() + 64);
        let mut from = 0;
        for (range, text) in &self.repairs {
            output.extend_from_slice(&self.bytes[from..range.start]);
            output.extend_from_slice(text);
            from = range.end;
        }
        output.extend_from_slice(&self.bytes[from..]);
        output
    }
}

/// Takes in what a field's value says of it.
fn see_value(field: &mut Field, value: &Text<'_>) -> Result<(), Undecodable> {
    let name = field.name;
    let (mut length, mut first, mut is_fine, mut is_ascii) = (0, 0, true, true);
    if name == Name::Plain {
        value.each(|byte| (is_fine, length) = (is_fine & is_value_byte(byte), length + 1))?;
    } else {
        value.each(|byte| {
            is_fine &= match name {
                Name::Method => is_token_byte(byte),
                Name::Status => byte.is_ascii_digit(),
                // RFC 9113 §8.3.1: the path and the query alone.
                Name::Path => byte != b'#',
                _ => true,
            };
            is_ascii &= byte.is_ascii();
            if length == 0 {
                first = byte;
            }
            length += 1;
        })?;
    }
    field.value_bytes = length;
    field.is_informational = name == Name::Status && first == b'1';
    let is_whole = match name {
        Name::Plain => true,
        Name::Method => length > 0,
        Name::Status => length == 3 && first != b'0',
        _ => is_ascii || value.is_utf8()?,
    };
    field.is_value_malformed = !is_fine || !is_whole;
    Ok(())
}

/// A text of so many `0`, which have the shortest code: never longer than what it stands for.
fn zeros(count: usize) -> Vec<u8> {
    let bits = 5 * count;
    let length = bits.div_ceil(8);
    let mut output = vec![IS_CODED];
    if length < 0x7f {
        output[0] |= length as u8;
    } else {
        output[0] |= 0x7f;
        let mut rest = length - 0x7f;
        while rest >= 0x80 {
            output.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        output.push(rest as u8);
    }
    output.resize(output.len() + length, 0);
    if let Some(last) = output.last_mut()
        && !bits.is_multiple_of(8)
    {
        *last |= 0xff >> (bits % 8);
    }
    output
}

/// RFC 9113 §8.2.1: names are lowercase.
fn is_name_byte(byte: u8) -> bool {
    is_token_byte(byte) && !byte.is_ascii_uppercase()
}

/// RFC 9110 §5.6.2.
fn is_token_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte)
}

/// RFC 9110 §5.5.
fn is_value_byte(byte: u8) -> bool {
    byte == b'\t' || (byte >= b' ' && byte != 0x7f)
}
