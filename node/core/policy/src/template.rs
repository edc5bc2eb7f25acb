//! Compiled templates, and their expansion for a request.

use std::io::Write;
use std::time::{Duration, UNIX_EPOCH};

use ballast_model::spec::policy::{self as spec, CertificateField, Piece, Variable};
use httpdate::HttpDate;

use crate::compile::CompileError;
use crate::escape::{Place, push, push_part, push_supplied};
use crate::normalize;
use crate::pattern::{Groups, Pattern};
use crate::request::{RequestView, Subject};
use crate::value::parameter;

/// The last second of the year 9999, where HTTP dates end.
const DATE_MAX_S: u64 = 253_402_300_799;

/// A compiled template.
#[derive(Clone, Debug)]
pub struct Template {
    pub(crate) parts: Box<[Part]>,
    /// The position of its rule. It does not see variables that later rules set.
    rule: u32,
    /// The rule's path regex, if the template uses its groups.
    path_pattern: Option<Box<Pattern>>,
}

#[derive(Clone, Debug)]
pub(crate) enum Part {
    Literal(Box<[u8]>),
    Variable(Variable),
    Capture(u8),
    Claim(Box<str>),
    Header(Box<[u8]>),
    Cookie(Box<[u8]>),
    Parameter(Box<[u8]>),
    Certificate(CertificateField),
    Var(Box<[u8]>),
    /// The date this many seconds from now.
    DateAfter(u32),
}

/// The rule that a template belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope<'a> {
    pub(crate) rule: u32,
    pub(crate) path_regex: Option<&'a str>,
}

impl Scope<'_> {
    /// The scope of a replacement, whose groups are those of its own pattern.
    pub(crate) fn without_groups(self) -> Self {
        Self { path_regex: None, ..self }
    }
}

impl Template {
    /// Compiles a template for [`Decision::expand`](crate::Decision::expand). It sees the variables of all rules.
    ///
    /// # Errors
    /// The template is invalid, or refers to a secret.
    pub fn new(template: &spec::Template) -> Result<Self, CompileError> {
        Self::compile(template, Scope { rule: u32::MAX, path_regex: None })
    }

    pub(crate) fn compile(
        template: &spec::Template,
        scope: Scope<'_>,
    ) -> Result<Self, CompileError> {
        let pieces = template
            .pieces()
            .map_err(|why| CompileError::Template { text: template.as_str().to_owned(), why })?;
        let has_groups = pieces.iter().any(|piece| matches!(piece, Piece::Capture(_)));
        let path_pattern = scope.path_regex.filter(|_| has_groups).map(Pattern::compile);
        let parts = pieces.into_iter().map(|piece| {
            Ok(match piece {
                Piece::Literal(text) => Part::Literal(text.as_bytes().into()),
                Piece::Variable(variable) => Part::Variable(variable),
                Piece::Capture(group) => Part::Capture(group),
                Piece::Claim(name) => Part::Claim(name.into()),
                Piece::Header(name) => Part::Header(name.to_ascii_lowercase().into_bytes().into()),
                Piece::Cookie(name) => Part::Cookie(name.as_bytes().into()),
                Piece::Parameter(name) => Part::Parameter(name.as_bytes().into()),
                Piece::Certificate(field) => Part::Certificate(field),
                Piece::Var(name) => Part::Var(name.as_bytes().into()),
                // The caller fills secrets in; no request may go out without one.
                Piece::Secret(name) => return Err(CompileError::Secret { name: name.to_owned() }),
            })
        });
        Ok(Self {
            parts: parts.collect::<Result<_, _>>()?,
            rule: scope.rule,
            path_pattern: path_pattern.transpose()?.map(Box::new),
        })
    }

    /// A template of one part that needs no rule.
    pub(crate) fn of(part: Part) -> Self {
        Self { parts: Box::new([part]), rule: u32::MAX, path_pattern: None }
    }

    /// Whether a header with this template is left out when its value is empty.
    pub(crate) fn is_optional(&self) -> bool {
        self.parts.iter().any(|part| match part {
            Part::Literal(_) | Part::Claim(_) => false,
            Part::Variable(variable) => *variable == Variable::Sni,
            _ => true,
        })
    }

    /// Whether the expansion can contain text that the client chose freely.
    pub(crate) fn is_supplied<R>(&self, subject: &Subject<'_, R>) -> bool {
        use Variable::{ForwardedFor, Query, RequestId, Url};
        self.parts.iter().any(|part| match part {
            Part::Literal(_) | Part::Capture(_) | Part::DateAfter(_) => false,
            Part::Variable(variable) => matches!(variable, ForwardedFor | Query | RequestId | Url),
            Part::Var(name) => subject.variables.get(name, self.rule).is_supplied,
            _ => true,
        })
    }

    /// Appends the expansion without the variables that are [unique](Variable::is_unique) to a request or client.
    pub(crate) fn write_shared<R: RequestView>(&self, subject: &Subject<'_, R>, out: &mut Vec<u8>) {
        let subject = &subject.seen_by(self.rule);
        let groups = self.path_pattern.as_ref().and_then(|it| it.find(subject.path));
        for part in &self.parts {
            match part {
                Part::Variable(variable) if variable.is_unique() => {
                    out.extend(variable.as_str().as_bytes());
                }
                Part::Capture(group) => {
                    out.extend(groups.as_ref().map_or(&[][..], |it| it.get(*group)));
                }
                part => self.write_part(part, subject, Place::Text, out),
            }
        }
    }

