//! Templates: text with a few variables, and nothing more.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::connection::CertificateField;
use super::{syntax, variables};
use crate::base::limits::POLICY_TEXT_MAX_BYTES;
use crate::base::message::Message;
use crate::base::settings::Settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// A string with variables (up to 4,096 bytes). These are available everywhere: `${client_address}`, `${peer_address}`,
/// `${forwarded_for}`, `${scheme}`, `${host}`, `${port}`, `${sni}`, `${method}`, `${path}`, `${query}`, `${url}`, `${request_id}`,
/// `${country}`, `${date}`, `${header.NAME}`, `${cookie.NAME}`, `${query.NAME}`, `${client_certificate.FIELD}` and `${var.NAME}`.
/// `$0` (the whole match) to `$9` are the capture groups of a replacement's pattern, or else of the rule's path regex.
/// Headers can also use `${jwt.NAME}`, a claim of the token validated by `require_jwt`, inserted as a string or
/// otherwise as JSON; a name that starts with `/` is a JSON pointer, as in `${jwt./realm/roles}`. Request headers can
/// also use `${secret.NAME}`, one of the policy's `secrets`. Write `$$` for a literal dollar sign. A variable without a
/// value expands to an empty string. Values are escaped for the place where they are inserted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(transparent)]
pub struct Template(String);

impl Settings for Template {}

/// A part of a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// Text as it stands.
    Literal(&'a str),
    /// What a variable holds.
    Variable(Variable),
    /// What a group of the regular expression matched; 0 is all of it.
    Capture(u8),
    /// What a claim of the request's token says.
    Claim(&'a str),
    /// The policy's secret of that name.
    Secret(&'a str),
    /// The request header of that name.
    Header(&'a str),
    /// The cookie of that name.
    Cookie(&'a str),
    /// The query parameter of that name, decoded.
    Parameter(&'a str),
    /// A field of the verified client certificate.
    Certificate(CertificateField),
    /// The variable of that name, which a rule has set.
    Var(&'a str),
}

impl fmt::Display for Piece<'_> {
    /// Writes the piece in template syntax.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Literal(text) => f.write_str(&text.replace('$', "$$")),
            Self::Variable(variable) => write!(f, "${{{}}}", variable.as_str()),
            Self::Capture(group) => write!(f, "${group}"),
            Self::Claim(name) => write!(f, "${{{CLAIM_PREFIX}{name}}}"),
            Self::Secret(name) => write!(f, "${{{SECRET_PREFIX}{name}}}"),
            Self::Header(name) => write!(f, "${{header.{name}}}"),
            Self::Cookie(name) => write!(f, "${{cookie.{name}}}"),
            Self::Parameter(name) => write!(f, "${{query.{name}}}"),
            Self::Certificate(field) => write!(f, "${{client_certificate.{}}}", field.as_str()),
            Self::Var(name) => write!(f, "${{var.{name}}}"),
        }
    }
}

/// What stands in front of a claim's name.
const CLAIM_PREFIX: &str = "jwt.";
/// The prefix of a secret's name.
const SECRET_PREFIX: &str = "secret.";

/// What a template can speak of. All of them are the request's as it came from the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variable {
    /// The client's address, without a port.
    ClientAddress,
    /// The host, in lower case and without a port.
    Host,
    /// The method.
    Method,
    /// The normalised path.
    Path,
    /// The query without its `?`.
    Query,
    /// The identifier of the request, as in the access log.
    RequestId,
    /// `http` or `https`.
    Scheme,
    /// The current time, as an HTTP date.
    Date,
    /// The request's `X-Forwarded-For` header, followed by the client's address.
    ForwardedFor,
    /// The address of the connection's peer, which is the proxy's if there is one.
    PeerAddress,
    /// The port that the client connected to.
    Port,
    /// The server name of the TLS handshake.
    Sni,
    /// The whole URL, as the client sent it.
    Url,
    /// The ISO 3166 code of the client's country, or `XX` if it is unknown.
    Country,
}

impl Variable {
    /// Every variable.
    pub const ALL: [Self; 14] = [
        Self::ClientAddress,
        Self::Host,
        Self::Method,
        Self::Path,
        Self::Query,
        Self::RequestId,
        Self::Scheme,
        Self::Date,
        Self::ForwardedFor,
        Self::PeerAddress,
        Self::Port,
        Self::Sni,
        Self::Url,
        Self::Country,
    ];

    /// Whether its value is unique to a request or client. The cache key leaves such values out.
    pub fn is_unique(self) -> bool {
        matches!(
            self,
            Self::ClientAddress
                | Self::Date
                | Self::ForwardedFor
                | Self::PeerAddress
                | Self::RequestId
        )
    }

    /// Its name in templates.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ClientAddress => "client_address",
            Self::Host => "host",
            Self::Method => "method",
            Self::Path => "path",
            Self::Query => "query",
            Self::RequestId => "request_id",
            Self::Scheme => "scheme",
            Self::Date => "date",
            Self::ForwardedFor => "forwarded_for",
            Self::PeerAddress => "peer_address",
            Self::Port => "port",
            Self::Sni => "sni",
            Self::Url => "url",
            Self::Country => "country",
        }
    }
}

