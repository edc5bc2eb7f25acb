//! The error cases of RFC 9114 and RFC 9204, and the limits of a connection.

use anyhow::{Context, Result, bail, ensure};
use ballast_test_support::http3::{
    CONTROL_PREFACE, DATA, HEADERS, Http3Client, frame, read_response, section,
};
use ballast_test_support::wait_for;
use quinn::{ConnectionError, ReadError, ReadToEndError};
use serde_json::json;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::{LIMIT, NAME, Site};

const EXCESSIVE_LOAD: u64 = 0x107;
const MESSAGE_ERROR: u64 = 0x10e;
const GET: [(&str, &str); 4] =
    [(":method", "GET"), (":scheme", "https"), (":authority", NAME), (":path", "/")];

async fn close_code(quic: &quinn::Connection) -> Result<u64> {
    match timeout(LIMIT, quic.closed()).await.context("the connection stays open")? {
        ConnectionError::ApplicationClosed(close) => Ok(close.error_code.into()),
        other => bail!("{other}"),
    }
}

async fn reset_code(client: &Http3Client, request: &[u8]) -> Result<u64> {
    match client.send(request).await {
        Ok(response) => bail!("status {}", response.status),
        Err(error) => match error.downcast()? {
            ReadToEndError::Read(ReadError::Reset(code)) => Ok(code.into()),
            other => bail!("{other}"),
        },
    }
}

