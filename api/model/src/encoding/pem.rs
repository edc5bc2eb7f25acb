//! PEM (RFC 7468) as people have it: with a byte-order mark, indented, without its line breaks, with text
//! between its blocks, several files in one. All PEM is read here, by who checks it and by who uses it.
//!
//! Invariant: a fault never repeats what it was found in, for that may be a private key.

use std::borrow::Cow;

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig};
use base64::engine::{DecodePaddingMode, general_purpose};

mod fault;

pub use fault::PemFault;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
/// How the label of every private key ends.
const KEY_LABEL: &str = "PRIVATE KEY";
/// The same with the dashes behind it.
const KEY_MARK: &str = "PRIVATE KEY-----";
/// What stands behind that mark and has as many characters of base64 is taken for a key.
const KEY_MIN_CHARS: usize = 16;
/// Characters of base64 in a line (RFC 7468 §2).
const LINE_CHARS: usize = 64;

/// Padding may be lost with the last line break.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// What a block holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// An X.509 certificate (RFC 5280).
    Certificate,
    /// A list of revoked certificates (RFC 5280 §5).
    RevocationList,
    /// An answer of OCSP (RFC 6960).
    OcspResponse,
    /// A private key: PKCS #8, PKCS #1 or SEC 1.
    PrivateKey,
    /// A private key that needs a passphrase.
    EncryptedKey,
    /// A private key as OpenSSH writes it.
    OpensshKey,
    /// A public key.
    PublicKey,
    /// A request for a certificate (RFC 2986).
    Request,
    /// Certificates in PKCS #7.
    Pkcs7,
    /// Anything else, such as parameters.
    Other,
}

/// The labels that are known, and what is written for them.
const LABELS: [(&str, &str, Content); 17] = [
    ("CERTIFICATE", "CERTIFICATE", Content::Certificate),
    ("X509 CERTIFICATE", "CERTIFICATE", Content::Certificate),
    ("TRUSTED CERTIFICATE", "CERTIFICATE", Content::Certificate),
    ("X509 CRL", "X509 CRL", Content::RevocationList),
    ("CRL", "X509 CRL", Content::RevocationList),
    ("OCSP RESPONSE", "OCSP RESPONSE", Content::OcspResponse),
    ("PRIVATE KEY", "PRIVATE KEY", Content::PrivateKey),
    ("RSA PRIVATE KEY", "RSA PRIVATE KEY", Content::PrivateKey),
    ("EC PRIVATE KEY", "EC PRIVATE KEY", Content::PrivateKey),
    ("ENCRYPTED PRIVATE KEY", "ENCRYPTED PRIVATE KEY", Content::EncryptedKey),
    ("OPENSSH PRIVATE KEY", "OPENSSH PRIVATE KEY", Content::OpensshKey),
    ("PUBLIC KEY", "PUBLIC KEY", Content::PublicKey),
    ("RSA PUBLIC KEY", "RSA PUBLIC KEY", Content::PublicKey),
    ("CERTIFICATE REQUEST", "CERTIFICATE REQUEST", Content::Request),
    ("NEW CERTIFICATE REQUEST", "CERTIFICATE REQUEST", Content::Request),
    ("PKCS7", "PKCS7", Content::Pkcs7),
    ("CMS", "CMS", Content::Pkcs7),
];

/// One block.
#[derive(Clone, PartialEq, Eq)]
struct Block {
    label: &'static str,
    content: Content,
    /// Empty where the content is of no use here.
    der: Vec<u8>,
}

/// The blocks of a text, of which at least one is what was asked for.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    blocks: Vec<Block>,
    wanted: Content,
}

/// Reads a text in which blocks of `wanted` are to stand. Others may stand there too.
///
/// # Errors
/// What is wrong with it; the first fault.
pub fn read(text: &str, wanted: Content) -> Result<Pem, PemFault> {
    let blocks = match scan(&plain(text))? {
        blocks if !blocks.is_empty() => blocks,
        // Orchestrators hold files in base64, and show them so.
        _ => match from_base64(text).map(|inner| scan(&plain(&inner))).transpose()? {
            Some(blocks) if !blocks.is_empty() => blocks,
            _ => return Err(PemFault::of_unmarked(text, wanted)),
        },
    };
    let pem = Pem { blocks, wanted };
    match pem.blocks.iter().any(|block| block.content == wanted) {
        true => Ok(pem),
        false => Err(PemFault::of_others(pem.telling_content(), wanted)),
    }
}

