//! The messages that the connected tab relays to the browser's other tabs, each encoded as one line of text.

/// A message between tabs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TabMessage<'a> {
    /// The response to `GET /status`.
    Status {
        /// How far the server's clock is ahead of the browser's.
        ahead_ms: i64,
        /// Whether the event stream is connected.
        is_streaming: bool,
        json: &'a str,
    },
    /// An event from the stream, unmodified.
    Event(&'a str),
    /// A new tab announces that it wants updates.
    Hello,
}

impl<'a> TabMessage<'a> {
    /// Encodes the message.
    pub(crate) fn text(self) -> String {
        match self {
            Self::Status { ahead_ms, is_streaming, json } => {
                format!("status {ahead_ms} {is_streaming} {json}")
            }
            Self::Event(json) => format!("event {json}"),
            Self::Hello => "hello ".to_owned(),
        }
    }

    /// Decodes a message. `None` if it is unknown, such as one from another version of the console.
    pub(crate) fn read(text: &'a str) -> Option<Self> {
        match text.split_once(' ')? {
            ("event", json) => Some(Self::Event(json)),
            ("hello", _) => Some(Self::Hello),
            ("status", rest) => {
                let (ahead_ms, rest) = rest.split_once(' ')?;
                let (is_streaming, json) = rest.split_once(' ')?;
                let (ahead_ms, is_streaming) = (ahead_ms.parse().ok()?, is_streaming.parse().ok()?);
                Some(Self::Status { ahead_ms, is_streaming, json })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
