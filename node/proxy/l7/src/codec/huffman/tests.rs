use super::*;

fn decoded(bytes: &[u8]) -> Result<Vec<u8>, Undecodable> {
    let mut output = Vec::new();
    decode(bytes, |byte| output.push(byte))?;
    Ok(output)
}

/// RFC 7541, Appendix C.4 and C.6.
#[test]
fn strings_of_the_standard_are_read() {
    let examples: [(&[u8], &str); 5] = [
        (
            &[0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff],
            "www.example.com",
        ),
        (&[0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbf], "no-cache"),
        (&[0x25, 0xa8, 0x49, 0xe9, 0x5b, 0xa9, 0x7d, 0x7f], "custom-key"),
        (&[0x64, 0x02], "302"),
        (&[], ""),
    ];
    for (bytes, text) in examples {
        assert_eq!(decoded(bytes).as_deref(), Ok(text.as_bytes()), "{text}");
    }
}

/// A text in the code, by its codes one after the other.
pub(in super::super) fn encode(text: &[u8]) -> Vec<u8> {
    let mut bits = Vec::new();
    for byte in text {
        let length = usize::from(CODE_BITS[usize::from(*byte)]);
        let symbols = &CODE.symbols[usize::from(CODE.offset[length])..];
        let place = symbols.iter().position(|it| *it == u16::from(*byte)).unwrap();
        let code = CODE.first[length] + place as u32;
        bits.extend((0..length).rev().map(|bit| code >> bit & 1 == 1));
    }
    bits.resize(bits.len().next_multiple_of(8), true);
    bits.chunks(8).map(|byte| byte.iter().fold(0, |sum, bit| sum << 1 | u8::from(*bit))).collect()
}

#[test]
fn every_byte_has_its_code() {
    let all: Vec<u8> = (0..=255).collect();
    assert_eq!(decoded(&encode(&all)).unwrap(), all);
    // As the standard lists them: `0`, `&` and EOS, the first of its length.
    assert_eq!((encode(b"0"), encode(b"&")), (vec![0x07], vec![0xf8]));
    assert_eq!((CODE.first[30], CODE.symbols[256]), (0x3fff_fffc, EOS));
}

#[test]
fn wrong_padding_is_no_string() {
    // "0" and zeros; a whole byte of padding; EOS itself.
    for bytes in [&[0x00][..], &[0x07, 0xff], &[0xff, 0xff, 0xff, 0xff], &[0xff]] {
        assert_eq!(decoded(bytes), Err(Undecodable), "{bytes:x?}");
    }
    assert_eq!(decoded(&[0x07]).as_deref(), Ok(&b"0"[..]));
}
