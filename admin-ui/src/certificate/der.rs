//! Converts certificates and private keys from DER, the binary format, to PEM.

use super::{DerElements, facts};

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const SEQUENCE: u8 = 0x30;

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// Bytes that make up one line of 64 characters (RFC 7468 §2).
const LINE_BYTES: usize = 48;

/// The PEM text of a file, if it is a certificate or a private key in DER.
pub(crate) fn to_pem(file: &[u8]) -> Option<String> {
    Some(encode(label(file)?, file))
}

/// One PEM block.
pub(super) fn encode(label: &str, file: &[u8]) -> String {
    let mut text = format!("-----BEGIN {label}-----\n");
    for line in file.chunks(LINE_BYTES) {
        for group in line.chunks(3) {
            let byte = |i: usize| usize::from(group.get(i).copied().unwrap_or_default());
            let bits = (byte(0) << 16) | (byte(1) << 8) | byte(2);
            for i in 0..4 {
                let symbol = ALPHABET[(bits >> (18 - 6 * i)) & 0x3f];
                text.push(if i <= group.len() { char::from(symbol) } else { '=' });
            }
        }
        text.push('\n');
    }
    format!("{text}-----END {label}-----\n")
}

fn label(file: &[u8]) -> Option<&'static str> {
    let mut outer = DerElements(file);
    let (_, content) = outer.next().filter(|(tag, _)| *tag == SEQUENCE && outer.0.is_empty())?;
    let fields: Vec<_> = DerElements(content).take(3).collect();
    match fields[..] {
        [(SEQUENCE, _), (SEQUENCE, _), (BIT_STRING, _)] => facts(file).map(|_| "CERTIFICATE"),
        // RFC 5958 §2 and §3, RFC 8017 §A.1.2, RFC 5915 §3.
        [(INTEGER, [0 | 1]), (SEQUENCE, _), (OCTET_STRING, _)] => Some("PRIVATE KEY"),
        [(SEQUENCE, _), (OCTET_STRING, _)] => Some("ENCRYPTED PRIVATE KEY"),
        [(INTEGER, [0]), (INTEGER, _), (INTEGER, _)] => Some("RSA PRIVATE KEY"),
        [(INTEGER, [1]), (OCTET_STRING, _), ..] => Some("EC PRIVATE KEY"),
        _ => None,
    }
}
