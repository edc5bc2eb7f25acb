//! JA4 fingerprints of TLS clients (FoxIO's specification, BSD-3-Clause).

use aws_lc_rs::digest::{SHA256, digest};

const SERVER_NAME: u16 = 0;
const SIGNATURE_ALGORITHMS: u16 = 13;
const ALPN: u16 = 16;
const SUPPORTED_VERSIONS: u16 = 43;

/// The fingerprint of a TCP connection that began with these TLS records.
pub fn of_records(mut records: &[u8]) -> Option<String> {
    let mut message = Vec::new();
    while let Some([22, ..]) = records.split_off(..3)
        && let Some(fragment) = vector(&mut records, 2)
    {
        message.extend_from_slice(fragment);
    }
    fingerprint('t', &message)
}

/// The fingerprint of a QUIC connection with this ClientHello message.
pub fn of_quic(message: &[u8]) -> Option<String> {
    fingerprint('q', message)
}

fn fingerprint(transport: char, message: &[u8]) -> Option<String> {
    let hello = &mut vector(&mut message.strip_prefix(&[1])?, 3)?;
    let mut version = *codes(&hello.split_off(..34)?[..2]).first()?;
    let (_session, mut ciphers, _compression) =
        (vector(hello, 1)?, codes(vector(hello, 2)?), vector(hello, 1)?);
    let mut rest = vector(hello, 2).unwrap_or_default();
    let (mut extensions, mut algorithms, mut protocol) = (Vec::new(), Vec::new(), &b"00"[..]);
    while !rest.is_empty() {
        let (kind, data) = (codes(rest.split_off(..2)?).pop(), &mut vector(&mut rest, 2)?);
        extensions.extend(kind);
        match kind {
            Some(SIGNATURE_ALGORITHMS) => algorithms = codes(vector(data, 2)?),
            Some(ALPN) => protocol = vector(&mut vector(data, 2)?, 1)?,
            Some(SUPPORTED_VERSIONS) => version = codes(vector(data, 1)?).into_iter().max()?,
            _ => {}
        }
    }
    let version = ["s3", "10", "11", "12", "13"]
        .get(usize::from(version.wrapping_sub(0x300)))
        .unwrap_or(&"00");
    let name = if extensions.contains(&SERVER_NAME) { 'd' } else { 'i' };
    let protocol = match [*protocol.first()?, *protocol.last()?] {
        ends if ends.iter().all(u8::is_ascii_alphanumeric) => {
            String::from_iter(ends.map(char::from))
        }
        [first, last] => format!("{:x}{:x}", first >> 4, last & 15),
    };
    let counts = format!("{:02}{:02}", ciphers.len().min(99), extensions.len().min(99));
    extensions.retain(|kind| ![SERVER_NAME, ALPN].contains(kind));
    extensions.sort_unstable();
    ciphers.sort_unstable();
    Some(format!(
        "{transport}{version}{name}{counts}{protocol}_{}_{}",
        hash(&[ciphers]),
        hash(&[extensions, algorithms])
    ))
}

/// Takes a length of `width` bytes, and returns that many bytes.
fn vector<'a>(rest: &mut &'a [u8], width: usize) -> Option<&'a [u8]> {
    let length = rest.split_off(..width)?.iter().fold(0, |sum, it| sum << 8 | usize::from(*it));
    rest.split_off(..length)
}

/// The 16-bit codes, without GREASE (RFC 8701).
fn codes(bytes: &[u8]) -> Vec<u16> {
    let pairs = bytes.as_chunks().0.iter().filter(|[high, low]| high != low || low & 15 != 10);
    pairs.map(|pair| u16::from_be_bytes(*pair)).collect()
}

fn hash(lists: &[Vec<u16>]) -> String {
    let join =
        |list: &Vec<u16>| list.iter().map(|it| format!("{it:04x}")).collect::<Vec<_>>().join(",");
    let text = lists.iter().filter(|it| !it.is_empty()).map(join).collect::<Vec<_>>().join("_");
    let hash = digest(&SHA256, text.as_bytes());
    hash.as_ref()[..6]
        .iter()
        .map(|byte| format!("{:02x}", if text.is_empty() { 0 } else { *byte }))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sized(width: usize, content: &[u8]) -> Vec<u8> {
        [&content.len().to_be_bytes()[8 - width..], content].concat()
    }

    fn list(text: &str) -> Vec<u8> {
        text.split(',').flat_map(|it| u16::from_str_radix(it, 16).unwrap().to_be_bytes()).collect()
    }

    #[test]
    fn the_example_of_the_specification_has_its_fingerprint_across_records() {
        let ciphers =
            list("2a2a,1301,1302,1303,c02b,c02f,c02c,c030,cca9,cca8,c013,c014,009c,009d,002f,0035");
        let kinds =
            "1a1a,001b,0000,0033,0010,4469,0017,002d,000d,0005,0023,0012,002b,ff01,000b,000a,0015";
        let extension = |kind| {
            let data = match kind {
                "000d" => sized(2, &list("0403,0804,0401,0503,0805,0501,0806,0601")),
                "0010" => sized(2, b"\x02h2\x08http/1.1"),
                "002b" => sized(1, &list("7a7a,0304,0303")),
                _ => Vec::new(),
            };
            [list(kind), sized(2, &data)].concat()
        };
        let extensions: Vec<_> = kinds.split(',').flat_map(extension).collect();
        let hello =
            [vec![3; 34], vec![0], sized(2, &ciphers), vec![1, 0], sized(2, &extensions)].concat();
        let message = [vec![1], sized(3, &hello)].concat();
        let records: Vec<_> =
            message.chunks(50).flat_map(|it| [vec![22, 3, 1], sized(2, it)].concat()).collect();
        assert_eq!(of_records(&records).unwrap(), "t13d1516h2_8daaf6152771_e5627efa2ab1");
        assert!((0..message.len()).all(|end| of_quic(&message[..end]).is_none()));
    }
}
