//! What waits on a connection of HTTP/2, on its way to a client or from one: how much memory it takes, and
//! that nobody else suffers from it.

use std::time::Duration;

use ballast_model::{MemberProtocol, PoolHttp2, QueueSettings};
use bytes::Bytes;
use http::Method;

use crate::harness::*;
use crate::http2_client::*;
use crate::policy::{declare, declare_pool};

/// More than that is not held for anybody here, in bytes.
const MODEST: i64 = 3 * 1024 * 1024;
/// RFC 9113 §6: kinds of frames, and flags.
const DATA: u8 = 0x0;
const HEADERS: u8 = 0x1;
const SETTINGS: u8 = 0x4;
const PING: u8 = 0x6;
const WINDOW_UPDATE: u8 = 0x8;
const END_STREAM: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const ACK: u8 = 0x1;

/// Once, each chunk took a buffer of 20 KiB for as long as the client did not read.
#[tokio::test]
async fn a_response_in_tiny_chunks_takes_little_memory() {
    const COUNT: usize = 30_000;
    let origin = Origin::answering(|_| {
        let chunks = "1\r\nx\r\n".repeat(COUNT);
        format!("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n{chunks}0\r\n\r\n")
    })
    .await;
    let site = Site::start(&[origin.address]).await;
    let mut raw = Raw::connect(&site).await;
    raw.headers(1, END_STREAM, &GET).await;
    site.served(1).await;
    assert!(site.heap.most_bytes() < MODEST, "{} bytes", site.heap.most_bytes());
    let mut received = 0;
    while received < COUNT {
        received += raw.next_of(DATA).await.unwrap().payload.len();
    }
}

/// A site whose member takes one request at a time and has one, so that what comes next waits in line with
/// its body; `/free` is served by another.
struct Crowded {
    site: Site,
    raw: Raw,
    busy: Io,
    release: tokio::sync::watch::Sender<bool>,
    _origins: [Origin; 2],
}

impl Crowded {
    async fn new() -> Self {
        let (release, released) = tokio::sync::watch::channel(false);
        let (arrived, mut arrival) = tokio::sync::watch::channel(false);
        let busy = Origin::start(move |_, mut io| {
            let (arrived, mut released) = (arrived.clone(), released.clone());
            async move {
                while let Some(request) = io.message().await {
                    arrived.send_replace(true);
                    let _ = released.wait_for(|released| *released).await;
                    io.send(ok(&request.body.len().to_string())).await;
                }
            }
        })
        .await;
        let free = Origin::answering(|request| ok(&request.body.len().to_string())).await;
        let mut site = Site::start_with(&[busy.address], |_, pool| {
            pool.members[0].connection_limit = Some(1);
            pool.queue = Some(QueueSettings::default());
        })
        .await;
        declare_pool(&mut site, "free", &free);
        let rule = r#"{"name": "free", "when": {"path": {"prefix": "/free"}}, "action": {"pool": "free"}}"#;
        declare(&mut site, &format!("[{rule}]"));
        site.server.policies = vec!["rules".to_owned()];
        site.apply().await;
        let mut client = site.connect().await;
        client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
        soon(arrival.wait_for(|arrived| *arrived)).await.unwrap();
        let mut raw = Raw::connect(&site).await;
        // The windows are larger from here on: what SETTINGS say holds once it is confirmed.
        raw.next_of(WINDOW_UPDATE).await.unwrap();
        raw.send(SETTINGS, ACK, 0, b"").await;
        Self { site, raw, busy: client, release, _origins: [busy, free] }
    }

    /// Begins an upload.
    async fn post(&mut self, stream: u32, target: &str) {
        let mut fields = GET;
        (fields[0].1, fields[3].1) = ("POST", target);
        self.raw.headers(stream, 0, &fields).await;
    }

