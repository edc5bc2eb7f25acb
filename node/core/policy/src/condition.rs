//! Compiled conditions, of the same shape as those that were declared.

use ballast_model::spec::policy::{self as spec, CertificateField, PathMatch, Scheme};
use regex::bytes::Regex;
use rustc_hash::FxHashSet;

use crate::cidr::AddressSet;
use crate::compile::{self, CompileError, PoolIndex, Pools, Region, Regions};
use crate::media::MediaRanges;
use crate::normalize;
use crate::request::{RequestView, Subject};
use crate::value::Value;

/// A compiled condition.
#[derive(Debug)]
pub(crate) enum Condition {
    Host(HostSet),
    Path(Path),
    Method(Vec<Box<[u8]>>),
    Header {
        name: Box<str>,
        value: Value,
    },
    Cookie {
        name: Box<str>,
        value: Value,
    },
    Query {
        name: Box<str>,
        value: Value,
    },
    ContentType(MediaRanges),
    Source(AddressSet),
    Region(Vec<Region>),
    Scheme(Scheme),
    Port(Box<[u16]>),
    Sni(HostSet),
    Certificate {
        field: CertificateField,
        value: Value,
    },
    Uri(Regex),
    Variable {
        name: Box<str>,
        value: Value,
    },
    PoolDown {
        name: Box<str>,
        pool: PoolIndex,
        min_members: u16,
    },
    /// A header, cookie or query condition that exactly this many occurrences satisfy.
    Count(Box<Condition>, u16),
    All(Vec<Condition>),
    Any(Vec<Condition>),
    Not(Box<Condition>),
}

/// Names, and names below which all are meant.
#[derive(Debug)]
pub(crate) struct HostSet {
    exact: FxHashSet<Box<[u8]>>,
    /// Without `*`, so with the dot in front.
    suffixes: Vec<Box<[u8]>>,
}

/// A compiled [`PathMatch`].
#[derive(Debug)]
pub(crate) enum Path {
    Exact(Box<[u8]>),
    /// Without a slash at its end.
    Prefix(Box<[u8]>),
    /// With the prefix as declared, for explanations.
    PrefixIgnoreCase(Regex, Box<str>),
    Regex(Regex),
}

impl Condition {
    /// # Errors
    /// A regular expression or region that validation would have refused.
    pub(crate) fn compile(
        condition: &spec::Condition,
        regions: &Regions,
        pools: &mut Pools,
    ) -> Result<Self, CompileError> {
        use spec::Condition as Spec;
        let mut list = |list: &[Spec]| -> Result<Vec<_>, _> {
            list.iter().map(|inner| Self::compile(inner, regions, pools)).collect()
        };
        let field = |field: &spec::FieldMatch| -> Result<_, CompileError> {
            Ok((field.name.as_str().into(), Value::compile(field)?))
        };
        let compiled = match condition {
            Spec::Host(names) => Self::Host(HostSet::new(names)),
            Spec::Path(path) => Self::Path(Path::compile(path)?),
            Spec::Method(methods) => {
                Self::Method(methods.iter().map(|m| m.as_bytes().into()).collect())
            }
            Spec::Header(spec) => field(spec).map(|(name, value)| Self::Header { name, value })?,
            Spec::Cookie(spec) => field(spec).map(|(name, value)| Self::Cookie { name, value })?,
            Spec::Query(spec) => field(spec).map(|(name, value)| Self::Query { name, value })?,
            Spec::ContentType(ranges) => Self::ContentType(MediaRanges::new(ranges)),
            Spec::Source(networks) => Self::Source(AddressSet::new(networks)),
            Spec::Region(names) => Self::Region(regions.find(names)?),
            Spec::All(inner) => Self::All(list(inner)?),
            Spec::Any(inner) => Self::Any(list(inner)?),
            Spec::Not(inner) => Self::Not(Box::new(Self::compile(inner, regions, pools)?)),
            Spec::Scheme(scheme) => Self::Scheme(*scheme),
            Spec::Port(ports) => Self::Port(ports.as_slice().into()),
            Spec::Sni(names) => Self::Sni(HostSet::new(names)),
            Spec::ClientCertificate(it) => {
                Self::Certificate { field: it.field, value: Value::compile(&it.as_field_match())? }
            }
            Spec::PoolDown(test) => Self::PoolDown {
                name: test.pool.as_str().into(),
                pool: pools.index(&test.pool),
                min_members: test.min_members.unwrap_or(1),
            },
            Spec::Uri(uri) => Self::Uri(compile::regex(&uri.regex)?),
            Spec::Variable(spec) => {
                field(spec).map(|(name, value)| Self::Variable { name, value })?
            }
        };
        let count = match condition {
            Spec::Header(field) | Spec::Cookie(field) | Spec::Query(field) => field.count,
            _ => None,
        };
        Ok(match count {
            Some(count) => Self::Count(Box::new(compiled), count),
            None => compiled,
        })
    }

    /// How many occurrences of a header, cookie or query parameter match.
    pub(crate) fn count<R: RequestView>(
        &self,
        subject: &Subject<'_, R>,
        decoded: &mut Vec<u8>,
    ) -> usize {
        match self {
            Self::Header { name, value } => {
                subject.header(name.as_bytes()).filter(|found| value.matches(found)).count()
            }
            Self::Cookie { name, value } => {
                subject.cookie(name.as_bytes()).filter(|found| value.matches(found)).count()
            }
            Self::Query { name, value } => {
                let pairs = subject.query().unwrap_or_default().split(|b| *b == b'&');
                pairs.filter(|pair| value.matches_query(pair, name.as_bytes(), decoded)).count()
            }
            _ => 0,
        }
    }

