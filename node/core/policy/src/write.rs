//! Targets of redirects and rewrites.

use std::io::Write;

use ballast_model::spec::policy::{self as spec, PathRewrite, QueryRewrite, Scheme};

use crate::compile::CompileError;
use crate::condition::{is_below, prefix_key};
use crate::escape::{self, Place};
use crate::normalize;
use crate::pattern::Pattern;
use crate::request::{RequestView, Subject};
use crate::template::{Scope, Template};

/// A compiled redirect.
#[derive(Debug)]
pub struct Redirect {
    pub(crate) status: u16,
    scheme: Option<Scheme>,
    host: Option<Template>,
    port: Option<u16>,
    path: Option<NewPath>,
    query: NewQuery,
}

/// A compiled rewrite.
#[derive(Debug)]
pub(crate) struct Rewrite {
    pub(crate) host: Option<Template>,
    pub(crate) path: Option<NewPath>,
    pub(crate) query: NewQuery,
}

#[derive(Debug)]
pub(crate) enum NewPath {
    Set(Template),
    /// Both without a slash at their end.
    Prefix {
        from: Box<[u8]>,
        to: Box<[u8]>,
    },
    Regex {
        pattern: Pattern,
        to: Template,
    },
}

#[derive(Debug)]
pub(crate) enum NewQuery {
    Keep,
    Drop,
    Set(Template),
}

impl Redirect {
    pub(crate) fn compile(
        redirect: &spec::Redirect,
        scope: Scope<'_>,
    ) -> Result<Self, CompileError> {
        Ok(Self {
            status: redirect.status,
            scheme: redirect.scheme,
            host: redirect.host.as_ref().map(|it| Template::compile(it, scope)).transpose()?,
            port: redirect.port,
            path: redirect.path.as_ref().map(|it| NewPath::compile(it, scope)).transpose()?,
            query: NewQuery::compile(&redirect.query, scope)?,
        })
    }

    /// Appends the value of `Location`: a whole URL where scheme, host or port change, else path and
    /// query (RFC 9110 §10.2.2).
    pub(crate) fn write<R: RequestView>(&self, subject: &Subject<'_, R>, out: &mut Vec<u8>) {
        let moves = self.scheme.is_some() || self.host.is_some() || self.port.is_some();
        let is_absolute = moves && self.write_origin(subject, out);
        let (start, written) = (out.len(), normalize::written_path(subject.written()));
        match &self.path {
            Some(path) => path.write(subject, &written, out),
            None => write_path(&written, out),
        }
        if !is_absolute {
            root(start, out);
        }
        self.query.write(subject, out);
    }

    /// Appends the scheme, host and port. Returns false, and appends nothing, if there is no host.
    fn write_origin<R: RequestView>(&self, subject: &Subject<'_, R>, out: &mut Vec<u8>) -> bool {
        let (start, scheme) = (out.len(), self.scheme.unwrap_or(subject.request.scheme()));
        out.extend(scheme.as_str().as_bytes());
        out.extend(b"://");
        let host_start = out.len();
        if let Some(host) = &self.host {
            host.write(subject, Place::Host, out);
        }
        // After an empty host, browsers would take the first path segment for the host.
        if out.len() == host_start {
            escape::push(subject.host, Place::Host, out);
        }
        if out.len() == host_start {
            out.truncate(start);
            return false;
        }
        let usual = if scheme == Scheme::Https { 443 } else { 80 };
        if let Some(port) = self.port.filter(|port| *port != usual) {
            // Writing to a vector does not fail.
            let _ = write!(out, ":{port}");
        }
        true
    }
}

impl Rewrite {
    pub(crate) fn compile(rewrite: &spec::Rewrite, scope: Scope<'_>) -> Result<Self, CompileError> {
        Ok(Self {
            host: rewrite.host.as_ref().map(|it| Template::compile(it, scope)).transpose()?,
            path: rewrite.path.as_ref().map(|it| NewPath::compile(it, scope)).transpose()?,
            query: NewQuery::compile(&rewrite.query, scope)?,
        })
    }
}

impl NewPath {
    fn compile(path: &PathRewrite, scope: Scope<'_>) -> Result<Self, CompileError> {
        Ok(match path {
            PathRewrite::Set(path) => Self::Set(Template::compile(path, scope)?),
            PathRewrite::Prefix(prefix) => {
                Self::Prefix { from: prefix_key(&prefix.from), to: prefix_key(&prefix.to) }
            }
            PathRewrite::Regex(regex) => Self::Regex {
                pattern: Pattern::compile(&regex.pattern)?,
                to: Template::compile(&regex.to, scope.without_groups())?,
            },
        })
    }