    /// Sends `count` bytes in frames of that size.
    async fn upload(&mut self, stream: u32, count: usize, frame_bytes: usize) {
        let frames = vec![b'x'; count];
        let frames = frames.chunks(frame_bytes).flat_map(|data| frame(DATA, 0, stream, data));
        self.raw.io.send(frames.collect::<Vec<_>>()).await;
    }

    /// The response's body, which is short; other frames are passed over.
    async fn answer(&mut self, stream: u32) -> String {
        loop {
            let frame = self.raw.next().await.expect("an open connection");
            if frame.kind == DATA && frame.stream == stream {
                return String::from_utf8(frame.payload).unwrap();
            }
        }
    }
}

/// Once, a connection was ended as if under attack (`http2_empty_data`) when some 1,300 messages of 50 bytes
/// waited for a member.
#[tokio::test]
async fn short_messages_may_wait_as_long_ones_do() {
    for (frame_bytes, count) in [(50, 250_000), (1, 60_000)] {
        let mut crowded = Crowded::new().await;
        crowded.post(1, "/").await;
        crowded.upload(1, count, frame_bytes).await;
        // By the time that this is answered, all that was sent before has come.
        crowded.post(3, "/free").await;
        crowded.raw.send(DATA, END_STREAM, 3, b"hello").await;
        assert_eq!(crowded.answer(3).await, "5");
        let most_bytes = crowded.site.heap.most_bytes();
        assert!(most_bytes < MODEST, "{frame_bytes}: {most_bytes} bytes");
        crowded.raw.send(DATA, END_STREAM, 1, b"end").await;
        crowded.release.send_replace(true);
        assert_eq!(crowded.busy.message().await.unwrap().text(), "0");
        assert_eq!(crowded.answer(1).await, (count + 3).to_string());
        assert_eq!(crowded.site.totals().failures_total(), 0);
    }
}

/// Once, two of them used up the connection's window, and whoever else had something to send was told to be
/// too slow.
#[tokio::test]
async fn uploads_that_wait_leave_others_their_windows() {
    let mut crowded = Crowded::new().await;
    for stream in [1, 3, 5] {
        crowded.post(stream, "/").await;
        crowded.upload(stream, 256 * 1024, 16 * 1024).await;
    }
    crowded.post(7, "/free").await;
    crowded.upload(7, 100_000, 16 * 1024).await;
    crowded.raw.send(DATA, END_STREAM, 7, b"").await;
    assert_eq!(crowded.answer(7).await, "100000");
    assert_eq!(crowded.site.totals().failures_total(), 0);
}

/// The window of new streams in a frame of SETTINGS (RFC 9113 §6.5.2).
fn initial_window(settings: &RawFrame) -> Option<u32> {
    let entries = settings.payload.as_chunks::<6>().0.iter();
    let entry = entries.clone().find(|entry| entry[..2] == [0, 4])?;
    Some(u32::from_be_bytes(entry[2..].try_into().unwrap()))
}

#[tokio::test]
async fn windows_are_smaller_while_many_upload() {
    let mut crowded = Crowded::new().await;
    for upload in 0..16 {
        crowded.post(2 * upload + 1, "/").await;
    }
    crowded.raw.send(PING, 0, 0, &[1; 8]).await;
    loop {
        let frame = crowded.raw.next().await.unwrap();
        if frame.kind == PING {
            break;
        }
        assert_eq!(initial_window(&frame), None, "16 have wide ones");
    }
    crowded.post(33, "/").await;
    let settings = crowded.raw.next_of(SETTINGS).await.unwrap();
    assert_eq!(initial_window(&settings), Some(64 * 1024));
    crowded.raw.send(SETTINGS, ACK, 0, b"").await;
    for upload in 0..17 {
        crowded.raw.send(DATA, END_STREAM, 2 * upload + 1, b"").await;
    }
    crowded.release.send_replace(true);
    let settings = crowded.raw.next_of(SETTINGS).await.unwrap();
    assert_eq!(initial_window(&settings), Some(256 * 1024), "all have ended");
}

