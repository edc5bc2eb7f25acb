//! The form of an access record: JSON, or a text with variables.
//!
//! Invariant: whatever bytes a client sends, a record is one line: control characters, quotes and
//! backslashes of values are escaped as in JSON.

use std::io::Write;

use super::record::{AccessRecord, RecordWriter};
use crate::phase::Phase;

/// Longest format, in bytes.
pub const FORMAT_MAX_BYTES: usize = 4_096;
/// Most variables in a format.
pub const VARIABLE_MAX_COUNT: usize = 64;
/// What stands for a value that there is none of.
const ABSENT: &[u8] = b"-";

/// The form of access records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// One JSON object a line.
    #[default]
    Json,
    /// One line of text.
    Text(Box<[Piece]>),
}

/// A part of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// As it stands.
    Literal(Box<str>),
    /// A variable's value.
    Value(Variable),
}

/// What is wrong with a format.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// It says nothing.
    #[error("is empty")]
    Empty,
    /// It is too long.
    #[error("exceeds {FORMAT_MAX_BYTES} bytes")]
    TooLong,
    /// It has too many variables.
    #[error("has more than {VARIABLE_MAX_COUNT} variables")]
    TooManyVariables,
    /// A record would not be one line.
    #[error("contains a control character at byte {at}")]
    ControlCharacter {
        /// Where, from 0.
        at: usize,
    },
    /// A `${` without its `}`, or a `$` without a name.
    #[error("contains a $ at byte {at} that does not start a variable; use $$ for a literal $")]
    NoVariable {
        /// Where, from 0.
        at: usize,
    },
    /// A name that means nothing.
    #[error("contains the unknown variable {name:?}; valid variables are {}", known())]
    Unknown {
        /// The name.
        name: String,
    },
}

/// Something that is known of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Variable {
    /// One that has a name of its own.
    Plain(Plain),
    /// How long a phase took, in µs.
    Phase(Phase),
    /// A field of the request that the virtual server asks for.
    RequestHeader(Box<str>),
    /// The same of the response.
    ResponseHeader(Box<str>),
}

