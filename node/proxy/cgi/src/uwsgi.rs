//! The uwsgi request packet. The body follows it unframed, and the response is HTTP/1.1.
//!
//! ```text
//! modifier1 (0) | size (16 bits, little-endian) | modifier2 (0) | { length | name | length | value }*
//! ```

use crate::Refusal;
use crate::variables::Variables;

const HEADER_BYTES: usize = 4;

pub(crate) fn encode_head(variables: &Variables<'_>) -> Result<Vec<u8>, Refusal> {
    let length = |bytes| u16::try_from(bytes).map(u16::to_le_bytes).map_err(|_| Refusal::TooLarge);
    let mut packet = Vec::with_capacity(1_024);
    packet.resize(HEADER_BYTES, 0);
    for text in variables.iter().flat_map(<[&[u8]; 2]>::from) {
        packet.extend(length(text.len())?);
        packet.extend(text);
    }
    let size = length(packet.len() - HEADER_BYTES)?;
    packet[1..3].copy_from_slice(&size);
    Ok(packet)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_length_prefixed_up_to_the_packet_size() {
        let mut variables = Variables::default();
        variables.set("A", b"bc");
        assert_eq!(encode_head(&variables).unwrap(), b"\0\x07\0\0\x01\0A\x02\0bc");
        variables.set("A", vec![b'x'; 65_530]);
        assert_eq!(encode_head(&variables).unwrap()[..4], [0, 255, 255, 0]);
        variables.set("B", b"");
        assert_eq!(encode_head(&variables), Err(Refusal::TooLarge));
    }
}
