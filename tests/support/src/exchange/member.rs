//! The member side.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;

use super::pattern;

/// Maximum number of concurrent connections. Others wait in the accept queues.
const CONNECTION_MAX_COUNT: usize = 1_024;

/// Size of the receive buffer, enough for the largest datagram.
const DATAGRAM_MAX_BYTES: usize = 65_535;

/// The implementation of `ballast-exchange serve`. It listens on these addresses until it is stopped.
///
/// # Errors
/// If it cannot listen on an address.
pub async fn serve(name: &str, listen: &[SocketAddr]) -> Result<()> {
    let limit = Arc::new(Semaphore::new(CONNECTION_MAX_COUNT));
    let mut serving = tokio::task::JoinSet::new();
    for address in listen {
        let listening = || format!("listening at {address}");
        let streams = TcpListener::bind(address).await.with_context(listening)?;
        let datagrams = UdpSocket::bind(address).await.with_context(listening)?;
        serving.spawn(serve_streams(streams, name.to_owned(), Arc::clone(&limit)));
        serving.spawn(serve_datagrams(datagrams, name.to_owned()));
    }
    println!("listening");
    while let Some(ended) = serving.join_next().await {
        ended??;
    }
    Ok(())
}

async fn serve_streams(listener: TcpListener, name: String, limit: Arc<Semaphore>) -> Result<()> {
    loop {
        let permit = Arc::clone(&limit).acquire_owned().await?;
        let (stream, client) = listener.accept().await?;
        let name = name.clone();
        tokio::spawn(async move {
            // Ignore errors. The client sees them too, and reports them in more detail.
            drop(serve_stream(stream, &name, client).await);
            drop(permit);
        });
    }
}

async fn serve_stream(mut stream: TcpStream, name: &str, client: SocketAddr) -> Result<()> {
    let (mut read, mut write) = stream.split();
    // Send the greeting first, as in protocols where the client waits for the server.
    write.write_all(format!("{name} {client}\n").as_bytes()).await?;
    let bytes = read.read_u64().await?;
    let (sent, received) = tokio::join!(send(&mut write, bytes), receive(&mut read, bytes));
    sent?;
    let verdict = match received {
        Ok(()) => "good\n".to_owned(),
        Err(error) => format!("{error:#}\n"),
    };
    write.write_all(verdict.as_bytes()).await?;
    Ok(write.shutdown().await?)
}

async fn serve_datagrams(socket: UdpSocket, name: String) -> Result<()> {
    let mut storage = vec![0; DATAGRAM_MAX_BYTES];
    loop {
        // An error means that a client has gone away.
        let Ok((count, client)) = socket.recv_from(&mut storage).await else { continue };
        let greeting = format!("{name} {client}\n");
        let answer = [greeting.as_bytes(), &storage[..count]].concat();
        // If a buffer is full, the datagram is dropped, as in any network. The client resends it.
        let _lost = socket.send_to(&answer, client).await;
    }
}

/// Sends `bytes` bytes of the pattern.
pub(super) async fn send(stream: &mut (impl AsyncWrite + Unpin), bytes: u64) -> Result<()> {
    let mut sent = 0;
    while sent < bytes {
        let piece = pattern(sent, bytes - sent);
        stream.write_all(piece).await?;
        sent += piece.len() as u64;
    }
    Ok(stream.flush().await?)
}

/// Receives `bytes` bytes and compares them with the pattern.
pub(super) async fn receive(stream: &mut (impl AsyncRead + Unpin), bytes: u64) -> Result<()> {
    let mut storage = vec![0; 64 * 1024];
    let mut taken = 0;
    while taken < bytes {
        let piece = pattern(taken, (bytes - taken).min(storage.len() as u64));
        let content = &mut storage[..piece.len()];
        let read = stream.read_exact(content).await;
        read.with_context(|| format!("after {taken} of {bytes} bytes"))?;
        ensure!(content == piece, "wrong within {} bytes after {taken}", piece.len());
        taken += piece.len() as u64;
    }
    Ok(())
}