macro_rules! plain {
    ($( $(#[doc = $about:literal])+ $Variant:ident, $name:literal; )*) => {
        /// A variable that has a name of its own: that of the record's field.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Plain { $( $(#[doc = $about])+ $Variant, )* }

        impl Plain {
            /// Each with its name.
            pub const NAMED: &[(&str, Self)] = &[$( ($name, Self::$Variant) ),*];

            /// What it holds, as the manual says it.
            pub fn about(self) -> &'static str {
                match self { $( Self::$Variant => concat!($($about),+).trim_ascii_start(), )* }
            }
        }
    };
}

plain! {
    /// Start time of the request, in RFC 3339 format (UTC).
    Time, "time";
    /// Start time of the request, in ms since the Unix epoch. Text formats only.
    TimeMs, "time_ms";
    /// Name of the virtual server.
    VirtualServer, "virtual_server";
    /// Name of the site, if the request belongs to one.
    Site, "site";
    /// Client IP address and port.
    Client, "client";
    /// Client IP address. Text formats only.
    ClientAddress, "client_address";
    /// Client port. Text formats only.
    ClientPort, "client_port";
    /// Request ID (`X-Request-ID`).
    RequestId, "request_id";
    /// Trace ID, if the request's trace is recorded.
    TraceId, "trace_id";
    /// TLS version of the client connection: `1.2` or `1.3`.
    TlsVersion, "tls_version";
    /// Request method.
    Method, "method";
    /// Request target, as sent by the client.
    Uri, "uri";
    /// Host, as sent by the client. If there was no request, the TLS server name (SNI).
    Host, "host";
    /// `http/1.0`, `http/1.1`, `http/2` or `http/3`.
    Protocol, "protocol";
    /// Response status code.
    Status, "status";
    /// Status of a gRPC call. The HTTP `status` is 200 regardless of how the call ends.
    GrpcStatus, "grpc_status";
    /// Failure reason, if the request failed.
    Reason, "reason";
    /// Details of the failure, such as the HTTP rule that was violated or why a TLS handshake failed.
    Detail, "detail";
    /// The rule that rejected the request, or otherwise the last rule that matched.
    Rule, "rule";
    /// The filter that produced the response, such as `static_files`.
    Filter, "filter";
    /// The user that an authentication filter identified, or else the `sub` claim of a validated JWT.
    User, "user";
    /// Result of the cache lookup, such as `hit` or `miss`.
    Cache, "cache";
    /// The content coding that Ballast applied to the response.
    Compression, "compression";
    /// Name of the pool.
    Pool, "pool";
    /// The member that served the request, or the last one tried.
    Member, "member";
    /// Number of members tried.
    Attempts, "attempts";
    /// Bytes received from the client.
    ReceivedBytes, "received_bytes";
    /// Bytes sent to the client.
    SentBytes, "sent_bytes";
    /// Time from the first byte of the request to the last byte of the response, in µs.
    TotalUs, "total_us";
}

fn known() -> String {
    let plain = Plain::NAMED.iter().map(|(name, _)| (*name).to_owned());
    let phases = Phase::ALL.iter().map(|phase| format!("{}_us", phase.as_str()));
    let headers = ["request_header.NAME", "response_header.NAME"].map(str::to_owned);
    plain.chain(phases).chain(headers).collect::<Vec<_>>().join(", ")
}

impl Variable {
    fn named(name: &str) -> Option<Self> {
        if let Some((_, plain)) = Plain::NAMED.iter().find(|(own, _)| *own == name) {
            return Some(Self::Plain(*plain));
        }
        if let Some(header) = name.strip_prefix("request_header.") {
            return (!header.is_empty()).then(|| Self::RequestHeader(header.into()));
        }
        if let Some(header) = name.strip_prefix("response_header.") {
            return (!header.is_empty()).then(|| Self::ResponseHeader(header.into()));
        }
        let phase = name.strip_suffix("_us")?;
        let phase = Phase::ALL.iter().find(|own| own.as_str() == phase)?;
        Some(Self::Phase(*phase))
    }
}

impl LogFormat {
    /// Reads `json`, or a text in which `$name` or `${name}` stands for a variable and `$$` for a
    /// dollar sign.
    ///
    /// # Errors
    /// What is wrong with it, to be put behind the name of the setting.
    pub fn parse(text: &str) -> Result<Self, FormatError> {
        match text {
            "json" => return Ok(Self::Json),
            "" => return Err(FormatError::Empty),
            _ if text.len() > FORMAT_MAX_BYTES => return Err(FormatError::TooLong),
            _ => {}
        }
        if let Some(at) = text.bytes().position(|byte| byte.is_ascii_control()) {
            return Err(FormatError::ControlCharacter { at });
        }
        let mut pieces = Vec::new();
        let (mut literal, mut rest, mut variable_count) = (String::new(), text, 0);
        while let Some(dollar) = rest.find('$') {
            let at = text.len() - rest.len() + dollar;
            literal.push_str(&rest[..dollar]);
            let after = &rest[dollar + 1..];
            if let Some(after) = after.strip_prefix('$') {
                literal.push('$');
                rest = after;
                continue;
            }
            let (name, after) = name(after).ok_or(FormatError::NoVariable { at })?;
            let variable = Variable::named(name)
                .ok_or_else(|| FormatError::Unknown { name: name.to_owned() })?;
            variable_count += 1;
            if variable_count > VARIABLE_MAX_COUNT {
                return Err(FormatError::TooManyVariables);
            }
            if !literal.is_empty() {
                pieces.push(Piece::Literal(std::mem::take(&mut literal).into()));
            }
            pieces.push(Piece::Value(variable));
            rest = after;
        }
        literal.push_str(rest);
        if !literal.is_empty() {
            pieces.push(Piece::Literal(literal.into()));
        }
        Ok(Self::Text(pieces.into()))
    }
}

/// The variable's name at the front of `text`, and what follows it.
fn name(text: &str) -> Option<(&str, &str)> {
    if let Some(braced) = text.strip_prefix('{') {
        return braced.split_once('}').filter(|(name, _)| !name.is_empty());
    }
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
    (end > 0).then(|| text.split_at(end))
}

impl RecordWriter<'_> {
    /// The record in that format, as one line.
    pub(super) fn line(&mut self, format: &LogFormat, record: &AccessRecord<'_>) {
        match format {
            LogFormat::Json => self.json(record),
            LogFormat::Text(pieces) => {
                for piece in pieces {
                    match piece {
                        Piece::Literal(literal) => self.raw(literal.as_bytes()),
                        Piece::Value(variable) => self.variable(variable, record),
                    }
                }
            }
        }
        self.raw(b"\n");
    }

    fn variable(&mut self, variable: &Variable, record: &AccessRecord<'_>) {
        match variable {
            Variable::Plain(plain) => self.plain(*plain, record),
            Variable::Phase(phase) => match record.phases.us(*phase) {
                Some(us) => self.number(b"", us),
                None => self.raw(ABSENT),
            },
            Variable::RequestHeader(name) => self.value(record.request_headers.value_of(name)),
            Variable::ResponseHeader(name) => self.value(record.response_headers.value_of(name)),
        }
    }

    fn plain(&mut self, plain: Plain, record: &AccessRecord<'_>) {
        match plain {
            Plain::Attempts => self.number(b"", record.attempts.into()),
            // Writing to a `Vec` can't fail.
            Plain::Client => crate::address::push_socket(self.out, record.client),
            Plain::ClientAddress => {
                crate::address::push_ip(self.out, record.client.ip().to_canonical());
            }
            Plain::ClientPort => self.number(b"", record.client.port().into()),
            Plain::Detail => self.value(Some(record.detail.as_bytes())),
            Plain::GrpcStatus => match record.grpc_status {
                Some(status) => self.number(b"", status.into()),
                None => self.raw(ABSENT),
            },
            Plain::Host => self.value(Some(record.host)),
            Plain::Member => self.value(record.member.map(str::as_bytes)),
            Plain::Method => self.value(Some(record.method)),
            Plain::Pool => self.value(Some(record.pool.as_bytes())),
            Plain::Protocol => self.value(Some(record.protocol.as_bytes())),
            Plain::Reason => self.value(record.reason.map(|reason| reason.code().as_bytes())),
            Plain::ReceivedBytes => self.number(b"", record.received_bytes),
            Plain::RequestId => self.value(Some(record.request_id)),
            Plain::Rule => self.value(Some(record.rule.as_bytes())),
            Plain::Filter => self.value(Some(record.filter.as_bytes())),
            Plain::User => self.value(Some(record.user.as_bytes())),
            Plain::Cache => self.value(Some(record.cache.as_bytes())),
            Plain::Compression => self.value(Some(record.compression.as_bytes())),
            Plain::SentBytes => self.number(b"", record.sent_bytes),
            Plain::Status if record.status == 0 => self.raw(ABSENT),
            Plain::Status => self.number(b"", record.status.into()),
            Plain::Time => self.time(record.time_ms),
            Plain::TimeMs => self.number(b"", record.time_ms),
            Plain::TlsVersion => self.value(Some(record.tls_version.as_bytes())),
            Plain::TotalUs => self.number(b"", record.total_us),
            Plain::TraceId if record.trace_id == 0 => self.raw(ABSENT),
            Plain::TraceId => drop(write!(self.out, "{:032x}", record.trace_id)),
            Plain::Uri => self.value(Some(record.uri)),
            Plain::Site => self.value(Some(record.site.as_bytes())),
            Plain::VirtualServer => self.value(Some(record.virtual_server.as_bytes())),
        }
    }

    fn value(&mut self, value: Option<&[u8]>) {
        match value {
            None | Some(b"") => self.raw(ABSENT),
            Some(value) => self.string(value),
        }
    }
}

#[cfg(test)]
mod tests;