/// Which text may stand in a template, by where it is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// The value of a header field (RFC 9110 §5.5): visible ASCII, and blanks inside.
    FieldValue,
    /// A replacement within a header value, which may start or end with a blank.
    PartOfValue,
    /// A value that is not sent as it is, such as a variable or a key. It cannot use claims or secrets.
    Text,
    /// A host.
    Host,
    /// A path that starts with `/`; with so many groups to speak of.
    Path {
        /// Groups of the regular expression, the whole match included; 0 without one.
        group_count: usize,
    },
    /// A query without its `?`.
    Query,
}

impl Template {
    /// A template of that text.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The text as it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Its parts, in order.
    ///
    /// # Errors
    /// A sentence that says which `$` has no meaning.
    pub fn pieces(&self) -> Result<Vec<Piece<'_>>, String> {
        self.read().map_err(|error| error.text)
    }

    fn read(&self) -> Result<Vec<Piece<'_>>, Message> {
        let mut pieces = Vec::new();
        let mut rest = self.0.as_str();
        while let Some(at) = rest.find('$') {
            if at > 0 {
                pieces.push(Piece::Literal(&rest[..at]));
            }
            let (piece, length) = dollar(&rest[at..])?;
            pieces.push(piece);
            rest = &rest[at + length..];
        }
        if !rest.is_empty() {
            pieces.push(Piece::Literal(rest));
        }
        Ok(pieces)
    }

    pub(crate) fn validate(&self, errors: &mut FieldErrors, segment: &str, place: Place) {
        let group_count = if let Place::Path { group_count } = place { group_count } else { 0 };
        self.validate_with_groups(errors, segment, place, group_count);
    }

    /// Like [`Self::validate`], where `$0` and the following groups, `group_count` in all, are available.
    pub(crate) fn validate_with_groups(
        &self,
        errors: &mut FieldErrors,
        segment: &str,
        place: Place,
        group_count: usize,
    ) {
        errors.length(segment, self.0.len(), 0, POLICY_TEXT_MAX_BYTES);
        let pieces = match self.read() {
            Ok(pieces) => pieces,
            Err(why) => return errors.push(segment, "invalid_template", why),
        };
        let mut literals = pieces.iter().filter_map(|piece| match piece {
            Piece::Literal(text) => Some(*text),
            _ => None,
        });
        errors.require(literals.all(|text| place.allows(text)), segment, place.code(), || {
            place.rule()
        });
        let is_header = matches!(place, Place::FieldValue | Place::PartOfValue);
        for piece in &pieces {
            if let Piece::Claim(name) = piece {
                errors.require(is_header, segment, "invalid_template", || {
                    message!(
                        "policy.claim_outside_header",
                        "refers to jwt.{name}, which is only available in headers",
                        name
                    )
                });
            }
            if let Piece::Secret(name) = piece {
                errors.require(is_header, segment, "invalid_template", || {
                    message!(
                        "policy.secret_outside_header",
                        "refers to secret.{name}, which is for request headers only",
                        name
                    )
                });
            }
            if let Piece::Capture(group) = piece {
                let known = usize::from(*group) < group_count;
                errors.require(known, segment, "invalid_template", || match group_count {
                    0 => message!(
                        "policy.capture_without_regex",
                        "refers to ${group}, which is only available with a regular expression",
                        group
                    ),
                    _ => message!(
                        "policy.unknown_capture",
                        "refers to ${group}, but the last capture group is ${last}",
                        group,
                        last = group_count - 1
                    ),
                });
            }
        }
        let whole = match place {
            Place::FieldValue => self.0.trim_ascii() == self.0,
            Place::Host => !self.0.is_empty(),
            Place::PartOfValue | Place::Text | Place::Path { .. } | Place::Query => true,
        };
        errors.require(whole, segment, place.code(), || place.rule());
        if let Place::Path { group_count } = place {
            let variable = matches!(
                pieces.first(),
                Some(Piece::Variable(Variable::Path) | Piece::Capture(_) | Piece::Var(_))
            );
            let rooted = self.0.starts_with('/') || variable || group_count > 0;
            errors.require(rooted, segment, "invalid_path", || {
                message!("policy.path_not_absolute", "must start with '/'")
            });
        }
    }
}