/// Requests of a member of HTTP/2 that are answered in short messages before their end, and one that is
/// answered at once behind them.
async fn talkative(stream_count: usize, message_count: usize) -> Origin {
    Origin::start(move |_, io| async move {
        let mut raw = Raw { io };
        raw.io.exactly(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".len()).await;
        raw.send(SETTINGS, 0, 0, b"").await;
        let mut streams = Vec::new();
        while let Some(request) = raw.next_of(HEADERS).await {
            // `:status: 200` (RFC 7541 appendix A).
            if streams.len() == stream_count {
                raw.send(HEADERS, END_HEADERS | END_STREAM, request.stream, &[0x88]).await;
                for stream in &streams {
                    raw.send(DATA, END_STREAM, *stream, b"").await;
                }
                continue;
            }
            streams.push(request.stream);
            raw.send(HEADERS, END_HEADERS, request.stream, &[0x88]).await;
            let messages = frame(DATA, 0, request.stream, &[b'x'; 50]).repeat(message_count);
            raw.io.send(messages).await;
        }
    })
    .await
}

/// Once, 16 clients that did not read such messages had the connection to the member ended, with the requests
/// of everybody else, and the member was blamed.
#[tokio::test]
async fn clients_that_do_not_read_leave_others_their_member() {
    const STREAM_COUNT: usize = 24;
    const MESSAGE_COUNT: usize = 1_300;
    let origin = talkative(STREAM_COUNT, MESSAGE_COUNT).await;
    let site = Site::start_with(&[origin.address], |_, pool| {
        pool.protocol = MemberProtocol::Http2;
        pool.http2 = PoolHttp2 { connection_max_count: 1, ..PoolHttp2::default() };
    })
    .await;
    let mut io = site.connect().await;
    io.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await;
    let mut raw = Raw { io };
    // SETTINGS_INITIAL_WINDOW_SIZE of 0: nothing may be sent to it.
    raw.send(SETTINGS, 0, 0, &[0, 4, 0, 0, 0, 0]).await;
    let streams = (0..STREAM_COUNT as u32).map(|number| 2 * number + 1);
    for stream in streams.clone() {
        raw.headers(stream, END_STREAM, &GET).await;
        assert_eq!(raw.next_of(HEADERS).await.unwrap().stream, stream);
    }
    let other = 2 * STREAM_COUNT as u32 + 1;
    raw.headers(other, END_STREAM, &GET).await;
    let answer = raw.next_of(HEADERS).await.unwrap();
    assert_eq!((answer.stream, answer.payload[0]), (other, 0x88));
    for stream in streams.chain([0]) {
        raw.send(WINDOW_UPDATE, 0, stream, &0x0100_0000_u32.to_be_bytes()).await;
    }
    let (mut received, mut ended) = (0, 0);
    while ended < STREAM_COUNT {
        let data = raw.next_of(DATA).await.expect("an open connection");
        received += data.payload.len();
        ended += usize::from(data.flags & END_STREAM);
    }
    assert_eq!(received, STREAM_COUNT * MESSAGE_COUNT * 50);
    assert_eq!((origin.connections(), site.totals().failures_total()), (1, 0));
}

/// Once, each field that the client was to remember (RFC 7541 §2.3.2) kept the whole head that it came in.
#[tokio::test]
async fn fields_that_a_client_remembers_take_little_memory() {
    let number = std::sync::atomic::AtomicUsize::new(0);
    let origin = Origin::answering(move |_| {
        let number = number.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
        let long = "x".repeat(12_000);
        format!(
            "HTTP/1.1 200 OK\r\nX-Id: {number}\r\nLocation: {long}\r\nContent-Length: 0\r\n\r\n"
        )
    })
    .await;
    let site = Site::start(&[origin.address]).await;
    let mut raw = Raw::connect(&site).await;
    for n in 0..200 {
        raw.headers(2 * n + 1, END_STREAM, &GET).await;
        assert_eq!(raw.next_of(HEADERS).await.expect("an answer").stream, 2 * n + 1);
    }
    let most_bytes = site.heap.most_bytes();
    assert!(most_bytes < MODEST / 10, "{most_bytes} bytes");
}

/// What a frame of SETTINGS says of new streams' windows (RFC 9113 §6.5.2), if it does.
fn window_told(frame: &RawFrame) -> Option<u32> {
    let told = |setting: &&[u8]| setting[..2] == [0, 4];
    let setting = frame.payload.chunks(6).find(told).filter(|_| frame.kind == SETTINGS)?;
    Some(u32::from_be_bytes(setting[2..].try_into().unwrap()))
}

/// Once, a client got no more than one window of 256 KiB through in the time of a round trip.
#[tokio::test]
async fn a_client_that_is_far_away_gets_wider_windows_while_it_uploads() {
    let origin = Origin::answering(|request| ok(&request.body.len().to_string())).await;
    let site = Site::start(&[origin.address]).await;
    let mut raw = Raw::connect(&site).await;
    raw.next_of(WINDOW_UPDATE).await.unwrap();
    // tidy: so long a message takes there and back, many times what a busy machine needs for a window.
    tokio::time::sleep(Duration::from_millis(300)).await;
    raw.send(SETTINGS, ACK, 0, b"").await;
    let mut fields = GET;
    fields[0].1 = "POST";
    raw.headers(1, 0, &fields).await;
    let (mut room, mut sent_count) = (256 * 1024, 0);
    let wide = loop {
        let piece = vec![b'x'; room.min(16 * 1024)];
        if !piece.is_empty() {
            raw.send(DATA, 0, 1, &piece).await;
            (room, sent_count) = (room - piece.len(), sent_count + piece.len());
            continue;
        }
        let frame = raw.next().await.expect("an open connection");
        if let Some(bytes) = window_told(&frame) {
            break bytes;
        }
        if (frame.kind, frame.stream) == (WINDOW_UPDATE, 1) {
            room += u32::from_be_bytes(frame.payload.try_into().unwrap()) as usize;
        }
    };
    assert_eq!(wide, 1024 * 1024);
    raw.send(SETTINGS, ACK, 0, b"").await;
    raw.send(DATA, END_STREAM, 1, b"").await;
    let (mut usual, mut answer) = (None, None);
    while usual.is_none() || answer.is_none() {
        let frame = raw.next().await.expect("an open connection");
        usual = usual.or(window_told(&frame));
        if frame.kind == DATA {
            answer = Some(String::from_utf8(frame.payload).unwrap());
        }
    }
    assert_eq!((usual, answer), (Some(256 * 1024), Some(sent_count.to_string())));
}

/// Once, those that had sent more than a crowded window allows waited for ever, and got 408.
#[tokio::test]
async fn uploads_go_on_when_many_more_begin_on_their_connection() {
    const COUNT: usize = 20;
    let (begun, rest) = (Bytes::from(vec![b'x'; 80_000]), Bytes::from(vec![b'x'; 20_000]));
    let origin = Origin::answering(|request| ok(&request.body.len().to_string())).await;
    let site = Site::start(&[origin.address]).await;
    let mut client = Client::connect(&site).await;
    let mut uploads = Vec::new();
    for _ in 0..COUNT {
        let (response, mut body) = client.begin(request(Method::POST, "/"), false).await;
        // More than 64 KiB, and less than half of 256 KiB: nobody is told of new room yet.
        soon(send_all(&mut body, begun.clone(), false)).await.unwrap();
        uploads.push((response, body));
    }
    for (response, mut body) in uploads {
        soon(send_all(&mut body, rest.clone(), true)).await.unwrap();
        let answer = soon(read(response)).await.unwrap();
        assert_eq!(answer.text(), "100000");
    }
}
