//! Header field names, and the index entries that locate fields in a buffer.

/// A range of bytes in a head's buffer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    start: u32,
    end: u32,
}

impl Span {
    /// The range `start..end`. Head size limits keep offsets below 4 GiB.
    #[inline]
    pub fn new(start: usize, end: usize) -> Self {
        Self { start: start as u32, end: end as u32 }
    }

    /// The position of `part`, which must be a subslice of `head`.
    #[inline]
    pub fn of(head: &[u8], part: &[u8]) -> Self {
        let start = part.as_ptr().addr() - head.as_ptr().addr();
        Self::new(start, start + part.len())
    }

    /// The bytes of `head` in this range.
    #[inline]
    pub fn of_head(self, head: &[u8]) -> &[u8] {
        &head[self.start as usize..self.end as usize]
    }

    /// Offset of the first byte.
    #[inline]
    pub fn start(self) -> usize {
        self.start as usize
    }

    /// Offset after the last byte.
    #[inline]
    pub fn end(self) -> usize {
        self.end as usize
    }

    #[inline]
    fn moved(self, distance: u32) -> Self {
        Self { start: self.start.wrapping_add(distance), end: self.end.wrapping_add(distance) }
    }
}

/// The position of one header field in a head's buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Field {
    /// The well-known name, or `Other` if the proxy does not act on this field.
    pub name: FieldName,
    /// Name, separator and value, without the CRLF that follows them.
    pub line: Span,
    name_bytes: u32,
    /// The value, without surrounding whitespace.
    pub value: Span,
}

impl Field {
    /// A field whose line starts with a name of `name_bytes` bytes.
    #[inline]
    pub fn new(name: FieldName, line: Span, name_bytes: usize, value: Span) -> Self {
        Self { name, line, name_bytes: name_bytes as u32, value }
    }

    /// Offset after the line's CRLF.
    #[inline]
    pub fn end(&self) -> usize {
        self.line.end() + 2
    }

    /// Whether the name is `bytes` bytes long.
    #[inline]
    pub fn has_name_of(&self, bytes: u32) -> bool {
        self.name_bytes == bytes
    }

    /// The name in its original case.
    #[inline]
    pub fn name_of<'a>(&self, head: &'a [u8]) -> &'a [u8] {
        &head[self.line.start()..self.line.start() + self.name_bytes as usize]
    }

    /// The same field with its line starting at `start`.
    #[inline]
    pub(crate) fn at(self, start: usize) -> Self {
        let distance = (start as u32).wrapping_sub(self.line.start);
        Self { line: self.line.moved(distance), value: self.value.moved(distance), ..self }
    }
}

/// The header fields that a proxy acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each is the field of that name")]
pub enum FieldName {
    CdnLoop,
    Connection,
    ContentLength,
    Cookie,
    Date,
    Expect,
    Forwarded,
    Host,
    Http2Settings,
    KeepAlive,
    Other,
    ProxyConnection,
    Te,
    Traceparent,
    Tracestate,
    Trailer,
    TransferEncoding,
    Upgrade,
    Via,
    XForwardedFor,
    XForwardedHost,
    XForwardedPort,
    XForwardedProto,
    XRequestId,
}

impl FieldName {
    /// Whether the field frames a message or applies to one connection only (RFC 9110 §7.6.1). Only codecs write these.
    #[inline]
    pub fn is_hop_by_hop(self) -> bool {
        matches!(
            self,
            Self::Connection
                | Self::ContentLength
                | Self::Http2Settings
                | Self::KeepAlive
                | Self::ProxyConnection
                | Self::Te
                | Self::TransferEncoding
                | Self::Upgrade
        )
    }