/// On one thread, the client sends a request and its end in one packet. If the end came later, a missing body would get 400.
#[tokio::test]
async fn violations_get_the_error_codes_of_the_standards() -> Result<()> {
    let site = Site::start(1).await?;
    let control = |frames: &[u8]| [&CONTROL_PREFACE, frames].concat();
    // The unidirectional streams, whether they are then closed, and the error code.
    let mut cases = vec![
        (vec![vec![0, 7, 1, 0]], false, 0x10a),
        (vec![vec![0, 4, 2, 2, 0]], false, 0x109),
        (vec![vec![0, 4, 4, 6, 1, 6, 1]], false, 0x109),
        (vec![vec![0, 4, 1, 6]], false, 0x106),
        (vec![control(&[]), control(&[])], false, 0x103),
        (vec![vec![1, 0]], false, 0x103),
        (vec![vec![2], vec![2]], false, 0x103),
        (vec![control(&[3, 1, 0])], false, 0x108),
        (vec![control(&[7, 1, 0, 7, 1, 4])], false, 0x108),
        (vec![control(&[13, 1, 4, 13, 1, 0])], false, 0x108),
        (vec![control(&[7, 2, 0, 0])], false, 0x106),
        (vec![control(&[0x21, 0xbf, 0xff, 0xff, 0xff])], false, EXCESSIVE_LOAD),
        (vec![control(&[0x21, 0].repeat(600))], false, EXCESSIVE_LOAD),
        (vec![vec![2, 0x3f, 0xe1, 0x1f]], false, 0x201),
        (vec![vec![2, 0xc0, 1, b'a']], false, 0x201),
        (vec![vec![3, 0]], false, 0x202),
        (vec![vec![3, 0x80]], false, 0x202),
    ];
    cases.extend([0, 1, 2, 4, 5, 6, 8, 9].map(|kind| (vec![control(&[kind, 0])], false, 0x105)));
    cases.extend([control(&[]), vec![2], vec![3]].map(|stream| (vec![stream], true, 0x104)));
    for (streams, is_closed, code) in cases {
        let (_endpoint, connecting) = site.connector()?.start()?;
        let (quic, mut open) = (connecting.await?, Vec::new());
        for bytes in &streams {
            let mut stream = quic.open_uni().await?;
            stream.write_all(bytes).await?;
            open.extend((!is_closed).then_some(stream));
        }
        ensure!(close_code(&quic).await.context(format!("{streams:?}"))? == code, "{streams:?}");
    }

    let get = frame(HEADERS, &section(&GET));
    let post = frame(
        HEADERS,
        &section(&[&[(":method", "POST")], &GET[1..3], &[(":path", "/length")]].concat()),
    );
    let trailers = frame(HEADERS, &section(&[("a", "b")]));
    let mut cases = vec![
        (frame(DATA, b"a"), 0x105),
        ([&post[..], &trailers, &frame(DATA, b"a")].concat(), 0x105),
        ([&post[..], &trailers, &trailers].concat(), 0x105),
        (get[..get.len() - 1].to_vec(), 0x106),
        ([&post[..], &frame(DATA, b"").repeat(600)].concat(), EXCESSIVE_LOAD),
    ];
    cases.extend([2, 3, 4, 5, 6, 7, 8, 9, 13].map(|kind| (frame(kind, &[0]), 0x105)));
    // Index 99, the dynamic table in three ways, a negative base, a cut string, and invalid Huffman padding.
    let sections: [&[u8]; 7] = [
        &[0, 0, 0xff, 36],
        &[1, 0],
        &[0, 0, 0x80],
        &[0, 0, 0x10],
        &[0, 0x80],
        &[0, 0, 0x51, 5],
        &[0, 0, 0x51, 0x81, 0],
    ];
    cases.extend(sections.map(|section| (frame(HEADERS, section), 0x200)));
    for (request, code) in cases {
        let client = site.connector()?.connect().await?;
        let _failed = client.send(&request).await;
        ensure!(
            close_code(&client.quic).await.context(format!("{request:?}"))? == code,
            "{request:?}"
        );
    }

    let client = site.connector()?.connect().await?;
    let without = |index: usize| [&GET[..index], &GET[index + 1..]].concat();
    let mut malformed: Vec<_> = (0..GET.len()).map(without).collect();
    malformed.push([&GET[..3], &[("a", "b")], &GET[3..]].concat());
    malformed.push([&[(":method", "GET / HTTP/1.1")], &GET[1..]].concat());
    for field in [
        (":path", "/"),
        (":status", "200"),
        (":protocol", "websocket"),
        ("Upper", "a"),
        ("a b", "a"),
        ("", "a"),
        ("a", "b\r\nc: d"),
        ("a", " b"),
        ("host", "other.test"),
        ("connection", "close"),
        ("transfer-encoding", "chunked"),
        ("te", "gzip"),
        ("content-length", "1"),
        ("content-length", "+0"),
    ] {
        malformed.push([&GET[..], &[field]].concat());
    }
    for fields in malformed {
        let code = reset_code(&client, &frame(HEADERS, &section(&fields))).await;
        ensure!(code.context(format!("{fields:?}"))? == MESSAGE_ERROR, "{fields:?}");
    }
    ensure!(reset_code(&client, b"").await? == 0x10d);
    for path in ["/a b", "/a#b"] {
        ensure!(client.get(path).await?.status == 400, "{path}");
    }
    for length in ["2", "4"] {
        let head = client.head("POST", "/length", &[("content-length", length)]);
        let response = client.send(&[head, frame(DATA, b"abc")].concat()).await;
        ensure!(!response.is_ok_and(|it| it.status != 400), "content-length {length}");
    }
    let head = client.send(&client.head("HEAD", "/?bytes=98765", &[])).await?;
    ensure!(head.body.is_empty() && head.fields.windows(5).any(|it| it == b"98765"));
    // Unknown streams and frames are ignored.
    client.quic.open_uni().await?.write_all(&[0x21, 1, 2, 3]).await?;
    let padded =
        [frame(0x21, b"x"), post, frame(DATA, b"abc"), frame(0x21, b"x"), trailers].concat();
    ensure!(client.send(&padded).await?.body == b"3");
    site.logged(json!({"reason": "http3_protocol", "detail": "the first frame is not SETTINGS"}))
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_cannot_exceed_the_limits() -> Result<()> {
    let mut site = Site::start(1).await?;
    let connector = site.connector()?;
    let client = connector.connect().await?;
    // A frame that declares a gigabyte, and many one-byte references.
    let (_send, receive) = client.open(&[HEADERS, 0xbf, 0xff, 0xff, 0xff]).await?;
    ensure!(read_response(receive).await?.status == 431);
    ensure!(
        client.send(&frame(HEADERS, &[section(&GET), vec![0xc2; 60_000]].concat())).await?.status
            == 431
    );

    let mut open = Vec::new();
    let incomplete = &frame(HEADERS, &[0; 60_000])[..59_000];
    while let Ok(stream) = client.open(incomplete).await {
        open.push(stream);
    }
    ensure!(close_code(&client.quic).await? == EXCESSIVE_LOAD);

    let client = connector.connect().await?;
    while let Ok((mut send, mut receive)) = client.open(&client.head("POST", "/length", &[])).await
    {
        let _closed = (send.reset(0x10c_u32.into()), receive.stop(0x10c_u32.into()));
    }
    ensure!(close_code(&client.quic).await? == EXCESSIVE_LOAD);

    site.spec["http"]["header_timeout_ms"] = 2_000.into();
    site.spec["http"]["http2_limits"] = json!({"request_max_count": 3});
    site.spec["source_limits"] = json!({"connection_max_count": 1});
    site.apply().await?;
    let is_idle =
        async || site.metric("virtual_server_connections{").await.is_ok_and(|count| count == 0);
    wait_for("the earlier connections to end", LIMIT, is_idle).await?;
    let client = connector.connect().await?;
    ensure!(site.metric("quic_retries_total").await? > 0, "source limits need a proved address");
    let refused = connector.connect().await.err().context("a second connection")?;
    ensure!(refused.to_string().contains("refused"), "{refused}");
    site.logged(json!({"reason": "source_connection_limit"})).await?;
    let (_send, receive) = client.open(&[HEADERS, 9, 0]).await?;
    ensure!(read_response(receive).await.is_err());
    site.logged(json!({"reason": "header_timeout"})).await?;
    for _ in 0..2 {
        ensure!(!client.has_goaway() && client.get("/").await?.status == 200);
    }
    ensure!(close_code(&client.quic).await? == 0x100 && client.has_goaway());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_handshake_flood_gets_retries_and_little_in_return() -> Result<()> {
    let mut site = Site::start(1).await?;
    site.spec["http"]["header_timeout_ms"] = 120_000.into();
    site.apply().await?;
    let (mut connector, mut buffer) = (site.connector()?, [0; 2_048]);
    let (mut victims, mut retry_count) = (Vec::new(), 0);
    // 4 workers take 100 handshakes each. As with a spoofed source, the client never sees a response.
    while retry_count < 50 {
        ensure!(victims.len() <= 400, "no Retry");
        let victim = UdpSocket::bind("127.0.0.1:0").await?;
        connector.address = victim.local_addr()?;
        let (_endpoint, _connecting) = connector.start()?;
        let sent_bytes = victim.recv(&mut buffer).await?;
        victim.connect(site.address(0)).await?;
        victim.send(&buffer[..sent_bytes]).await?;
        let mut received_bytes;
        loop {
            received_bytes = timeout(LIMIT, victim.recv_from(&mut buffer)).await??;
            if received_bytes.1 == site.address(0) {
                break;
            }
        }
        match buffer[0] >> 4 {
            0xf => retry_count += 1,
            _ => victims.push((victim, sent_bytes, received_bytes.0)),
        }
    }
    ensure!(site.connector()?.connect().await?.get("/").await?.status == 200);
    for (victim, sent_bytes, mut received_bytes) in victims {
        while let Ok((count, sender)) = victim.try_recv_from(&mut buffer) {
            received_bytes += if sender == site.address(0) { count } else { 0 };
        }
        ensure!(received_bytes <= 3 * sent_bytes, "{received_bytes} bytes for {sent_bytes}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_can_be_finished_after_an_early_response() -> Result<()> {
    let mut site = Site::start(1).await?;
    site.spec["http"]["body_max_bytes"] = 1_000.into();
    site.apply().await?;
    let client = site.connector()?.connect().await?;
    let head = client.head("POST", "/length", &[("content-length", "4000000")]);
    let (mut upload, response) = client.open(&head).await?;
    ensure!(read_response(response).await?.status == 413);
    upload.write_all(&frame(DATA, &vec![0; 4_000_000])).await?;
    upload.finish()?;
    ensure!(upload.stopped().await?.is_none(), "Chromium would not deliver the response");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_around_and_above_the_amplification_limit_are_delivered() -> Result<()> {
    let site = Site::start(1).await?;
    let names: Vec<_> = (0..96).map(|index| format!("a{index:060}.b{index:060}.test")).collect();
    for count in (8..=names.len()).step_by(8) {
        let others = names[..count].iter().map(String::as_str);
        let leaf = site.ca.issue(&others.chain([NAME]).collect::<Vec<_>>())?;
        let spec = json!({"chain_pem": leaf.chain_pem, "private_key_pem": leaf.key_pem});
        site.cluster.apply(&json!({"certificates": [{"name": "shop", "spec": spec}]})).await?;
        ensure!(site.connector()?.connect().await?.get("/").await?.status == 200);
    }
    Ok(())
}
