//! Splits and joins URLs without normalizing them.

/// A scheme, host and port.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    pub(super) is_https: bool,
    pub(super) authority: &'a [u8],
}

/// An HTTP URL or an absolute path.
#[derive(Clone, Copy)]
pub(super) struct Url<'a> {
    pub(super) origin: Option<Origin<'a>>,
    /// With the query and fragment.
    pub(super) path: &'a [u8],
}

impl<'a> Origin<'a> {
    pub(super) fn host(self) -> &'a [u8] {
        self.host_and_port().0
    }

    /// Whether `other` has this host and port. The scheme is ignored, because it is what members get wrong.
    pub(super) fn is_named_by(self, other: Origin<'_>) -> bool {
        let is_default = |port: Option<&[u8]>| matches!(port, None | Some(b"80" | b"443"));
        let ((host, port), (other_host, other_port)) =
            (self.host_and_port(), other.host_and_port());
        !host.is_empty()
            && host.eq_ignore_ascii_case(other_host)
            && (port == other_port || (is_default(port) && is_default(other_port)))
    }

    pub(super) fn write(self, out: &mut Vec<u8>) {
        out.extend(if self.is_https { &b"https://"[..] } else { b"http://" });
        match self.host_and_port() {
            (host, Some(b"80")) if self.is_https => out.extend(host),
            (host, Some(b"443")) if !self.is_https => out.extend(host),
            _ => out.extend(self.authority),
        }
    }

    fn equals(self, other: Origin<'_>) -> bool {
        self.is_https == other.is_https
            && self.host().eq_ignore_ascii_case(other.host())
            && self.port() == other.port()
    }

    fn port(self) -> &'a [u8] {
        self.host_and_port().1.unwrap_or(if self.is_https { b"443" } else { b"80" })
    }

    fn host_and_port(self) -> (&'a [u8], Option<&'a [u8]>) {
        match self.authority.iter().rposition(|byte| b":]".contains(byte)) {
            Some(at) if self.authority[at] == b':' => {
                (&self.authority[..at], Some(&self.authority[at + 1..]).filter(|it| !it.is_empty()))
            }
            _ => (self.authority, None),
        }
    }
}

impl<'a> Url<'a> {
    /// Returns `None` for other schemes and relative paths. `is_https` is the scheme of `//host/path`.
    pub(super) fn parse(text: &'a [u8], is_https: bool) -> Option<Self> {
        let after = |scheme: &[u8]| {
            let (start, rest) = text.split_at_checked(scheme.len())?;
            start.eq_ignore_ascii_case(scheme).then_some(rest)
        };
        let schemes = [(true, &b"https://"[..]), (false, b"http://"), (is_https, b"//")];
        let found = schemes.into_iter().find_map(|(is_https, it)| Some((is_https, after(it)?)));
        let Some((is_https, rest)) = found else {
            return text.starts_with(b"/").then_some(Self { origin: None, path: text });
        };
        let end = rest.iter().position(|byte| b"/?#".contains(byte)).unwrap_or(rest.len());
        Some(Self {
            origin: Some(Origin { is_https, authority: &rest[..end] }),
            path: &rest[end..],
        })
    }

    /// Finds the first pair whose first side is a prefix of this URL. Returns the second side, without a trailing
    /// slash, and the rest of this URL. A side without an origin matches if `is_own`.
    pub(super) fn find_mapping<'m>(
        self,
        mut pairs: impl Iterator<Item = (&'m String, &'m String)>,
        is_own: bool,
    ) -> Option<(Url<'m>, &'a [u8])> {
        let parse = |text: &'m String| {
            let url = Url::parse(text.as_bytes(), false)?;
            Some(Url { path: url.path.strip_suffix(b"/").unwrap_or(url.path), ..url })
        };
        pairs.find_map(|(from, to)| {
            let from = parse(from)?;
            let has_origin =
                from.origin.map_or(is_own, |from| self.origin.is_some_and(|it| it.equals(from)));
            Some((parse(to)?, strip_prefix(self.path, from.path).filter(|_| has_origin)?))
        })
    }

    /// Joins `prefix` and `rest`. The result has `origin` if there is one, and otherwise `own` if this URL is absolute.
    pub(super) fn moved(
        self,
        origin: Option<Origin<'_>>,
        own: Origin<'_>,
        prefix: &[u8],
        rest: &[u8],
    ) -> Option<Vec<u8>> {
        let slash: &[u8] = if prefix.is_empty() && !rest.starts_with(b"/") { b"/" } else { b"" };
        let path = [prefix, slash, rest].concat();
        // Browsers skip tabs, and take `//` or `/\` for the start of a host.
        let looks_like_host = matches!(path.get(1), Some(b'/' | b'\\' | b'\t'));
        let mut url = Vec::new();
        match origin {
            Some(origin) => origin.write(&mut url),
            None if own.authority.is_empty() && looks_like_host => return None,
            None if own.authority.is_empty() => {}
            None if self.origin.is_some() || looks_like_host => own.write(&mut url),
            None => {}
        }
        url.extend(path);
        Some(url)
    }
}

/// The rest of `path` after the whole segments of `prefix`, which has no trailing slash.
pub(super) fn strip_prefix<'a>(path: &'a [u8], prefix: &[u8]) -> Option<&'a [u8]> {
    let (start, rest) = path.split_at_checked(prefix.len())?;
    let is_escape = |at: usize| prefix[at.saturating_sub(2)..at].contains(&b'%');
    let is_same = start.iter().zip(prefix).enumerate().all(|(at, (one, other))| {
        one == other || (is_escape(at) && one.eq_ignore_ascii_case(other))
    });
    (is_same && rest.first().is_none_or(|byte| b"/?#;".contains(byte))).then_some(rest)
}
