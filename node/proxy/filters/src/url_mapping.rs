//! Translates URLs and cookies between their public form and the member's.
//!
//! ```text
//! https://shop.example.com/app/dir   ── Destination, If ──►   http://app.internal/dir
//!                                    ◄── Location, Content-Location, Refresh ──
//! ```
//! Invariant: a URL on a foreign origin changes only through an explicit mapping, and a path never becomes a host.

use ballast_http::{Headers, RequestHead, ResponseHead};
use ballast_model::spec::filters::url_mapping::UrlMapping;
use ballast_policy::normalize::is_ambiguous;
use ballast_telemetry::FailureReason;

use crate::context::Context;
use crate::dependencies::Dependencies;
use crate::filter::{Environment, Filter, Flow, Rejection, RunsFor};

mod cookie;
mod url;

use url::{Origin, Url};

/// The `url_mapping` filter.
#[derive(Debug)]
pub(crate) struct UrlMappingFilter(UrlMapping);

/// How one side addresses the application.
#[derive(Clone, Copy)]
struct Base<'a> {
    origin: Origin<'a>,
    /// Without a trailing slash.
    prefix: &'a [u8],
}

/// The translation for one request.
struct Mapper<'a> {
    settings: &'a UrlMapping,
    public: Base<'a>,
    member: Base<'a>,
}

/// A request header names a URL that the member has no name for.
struct Unmappable;

impl Filter for UrlMappingFilter {
    type Settings = UrlMapping;
    /// The `Host` that the member gets.
    type State = Vec<u8>;
    const RUNS_FOR: RunsFor = RunsFor::Forwarded;

    fn new(settings: &UrlMapping, _environment: &Environment<'_>) -> Result<Self, String> {
        Ok(Self(settings.clone()))
    }

    /// Only the headers of WebDAV writes change, and those are never stored.
    fn depends_on(&self, _state: &Vec<u8>, _head: &RequestHead, _record: &mut Dependencies) {}

    async fn request_head(
        &self,
        member_host: &mut Vec<u8>,
        cx: &Context<'_>,
        head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        *member_host = head.authority().to_vec();
        let mapper = self.mapper(cx, member_host);
        cx.explain(|| mapper.describe());
        let mut is_outside = false;
        edit(&mut head.headers, "Destination", |url| {
            mapper.member_url(url).inspect_err(|_| is_outside = true).ok()?
        });
        if is_outside {
            // The member would move or copy to a place that the client did not name.
            let detail =
                "Destination is outside the rewritten path prefix, or has an ambiguous path";
            return Err(Rejection::new(400, FailureReason::BadRequest).with_detail(detail));
        }
        edit(&mut head.headers, "If", |value| mapper.member_if(value));
        Ok(Flow::Continue)
    }

    async fn response_head(
        &self,
        member_host: &mut Vec<u8>,
        cx: &Context<'_>,
        head: &mut ResponseHead,
    ) -> Result<Flow, Rejection> {
        let mapper = self.mapper(cx, member_host);
        let headers = &mut head.headers;
        edit(headers, "Location", |url| mapper.public_url(url));
        edit(headers, "Content-Location", |url| mapper.public_url(url));
        edit(headers, "Refresh", |value| mapper.public_refresh(value));
        edit(headers, "Set-Cookie", |value| Some(mapper.public_cookie(value)));
        Ok(Flow::Continue)
    }
}

impl UrlMappingFilter {
    fn mapper<'a>(&'a self, cx: &'a Context<'_>, member_host: &'a [u8]) -> Mapper<'a> {
        let (client, route) = (&cx.client, &cx.route);
        let public =
            Origin { is_https: client.scheme == "https", authority: client.request.authority() };
        let member = Origin { is_https: route.member_has_tls, authority: member_host };
        Mapper {
            settings: &self.0,
            public: Base { origin: public, prefix: &route.public_prefix },
            member: Base { origin: member, prefix: &route.member_prefix },
        }
    }
}

