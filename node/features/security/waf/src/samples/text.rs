//! Generates strings that an operator matches, and encodes them.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::operator::Operator;
use crate::pattern::{Node, parse};
use crate::rule::Link;
use crate::template::Symbols;
use crate::transform::Transform;

/// A seeded generator (SplitMix64).
#[derive(Clone, Debug)]
pub struct Random(pub u64);

impl Random {
    /// A number below `limit`, which must not be 0.
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ mixed >> 31) as usize % limit
    }

    /// One of `items`, which must not be empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }
}

pub(super) enum Generator {
    Pattern(Node),
    OneOf(Vec<Vec<u8>>),
}

impl Generator {
    pub(super) fn new(link: &Link, symbols: &Symbols) -> Self {
        let source = match &link.operator {
            Operator::Compare(..) => "0|0|1|2|9999",
            _ if link.is_negated => "[a-z]{1,5}|[ -~]{1,12}|[1-9]",
            Operator::Regex(pattern) => &pattern.source,
            Operator::Phrases(it) if !it.list.is_empty() => return Self::OneOf(it.list.clone()),
            Operator::Text(_, text) => {
                return Self::OneOf(vec![text.constant(symbols).unwrap_or_default().into()]);
            }
            Operator::SqlInjection => r#"\w['"]? (?:or|and) \d=\d(?:--|#)?|\d union select \w,\d"#,
            Operator::Xss => r#"(?:">)?<(?:script|a on(?:load|click)=\w|iframe)>"#,
            _ => r"\w(?:\x00|%|%\w|[\x80-\xff]|.)\w?",
        };
        Self::Pattern(parse(source).unwrap_or(Node::Concat(Vec::new())))
    }

    pub(super) fn value(&self, random: &mut Random) -> Vec<u8> {
        let mut value = Vec::new();
        match self {
            Self::Pattern(node) => write(node, random, &mut Vec::new(), &mut value),
            Self::OneOf(list) => value.extend(random.pick(list)),
        }
        value
    }
}

fn write(node: &Node, random: &mut Random, last_group: &mut Vec<u8>, out: &mut Vec<u8>) {
    match node {
        Node::Class(class) => {
            let mut bytes: Vec<_> = class.iter().flat_map(|it| it.start()..=it.end()).collect();
            let is_printable = |it: &u8| matches!(it, b' '..=b'~');
            if bytes.iter().any(is_printable) && random.below(16) > 0 {
                bytes.retain(is_printable);
            }
            out.extend((!bytes.is_empty()).then(|| *random.pick(&bytes)));
        }
        Node::Concat(parts) => parts.iter().for_each(|it| write(it, random, last_group, out)),
        Node::Choice(parts) => write(random.pick(parts), random, last_group, out),
        Node::Repeat { sub, min, max, .. } => {
            let count = (min + random.pick(&[0, 0, 0, 1, 1, 2])).min(max.unwrap_or(u32::MAX));
            (0..count).for_each(|_| write(sub, random, last_group, out));
        }
        Node::Group(_, sub) | Node::Atomic(sub) => {
            let start = out.len();
            write(sub, random, last_group, out);
            *last_group = out[start..].to_vec();
        }
        Node::Backreference { .. } => out.extend(&*last_group),
        Node::Look(_) | Node::Around { .. } => {}
    }
}

/// Sometimes damages the value, and sometimes encodes it in a way that one of `transforms` undoes.
pub(super) fn disguise(
    mut value: Vec<u8>,
    transforms: &[Transform],
    random: &mut Random,
) -> Vec<u8> {
    if value.len() > 1 && random.below(4) == 0 {
        value.remove(random.below(value.len()));
    }
    if value.is_empty() || transforms.is_empty() || random.below(2) == 0 {
        return value;
    }
    let at = random.below(value.len());
    let byte = value[at];
    let forms = match random.pick(transforms) {
        Transform::Base64Decode => return STANDARD.encode(value).into(),
        Transform::Lowercase => return value.to_ascii_uppercase(),
        Transform::UrlDecode => vec![format!("%{byte:02x}")],
        Transform::UrlDecodeUni => vec![format!("%{byte:02X}"), format!("%u{byte:04x}")],
        Transform::HtmlEntityDecode => vec![format!("&#{byte};"), format!("&#x{byte:x};")],
        Transform::JsDecode => vec![format!("\\x{byte:02x}"), format!("\\u{byte:04x}")],
        Transform::EscapeSeqDecode => vec![format!("\\x{byte:02x}"), format!("\\{byte:03o}")],
        Transform::CssDecode => vec![format!("\\{byte:x} "), format!("\\{byte:06x}")],
        Transform::Utf8ToUnicode => {
            Vec::from_iter(char::from_u32(0xfee0 + u32::from(byte)).map(String::from))
        }
        other => {
            let filler = match other {
                Transform::RemoveNulls => "\0",
                Transform::CmdLine => "^",
                Transform::ReplaceComments | Transform::RemoveCommentsChar => "/**/",
                Transform::NormalizePath | Transform::NormalizePathWin => "/a/..",
                _ => " ",
            };
            vec![format!("{filler}{}", char::from(byte))]
        }
    };
    value.splice(at..=at, random.pick(&forms).bytes());
    value
}

pub(super) fn percent(bytes: &[u8], is_encoded: impl Fn(u8) -> bool) -> String {
    let encode =
        |it: &u8| if is_encoded(*it) { format!("%{it:02X}") } else { char::from(*it).into() };
    bytes.iter().map(encode).collect()
}

/// Percent-encodes what HTTP does not allow in a header value.
pub(super) fn in_header(bytes: &[u8], reserved: &[u8]) -> Vec<u8> {
    let text =
        percent(bytes, |it| (it.is_ascii_control() && it != b'\t') || reserved.contains(&it));
    text.trim_ascii().chars().map(|it| it as u8).collect()
}

/// A multipart parameter, escaped as browsers do.
pub(super) fn quoted(bytes: &[u8]) -> Vec<u8> {
    [&b"\""[..], &in_header(bytes, b"\"\\"), b"\""].concat()
}

pub(super) fn json(bytes: &[u8]) -> String {
    let escape = |it: char| match it {
        '\0'..' ' | '"' | '\\' | '<' => format!("\\u{:04x}", u32::from(it)),
        _ => it.into(),
    };
    format!("\"{}\"", String::from_utf8_lossy(bytes).chars().map(escape).collect::<String>())
}

pub(super) fn xml(bytes: &[u8]) -> String {
    let mut text = String::new();
    for character in String::from_utf8_lossy(bytes).chars() {
        let _ = match character {
            '<' => text.write_str("&lt;"),
            '>' | '&' | '"' | '\t' | '\n' | '\r' => write!(text, "&#{};", u32::from(character)),
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => text.write_char(' '),
            _ => text.write_char(character),
        };
    }
    text
}