    /// Appends the rewritten form of `old`, which is a [`normalize::written_path`]. It is matched in its normalized
    /// form, and the parts that are kept stay as they were written.
    pub(crate) fn write<R: RequestView>(
        &self,
        subject: &Subject<'_, R>,
        old: &[u8],
        out: &mut Vec<u8>,
    ) {
        let start = out.len();
        match self {
            Self::Set(path) => {
                path.write(subject, Place::Path, out);
                root(start, out);
            }
            Self::Prefix { from, to } if is_below(normalize::path(old, &mut Vec::new()), from) => {
                escape::push(to, Place::Path, out);
                escape::push(rest_below(old, from), Place::Path, out);
                make_absolute(start, out);
            }
            Self::Prefix { .. } => write_path(old, out),
            Self::Regex { pattern, to } => pattern.find_in_path(old, |groups| match groups {
                Some(groups) => {
                    escape::push(groups.before(), Place::Path, out);
                    to.write_with(subject, Some(groups), Place::Path, out);
                    escape::push(groups.after(), Place::Path, out);
                    root(start, out);
                }
                None => write_path(old, out),
            }),
        }
    }
}

/// Combines prefix rewrites of the normalized `path` into one. Returns `None` if there is another kind of rewrite.
pub(crate) fn replaced_prefix<'a>(
    rewrites: impl Iterator<Item = &'a NewPath>,
    path: &[u8],
) -> Option<(Vec<u8>, Vec<u8>)> {
    let (mut public, mut member, mut path) = (Vec::new(), Vec::new(), path.to_vec());
    for rewrite in rewrites {
        let NewPath::Prefix { from, to } = rewrite else { return None };
        if !is_below(&path, from) {
            continue;
        }
        // Both are prefixes of the path, so one is a prefix of the other.
        public.extend(from.get(member.len()..).unwrap_or_default());
        member = [to, member.get(from.len()..).unwrap_or_default()].concat();
        path = [to, &path[from.len()..]].concat();
        make_absolute(0, &mut path);
    }
    Some((public, member))
}

/// What follows the segments of `prefix` in a path that is below it. Their parameters are dropped, except at the end
/// of the path, where they may hold a session ID.
fn rest_below<'a>(path: &'a [u8], prefix: &[u8]) -> &'a [u8] {
    let mut rest = path;
    for _ in prefix.iter().filter(|b| **b == b'/') {
        rest = rest.get(1..).unwrap_or_default();
        while let Some(length) = normalize::empty_segment_bytes(rest) {
            rest = &rest[length..];
        }
        let find = |wanted| rest.iter().position(|b| *b == wanted);
        rest = &rest[find(b'/').or_else(|| find(b';')).unwrap_or(rest.len())..];
    }
    rest
}

/// Appends a path that is kept.
pub(crate) fn write_path(path: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    escape::push(path, Place::Path, out);
    make_absolute(start, out);
}

fn make_absolute(start: usize, out: &mut Vec<u8>) {
    if out.get(start) != Some(&b'/') {
        out.insert(start, b'/');
    }
}

/// Gives the path that starts at `start` exactly one slash in front: two would make a host of what
/// follows (RFC 3986 §4.2), and send the client to wherever it says.
fn root(start: usize, out: &mut Vec<u8>) {
    let slash_count = out[start..].iter().take_while(|b| **b == b'/').count();
    match slash_count {
        0 => out.insert(start, b'/'),
        1 => {}
        _ => drop(out.drain(start + 1..start + slash_count)),
    }
}

impl NewQuery {
    fn compile(query: &QueryRewrite, scope: Scope<'_>) -> Result<Self, CompileError> {
        Ok(match query {
            QueryRewrite::Keep => Self::Keep,
            QueryRewrite::Drop => Self::Drop,
            QueryRewrite::Set(query) => Self::Set(Template::compile(query, scope)?),
        })
    }

    /// Appends the query with its `?`; of an empty one that was set, nothing.
    pub(crate) fn write<R: RequestView>(&self, subject: &Subject<'_, R>, out: &mut Vec<u8>) {
        match self {
            Self::Keep => {
                if let Some(query) = subject.query() {
                    out.push(b'?');
                    escape::push(query, Place::Query, out);
                }
            }
            Self::Drop => {}
            Self::Set(query) => {
                let start = out.len();
                out.push(b'?');
                query.write(subject, Place::Query, out);
                if out.len() == start + 1 {
                    out.truncate(start);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
