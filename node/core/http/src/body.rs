//! Bodies as streams of events. The reader pulls, so a slow reader slows the source down (backpressure).

use std::fmt;
use std::future::poll_fn;
use std::task::{Context, Poll};

use bytes::Bytes;

use crate::headers::Headers;

/// One step of a body: any number of `Data`, at most one `Trailers`, then `End`.
#[derive(Debug, PartialEq, Eq)]
pub enum BodyEvent {
    /// Content. It may be empty.
    Data(Bytes),
    /// The trailer fields.
    Trailers(Headers),
    /// The body is complete.
    End,
}

/// Why a body is incomplete. The receiver's stream or connection is reset, so it cannot mistake the part for the whole.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    /// The client or member that sent it failed. The exchange knows the reason.
    #[error("the sender did not complete the body")]
    Incomplete,
    /// A filter failed. The text is written to the access log.
    #[error("{0}")]
    Filter(String),
}

/// Produces a body. A transformation owns the [`Body`] that it reads from.
pub trait BodySource {
    /// Returns the next event. Not called again after `End` or an error.
    ///
    /// `Pending` also tells the caller to flush what it has. Do a bounded amount of work per call, and return at most
    /// about 64 KiB of newly produced data: other connections share the thread.
    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>>;
}

/// The body of a request or response. It stays on the thread that created it.
#[derive(Default)]
pub struct Body {
    content: Content,
    length: Option<u64>,
    is_passthrough: bool,
}

#[derive(Default)]
enum Content {
    #[default]
    Ended,
    Bytes(Bytes),
    Source(Box<dyn BodySource>),
    Failed(BodyError),
}

impl Body {
    /// A body of length 0.
    pub fn empty() -> Self {
        Self::omitted(Some(0))
    }

    /// A length without content, for a response to `HEAD` or with status 304.
    pub fn omitted(length: Option<u64>) -> Self {
        Self { length, ..Self::default() }
    }

    /// A body from `source`. If `length` is given and the source produces another amount, the exchange fails.
    pub fn new(source: impl BodySource + 'static, length: Option<u64>) -> Self {
        Self { content: Content::Source(Box::new(source)), length, is_passthrough: false }
    }

    /// Marks the body that an exchange hands to its filters. See [`is_passthrough`](Self::is_passthrough).
    #[must_use]
    pub fn into_passthrough(self) -> Self {
        Self { is_passthrough: true, ..self }
    }

    /// Whether this is still the exchange's own body and nothing has read it, so that it can be spliced.
    pub fn is_passthrough(&self) -> bool {
        self.is_passthrough
    }

    /// The total length in bytes, if known. Reading does not change it.
    pub fn length(&self) -> Option<u64> {
        self.length
    }

    /// Moves the body out, and leaves an empty one.
    #[must_use]
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::empty())
    }

    /// Returns the next event. After `End` or an error, it keeps returning that.
    pub fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        self.is_passthrough = false;
        let event = match &mut self.content {
            Content::Ended => Ok(BodyEvent::End),
            Content::Failed(error) => Err(error.clone()),
            Content::Bytes(bytes) => {
                let event = BodyEvent::Data(std::mem::take(bytes));
                self.content = Content::Ended;
                Ok(event)
            }
            Content::Source(source) => std::task::ready!(source.poll_event(cx)),
        };
        match &event {
            Ok(BodyEvent::End) => self.content = Content::Ended,
            Err(error) => self.content = Content::Failed(error.clone()),
            Ok(_) => {}
        }
        Poll::Ready(event)
    }

    /// Waits for the next event.
    ///
    /// # Errors
    /// The body is incomplete.
    pub async fn next_event(&mut self) -> Result<BodyEvent, BodyError> {
        poll_fn(|cx| self.poll_event(cx)).await
    }
}

impl From<Bytes> for Body {
    fn from(bytes: Bytes) -> Self {
        let length = Some(bytes.len() as u64);
        Self { content: Content::Bytes(bytes), length, is_passthrough: false }
    }
}

impl From<Vec<u8>> for Body {
    fn from(bytes: Vec<u8>) -> Self {
        Bytes::from(bytes).into()
    }
}

impl From<String> for Body {
    fn from(text: String) -> Self {
        Bytes::from(text).into()
    }
}

impl From<&'static str> for Body {
    fn from(text: &'static str) -> Self {
        Bytes::from_static(text.as_bytes()).into()
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Body").field("length", &self.length).finish_non_exhaustive()
    }
}