impl Mapper<'_> {
    /// The public form of a URL in a response, if it has another.
    fn public_url(&self, text: &[u8]) -> Option<Vec<u8>> {
        let url = Url::parse(text, self.public.origin.is_https)?;
        let is_own = url.origin.is_none_or(|it| {
            self.member.origin.is_named_by(it) || self.public.origin.is_named_by(it)
        });
        let mut origin = self.public.origin;
        // A redirect from HTTP to HTTPS is meant, and undoing it would make the client loop.
        if !self.member.origin.is_https && url.origin.is_some_and(|it| it.is_https) {
            origin.is_https = true;
        }
        let pairs = self.settings.urls.iter().map(|it| (&it.member, &it.public));
        if let Some((to, rest)) = url.find_mapping(pairs, is_own) {
            return url.moved(to.origin, origin, to.path, rest);
        }
        if !(self.settings.automatic && is_own) {
            return None;
        }
        match url::strip_prefix(url.path, self.member.prefix) {
            Some(rest) => url.moved(None, origin, self.public.prefix, rest),
            None => url.moved(None, origin, b"", url.path),
        }
    }

    /// The member's form of a URL in a request, if it has another.
    fn member_url(&self, text: &[u8]) -> Result<Option<Vec<u8>>, Unmappable> {
        let Some(url) = Url::parse(text, self.public.origin.is_https) else { return Ok(None) };
        let is_own = url.origin.is_none_or(|it| self.public.origin.is_named_by(it));
        let pairs = self.settings.urls.iter().map(|it| (&it.public, &it.member));
        let (origin, prefix, rest) = match url.find_mapping(pairs, is_own) {
            Some((to, rest)) => (to.origin, to.path, rest),
            None if self.settings.automatic && is_own => {
                let rest = url::strip_prefix(url.path, self.public.prefix).ok_or(Unmappable)?;
                (None, self.member.prefix, rest)
            }
            None => return Ok(None),
        };
        let path = rest.split(|byte| b"?#".contains(byte)).next().unwrap_or_default();
        if !prefix.is_empty() && is_ambiguous(path) {
            return Err(Unmappable);
        }
        Ok(url.moved(origin, self.member.origin, prefix, rest))
    }

    /// Translates the URL in `5; url=/next`.
    fn public_refresh(&self, value: &[u8]) -> Option<Vec<u8>> {
        let separator = value.iter().position(|byte| b";,".contains(byte))?;
        let mut url = value[separator + 1..].trim_ascii_start();
        if url.get(..3).is_some_and(|it| it.eq_ignore_ascii_case(b"url")) {
            url = url[3..].trim_ascii_start().strip_prefix(b"=")?.trim_ascii_start();
        }
        let (url, quote) = match url {
            [quote @ (b'"' | b'\''), inner @ .., last] if last == quote => (inner, &url[..1]),
            _ => (url, &[][..]),
        };
        let before = &value[..value.len() - url.len() - quote.len()];
        Some([before, &self.public_url(url)?, quote].concat())
    }

    /// Translates the resource tags of an `If` header (RFC 4918 §10.4.2). Lock tokens are inside parentheses.
    fn member_if(&self, value: &[u8]) -> Option<Vec<u8>> {
        let (mut mapped, mut rest, mut is_in_list) = (Vec::new(), value, false);
        while let Some(first) = rest.first() {
            let end = |closer| rest[1..].iter().position(|byte| *byte == closer).map(|at| at + 2);
            let length = match first {
                b'<' => end(b'>')?,
                b'"' => end(b'"')?,
                _ => 1,
            };
            let token = rest.split_off(..length)?;
            is_in_list = (is_in_list || *first == b'(') && *first != b')';
            let url = match token {
                [b'<', url @ .., b'>'] if !is_in_list => self.member_url(url).ok().flatten(),
                _ => None,
            };
            match url {
                Some(url) => mapped.extend([b"<", &url[..], b">"].concat()),
                None => mapped.extend(token),
            }
        }
        Some(mapped)
    }

    fn describe(&self) -> String {
        let text = |base: Base<'_>| {
            let mut text = Vec::new();
            base.origin.write(&mut text);
            text.extend(base.prefix);
            String::from_utf8_lossy(&text).into_owned()
        };
        match self.settings.automatic {
            true => format!("maps {}/ back to {}/", text(self.member), text(self.public)),
            false => "maps the listed URLs and cookies".to_owned(),
        }
    }
}

/// Replaces each line of a header for which `map` returns a value.
fn edit(headers: &mut Headers, name: &str, mut map: impl FnMut(&[u8]) -> Option<Vec<u8>>) {
    let lines = headers.get_all(name).map(|line| map(line).unwrap_or_else(|| line.to_vec()));
    let lines: Vec<_> = lines.collect();
    if !headers.get_all(name).eq(lines.iter().map(Vec::as_slice)) {
        headers.remove(name);
        lines.iter().for_each(|line| headers.append(name, line));
    }
}

#[cfg(test)]
mod tests;
