//! JSON messages on a stream, each after its length in four big-endian bytes.
//!
//! Invariant: a message that cannot be decoded does not affect the next one.

use std::io;
use std::time::Duration;

use futures_util::StreamExt;
use serde::Serialize;
use serde::de::{DeserializeOwned, Error as _};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};

/// A message as it is sent.
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    let json = serde_json::to_vec(message).unwrap_or_default();
    [&u32::try_from(json.len()).unwrap_or(u32::MAX).to_be_bytes()[..], &json].concat()
}

/// One side of a connection.
#[derive(Debug)]
pub struct Channel<S> {
    frames: FramedRead<S, LengthDelimitedCodec>,
    send_timeout: Duration,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Channel<S> {
    /// A channel that receives messages of up to `max_bytes`, and waits up to `send_timeout` for the other side to read.
    pub fn new(stream: S, max_bytes: usize, send_timeout: Duration) -> Self {
        let frames = LengthDelimitedCodec::builder().max_frame_length(max_bytes).new_read(stream);
        Self { frames, send_timeout }
    }

    /// The next message, or why it cannot be decoded. Cancel-safe.
    ///
    /// # Errors
    /// The connection has ended, or the message is too large.
    pub async fn receive<M: DeserializeOwned>(&mut self) -> io::Result<serde_json::Result<M>> {
        let frame = self.frames.next().await.ok_or(io::ErrorKind::UnexpectedEof)??;
        // `from_slice` would compile a second decoder for every spec in a message.
        Ok(str::from_utf8(&frame).map_err(serde_json::Error::custom).and_then(serde_json::from_str))
    }

    /// Sends a message.
    ///
    /// # Errors
    /// The connection has ended, or the other side does not read.
    pub async fn send(&mut self, message: &(impl Serialize + Sync)) -> io::Result<()> {
        self.send_encoded(&encode(message)).await
    }

    /// Sends the result of [`encode`].
    ///
    /// # Errors
    /// As for [`Self::send`].
    pub async fn send_encoded(&mut self, bytes: &[u8]) -> io::Result<()> {
        let stream = self.frames.get_mut();
        let sending = async {
            stream.write_all(bytes).await?;
            stream.flush().await
        };
        tokio::time::timeout(self.send_timeout, sending).await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_undecodable_message_is_skipped_and_an_oversized_one_is_an_error() {
        assert_eq!(encode(&[1]), b"\0\0\0\x03[1]");
        let (near, far) = tokio::io::duplex(64);
        let [mut near, mut far] = [near, far].map(|it| Channel::new(it, 3, Duration::from_secs(9)));
        for number in [-1, 255, 1_000] {
            near.send(&number).await.unwrap();
        }
        assert!(far.receive::<u16>().await.unwrap().is_err());
        assert_eq!(far.receive::<u16>().await.unwrap().unwrap(), 255);
        assert!(far.receive::<u16>().await.is_err());
    }
}
