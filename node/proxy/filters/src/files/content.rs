//! Sends file content as a body.
//!
//! Invariant: a download holds at most one chunk in memory, and the worker never waits for the disk.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, IoSliceMut};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use ballast_http::{Body, BodyError, BodyEvent, BodySource};
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use rustix::io::{ReadWriteFlags, preadv2};
use tokio::sync::Semaphore;

/// The size of one read. Files up to this size are read whole.
pub(super) const CHUNK_BYTES: u64 = 64 * 1024;

/// Bytes in memory, or a range of an open file.
#[derive(Clone, Debug)]
pub enum Content {
    /// A small file, or generated text.
    Memory(Bytes),
    /// A larger file.
    File(Arc<OpenFile>, Range<u64>),
}

/// A regular file that is open for reading.
#[derive(Debug)]
pub struct OpenFile {
    pub(super) file: File,
    pub(super) threads: Arc<Semaphore>,
}

impl Content {
    /// The length in bytes.
    pub fn length(&self) -> u64 {
        match self {
            Self::Memory(bytes) => bytes.len() as u64,
            Self::File(_, range) => range.end - range.start,
        }
    }

    /// The part in `range`, which must be within the length.
    #[must_use]
    pub fn slice(&self, range: Range<u64>) -> Self {
        match self {
            Self::Memory(bytes) => {
                Self::Memory(bytes.slice(range.start as usize..range.end as usize))
            }
            Self::File(file, whole) => {
                Self::File(Arc::clone(file), whole.start + range.start..whole.start + range.end)
            }
        }
    }

    /// A body that consists of `parts`.
    pub fn concatenate(parts: Vec<Self>) -> Body {
        let length = parts.iter().map(Self::length).sum();
        Body::new(Parts { parts: parts.into(), slow_read: None }, Some(length))
    }
}

impl From<String> for Content {
    fn from(text: String) -> Self {
        Self::Memory(text.into())
    }
}

impl From<Content> for Body {
    fn from(content: Content) -> Self {
        match content {
            Content::Memory(bytes) => bytes.into(),
            Content::File(..) => Content::concatenate(vec![content]),
        }
    }
}

struct Parts {
    parts: VecDeque<Content>,
    /// A read of the first part that another thread performs.
    slow_read: Option<LocalBoxFuture<'static, io::Result<Vec<u8>>>>,
}

impl BodySource for Parts {
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        while self.parts.pop_front_if(|part| part.length() == 0).is_some() {}
        let data = match self.parts.front_mut() {
            None => return Poll::Ready(Ok(BodyEvent::End)),
            Some(Content::Memory(bytes)) => bytes.split_to(bytes.len().min(CHUNK_BYTES as usize)),
            Some(Content::File(file, range)) => {
                let read = ready!(poll_chunk(&mut self.slow_read, file, range, cx));
                let chunk = read
                    .map_err(|error| BodyError::Filter(format!("cannot read the file: {error}")))?;
                range.start += chunk.len() as u64;
                chunk.into()
            }
        };
        Poll::Ready(Ok(BodyEvent::Data(data)))
    }
}

/// Reads the start of `range`: from the page cache if it is there, and otherwise on another thread.
fn poll_chunk(
    slow_read: &mut Option<LocalBoxFuture<'static, io::Result<Vec<u8>>>>,
    open: &Arc<OpenFile>,
    range: &Range<u64>,
    cx: &mut Context<'_>,
) -> Poll<io::Result<Vec<u8>>> {
    let read = match slow_read {
        Some(read) => read,
        None => {
            let mut chunk = vec![0; (range.end - range.start).min(CHUNK_BYTES) as usize];
            let buffers = &mut [IoSliceMut::new(&mut chunk)];
            // Also fails on file systems that do not support the flag.
            if let Ok(count @ 1..) =
                preadv2(&open.file, buffers, range.start, ReadWriteFlags::NOWAIT)
            {
                chunk.truncate(count);
                return Poll::Ready(Ok(chunk));
            }
            slow_read.insert(Box::pin(read_on_thread(Arc::clone(open), chunk, range.start)))
        }
    };
    let result = ready!(read.as_mut().poll(cx));
    *slow_read = None;
    Poll::Ready(result)
}

async fn read_on_thread(
    open: Arc<OpenFile>,
    mut chunk: Vec<u8>,
    offset: u64,
) -> io::Result<Vec<u8>> {
    let permit = Arc::clone(&open.threads).acquire_owned().await.map_err(io::Error::other)?;
    let read = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        match open.file.read_exact_at(&mut chunk, offset) {
            Ok(()) => Ok(chunk),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(io::Error::other("it was truncated during the download"))
            }
            Err(error) => Err(error),
        }
    });
    read.await.map_err(io::Error::other)?
}