    /// Identifies `name`, which must be a token (RFC 9110 §5.6.2), ignoring case.
    #[inline]
    pub fn identify(name: &[u8]) -> Self {
        // Match the length first, so that most names need one comparison of a constant size.
        match name.len() {
            2 => Self::Te.if_same(name, b"te"),
            3 => Self::Via.if_same(name, b"via"),
            4 if name[0] | 0x20 == b'd' => Self::Date.if_same(name, b"date"),
            4 => Self::Host.if_same(name, b"host"),
            6 if name[0] | 0x20 == b'c' => Self::Cookie.if_same(name, b"cookie"),
            6 => Self::Expect.if_same(name, b"expect"),
            7 if name[0] | 0x20 == b'u' => Self::Upgrade.if_same(name, b"upgrade"),
            7 => Self::Trailer.if_same(name, b"trailer"),
            8 => Self::CdnLoop.if_same(name, b"cdn-loop"),
            9 => Self::Forwarded.if_same(name, b"forwarded"),
            10 if name[0] | 0x20 == b'c' => Self::Connection.if_same(name, b"connection"),
            10 if name[0] | 0x20 == b't' => Self::Tracestate.if_same(name, b"tracestate"),
            10 => Self::KeepAlive.if_same(name, b"keep-alive"),
            11 => Self::Traceparent.if_same(name, b"traceparent"),
            12 => Self::XRequestId.if_same(name, b"x-request-id"),
            14 if name[0] | 0x20 == b'h' => Self::Http2Settings.if_same(name, b"http2-settings"),
            14 => Self::ContentLength.if_same(name, b"content-length"),
            15 => Self::XForwardedFor.if_same(name, b"x-forwarded-for"),
            16 if name[0] | 0x20 == b'p' => {
                Self::ProxyConnection.if_same(name, b"proxy-connection")
            }
            16 if name[12] | 0x20 == b'h' => {
                Self::XForwardedHost.if_same(name, b"x-forwarded-host")
            }
            16 => Self::XForwardedPort.if_same(name, b"x-forwarded-port"),
            17 if name[0] | 0x20 == b't' => {
                Self::TransferEncoding.if_same(name, b"transfer-encoding")
            }
            17 => Self::XForwardedProto.if_same(name, b"x-forwarded-proto"),
            _ => Self::Other,
        }
    }

    /// Identifies `name` as applications do that treat `-`, `_` and `.` alike. Returns `None` for ordinary names.
    pub fn identify_alias(name: &[u8]) -> Option<Self> {
        // The length of the longest known name.
        let mut dashed = [0; 17];
        let dashed = dashed.get_mut(..name.len())?;
        dashed.copy_from_slice(name);
        let mut is_other = false;
        for byte in &mut *dashed {
            if !byte.is_ascii_alphanumeric() && *byte != b'-' {
                (*byte, is_other) = (b'-', true);
            }
        }
        is_other.then(|| Self::identify(dashed))
    }

    /// Returns `self` if `name` equals the lowercase `text`, and `Other` otherwise.
    #[inline]
    fn if_same<const N: usize>(self, name: &[u8], text: &[u8; N]) -> Self {
        let Ok(name) = <&[u8; N]>::try_from(name) else { return Self::Other };
        // Compare all bytes at once. In a token, setting bit 0x20 only maps letters onto letters.
        let difference =
            name.iter().zip(text).fold(0, |all, (name, text)| all | ((name | 0x20) ^ text));
        if difference == 0 { self } else { Self::Other }
    }
}

/// Whether applications treat the two names as equal. CGI maps `-` and `_` to the same variable (RFC 3875 §4.1.18), and
/// PHP and lighttpd do so for all punctuation.
#[inline]
pub fn is_same_to_applications(one: &[u8], other: &[u8]) -> bool {
    let folded =
        |byte: &u8| if byte.is_ascii_alphanumeric() { byte.to_ascii_lowercase() } else { b'-' };
    one.len() == other.len() && one.iter().map(folded).eq(other.iter().map(folded))
}

/// Whether `text` is a token (RFC 9110 §5.6.2), as field names must be.
pub fn is_token(text: &[u8]) -> bool {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(byte);
    !text.is_empty() && text.iter().all(is_allowed)
}

/// The elements of a comma-separated list. Quoted strings are not recognized.
pub fn list(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii).filter(|element| !element.is_empty())
}
