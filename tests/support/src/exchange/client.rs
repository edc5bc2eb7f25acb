//! The client side. All connections run concurrently, under one timeout.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::member::{receive, send};
use super::{ExchangeOptions, ExchangeReport, Exchanged, pattern};

/// How long to wait for a response before resending a datagram.
const ANSWER_LIMIT: Duration = Duration::from_millis(300);

/// Size of the receive buffer, enough for the largest datagram.
const DATAGRAM_MAX_BYTES: usize = 65_535;

/// The implementation of `ballast-exchange ask`.
///
/// # Errors
/// If a connection fails, data is corrupted, or the exchange times out.
pub async fn ask(options: &ExchangeOptions) -> Result<ExchangeReport> {
    let mut clients = JoinSet::new();
    for number in 0..options.count {
        let port = options.source_port.map_or(0, |first| first.saturating_add(number));
        let options = options.clone();
        clients.spawn(async move {
            if options.udp {
                datagrams(&options, port).await
            } else {
                Ok((connection(&options, port).await?, 0))
            }
        });
    }
    let limit = Duration::from_millis(options.limit_ms);
    let all = async {
        let mut report = ExchangeReport::default();
        while let Some(client) = clients.join_next().await {
            let (exchanged, resent) = client??;
            report.exchanged.push(exchanged);
            report.resent += resent;
        }
        report.exchanged.sort();
        anyhow::Ok(report)
    };
    timeout(limit, all).await.with_context(|| format!("not done after {} ms", limit.as_millis()))?
}

async fn connection(options: &ExchangeOptions, port: u16) -> Result<Exchanged> {
    let mut stream = connect(options.target, port).await.context("connecting")?;
    let client = stream.local_addr()?;
    let bytes = options.bytes;
    let (read, mut write) = stream.split();
    let sending = async {
        write.write_u64(bytes).await?;
        send(&mut write, bytes).await?;
        write.shutdown().await.context("ending")
    };
    let taking = async {
        let mut read = BufReader::new(read);
        let mut greeting = String::new();
        read.read_line(&mut greeting).await?;
        receive(&mut read, bytes).await.context("what the member sent")?;
        let mut verdict = String::new();
        read.read_to_string(&mut verdict).await.context("the member's verdict")?;
        ensure!(verdict == "good\n", "the member says: {verdict}");
        anyhow::Ok(greeting)
    };
    let (sent, greeting) = tokio::join!(sending, taking);
    // Report the member's error first, because it is more informative than a failed write.
    let greeting = greeting?;
    sent.context("sending")?;
    exchanged(&greeting, client)
}

async fn connect(target: SocketAddr, port: u16) -> std::io::Result<TcpStream> {
    let socket = if target.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if port != 0 {
        // The port may have been used recently.
        socket.set_reuseaddr(true)?;
        socket.bind((any(target), port).into())?;
    }
    socket.connect(target).await
}

async fn datagrams(options: &ExchangeOptions, port: u16) -> Result<(Exchanged, u64)> {
    let socket = UdpSocket::bind((any(options.target), port)).await?;
    socket.connect(options.target).await?;
    let client = socket.local_addr()?;
    let mut storage = vec![0; DATAGRAM_MAX_BYTES];
    let (mut first, mut resent) = (None, 0);
    let is_early = |_: &u64| options.until_file.as_ref().is_some_and(|file| !file.exists());
    let early = (options.datagrams..).take_while(is_early);
    for number in early.chain(0..options.datagrams) {
        let datagram = [number.to_be_bytes().as_slice(), pattern(number, options.bytes)].concat();
        loop {
            // An error refers to an earlier datagram that was refused.
            let _refused = socket.send(&datagram).await;
            if let Some(greeting) = answer(&socket, &datagram, &mut storage).await? {
                let before = first.get_or_insert_with(|| greeting.clone());
                ensure!(*before == greeting, "{before:?} first, then {greeting:?}");
                break;
            }
            resent += 1;
        }
    }
    Ok((exchanged(&first.context("no datagrams were asked for")?, client)?, resent))
}

/// Waits for the echo of `sent`, and returns the greeting that precedes it. Returns `None` on timeout.
async fn answer(socket: &UdpSocket, sent: &[u8], storage: &mut [u8]) -> Result<Option<String>> {
    let mine = async {
        loop {
            let Ok(count) = socket.recv(storage).await else { continue };
            let content = &storage[..count];
            let end = content.iter().position(|byte| *byte == b'\n').context("no greeting")?;
            let (greeting, returned) = content.split_at(end + 1);
            // Skip late responses to earlier datagrams that were sent twice.
            if returned.get(..8) == sent.get(..8) {
                ensure!(returned == sent, "a datagram came back changed");
                return anyhow::Ok(String::from_utf8_lossy(greeting).into_owned());
            }
        }
    };
    timeout(ANSWER_LIMIT, mine).await.ok().transpose()
}

fn exchanged(greeting: &str, client: SocketAddr) -> Result<Exchanged> {
    let Some((member, seen)) = greeting.trim_end().split_once(' ') else {
        bail!("a member greets with its name and whom it sees, not {greeting:?}");
    };
    Ok(Exchanged { member: member.to_owned(), client, seen: seen.parse()? })
}

fn any(target: SocketAddr) -> IpAddr {
    if target.is_ipv4() { [0_u8; 4].into() } else { [0_u16; 8].into() }
}
