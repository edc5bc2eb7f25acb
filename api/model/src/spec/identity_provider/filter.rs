//! The string representation of LDAP search filters (RFC 4515).
//!
//! Invariant: user input is substituted only after the filter is parsed. Whatever the input contains, it remains a
//! value and cannot change the filter's structure.

use std::fmt;

use crate::base::validate::{StaticMessage, static_message};

/// Maximum nesting depth of filters.
const DEPTH_MAX: usize = 16;

/// A search filter (RFC 4511 §4.5.1.7).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Filter {
    /// Matches if all filters match.
    And(Vec<Self>),
    /// Matches if any filter matches.
    Or(Vec<Self>),
    /// Matches if the filter does not match.
    Not(Box<Self>),
    /// Compares an attribute with a value.
    Compare(Comparison, String, String),
    /// Matches if a value of the attribute contains these substrings in order.
    Substrings {
        /// The attribute.
        attribute: String,
        /// The prefix. May be empty.
        initial: String,
        /// The substrings between the prefix and the suffix.
        any: Vec<String>,
        /// The suffix. May be empty.
        last: String,
    },
    /// The attribute has a value.
    Present(String),
    /// An extensible match, which uses one of the server's matching rules.
    Extensible {
        /// The rule, such as `1.2.840.113556.1.4.1941`; may be empty.
        rule: String,
        /// The attribute; may be empty.
        attribute: String,
        /// The value to match.
        value: String,
        /// Whether the components of the entry's DN are matched too (`dnAttributes`).
        names_count: bool,
    },
}

/// How an attribute is compared with a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// `=`.
    Equal,
    /// `>=`.
    GreaterOrEqual,
    /// `<=`.
    LessOrEqual,
    /// `~=`.
    Approximately,
}

/// A syntax error in a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct FilterError {
    /// The byte offset of the error.
    pub at: usize,
    /// What is wrong there.
    pub why: &'static str,
}

impl Filter {
    /// Parses a filter.
    ///
    /// # Errors
    /// Fails if `text` is not a valid filter.
    pub fn parse(text: &str) -> Result<Self, FilterError> {
        Self::read(text).map_err(|SyntaxError { at, why }| FilterError { at, why: why.text })
    }

    pub(super) fn read(text: &str) -> Result<Self, SyntaxError> {
        let mut reader = Reader { text, at: 0 };
        let filter = reader.filter(0)?;
        if reader.at == text.len() {
            Ok(filter)
        } else {
            Err(reader.fault(static_message!(
                "identity_provider.filter_trailing",
                "unexpected text after the filter"
            )))
        }
    }

    /// Returns the filter with each placeholder, such as `{username}`, replaced by its value.
    #[must_use]
    pub fn filled(&self, values: &[(&str, &str)]) -> Self {
        let fill = |text: &String| filled(text, values);
        let all = |filters: &[Self]| {
            filters.iter().map(|filter| filter.filled(values)).collect::<Vec<_>>()
        };
        match self {
            Self::And(filters) => Self::And(all(filters)),
            Self::Or(filters) => Self::Or(all(filters)),
            Self::Not(filter) => Self::Not(Box::new(filter.filled(values))),
            Self::Compare(how, attribute, value) => {
                Self::Compare(*how, attribute.clone(), fill(value))
            }
            Self::Substrings { attribute, initial, any, last } => Self::Substrings {
                attribute: attribute.clone(),
                initial: fill(initial),
                any: any.iter().map(fill).collect(),
                last: fill(last),
            },
            Self::Present(attribute) => Self::Present(attribute.clone()),
            Self::Extensible { rule, attribute, value, names_count } => Self::Extensible {
                rule: rule.clone(),
                attribute: attribute.clone(),
                value: fill(value),
                names_count: *names_count,
            },
        }
    }
}

/// Replaces each placeholder in `template` with its value. It makes one pass, so values are never expanded again.
pub fn filled(template: &str, values: &[(&str, &str)]) -> String {
    let mut text = String::with_capacity(template.len());
    let mut rest = template;
    loop {
        let found =
            values.iter().filter_map(|(name, value)| Some((rest.find(*name)?, *name, *value)));
        let Some((at, name, value)) = found.min_by_key(|(at, _, _)| *at) else { break };
        text.push_str(&rest[..at]);
        text.push_str(value);
        rest = &rest[at + name.len()..];
    }
    text.push_str(rest);
    text
}