/// The text of a file: also one in UTF-16, as Windows saves it.
pub fn text_of(file: &[u8]) -> Cow<'_, str> {
    let utf_16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().map(|pair| unit(*pair)).collect();
        Cow::Owned(String::from_utf16_lossy(&units))
    };
    match file {
        [0xff, 0xfe, text @ ..] => utf_16(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => utf_16(text, u16::from_be_bytes),
        text => String::from_utf8_lossy(text),
    }
}

/// Whether a private key stands in a text, whatever else is wrong with it.
pub fn holds_private_key(text: &str) -> bool {
    text.contains(KEY_MARK) || (text.contains('\0') && plain(text).contains(KEY_MARK))
}

/// The text up to where a private key stands in it: for messages that repeat what was given.
pub fn without_private_key(text: &str) -> Cow<'_, str> {
    let is_key = |rest: &str| {
        let base64 = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '/' | '=');
        significant(rest).take(KEY_MIN_CHARS).filter(|c| base64(*c)).count() == KEY_MIN_CHARS
    };
    let mut marks = text.match_indices(KEY_MARK).map(|(at, mark)| at + mark.len());
    match marks.find(|end| is_key(&text[*end..])) {
        Some(end) => Cow::Owned(format!("{} (private key redacted)", &text[..end])),
        None => Cow::Borrowed(text),
    }
}

impl Pem {
    /// The blocks that were asked for, in DER and in their order; at least one.
    pub fn into_ders(self) -> Vec<Vec<u8>> {
        let wanted = self.wanted;
        let blocks = self.blocks.into_iter().filter(|block| block.content == wanted);
        blocks.map(|block| block.der).collect()
    }

    /// How many blocks there are of those that were asked for.
    pub fn count(&self) -> usize {
        self.wanted_blocks().count()
    }

    /// Whether a private key stands there, of whatever kind.
    pub fn holds_key(&self) -> bool {
        self.blocks.iter().any(|block| block.content.is_key())
    }

    /// The blocks that were asked for as text, and nothing else. Where `text`, which this was read from, is as good, it
    /// is that: nobody wonders why it has changed.
    pub fn to_text(&self, text: &str) -> String {
        let clean: String = self.wanted_blocks().map(Block::to_text).collect();
        match text.lines().filter(|line| !line.is_empty()).eq(clean.lines()) {
            true => text.to_owned(),
            false => clean,
        }
    }

    fn wanted_blocks(&self) -> impl Iterator<Item = &Block> {
        self.blocks.iter().filter(|block| block.content == self.wanted)
    }

    /// What says most of why something else is missing.
    fn telling_content(&self) -> Content {
        let contents = || self.blocks.iter().map(|block| block.content);
        let key = contents().find(|content| self.wanted.is_key() && content.is_key());
        let known = || contents().find(|content| *content != Content::Other);
        key.or_else(known).unwrap_or(Content::Other)
    }
}

impl Content {
    fn is_key(self) -> bool {
        matches!(self, Self::PrivateKey | Self::EncryptedKey | Self::OpensshKey)
    }

    /// Whether anything reads it.
    fn is_used(self) -> bool {
        use Content as C;
        matches!(self, C::Certificate | C::RevocationList | C::OcspResponse | C::PrivateKey)
    }
}

