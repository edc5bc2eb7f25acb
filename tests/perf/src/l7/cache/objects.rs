//! Objects whose content follows from their URL, and an origin that serves them and counts its requests.

use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use anyhow::{Context, Result, ensure};
use ballast_test_support::Lab;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The length of the pattern that all content repeats. It is prime, so no two slices or objects start alike.
const PERIOD_BYTES: usize = 1_048_573;
/// How far apart in the pattern two consecutive objects start.
pub(super) const STRIDE_BYTES: usize = 4_099;

static PATTERN: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let hasher = RandomState::new();
    (0_u32..).flat_map(|it| hasher.hash_one(it).to_le_bytes()).take(PERIOD_BYTES).collect()
});

/// The resource at `/ID/BYTES`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Object {
    pub(super) id: usize,
    pub(super) bytes: usize,
}

impl Object {
    /// The bytes in `range`, in pieces.
    pub(super) fn content(self, mut range: Range<usize>) -> impl Iterator<Item = &'static [u8]> {
        std::iter::from_fn(move || {
            let rest = &PATTERN[(self.id * STRIDE_BYTES + range.start) % PERIOD_BYTES..];
            let piece = &rest[..rest.len().min(range.len())];
            range.start += piece.len();
            (!piece.is_empty()).then_some(piece)
        })
    }

    pub(super) fn content_range(self, range: &Range<usize>) -> String {
        format!("bytes {}-{}/{}", range.start, range.end - 1, self.bytes)
    }
}

pub(super) struct Origin {
    pub(super) address: SocketAddr,
    /// The pattern, for wrk.
    pub(super) pattern_file: PathBuf,
    request_count: Arc<AtomicU64>,
    _task: JoinSet<()>,
}

impl Origin {
    pub(super) async fn start(lab: &Lab) -> Result<Self> {
        let listener = TcpListener::bind(lab.host("origin", 21)?.socket(0)).await?;
        let (address, pattern_file) = (listener.local_addr()?, lab.dir().join("pattern"));
        std::fs::write(&pattern_file, &*PATTERN)?;
        let (request_count, mut task) = (Arc::default(), JoinSet::new());
        let count = Arc::clone(&request_count);
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream, Arc::clone(&count)));
                while connections.try_join_next().is_some() {}
            }
        });
        Ok(Self { address, pattern_file, request_count, _task: task })
    }

    pub(super) fn request_count(&self) -> u64 {
        self.request_count.load(Ordering::Relaxed)
    }
}

async fn serve(stream: TcpStream, request_count: Arc<AtomicU64>) -> Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::new(stream);
    loop {
        let head = read_head(&mut stream).await?;
        request_count.fetch_add(1, Ordering::Relaxed);
        let path = head.strip_prefix("get /").and_then(|it| it.split(' ').next()?.split_once('/'));
        let (id, bytes) = path.context("unexpected request")?;
        let object = Object { id: id.parse()?, bytes: bytes.parse()? };
        let (status, range) =
            match field(&head, "range").and_then(|it| it.strip_prefix("bytes=")?.split_once('-')) {
                Some((first, last)) => {
                    let range =
                        first.parse()?..object.bytes.min(last.parse().unwrap_or(object.bytes) + 1);
                    (
                        format!(
                            "206 Partial Content\r\nContent-Range: {}",
                            object.content_range(&range)
                        ),
                        range,
                    )
                }
                None => ("200 OK".to_owned(), 0..object.bytes),
            };
        let head = format!(
            "HTTP/1.1 {status}\r\nContent-Type: application/octet-stream\r\nCache-Control: max-age=86400\r\n\
             ETag: \"{id}\"\r\nAccept-Ranges: bytes\r\nContent-Length: {}\r\n\r\n",
            range.len()
        );
        stream.write_all(head.as_bytes()).await?;
        for piece in object.content(range) {
            stream.write_all(piece).await?;
        }
    }
}

/// Reads the head of a message, and returns it in lowercase.
pub(super) async fn read_head(stream: &mut (impl AsyncBufReadExt + Unpin)) -> Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(stream.read_line(&mut head).await? > 0, "the connection was closed");
    }
    Ok(head.to_ascii_lowercase())
}

pub(super) fn field<'h>(head: &'h str, name: &str) -> Option<&'h str> {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}
