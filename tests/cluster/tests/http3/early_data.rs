//! 0-RTT: what is served before the handshake is complete, and that a replay is not.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_test_support::http3::{DATA, Http3Client, frame, read_response};
use ballast_test_support::wait_for;
use serde_json::json;
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::time::timeout;

use super::{LIMIT, NAME, Site};

/// Relays one client. Until `is_open`, only its first flight passes, so the server's handshake stays incomplete.
async fn relay(
    socket: UdpSocket,
    server: SocketAddr,
    is_open: watch::Receiver<bool>,
    flight: watch::Sender<Vec<Vec<u8>>>,
) -> Result<()> {
    let (mut buffer, mut client, mut first_id) = ([0; 2_048], server, None);
    loop {
        let (count, sender) = socket.recv_from(&mut buffer).await?;
        let datagram = &buffer[..count];
        if sender == server {
            socket.send_to(datagram, client).await?;
            continue;
        }
        client = sender;
        // The client changes the destination connection ID when it hears from the server.
        let is_first = *first_id.get_or_insert_with(|| datagram[5..14].to_vec()) == datagram[5..14];
        if is_first {
            flight.send_modify(|flight| flight.push(datagram.to_vec()));
        }
        if is_first || *is_open.borrow() {
            socket.send_to(datagram, server).await?;
        }
    }
}

// On one thread, the client has queued all early requests before it sends its first packet.
#[tokio::test]
async fn only_safe_requests_are_early_and_a_replay_is_served_by_no_node() -> Result<()> {
    let mut site = Site::start(2).await?;
    let mut connector = site.connector()?;
    connector.connect().await?.get("/").await?;
    ensure!(connector.start()?.1.into_0rtt().is_err(), "it is off by default");
    site.spec["http"]["quic"] = json!({"early_data": true});
    site.apply().await?;
    connector = site.connector()?;
    connector.connect().await?.get("/?delay_ms=50").await?;

    let socket = UdpSocket::bind("127.0.0.1:0").await?;
    connector.address = socket.local_addr()?;
    let ((open, is_open), (record, flight)) = (watch::channel(false), watch::channel(Vec::new()));
    tokio::spawn(relay(socket, site.address(0), is_open, record));
    let (endpoint, connecting) = connector.start()?;
    let (quic, _) = connecting.into_0rtt().ok().context("no ticket for early data")?;
    let client = Http3Client::new(endpoint, quic, &connector).await?;
    let mut responses = Vec::new();
    for request in [
        client.head("POST", "/headers", &[]),
        [client.head("GET", "/headers", &[]), frame(DATA, b"a")].concat(),
        client.head("GET", "/?status=425", &[]),
        client.head("GET", "/headers", &[]),
    ] {
        responses.push(client.open(&request).await?.1);
    }
    let mut next = async || read_response(responses.pop().context("a request")?).await;
    let is_marked = |body: &[u8]| String::from_utf8_lossy(body).contains(r#"["early-data","1"]"#);
    ensure!(is_marked(&next().await?.body));
    ensure!(next().await?.status == 425);
    let served = async || site.metric("virtual_server_http3_requests_total").await;
    ensure!(served().await? == 2 + 2, "a request did not wait for the handshake");
    open.send(true)?;
    for _ in 0..2 {
        let response = next().await?;
        ensure!(response.status == 200 && !is_marked(&response.body));
    }
    drop(client);
    let is_idle =
        async || site.metric("virtual_server_connections{").await.is_ok_and(|count| count == 0);
    wait_for("the connection to end", LIMIT, is_idle).await?;

    // From many ports, so that every worker of both nodes gets it.
    let (flight, before) =
        (flight.borrow().clone(), site.metric("virtual_server_connections_total").await?);
    let mut attackers = Vec::new();
    for node in [0, 1].repeat(40) {
        let attacker = UdpSocket::bind("127.0.0.1:0").await?;
        for datagram in &flight {
            attacker.send_to(datagram, site.address(node)).await?;
        }
        attackers.push(attacker);
    }
    let replayed = async || {
        site.metric("virtual_server_connections_total").await.is_ok_and(|it| it >= before + 8)
    };
    wait_for("every worker to take the replay", LIMIT, replayed).await?;
    timeout(LIMIT, attackers[0].recv(&mut [0; 2_048])).await??;
    ensure!(
        served().await? == 2 + 4
            && site.metric("virtual_server_http3_early_requests_total").await? == 2
    );

    for (method, is_early) in [("GET", true), ("POST", false)] {
        let request = json!({"virtual_server": "shop", "host": NAME, "method": method});
        let report = site.cluster.client().explain(&serde_json::from_value(request)?).await?;
        ensure!(report.http3.context("no HTTP/3")?.served_early == Some(is_early));
    }
    Ok(())
}
