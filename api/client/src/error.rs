//! What can go wrong with a call, by whose fault it is.

use ballast_model::{Message, Problem, message};
#[cfg(not(target_arch = "wasm32"))]
use reqwest::Error as TransportError;

#[cfg(target_arch = "wasm32")]
use crate::transport::FetchError as TransportError;

/// Why a call did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The server refused, and says why.
    #[error("{0}")]
    Problem(Box<Problem>),
    /// The server could not be reached, or the connection broke: whether the request was carried
    /// out is not known.
    #[error("{context}")]
    Transport {
        /// What was being done.
        context: String,
        /// What happened.
        #[source]
        source: TransportError,
    },
    /// The server answered something that this client does not understand.
    #[error("{context}: {why}")]
    Decode {
        /// What was being read.
        context: String,
        /// What is wrong with it.
        why: String,
    },
    /// The caller's own settings can't work: an address, a fingerprint, a certificate.
    #[error("{0}")]
    Settings(String),
}

impl ClientError {
    /// The problem, where the server refused.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Problem(problem) => Some(problem),
            _ => None,
        }
    }

    /// The problem's stable code, where the server refused.
    pub fn code(&self) -> Option<&str> {
        self.problem().map(|problem| problem.code.as_str())
    }

    /// The HTTP status, where the server refused.
    pub fn status(&self) -> Option<u16> {
        self.problem().map(|problem| problem.status)
    }

    /// Whether the connection failed because the server's certificate was rejected.
    #[cfg(not(target_arch = "wasm32"))]
    pub fn is_untrusted_certificate(&self) -> bool {
        self.causes()
            .any(|it| matches!(it.downcast_ref(), Some(rustls::Error::InvalidCertificate(_))))
    }

    /// What failed and its root cause, without the layers of the HTTP library that [`Self::chain`] shows.
    #[cfg(not(target_arch = "wasm32"))]
    pub fn summary(&self) -> String {
        use rustls::CertificateError as Certificate;
        use rustls::Error::{InvalidCertificate, InvalidMessage};

        let Self::Transport { context, source } = self else { return self.chain() };
        let cause = match self.causes().find_map(|it| it.downcast_ref::<rustls::Error>()) {
            Some(InvalidCertificate(Certificate::UnknownIssuer | Certificate::BadSignature)) => {
                "the server's certificate was not issued by the trusted CA".to_owned()
            }
            Some(InvalidMessage(_)) => "the server does not use TLS on this port".to_owned(),
            Some(other) => other.to_string(),
            None if source.is_timeout() => "timed out".to_owned(),
            None => {
                let root = self.causes().last().map(ToString::to_string).unwrap_or_default();
                root.split(" (os error ").next().unwrap_or_default().to_owned()
            }
        };
        format!("{context}: {cause}")
    }

    #[cfg(not(target_arch = "wasm32"))]
    fn causes(&self) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
        std::iter::successors(std::error::Error::source(self), |&error| {
            // The `source` of an I/O error skips the error that it wraps.
            match error.downcast_ref().and_then(std::io::Error::get_ref) {
                Some(wrapped) => Some(wrapped),
                None => error.source(),
            }
        })
    }

    /// The error as a message, with a key if a console can translate it.
    pub fn to_message(&self) -> Message {
        match self {
            Self::Problem(problem) => problem.to_message(),
            Self::Decode { context, why } => {
                let (context, why) = (Reason::keyed(context), Reason::keyed(why));
                message!("client.decode", "{context}: {why}", context, why)
            }
            Self::Transport { .. } | Self::Settings(_) => Message::verbatim(self.chain()),
        }
    }

    /// The error and everything that caused it, in one line.
    pub fn chain(&self) -> String {
        let mut text = self.to_string();
        let mut cause = std::error::Error::source(self);
        while let Some(error) = cause {
            let next = error.to_string();
            if !text.ends_with(&next) {
                text.push_str(": ");
                text.push_str(&next);
            }
            cause = error.source();
        }
        text
    }
}

impl From<Problem> for ClientError {
    fn from(problem: Problem) -> Self {
        Self::Problem(Box::new(problem))
    }
}

/// The fixed parts of [`ClientError::Decode`], whose public fields are plain strings.
#[derive(Clone, Copy)]
pub(crate) enum Reason {
    InvalidResponse,
    NotSent,
    NotTheApi,
    UnknownSettings,
}

impl Reason {
    const ALL: [Self; 4] =
        [Self::InvalidResponse, Self::NotSent, Self::NotTheApi, Self::UnknownSettings];

    pub(crate) fn text(self) -> String {
        self.message().text
    }

    /// The message that `text` was taken from. Any other text is a value, such as a parser's error.
    fn keyed(text: &str) -> Message {
        let mut messages = Self::ALL.into_iter().map(Self::message);
        messages.find(|message| message.text == text).unwrap_or_else(|| text.into())
    }

    fn message(self) -> Message {
        match self {
            Self::InvalidResponse => message!(
                "client.invalid_response",
                "cannot parse the server's response; the client and server versions may differ"
            ),
            Self::NotSent => message!("client.not_sent", "the change was not sent"),
            Self::NotTheApi => message!(
                "client.not_the_api",
                "the error response is not from the Ballast API; check the URL and any proxy in between"
            ),
            Self::UnknownSettings => message!(
                "client.unknown_settings",
                "it would replace list elements and lose settings that this version does not support; upgrade the \
                 client, or edit the JSON document"
            ),
        }
    }
}
