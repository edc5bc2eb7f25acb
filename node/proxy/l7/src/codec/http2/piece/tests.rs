use std::future::poll_fn;
use std::time::Duration;

use futures_util::FutureExt;
use h2::server::Connection;
use http::{Request, Response};
use tokio::io::DuplexStream;
use tokio::time::timeout;

use super::*;
use crate::codec::http2::inflow::SHORT_FRAME_BUDGET;

/// A stream to a client, and the connection that sends when it is polled.
async fn stream() -> (SendStream<Piece>, Connection<DuplexStream, Piece>) {
    let (ours, theirs) = tokio::io::duplex(1024 * 1024);
    let client = async {
        // It must not take so many short frames for an attack.
        let mut builder = h2::client::Builder::new();
        builder.data_frame_budget(SHORT_FRAME_BUDGET);
        let (mut send, connection) = builder.handshake::<_, &[u8]>(theirs).await.unwrap();
        tokio::spawn(connection);
        let (response, _) = send.send_request(Request::new(()), true).unwrap();
        tokio::spawn(async move {
            let mut body = response.await.unwrap().into_body();
            while let Some(Ok(bytes)) = body.data().await {
                let _gone = body.flow_control().release_capacity(bytes.len());
            }
        });
    };
    let server = h2::server::Builder::new().handshake::<_, Piece>(ours);
    let ((), connection) = tokio::join!(client, server);
    let mut connection = connection.unwrap();
    let (_, mut respond) = connection.accept().await.unwrap().unwrap();
    (respond.send_response(Response::new(()), false).unwrap(), connection)
}

fn held_bytes(pieces: &Pieces) -> usize {
    pieces.storage.as_ref().unwrap().held_bytes.get()
}

/// Once a byte took 20 KiB, and as many bytes could wait as the client's window had room for.
#[tokio::test]
async fn bytes_that_come_one_by_one_wait_in_as_much_storage_as_others() {
    let mut pieces = Pieces::new(Rc::default());
    let (mut send, mut connection) = stream().await;
    let mut count = 0;
    let mut put = async |pieces: &mut Pieces| {
        let put = poll_fn(|cx| pieces.poll_put(cx, &mut send, b"x")).await;
        assert_eq!(put.unwrap(), 1);
        pieces.send(&mut send, false).unwrap();
    };
    while put(&mut pieces).now_or_never().is_some() {
        count += 1;
    }
    let piece_bytes = 1 + PIECE_OVERHEAD_BYTES;
    assert_eq!(count, STORAGE_MAX_BYTES.div_ceil(piece_bytes), "at the limit and not below");
    assert_eq!(held_bytes(&pieces), count * piece_bytes);
    // It goes on as soon as the connection has sent some of it.
    let sent = async {
        tokio::select! {
            () = put(&mut pieces) => {}
            _ = connection.accept() => panic!("the connection ended"),
        }
    };
    timeout(Duration::from_secs(20), sent).await.unwrap();
    assert!(held_bytes(&pieces) < STORAGE_MAX_BYTES);
}
