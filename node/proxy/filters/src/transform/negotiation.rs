//! Reads `Accept-Encoding` and `Content-Encoding` (RFC 9110 §12.5.3, §8.4).

use ballast_http::Headers;
use ballast_model::spec::filters::compression::ContentCoding;

/// The q-values of a request's `Accept-Encoding`, in thousandths. Without the header, no coding is accepted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AcceptEncoding {
    codings: [Option<u16>; ContentCoding::ALL.len()],
    identity: Option<u16>,
    wildcard: u16,
}

impl AcceptEncoding {
    pub(crate) fn parse(headers: &Headers) -> Self {
        let mut accepted = Self::default();
        for element in headers.list("accept-encoding") {
            let mut parts = element.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
            let name = parts.next().unwrap_or_default();
            let weight = parts.find_map(|it| it.strip_prefix(b"q=").or(it.strip_prefix(b"Q=")));
            // A coding with a malformed weight is not used.
            let quality = weight.map_or(1000, |weight| parse_quality(weight).unwrap_or(0));
            if let Some(coding) = parse_coding(name) {
                accepted.codings[coding as usize] = Some(quality);
            } else if name.eq_ignore_ascii_case(b"identity") {
                accepted.identity = Some(quality);
            } else if name == b"*" {
                accepted.wildcard = quality;
            }
        }
        accepted
    }

    pub(crate) fn accepts(&self, coding: ContentCoding) -> bool {
        self.quality(coding) > 0
    }

    /// The codings of `offered` that the client likes at least as much as no coding, best first.
    pub(crate) fn rank(
        &self,
        offered: &[ContentCoding],
    ) -> impl Iterator<Item = ContentCoding> + use<> {
        let least = self.identity.unwrap_or(self.wildcard).max(1);
        let mut ranked = [None; ContentCoding::ALL.len()];
        for (slot, coding) in ranked.iter_mut().zip(offered) {
            *slot = Some(*coding).filter(|coding| self.quality(*coding) >= least);
        }
        ranked.sort_by_key(|coding| std::cmp::Reverse(coding.map(|it| self.quality(it))));
        ranked.into_iter().flatten()
    }

    fn quality(&self, coding: ContentCoding) -> u16 {
        self.codings[coding as usize].unwrap_or(self.wildcard)
    }
}

/// How a response is encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContentEncoding {
    Identity,
    Known(ContentCoding),
    /// An unknown coding, or several.
    Unsupported,
}

impl ContentEncoding {
    pub(crate) fn parse(headers: &Headers) -> Self {
        let mut names =
            headers.list("content-encoding").filter(|name| !name.eq_ignore_ascii_case(b"identity"));
        match (names.next(), names.next()) {
            (None, _) => Self::Identity,
            (Some(name), None) => parse_coding(name).map_or(Self::Unsupported, Self::Known),
            (Some(_), Some(_)) => Self::Unsupported,
        }
    }
}

fn parse_coding(name: &[u8]) -> Option<ContentCoding> {
    let name = if name.eq_ignore_ascii_case(b"x-gzip") { b"gzip" } else { name };
    ContentCoding::ALL.into_iter().find(|it| name.eq_ignore_ascii_case(it.token().as_bytes()))
}

fn parse_quality(text: &[u8]) -> Option<u16> {
    let quality: f32 = str::from_utf8(text).ok()?.parse().ok()?;
    (0.0..=1.0).contains(&quality).then(|| (quality * 1000.0).round() as u16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_q_value_wins_and_the_configured_order_breaks_ties() {
        let offered = [ContentCoding::Zstd, ContentCoding::Brotli, ContentCoding::Gzip];
        for (header, expected) in [
            ("gzip, deflate, br, zstd", "zstd br gzip"),
            ("GZIP;Q=1.0, br ; q=0.5", "gzip br"),
            ("x-gzip", "gzip"),
            ("gzip;q=0", ""),
            ("gzip;q=0.001", "gzip"),
            ("gzip;q=2, br;q=nan, zstd;q=", ""),
            ("*", "zstd br gzip"),
            ("*;q=0.5, gzip, zstd;q=0", "gzip br"),
            ("*;q=0, gzip;q=0.1", "gzip"),
            ("identity, gzip;q=0.5", ""),
            ("", ""),
        ] {
            let accepted =
                AcceptEncoding::parse(&Headers::from_iter([("Accept-Encoding", header)]));
            let ranked: Vec<_> = accepted.rank(&offered).map(ContentCoding::token).collect();
            assert_eq!(ranked.join(" "), expected, "{header}");
        }
    }
}
