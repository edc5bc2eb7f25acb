//! HTTP/3 request and control streams, and QPACK.

use ballast_http::Headers;
use ballast_l7::codec::http3::control::{ClientControl, ClientUniStream};
use ballast_l7::codec::http3::head::{self, SectionLimits};
use ballast_l7::codec::http3::request::{Part, RequestReader};
use bytes::Bytes;

const LIMITS: SectionLimits = SectionLimits { max_bytes: 1_024, max_count: 8 };

/// Reads the input as a request stream and as a unidirectional stream. Where it is cut changes nothing, and what is
/// accepted can be written as HTTP/1.1 lines within the limits.
pub fn streams(data: &[u8]) {
    let Some((at, input)) = crate::cut_at(data) else { return };
    let (first, second) = input.split_at(at);
    assert_eq!(request(&[input]), request(&[first, second]));
    assert_eq!(control(&[input]), control(&[first, second]));
}

/// The decoded sections, the content, and how the stream ended.
fn request(pieces: &[&[u8]]) -> (Vec<String>, Vec<u8>, String) {
    let mut reader = RequestReader::new(LIMITS.max_bytes as u32);
    let (mut sections, mut content) = (Vec::new(), Vec::new());
    for piece in pieces {
        let mut input = Bytes::copy_from_slice(piece);
        loop {
            assert!(reader.held_bytes() <= LIMITS.max_bytes);
            match reader.next(&mut input) {
                Ok(Some(Part::Head(it) | Part::Trailers(it))) => sections.push(section(&it)),
                Ok(Some(Part::Data(data))) => content.extend_from_slice(&data),
                Ok(Some(Part::Filler)) => {}
                Ok(None) => break,
                Err(fault) => return (sections, content, format!("{fault:?}")),
            }
        }
    }
    (sections, content, format!("{:?}", reader.end()))
}

fn section(encoded: &[u8]) -> String {
    let mut fields = Headers::new();
    if let Err(fault) =
        head::decode(encoded, LIMITS, [&mut Vec::new(), &mut Vec::new()], &mut fields)
    {
        return format!("{fault:?}");
    }
    let lines = fields.lines();
    assert!(lines.len() <= 2 * LIMITS.max_bytes && !lines.contains(&0));
    for end in *b"\r\n" {
        assert_eq!(lines.iter().filter(|byte| **byte == end).count(), fields.len());
    }
    String::from_utf8_lossy(lines).into_owned()
}

fn control(pieces: &[&[u8]]) -> String {
    let (mut control, mut stream) = (ClientControl::default(), ClientUniStream::default());
    let read =
        pieces.iter().try_for_each(|it| control.read(&mut stream, Bytes::copy_from_slice(it)));
    format!("{:?}", read.and_then(|()| stream.end()).map(|()| control.event_count))
}