impl Block {
    fn read(label: &str, body: &str) -> Result<Self, PemFault> {
        let known = LABELS.iter().find(|(known, ..)| *known == label);
        let (label, content) = match known {
            Some((_, label, content)) => (*label, *content),
            None if label.ends_with(KEY_LABEL) => (KEY_LABEL, Content::PrivateKey),
            None => ("", Content::Other),
        };
        let headers = body.contains(':');
        // RFC 1421 §4.6.1.1, as OpenSSL used to write keys.
        if headers && content == Content::PrivateKey && body.contains("ENCRYPTED") {
            return Ok(Self { label, content: Content::EncryptedKey, der: Vec::new() });
        }
        if !content.is_used() {
            return Ok(Self { label, content, der: Vec::new() });
        }
        let base64: String = match headers {
            true => body.lines().filter(|line| !line.contains(':')).flat_map(significant).collect(),
            false => significant(body).collect(),
        };
        let der = BASE64.decode(base64).map_err(|_| PemFault::Damaged { label })?;
        // What OpenSSL writes with -trustout goes on behind the certificate.
        match (extent(&der), known.is_some_and(|(known, ..)| known.starts_with("TRUSTED"))) {
            (Some(length), _) if length > der.len() => Err(PemFault::Incomplete { label }),
            (Some(length), true) => Ok(Self { label, content, der: der[..length].to_vec() }),
            _ => Ok(Self { label, content, der }),
        }
    }

    fn to_text(&self) -> String {
        let base64 = general_purpose::STANDARD.encode(&self.der);
        let mut text = format!("{BEGIN}{}{DASHES}\n", self.label);
        let mut rest = &base64[..];
        while !rest.is_empty() {
            let (line, next) = rest.split_at(rest.len().min(LINE_CHARS));
            text.push_str(line);
            text.push('\n');
            rest = next;
        }
        text + END + self.label + DASHES + "\n"
    }
}

/// The text without what only encodings leave in it, and with plain blanks.
fn plain(text: &str) -> Cow<'_, str> {
    match text.contains(['\0', '\u{a0}']) {
        true => Cow::Owned(text.replace('\0', "").replace('\u{a0}', " ")),
        false => Cow::Borrowed(text),
    }
}

/// Every block, wherever its lines begin and end.
fn scan(text: &str) -> Result<Vec<Block>, PemFault> {
    let mut blocks = Vec::new();
    let mut rest = text;
    while let Some(at) = rest.find(BEGIN) {
        rest = &rest[at + BEGIN.len()..];
        let (label, _) = rest.split_once(DASHES).ok_or(PemFault::BeginLine)?;
        if label.contains(['\n', '\r']) {
            return Err(PemFault::BeginLine);
        }
        let body = &rest[label.len() + DASHES.len()..];
        let known = LABELS.iter().find(|(known, ..)| *known == label.trim());
        let cut_off = PemFault::CutOff { label: known.map_or("…", |(known, ..)| *known) };
        let (body, next) = body.split_once(END).ok_or(cut_off)?;
        let (end, next) = next.split_once(DASHES).ok_or(cut_off)?;
        if body.contains(BEGIN) || end.trim() != label.trim() {
            return Err(cut_off);
        }
        blocks.push(Block::read(label.trim(), body)?);
        rest = next;
    }
    Ok(blocks)
}

/// The characters that mean something: no blanks, and no line breaks that were written out.
fn significant(text: &str) -> impl Iterator<Item = char> + '_ {
    let mut chars = text.trim_matches('-').chars().peekable();
    std::iter::from_fn(move || {
        loop {
            match chars.next()? {
                '\\' if chars.next_if(|next| matches!(next, 'n' | 'r' | 't')).is_some() => {}
                // A byte-order mark stands wherever files were joined.
                '\u{feff}' | '\u{200b}' => {}
                blank if blank.is_whitespace() => {}
                other => return Some(other),
            }
        }
    })
}

/// The text that is in base64 here, if it is that.
fn from_base64(text: &str) -> Option<String> {
    let bytes = BASE64.decode(significant(text).collect::<String>()).ok()?;
    String::from_utf8(bytes).ok()
}

/// How many bytes the first value of `der` takes, if it is a sequence (X.690 §8.1.3).
fn extent(der: &[u8]) -> Option<usize> {
    match *der {
        [0x30, length @ ..=0x7f, ..] => Some(2 + usize::from(length)),
        [0x30, 0x81, length, ..] => Some(3 + usize::from(length)),
        [0x30, 0x82, high, low, ..] => Some(4 + usize::from(u16::from_be_bytes([high, low]))),
        [0x30, 0x83, high, middle, low, ..] => {
            Some(5 + u32::from_be_bytes([0, high, middle, low]) as usize)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests;