impl Place {
    pub(super) fn allows(self, text: &str) -> bool {
        text.bytes().all(|b| match self {
            Self::FieldValue | Self::PartOfValue | Self::Text => {
                b.is_ascii_graphic() || matches!(b, b' ' | b'\t')
            }
            Self::Host => b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_'),
            Self::Path { .. } => b.is_ascii_graphic() && !b"?#\\\"<>^`{|}".contains(&b),
            Self::Query => b.is_ascii_graphic() && !b"#\"<>\\^`{|}".contains(&b),
        })
    }

    pub(super) fn code(self) -> &'static str {
        match self {
            Self::FieldValue | Self::PartOfValue => "invalid_header_value",
            Self::Text => "invalid_template",
            Self::Host => "invalid_host",
            Self::Path { .. } => "invalid_path",
            Self::Query => "invalid_query",
        }
    }

    pub(super) fn rule(self) -> Message {
        match self {
            Self::FieldValue => {
                message!(
                    "policy.invalid_header_value",
                    "must contain only visible ASCII, spaces and tabs, with no line \
                     breaks and no leading or trailing whitespace"
                )
            }
            Self::PartOfValue | Self::Text => {
                message!("policy.invalid_text", "must contain only visible ASCII, spaces and tabs")
            }
            Self::Host => message!(
                "policy.invalid_host",
                "must be a hostname of letters, digits, '.', '-' and '_'"
            ),
            Self::Path { .. } => {
                message!(
                    "policy.invalid_path_template",
                    "must contain only visible ASCII; percent-encode (%XX) '?', '#' and \
                     characters that are not valid in a URI"
                )
            }
            Self::Query => {
                message!(
                    "policy.invalid_query",
                    "must contain only visible ASCII; percent-encode (%XX) '#' and \
                     characters that are not valid in a URI"
                )
            }
        }
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// What stands at a `$`, and how many bytes it takes.
fn dollar(text: &str) -> Result<(Piece<'_>, usize), Message> {
    match text.as_bytes().get(1) {
        Some(b'$') => Ok((Piece::Literal("$"), 2)),
        Some(digit @ b'0'..=b'9') => Ok((Piece::Capture(digit - b'0'), 2)),
        Some(b'{') => {
            let name = text[2..].split_once('}').map(|(name, _)| name);
            let name = name.ok_or_else(|| {
                message!("policy.unclosed_variable", "has a variable without a closing brace")
            })?;
            if let Some(claim) = name.strip_prefix(CLAIM_PREFIX).filter(|claim| !claim.is_empty()) {
                return Ok((Piece::Claim(claim), name.len() + 3));
            }
            if let Some(secret) = name.strip_prefix(SECRET_PREFIX).filter(|it| !it.is_empty()) {
                return Ok((Piece::Secret(secret), name.len() + 3));
            }
            if let Some(piece) = named(name) {
                return Ok((piece, name.len() + 3));
            }
            let variable = Variable::ALL.into_iter().find(|v| v.as_str() == name);
            let variable = variable.ok_or_else(|| {
                let names = Variable::ALL.map(Variable::as_str).join(", ")
                    + ", header.NAME, cookie.NAME, query.NAME, var.NAME, client_certificate.FIELD";
                message!(
                    "policy.unknown_variable",
                    "refers to unknown variable {name:?}; use one of {names}, or a claim \
                     such as jwt.sub",
                    name,
                    names
                )
            })?;
            Ok((Piece::Variable(variable), name.len() + 3))
        }
        _ => Err(message!(
            "policy.stray_dollar",
            "has an unescaped '$'; write \"$$\" for a literal dollar sign"
        )),
    }
}

/// Parses `header.NAME` and the other variables that take a name.
fn named(text: &str) -> Option<Piece<'_>> {
    match text.split_once('.')? {
        ("header", name) if syntax::is_token(name) => Some(Piece::Header(name)),
        ("cookie", name) if syntax::is_token(name) => Some(Piece::Cookie(name)),
        ("query", name) if !name.is_empty() => Some(Piece::Parameter(name)),
        ("var", name) if variables::is_name(name) => Some(Piece::Var(name)),
        ("client_certificate", name) => {
            let field = CertificateField::ALL.iter().find(|field| field.as_str() == name)?;
            Some(Piece::Certificate(*field))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests;
