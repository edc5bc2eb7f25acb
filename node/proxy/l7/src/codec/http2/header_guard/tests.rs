use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use http::{HeaderName, HeaderValue};
use proptest::prelude::*;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, DuplexStream};

use super::*;

type Field = (Vec<u8>, Vec<u8>);

/// The other end's compression: it keeps every field, and refers to it from then on.
#[derive(Default)]
struct Encoder {
    /// Fields from the newest on.
    table: VecDeque<Field>,
}

impl Encoder {
    fn encode(&mut self, fields: &[Field]) -> Vec<u8> {
        // `GET`, `http`, `/`, and an authority that no table keeps.
        let mut block = vec![0x82, 0x86, 0x84, 0x01, 1, b'a'];
        for (name, value) in fields {
            if let Some(place) = self.table.iter().position(|it| (&it.0, &it.1) == (name, value)) {
                integer(&mut block, 0x80, 7, 62 + place);
                continue;
            }
            match self.table.iter().position(|known| known.0 == *name) {
                Some(place) => integer(&mut block, 0x40, 6, 62 + place),
                None => {
                    block.push(0x40);
                    text(&mut block, name);
                }
            }
            text(&mut block, value);
            self.keep(name, value);
        }
        block
    }

    fn keep(&mut self, name: &[u8], value: &[u8]) {
        self.table.push_front((name.to_vec(), value.to_vec()));
        let bytes = |table: &VecDeque<Field>| -> usize {
            table.iter().map(|(name, value)| name.len() + value.len() + 32).sum()
        };
        while bytes(&self.table) > 4096 {
            self.table.pop_back();
        }
    }
}

fn text(block: &mut Vec<u8>, text: &[u8]) {
    integer(block, 0, 7, text.len());
    block.extend(text);
}

/// RFC 7541 §5.1.
fn integer(block: &mut Vec<u8>, first: u8, prefix_bits: u32, mut value: usize) {
    let most = (1 << prefix_bits) - 1;
    if value < most {
        return block.push(first | value as u8);
    }
    block.push(first | most as u8);
    value -= most;
    while value >= 128 {
        block.push((value % 128) as u8 | 128);
        value /= 128;
    }
    block.push(value as u8);
}

/// What a server reads from, with the guard in between.
struct Guarded {
    stream: DuplexStream,
    guard: HeaderGuard,
}

impl AsyncRead for Guarded {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        space: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, guard } = self.get_mut();
        while !guard.take(space) {
            let before = space.filled().len();
            ready!(Pin::new(&mut *stream).poll_read(cx, space))?;
            if !guard.admit(space, before) {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Guarded {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Sends a request for each list of fields, cut into frames and pieces of those sizes; which of them a
/// server takes, with the fields that it reads.
async fn taken(
    requests: &[Vec<Field>],
    frame_bytes: usize,
    piece_bytes: usize,
) -> Vec<(usize, Vec<Field>)> {
    let mut encoder = Encoder::default();
    let mut bytes = PREFACE.to_vec();
    bytes.extend([0, 0, 0, 4, 0, 0, 0, 0, 0]);
    for (n, fields) in requests.iter().enumerate() {
        let block = encoder.encode(fields);
        let last = block.len().div_ceil(frame_bytes) - 1;
        for (at, piece) in block.chunks(frame_bytes).enumerate() {
            let (kind, ends_stream) =
                if at == 0 { (kind::HEADERS, 1) } else { (kind::CONTINUATION, 0) };
            let ends_header = if at == last { flag::END_HEADERS } else { 0 };
            bytes.extend(&(piece.len() as u32).to_be_bytes()[1..]);
            bytes.extend([kind, ends_stream | ends_header]);
            bytes.extend((n as u32 * 2 + 1).to_be_bytes());
            bytes.extend(piece);
        }
    }
    let (stream, mut client) = tokio::io::duplex(piece_bytes);
    let served = async {
        let io = Guarded { stream, guard: HeaderGuard::of_client() };
        let mut server = h2::server::handshake(io).await.unwrap();
        let mut taken = Vec::new();
        // The last one is good: the connection has survived all others.
        while taken.last().is_none_or(|(n, _)| n + 1 < requests.len()) {
            let request = server.accept().await.expect("the connection goes on");
            let (request, mut respond) = request.expect("the connection goes on");
            let fields = request.headers().iter();
            let fields = fields
                .map(|(name, value)| (name.as_str().as_bytes().to_vec(), value.as_bytes().to_vec()))
                .collect();
            taken.push((u32::from(respond.stream_id()) as usize / 2, fields));
            respond.send_reset(h2::Reason::NO_ERROR);
        }
        taken
    };
    let sent = async {
        let (mut input, mut output) = tokio::io::split(&mut client);
        let sent = async { output.write_all(&bytes).await.unwrap() };
        let mut sink = tokio::io::sink();
        tokio::join!(sent, tokio::io::copy(&mut input, &mut sink)).1.unwrap();
    };
    tokio::join!(served, sent).0
}

/// By the types that the protocol has for names and values.
fn is_good((name, value): &Field) -> bool {
    HeaderName::from_lowercase(name).is_ok() && HeaderValue::from_bytes(value).is_ok()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    /// Whatever fields requests have, and however they are cut: those without a malformed one are taken as
    /// they are, the others are not, and the connection goes on.
    #[test]
    fn malformed_fields_cost_their_own_request_alone(
        requests in prop::collection::vec(
            prop::collection::vec(
                ("x-[a-c]{1,3}|x-[ A-C:\u{7f}]{1,2}|[a-c]", "[a-c]{0,2}|[ -~]{0,90}|[\0-\u{20}a]{1,3}"),
                0..5,
            ),
            1..12,
        ),
        frame_bytes in prop_oneof![Just(16_000_usize), 40..400_usize],
        piece_bytes in prop_oneof![Just(64 * 1024_usize), 1..60_usize],
    ) {
        let bytes = |(name, value): &(String, String)| (name.clone().into_bytes(), value.clone().into_bytes());
        let mut requests: Vec<Vec<Field>> =
            requests.iter().map(|fields| fields.iter().map(bytes).collect()).collect();
        requests.push(Vec::new());
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let taken = runtime.block_on(taken(&requests, frame_bytes, piece_bytes));
        let expected: Vec<(usize, Vec<Field>)> = requests
            .iter()
            .enumerate()
            .filter(|(_, fields)| fields.iter().all(is_good))
            .map(|(n, fields)| (n, sorted(fields.clone())))
            .collect();
        let taken: Vec<_> = taken.into_iter().map(|(n, fields)| (n, sorted(fields))).collect();
        prop_assert_eq!(taken, expected);
    }
}

fn sorted(mut fields: Vec<Field>) -> Vec<Field> {
    fields.sort();
    fields
}
