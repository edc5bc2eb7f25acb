//! Flattens JSON into arguments, named as libmodsecurity names them: `json.items.array_0.price`.
//!
//! Unlike `serde_json`, it keeps the spelling of numbers, accepts the lone surrogates that browsers send, and says what
//! is left of a truncated document.

use super::{ARGUMENTS_MAX_COUNT, BODY_MAX_DEPTH, Stop, TOO_DEEP, TOO_MANY};
use crate::transform::{control, hex_number};
use crate::values::Values;
use crate::variable::Source;

const INVALID: &str = "invalid JSON";

struct Parser<'a, 'v> {
    rest: &'a [u8],
    values: &'v mut Values,
    path: Vec<u8>,
    text: Vec<u8>,
    /// Each name repeats its parents' keys, so without a limit their size would be quadratic.
    name_budget_bytes: usize,
}

pub(super) fn parse<'a>(values: &mut Values, body: &'a [u8]) -> Result<(), Stop<'a>> {
    let rest = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body);
    let name_budget_bytes = (256 << 10) + 8 * body.len();
    let mut parser =
        Parser { rest, values, path: b"json".into(), text: Vec::new(), name_budget_bytes };
    match parser.value(0) {
        Ok(()) if parser.rest.trim_ascii().is_empty() => Ok(()),
        result => Err(Stop { reason: result.err().unwrap_or(INVALID), rest: parser.rest }),
    }
}

impl Parser<'_, '_> {
    fn eat(&mut self, byte: u8) -> bool {
        self.rest = self.rest.trim_ascii_start();
        self.rest.strip_prefix(&[byte]).map(|rest| self.rest = rest).is_some()
    }

    fn require(&mut self, byte: u8) -> Result<(), &'static str> {
        if self.eat(byte) { Ok(()) } else { Err(INVALID) }
    }

    fn value(&mut self, depth: usize) -> Result<(), &'static str> {
        if depth > BODY_MAX_DEPTH {
            return Err(TOO_DEEP);
        }
        if self.values.list(Source::Form).len() >= ARGUMENTS_MAX_COUNT {
            return Err(TOO_MANY);
        }
        let left = self.name_budget_bytes.checked_sub(self.path.len());
        self.name_budget_bytes = left.ok_or("the JSON keys are too long")?;
        self.text.clear();
        let mut result = Ok(());
        if let Some([_, close]) = [*b"{}", *b"[]"].into_iter().find(|it| self.eat(it[0])) {
            if !self.eat(close) {
                return self.members(close, depth);
            }
            // An empty container becomes an empty argument, so that rules see its key.
        } else if self.eat(b'"') {
            result = string(&mut self.rest, &mut self.text);
        } else {
            self.literal()?;
        }
        self.values.add(Source::Form, &self.path, &self.text);
        result
    }

    fn members(&mut self, close: u8, depth: usize) -> Result<(), &'static str> {
        let parent_bytes = self.path.len();
        for index in 0_usize.. {
            self.path.truncate(parent_bytes);
            self.path.push(b'.');
            if close == b']' {
                self.path.extend(b"array_");
                self.path.extend(itoa::Buffer::new().format(index).bytes());
            } else {
                self.require(b'"')?;
                string(&mut self.rest, &mut self.path)?;
                self.require(b':')?;
            }
            self.value(depth + 1)?;
            if !self.eat(b',') {
                break;
            }
        }
        self.require(close)
    }

    fn literal(&mut self) -> Result<(), &'static str> {
        let is_end = |it: &u8| !it.is_ascii_alphanumeric() && !b"+-.".contains(it);
        let word = self.rest.split(is_end).next().unwrap_or_default();
        let is_number = || str::from_utf8(word).is_ok_and(|it| it.parse::<f64>().is_ok());
        match word {
            b"null" => {}
            b"true" | b"false" => self.text.extend(word),
            [b'-' | b'0'..=b'9', ..] if is_number() => self.text.extend(word),
            _ => return Err(INVALID),
        }
        self.rest = &self.rest[word.len()..];
        Ok(())
    }
}

/// Reads a string after its opening quote.
fn string(rest: &mut &[u8], out: &mut Vec<u8>) -> Result<(), &'static str> {
    let unit = |text: &[u8]| Some(hex_number(text.strip_prefix(b"\\u")?, 4)? as u16);
    loop {
        let plain_bytes = memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len());
        out.extend(rest.split_off(..plain_bytes).unwrap_or_default());
        *rest = match *rest {
            [b'"', after @ ..] => {
                *rest = after;
                return Ok(());
            }
            [_, letter, after @ ..] if b"\"\\/bfnrt".contains(letter) => {
                out.push(control(*letter));
                after
            }
            escapes => {
                let decoded = char::decode_utf16(escapes.chunks(6).map_while(unit)).next();
                let decoded = decoded.ok_or(INVALID)?.unwrap_or('?');
                out.extend(decoded.encode_utf8(&mut [0; 4]).bytes());
                &escapes[6 * decoded.len_utf16()..]
            }
        };
    }
}