    /// Whether it holds for a request. `decoded` is a buffer for parts of the query.
    pub(crate) fn matches<R: RequestView>(
        &self,
        subject: &Subject<'_, R>,
        decoded: &mut Vec<u8>,
    ) -> bool {
        match self {
            Self::Host(hosts) => hosts.contains(subject.host),
            Self::Path(path) => path.matches(subject.path),
            // RFC 9110 §9.1 tells `post` from `POST`, but many applications don't.
            Self::Method(methods) => {
                methods.iter().any(|m| m.eq_ignore_ascii_case(subject.request.method()))
            }
            Self::Header { name, value } => {
                subject.header(name.as_bytes()).any(|found| value.matches(found))
            }
            Self::Cookie { name, value } => {
                subject.cookie(name.as_bytes()).any(|found| value.matches(found))
            }
            Self::Query { name, value } => subject
                .query()
                .is_some_and(|query| value.matches_query(query, name.as_bytes(), decoded)),
            Self::ContentType(ranges) => {
                subject.header(b"content-type").next().is_some_and(|it| ranges.contains(it))
            }
            Self::Source(networks) => networks.contains(subject.request.source()),
            Self::Region(regions) => {
                regions.iter().any(|(_, region)| region.contains(subject.request.source()))
            }
            Self::Scheme(scheme) => subject.request.scheme() == *scheme,
            Self::Port(ports) => ports.contains(&subject.request.port()),
            Self::Sni(names) => subject.request.sni().is_some_and(|name| names.contains(name)),
            Self::Certificate { field, value } => {
                subject.certificate(*field).any(|found| value.matches(found))
            }
            Self::Uri(regex) => {
                decoded.clear();
                decoded.extend(subject.path);
                if let Some(query) = subject.query() {
                    decoded.push(b'?');
                    decoded.extend(query);
                }
                regex.is_match(decoded)
            }
            Self::Variable { name, value } => {
                let found = subject.variables.get(name.as_bytes(), u32::MAX).text;
                !found.is_empty() && value.matches(found)
            }
            Self::PoolDown { pool, min_members, .. } => {
                !subject.request.has_members(*pool, *min_members)
            }
            Self::Count(inner, count) => inner.count(subject, decoded) == usize::from(*count),
            Self::All(list) => list.iter().all(|inner| inner.matches(subject, decoded)),
            Self::Any(list) => list.iter().any(|inner| inner.matches(subject, decoded)),
            Self::Not(inner) => !inner.matches(subject, decoded),
        }
    }
}

impl HostSet {
    fn new(names: &[String]) -> Self {
        let (mut exact, mut suffixes) = (FxHashSet::default(), Vec::new());
        for name in names {
            let name = name.to_ascii_lowercase();
            match name.strip_prefix('*') {
                Some(suffix) => suffixes.push(suffix.as_bytes().into()),
                None => _ = exact.insert(name.into_bytes().into()),
            }
        }
        Self { exact, suffixes }
    }

    fn contains(&self, host: &[u8]) -> bool {
        self.exact.contains(host)
            || self.suffixes.iter().any(|suffix| {
                // A name in front of the dot, however short.
                host.len() > suffix.len() && host.ends_with(suffix)
            })
    }
}

impl Path {
    fn compile(path: &PathMatch) -> Result<Self, CompileError> {
        Ok(match path {
            PathMatch::Exact(path) => Self::Exact(normalized(path)),
            PathMatch::Prefix(prefix) => Self::Prefix(prefix_key(prefix)),
            PathMatch::PrefixIgnoreCase(prefix) => {
                Self::PrefixIgnoreCase(compile::regex(&any_case(prefix))?, prefix.as_str().into())
            }
            PathMatch::Regex(pattern) => Self::Regex(compile::regex(pattern)?),
        })
    }

    fn matches(&self, path: &[u8]) -> bool {
        match self {
            Self::Exact(wanted) => **wanted == *path,
            Self::Prefix(prefix) => is_below(path, prefix),
            Self::PrefixIgnoreCase(regex, _) | Self::Regex(regex) => regex.is_match(path),
        }
    }
}

/// A declared path in the form in which paths are compared.
pub(crate) fn normalized(path: &str) -> Box<[u8]> {
    normalize::path(path.as_bytes(), &mut Vec::new()).into()
}

/// A declared prefix in the form in which [`is_below`] wants it.
pub(crate) fn prefix_key(prefix: &str) -> Box<[u8]> {
    let normalized = normalized(prefix);
    normalized.strip_suffix(b"/").unwrap_or(&normalized).into()
}

/// The expression for a declared prefix in letters of any case.
pub(crate) fn any_case(prefix: &str) -> String {
    let prefix = prefix_key(prefix);
    // Paths hold ASCII alone.
    let prefix = regex::escape(&String::from_utf8_lossy(&prefix));
    let end = if prefix.is_empty() { "/" } else { "(?:/|$)" };
    format!("(?i-u)^{prefix}{end}")
}

/// Whether `path` is `prefix` or continues it with whole segments; `prefix` has no slash at its end.
pub(crate) fn is_below(path: &[u8], prefix: &[u8]) -> bool {
    match path.strip_prefix(prefix) {
        Some(rest) => match rest.first() {
            Some(first) => *first == b'/',
            None => !prefix.is_empty(),
        },
        None => false,
    }
}
