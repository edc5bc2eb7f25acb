//! The `t:` transformations.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha1::Digest;

use crate::alphabet::{
    AMPERSAND, ANY, BACKSLASH, NON_ASCII, NUL, SHELL, SLASH, Traits, UPPERCASE, URL_ESCAPE,
    WHITESPACE,
};

mod decode;

pub(crate) use decode::{control, hex_number, percent, url};

/// The best-fit mapping of `SecUnicodeMapFile`.
pub(crate) type UnicodeMap = BTreeMap<u32, u8>;

macro_rules! transforms {
    ($($Name:ident: $triggers:expr,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Transform { $($Name,)* }

        impl Transform {
            pub(crate) fn named(name: &str) -> Option<Self> {
                let name = name.to_ascii_lowercase().replace("normalise", "normalize");
                let mut all = [$((stringify!($Name), Self::$Name),)*].into_iter();
                all.find(|(known, _)| known.eq_ignore_ascii_case(&name)).map(|(_, it)| it)
            }

            /// A value with none of these traits is left unchanged.
            pub(crate) fn triggers(self) -> Traits {
                match self { $(Self::$Name => $triggers,)* }
            }
        }
    };
}

transforms! {
    Base64Decode: ANY,
    Base64DecodeExt: ANY,
    Base64Encode: ANY,
    CmdLine: SHELL | BACKSLASH | WHITESPACE | UPPERCASE,
    CompressWhitespace: WHITESPACE,
    CssDecode: BACKSLASH,
    EscapeSeqDecode: BACKSLASH,
    HexDecode: ANY,
    HexEncode: ANY,
    HtmlEntityDecode: AMPERSAND,
    JsDecode: BACKSLASH,
    Length: ANY,
    Lowercase: UPPERCASE,
    Md5: ANY,
    NormalizePath: SLASH,
    NormalizePathWin: SLASH | BACKSLASH,
    RemoveComments: ANY,
    RemoveCommentsChar: ANY,
    RemoveNulls: NUL,
    RemoveWhitespace: WHITESPACE | NON_ASCII,
    ReplaceComments: SLASH,
    ReplaceNulls: NUL,
    Sha1: ANY,
    SqlHexDecode: ANY,
    Trim: WHITESPACE,
    TrimLeft: WHITESPACE,
    TrimRight: WHITESPACE,
    Uppercase: ANY,
    UrlDecode: URL_ESCAPE,
    UrlDecodeUni: URL_ESCAPE,
    Utf8ToUnicode: NON_ASCII | NUL,
}

impl Transform {
    /// Writes the result to `out`, which is empty.
    pub(crate) fn apply(self, text: &[u8], map: &UnicodeMap, out: &mut Vec<u8>) {
        let bytes = text.iter().copied();
        match self {
            Self::Base64Decode => decode::base64_strict(text, out),
            Self::Base64DecodeExt => decode::base64(text, out),
            Self::Base64Encode => out.extend(STANDARD.encode(text).bytes()),
            Self::CmdLine => command_line(text, out),
            Self::CompressWhitespace => {
                out.extend(bytes.map(|it| if is_space(&it) { b' ' } else { it }));
                out.dedup_by(|a, b| *a == b' ' && *b == b' ');
            }
            Self::CssDecode => decode::css(text, out),
            Self::EscapeSeqDecode => decode::c_escapes(text, out),
            Self::HexDecode => {
                out.extend(text.chunks(2).filter_map(|it| Some(hex_number(it, 2)? as u8)));
            }
            Self::HexEncode => {
                let digits = bytes.flat_map(|it| [it >> 4, it & 15]);
                out.extend(digits.map(|it| b"0123456789abcdef"[usize::from(it)]));
            }
            Self::HtmlEntityDecode => decode::html(text, out),
            Self::JsDecode => decode::javascript(text, out),
            Self::Length => out.extend(itoa::Buffer::new().format(text.len()).bytes()),
            Self::Lowercase => out.extend(text.iter().map(u8::to_ascii_lowercase)),
            Self::Md5 => out.extend(md5::Md5::digest(text)),
            Self::NormalizePath => normalize_path(text, |it| *it == b'/', out),
            Self::NormalizePathWin => normalize_path(text, |it| matches!(it, b'/' | b'\\'), out),
            Self::RemoveComments => remove_comments(text, out),
            Self::RemoveCommentsChar => rewrite(text, b"/*<-#", out, |rest, _| {
                let marks = ["/*", "*/", "<!--", "-->", "--", "#"];
                marks.iter().find(|it| rest.starts_with(it.as_bytes())).map(|it| it.len())
            }),
            Self::RemoveNulls => out.extend(bytes.filter(|it| *it != 0)),
            Self::RemoveWhitespace => {
                out.extend(bytes.filter(|it| !is_space(it) && !matches!(it, 0xa0 | 0xc2)));
            }
            Self::ReplaceComments => rewrite(text, b"/", out, |rest, out| {
                comment(rest, b"/*", b"*/").inspect(|_| out.push(b' '))
            }),
            Self::ReplaceNulls => out.extend(bytes.map(|it| if it == 0 { b' ' } else { it })),
            Self::Sha1 => out.extend(sha1::Sha1::digest(text)),
            Self::SqlHexDecode => decode::sql_hex(text, out),
            Self::Trim => out.extend(text.trim_ascii()),
            Self::TrimLeft => out.extend(text.trim_ascii_start()),
            Self::TrimRight => out.extend(text.trim_ascii_end()),
            Self::Uppercase => out.extend(text.iter().map(u8::to_ascii_uppercase)),
            Self::UrlDecode => url(text, out),
            Self::UrlDecodeUni => decode::url_unicode(text, map, out),
            Self::Utf8ToUnicode => decode::utf8_to_unicode(text, out),
        }
    }

    /// Whether the result can be several times as long as the input.
    pub(crate) fn expands(self) -> bool {
        matches!(self, Self::Base64Encode | Self::HexEncode | Self::Utf8ToUnicode)
    }
}

/// C's `isspace`, which includes the vertical tab.
pub(crate) fn is_space(byte: &u8) -> bool {
    matches!(byte, b' ' | 9..=13)
}

/// Copies `text`. At each of `starts`, `replace` may write something else and return how many bytes it consumed.
#[inline]
fn rewrite<const N: usize>(
    mut text: &[u8],
    starts: &[u8; N],
    out: &mut Vec<u8>,
    replace: impl Fn(&[u8], &mut Vec<u8>) -> Option<usize>,
) {
    while let Some(at) = text.iter().position(|byte| starts.contains(byte)) {
        out.extend_from_slice(&text[..at]);
        let consumed = replace(&text[at..], out);
        out.extend(consumed.is_none().then_some(text[at]));
        text = &text[at + consumed.unwrap_or(1)..];
    }
    out.extend_from_slice(text);
}

/// The length of the comment that `text` starts with. An unterminated one extends to the end.
fn comment(text: &[u8], open: &[u8], close: &[u8]) -> Option<usize> {
    let end = text.strip_prefix(open)?.windows(close.len()).position(|it| it == close);
    Some(end.map_or(text.len(), |end| open.len() + end + close.len()))
}

fn remove_comments(text: &[u8], out: &mut Vec<u8>) {
    rewrite(text, b"/<-#", out, |rest, _| match rest {
        [b'#', ..] | [b'-', b'-', ..] => Some(rest.len()),
        _ => comment(rest, b"/*", b"*/").or_else(|| comment(rest, b"<!--", b"-->")),
    });
}

fn command_line(text: &[u8], out: &mut Vec<u8>) {
    for byte in text.iter().filter(|it| !matches!(it, b'"' | b'\'' | b'\\' | b'^')) {
        let is_separator = matches!(byte, b' ' | b',' | b';' | b'\t' | b'\r' | b'\n');
        if is_separator || matches!(byte, b'/' | b'(') {
            out.pop_if(|last| *last == b' ');
        }
        out.push(if is_separator { b' ' } else { byte.to_ascii_lowercase() });
    }
}

/// Resolves `.`, `..` and repeated slashes. A relative path keeps its leading `..` segments.
fn normalize_path(text: &[u8], is_slash: fn(&u8) -> bool, out: &mut Vec<u8>) {
    let is_absolute = text.first().is_some_and(is_slash);
    out.extend(is_absolute.then_some(b'/'));
    let mut root = out.len();
    for segment in text.split(is_slash) {
        match segment {
            b"" | b"." => {}
            b".." if out.len() > root => {
                out.pop();
                out.truncate(memchr::memrchr(b'/', out).map_or(0, |at| at + 1));
            }
            b".." if is_absolute => {}
            _ => {
                out.extend_from_slice(segment);
                out.push(b'/');
                if segment == b".." {
                    root = out.len();
                }
            }
        }
    }
    if !text.last().is_some_and(is_slash) && out.len() > 1 {
        out.pop();
    }
}