/// Escapes a value for use in a distinguished name (RFC 4514 §2.4).
pub fn escaped_for_dn(value: &str) -> String {
    let mut escaped = String::with_capacity(value.len());
    let last = value.chars().count().saturating_sub(1);
    for (i, c) in value.chars().enumerate() {
        let is_edge = (c == ' ' && (i == 0 || i == last)) || (c == '#' && i == 0);
        match c {
            '\0' => escaped.push_str("\\00"),
            '"' | '+' | ',' | ';' | '<' | '=' | '>' | '\\' => escaped.extend(['\\', c]),
            _ if is_edge => escaped.extend(['\\', c]),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// A [`FilterError`] with its message key.
pub(super) struct SyntaxError {
    pub(super) at: usize,
    pub(super) why: StaticMessage,
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl Reader<'_> {
    fn fault(&self, why: StaticMessage) -> SyntaxError {
        SyntaxError { at: self.at, why }
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn expect(&mut self, byte: u8, why: StaticMessage) -> Result<(), SyntaxError> {
        if self.peek() != Some(byte) {
            return Err(self.fault(why));
        }
        self.at += 1;
        Ok(())
    }

    fn filter(&mut self, depth: usize) -> Result<Filter, SyntaxError> {
        if depth > DEPTH_MAX {
            return Err(self.fault(static_message!(
                "identity_provider.filter_too_deep",
                "nesting is too deep"
            )));
        }
        self.expect(
            b'(',
            static_message!("identity_provider.filter_expected_open", "expected '('"),
        )?;
        let filter = match self.peek() {
            Some(b'&') => Filter::And(self.list(depth)?),
            Some(b'|') => Filter::Or(self.list(depth)?),
            Some(b'!') => {
                self.at += 1;
                Filter::Not(Box::new(self.filter(depth + 1)?))
            }
            _ => self.item()?,
        };
        self.expect(
            b')',
            static_message!("identity_provider.filter_expected_close", "expected ')'"),
        )?;
        Ok(filter)
    }

    fn list(&mut self, depth: usize) -> Result<Vec<Filter>, SyntaxError> {
        self.at += 1;
        let mut filters = Vec::new();
        while self.peek() == Some(b'(') {
            filters.push(self.filter(depth + 1)?);
        }
        if filters.is_empty() {
            Err(self.fault(static_message!(
                "identity_provider.filter_expected_filter",
                "expected a filter"
            )))
        } else {
            Ok(filters)
        }
    }

    fn item(&mut self) -> Result<Filter, SyntaxError> {
        let rest = &self.text[self.at..];
        let Some(length) = rest.find(['=', '(', ')']).filter(|at| rest.as_bytes()[*at] == b'=')
        else {
            return Err(self.fault(static_message!(
                "identity_provider.filter_expected_attribute",
                "expected an attribute followed by '='"
            )));
        };
        let left = &rest[..length];
        let (attribute, sign) = match left.as_bytes().last() {
            Some(b'>' | b'<' | b'~' | b':') => left.split_at(length - 1),
            _ => (left, ""),
        };
        let is_name = |c: char| c.is_ascii_alphanumeric() || "-.;".contains(c);
        let is_extensible = sign == ":";
        if !attribute.chars().all(|c| is_name(c) || (is_extensible && c == ':'))
            || (attribute.is_empty() && !is_extensible)
        {
            return Err(self.fault(static_message!(
                "identity_provider.filter_invalid_attribute",
                "invalid attribute name"
            )));
        }
        self.at += length + 1;
        let parts = self.values()?;
        let attribute = attribute.to_owned();
        let how = match sign {
            ">" => Comparison::GreaterOrEqual,
            "<" => Comparison::LessOrEqual,
            "~" => Comparison::Approximately,
            _ => Comparison::Equal,
        };
        match <[String; 1]>::try_from(parts) {
            Ok([value]) if is_extensible => self.extensible(&attribute, value),
            Ok([value]) => Ok(Filter::Compare(how, attribute, value)),
            Err(_) if !sign.is_empty() => Err(self.fault(static_message!(
                "identity_provider.filter_wildcard",
                "unexpected wildcard (escape * as \\2a)"
            ))),
            Err(parts) if parts.iter().all(String::is_empty) => Ok(Filter::Present(attribute)),
            Err(mut parts) => {
                // There was at least one `*`, so there are at least two parts.
                let last = parts.pop().unwrap_or_default();
                let initial = parts.remove(0);
                parts.retain(|part| !part.is_empty());
                Ok(Filter::Substrings { attribute, initial, any: parts, last })
            }
        }
    }

    /// Parses `attribute:dn:rule`, in which parts may be omitted.
    fn extensible(&self, left: &str, value: String) -> Result<Filter, SyntaxError> {
        let mut parts = left.split(':');
        let attribute = parts.next().unwrap_or_default().to_owned();
        let mut rest: Vec<&str> = parts.collect();
        let names_count = rest.first().is_some_and(|part| part.eq_ignore_ascii_case("dn"));
        if names_count {
            rest.remove(0);
        }
        match rest.as_slice() {
            [] if !attribute.is_empty() => {
                Ok(Filter::Extensible { rule: String::new(), attribute, value, names_count })
            }
            [rule] if !rule.is_empty() => {
                Ok(Filter::Extensible { rule: (*rule).to_owned(), attribute, value, names_count })
            }
            _ => Err(self.fault(static_message!(
                "identity_provider.filter_invalid_match",
                "invalid extensible match"
            ))),
        }
    }

    /// Parses the substrings between asterisks, up to the closing parenthesis.
    fn values(&mut self) -> Result<Vec<String>, SyntaxError> {
        let mut parts = Vec::new();
        let mut part = Vec::new();
        loop {
            match self.peek() {
                None | Some(b')') => break,
                Some(b'(' | 0) => {
                    return Err(self.fault(static_message!(
                        "identity_provider.filter_unescaped",
                        "unescaped character (use \\ and two hexadecimal digits)"
                    )));
                }
                Some(b'*') => parts.push(std::mem::take(&mut part)),
                Some(b'\\') => {
                    let digits = self.text.get(self.at + 1..self.at + 3);
                    // `from_str_radix` would also accept a sign.
                    let digits = digits.filter(|two| two.bytes().all(|b| b.is_ascii_hexdigit()));
                    let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
                    let Some(byte) = byte else {
                        return Err(self.fault(static_message!(
                            "identity_provider.filter_invalid_escape",
                            "expected two hexadecimal digits after \\"
                        )));
                    };
                    part.push(byte);
                    self.at += 2;
                }
                Some(byte) => part.push(byte),
            }
            self.at += 1;
        }
        parts.push(part);
        let texts: Result<_, _> = parts.into_iter().map(String::from_utf8).collect();
        texts.map_err(|_| {
            self.fault(static_message!(
                "identity_provider.filter_invalid_utf8",
                "invalid UTF-8 in the value"
            ))
        })
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |f: &mut fmt::Formatter<'_>, sign: &str, filters: &[Self]| {
            write!(f, "({sign}")?;
            filters.iter().try_for_each(|filter| write!(f, "{filter}"))?;
            f.write_str(")")
        };
        match self {
            Self::And(filters) => list(f, "&", filters),
            Self::Or(filters) => list(f, "|", filters),
            Self::Not(filter) => write!(f, "(!{filter})"),
            Self::Compare(how, attribute, value) => {
                let sign = match how {
                    Comparison::Equal => "=",
                    Comparison::GreaterOrEqual => ">=",
                    Comparison::LessOrEqual => "<=",
                    Comparison::Approximately => "~=",
                };
                write!(f, "({attribute}{sign}{})", escaped(value))
            }
            Self::Substrings { attribute, initial, any, last } => {
                write!(f, "({attribute}={}*", escaped(initial))?;
                any.iter().try_for_each(|part| write!(f, "{}*", escaped(part)))?;
                write!(f, "{})", escaped(last))
            }
            Self::Present(attribute) => write!(f, "({attribute}=*)"),
            Self::Extensible { rule, attribute, value, names_count } => {
                let names = if *names_count { ":dn" } else { "" };
                let rule = if rule.is_empty() { String::new() } else { format!(":{rule}") };
                write!(f, "({attribute}{names}{rule}:={})", escaped(value))
            }
        }
    }
}

/// Escapes a value for use in a filter (RFC 4515 §3).
fn escaped(value: &str) -> String {
    let mut escaped = String::with_capacity(value.len());
    for c in value.chars() {
        match c {
            '\0' => escaped.push_str("\\00"),
            '(' => escaped.push_str("\\28"),
            ')' => escaped.push_str("\\29"),
            '*' => escaped.push_str("\\2a"),
            '\\' => escaped.push_str("\\5c"),
            _ => escaped.push(c),
        }
    }
    escaped
}
