use std::future::poll_fn;

use tokio::net::TcpListener;

use super::*;

async fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (near, listener.accept().await.unwrap().0)
}

async fn receive(stream: &mut TcpStream, max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut space = vec![0; max_bytes];
    let mut buffer = ReadBuf::new(&mut space);
    poll_fn(|cx| poll_receive(stream, cx, &mut buffer)).await?;
    Ok(buffer.filled().to_vec())
}

async fn send_all(stream: &TcpStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        bytes = &bytes[poll_fn(|cx| poll_send(stream, cx, bytes)).await?..];
    }
    Ok(())
}

#[tokio::test]
async fn transfer_larger_than_the_socket_buffers_arrives_intact() {
    let (near, mut far) = pair().await;
    let sent: Vec<u8> = (0..251).collect::<Vec<u8>>().repeat(100_000);
    let sending = async {
        send_all(&near, &sent).await.unwrap();
        drop(near);
    };
    let receiving = async {
        let mut received = Vec::new();
        loop {
            match receive(&mut far, 50_000).await.unwrap() {
                part if part.is_empty() => return received,
                part => received.extend_from_slice(&part),
            }
        }
    };
    let ((), received) = tokio::join!(sending, receiving);
    assert!(received == sent, "{} of {} bytes", received.len(), sent.len());
}

#[tokio::test]
async fn eof_is_detected_after_a_short_read() {
    let (near, mut far) = pair().await;
    send_all(&near, b"last").await.unwrap();
    drop(near);
    assert_eq!(receive(&mut far, 100).await.unwrap(), b"last");
    assert_eq!(receive(&mut far, 100).await.unwrap(), b"");
}

#[tokio::test]
async fn reset_fails_both_reads_and_writes() {
    let (near, mut far) = pair().await;
    near.set_zero_linger().unwrap();
    drop(near);
    assert_eq!(receive(&mut far, 100).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    assert_eq!(send_all(&far, b"late").await.unwrap_err().kind(), io::ErrorKind::BrokenPipe);
}