    /// Appends the expansion, with the groups of the rule's path regex.
    pub(crate) fn write<R: RequestView>(
        &self,
        subject: &Subject<'_, R>,
        place: Place,
        out: &mut Vec<u8>,
    ) {
        let subject = &subject.seen_by(self.rule);
        match &self.path_pattern {
            None => self.write_with(subject, None, place, out),
            Some(pattern) if place == Place::Path => {
                let written = normalize::written_path(subject.written());
                pattern.find_in_path(&written, |it| self.write_with(subject, it, place, out));
            }
            Some(it) => self.write_with(subject, it.find(subject.path).as_ref(), place, out),
        }
    }

    /// Appends the expansion, with these groups.
    pub(crate) fn write_with<R: RequestView>(
        &self,
        subject: &Subject<'_, R>,
        groups: Option<&Groups<'_>>,
        place: Place,
        out: &mut Vec<u8>,
    ) {
        for part in &self.parts {
            match part {
                Part::Capture(group) => {
                    push_part(groups.map_or(b"", |groups| groups.get(*group)), place, out);
                }
                part => self.write_part(part, subject, place, out),
            }
        }
    }

    /// Appends one part. Groups are the caller's business.
    pub(crate) fn write_part<R: RequestView>(
        &self,
        part: &Part,
        subject: &Subject<'_, R>,
        place: Place,
        out: &mut Vec<u8>,
    ) {
        let subject = &subject.seen_by(self.rule);
        let mut supplied = |text: Option<&[u8]>| {
            push_supplied(text.unwrap_or_default().iter().copied(), place, out);
        };
        match part {
            Part::Literal(text) => push(text, place, out),
            Part::Variable(variable) => push_variable(*variable, subject, place, out),
            Part::Capture(_) => {}
            Part::Claim(name) => {
                let mut text = Vec::new();
                subject.claims.iter().for_each(|claims| claims.write(name, &mut text));
                push(&text, place, out);
            }
            Part::Header(name) => push_header(name, subject, place, out),
            Part::Cookie(name) => supplied(subject.cookie(name).next()),
            Part::Certificate(CertificateField::San) => {
                supplied(subject.request.client_certificate(CertificateField::San.header()));
            }
            Part::Certificate(field) => supplied(subject.certificate(*field).next()),
            Part::Parameter(name) => {
                if let Some(value) = parameter(subject.query().unwrap_or_default(), name) {
                    push_supplied(value, place, out);
                }
            }
            Part::Var(name) => match subject.variables.get(name, self.rule) {
                value if value.is_supplied => supplied(Some(value.text)),
                value => push_part(value.text, place, out),
            },
            Part::DateAfter(after_s) => push_date(subject, *after_s, place, out),
        }
    }
}

fn push_header<R: RequestView>(
    name: &[u8],
    subject: &Subject<'_, R>,
    place: Place,
    out: &mut Vec<u8>,
) {
    if name == b"host" {
        // The codec has validated it.
        return push_part(subject.request.authority(), place, out);
    }
    let place = if name == b"cookie" && place == Place::Cookie { Place::FieldValue } else { place };
    let is_list = matches!(place, Place::FieldValue | Place::Text);
    for (i, value) in subject.header(name).enumerate().take(if is_list { usize::MAX } else { 1 }) {
        if i > 0 {
            out.extend(if name == b"cookie" { b"; " } else { b", " });
        }
        push_supplied(value.iter().copied(), place, out);
    }
}

fn push_variable<R: RequestView>(
    variable: Variable,
    subject: &Subject<'_, R>,
    place: Place,
    out: &mut Vec<u8>,
) {
    let request = subject.request;
    let scheme = request.scheme().as_str().as_bytes();
    // Writing to a vector does not fail.
    match variable {
        Variable::ClientAddress => _ = write!(out, "{}", request.source().to_canonical()),
        Variable::ForwardedFor => {
            for line in subject.header(b"x-forwarded-for").filter(|it| !it.is_empty()) {
                push_supplied(line.iter().chain(b", ").copied(), place, out);
            }
            push_variable(Variable::ClientAddress, subject, place, out);
        }
        Variable::PeerAddress => _ = write!(out, "{}", request.peer_address().to_canonical()),
        Variable::Country => out.extend(request.country().unwrap_or(*b"XX")),
        Variable::Port => _ = write!(out, "{}", request.port()),
        Variable::Date => push_date(subject, 0, place, out),
        Variable::Host => push(subject.host, place, out),
        Variable::Method => push(request.method(), place, out),
        Variable::Path if matches!(place, Place::Path | Place::Query) => {
            push(&normalize::written_path(subject.written()), place, out);
        }
        Variable::Path => push(&subject.whole_path(), place, out),
        Variable::Query => push(subject.query().unwrap_or_default(), place, out),
        Variable::RequestId => push(request.request_id(), place, out),
        Variable::Scheme => push(scheme, place, out),
        Variable::Sni => {
            push_supplied(request.sni().unwrap_or_default().iter().copied(), place, out);
        }
        Variable::Url => {
            let mark: &[u8] = if request.query().is_some() { b"?" } else { b"" };
            let query = request.query().unwrap_or_default();
            let parts = [scheme, b"://", request.authority(), request.path(), mark, query];
            push_supplied(parts.iter().flat_map(|part| part.iter().copied()), place, out);
        }
    }
}

fn push_date<R: RequestView>(
    subject: &Subject<'_, R>,
    after_s: u32,
    place: Place,
    out: &mut Vec<u8>,
) {
    let at_s = subject.request.now_s().saturating_add(after_s.into()).min(DATE_MAX_S);
    // An IMF-fixdate has exactly this length (RFC 9110 §5.6.7).
    let mut text = [0; 29];
    let _ = write!(&mut text[..], "{}", HttpDate::from(UNIX_EPOCH + Duration::from_secs(at_s)));
    push(&text, place, out);
}

#[cfg(test)]
mod tests;
