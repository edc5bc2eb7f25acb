use super::*;

/// Builds a frame with these headers and the payload `secret`.
fn frame(headers: &[&[u8]]) -> Vec<u8> {
    [&[7; 12][..], &headers.concat(), b"secret"].concat()
}

fn ipv4(protocol: u8, options: usize, fragment_offset: u8) -> Vec<u8> {
    let mut header = vec![0; 20 + options];
    header[0] = 0x40 | (5 + options / 4) as u8;
    (header[7], header[9]) = (fragment_offset, protocol);
    header
}

fn ipv6(next: u8) -> Vec<u8> {
    let mut header = vec![0; 40];
    (header[0], header[6]) = (0x60, next);
    header
}

fn tcp(options: usize) -> Vec<u8> {
    let mut header = vec![1; 20 + options];
    header[12] = ((5 + options / 4) as u8) << 4;
    header
}

#[test]
fn payload_is_omitted_after_any_header_chain() {
    let (ethernet4, ethernet6) = (&[8, 0][..], &[0x86, 0xdd][..]);
    let tagged = &[0x81, 0, 0, 5, 8, 0][..];
    let options = [6, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    let cases: [&[&[u8]]; 9] = [
        &[ethernet4, &ipv4(6, 0, 0), &tcp(12)],
        &[ethernet4, &ipv4(17, 8, 0), &[1; 8]],
        &[ethernet4, &ipv4(6, 0, 9)],
        &[tagged, &ipv4(6, 0, 0), &tcp(0)],
        &[ethernet6, &ipv6(17), &[1; 8]],
        &[ethernet6, &ipv6(60), &options, &tcp(4)],
        &[ethernet6, &ipv6(44), &[17, 0, 0, 0, 0, 0, 0, 1], &[1; 8]],
        &[ethernet6, &ipv6(44), &[17, 0, 1, 0, 0, 0, 0, 1]],
        &[&[0x08, 0x06]],
    ];
    for headers in cases {
        let frame = frame(headers);
        assert_eq!(header_bytes(&frame), frame.len() - 6, "{frame:?}");
        for length in 0..frame.len() {
            // A packet that is truncated at any length must not cause a panic.
            let bytes = frame[..length].to_vec();
            file(&[PacketSample { bytes, ..PacketSample::default() }], false);
        }
    }
}

#[test]
fn file_records_each_packet_with_timestamp_and_length() {
    let bytes = frame(&[&[8, 0], &ipv4(17, 0, 0), &[1; 8]]);
    let sample = PacketSample { at_us: 3_000_007, length_bytes: 1_500, bytes };
    let shown = file(std::slice::from_ref(&sample), false);
    assert_eq!(shown[..4], [0xd4, 0xc3, 0xb2, 0xa1]);
    assert_eq!(shown[20..24], [1, 0, 0, 0]);
    let record = &shown[24..];
    let number = |at: usize| u32::from_le_bytes(record[at..at + 4].try_into().unwrap());
    assert_eq!([0, 4, 8, 12].map(number), [3, 7, 42, 1_500]);
    assert_eq!(record.len(), 16 + 42);
    assert!(file(&[sample], true).ends_with(b"secret"));
}
