//! Field errors: every fault of an input at once, each with a JSON pointer, a stable code and a
//! sentence.

use std::fmt::{Display, Write};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::base::kind::Kind;
use crate::base::limits::{
    DESCRIPTION_MAX_BYTES, FAULT_MAX_COUNT, LABEL_MAX_BYTES, LABEL_MAX_COUNT, NAME_MAX_CHARS,
    TIMEOUT_MAX_MS,
};
use crate::base::message::{Message, MessageKey};
use crate::base::resource::ResourceRef;
use crate::message;

/// A validation error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FieldError {
    /// JSON pointer (RFC 6901) into the resource's document, such as `/spec/members/3/port`.
    pub pointer: String,
    /// A stable, machine-readable error code, such as `out_of_range`.
    pub code: String,
    /// A human-readable description of the error and of what is expected.
    pub message: String,
    /// The ID and parameters of `message`, for translating it or acting on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message_key: Option<Box<MessageKey>>,
    /// The invalid resource, if the input contained several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<ResourceRef>,
}

impl FieldError {
    /// An error in the field that `pointer` refers to.
    pub fn new(pointer: impl Into<String>, code: &str, message: impl Into<Message>) -> Self {
        let Message { text: message, key: message_key } = message.into();
        Self {
            pointer: pointer.into(),
            code: code.to_owned(),
            message,
            message_key,
            resource: None,
        }
    }

    /// The message with its key.
    pub fn to_message(&self) -> Message {
        Message::from_parts(&self.message, self.message_key.clone())
    }

    /// Replaces the message and its key.
    pub fn set_message(&mut self, message: Message) {
        Message { text: self.message, key: self.message_key } = message;
    }
}

/// Collects faults while walking an input; knows where in the document it stands.
///
/// ```
/// use ballast_model::FieldErrors;
/// let mut errors = FieldErrors::default();
/// errors.within("spec", |e| e.within(3, |e| e.push("port", "out_of_range", "is 0")));
/// assert_eq!(errors.into_vec()[0].pointer, "/spec/3/port");
/// ```
#[derive(Debug, Default)]
pub struct FieldErrors {
    path: String,
    resource: Option<ResourceRef>,
    found: Vec<FieldError>,
    /// Faults beyond [`FAULT_MAX_COUNT`], which are only counted.
    untold_count: usize,
}

impl FieldErrors {
    /// Runs `walk` one level deeper: all pointers it pushes start with `segment`.
    pub fn within<T>(&mut self, segment: impl Display, walk: impl FnOnce(&mut Self) -> T) -> T {
        let length = self.path.len();
        self.path.push('/');
        let start = self.path.len();
        // Writing to a string can't fail.
        let _ = write!(self.path, "{segment}");
        if self.path[start..].contains(['~', '/']) {
            let escaped = self.path[start..].replace('~', "~0").replace('/', "~1");
            self.path.replace_range(start.., &escaped);
        }
        let result = walk(self);
        self.path.truncate(length);
        result
    }

    /// Runs `walk` with all faults attributed to `resource`.
    pub fn of<T>(&mut self, resource: ResourceRef, walk: impl FnOnce(&mut Self) -> T) -> T {
        let outer = self.resource.replace(resource);
        let result = walk(self);
        self.resource = outer;
        result
    }

    /// Notes a fault of the field `segment` of the present place.
    pub fn push(&mut self, segment: impl Display, code: &str, message: impl Into<Message>) {
        self.within(segment, |errors| errors.here(code, message));
    }

    /// Notes a fault of the present place itself.
    pub fn here(&mut self, code: &str, message: impl Into<Message>) {
        self.note("", code, || message.into());
    }

    /// Notes a fault at a pointer that is ready-made.
    pub fn at<M: Into<Message>>(&mut self, pointer: &str, code: &str, message: impl FnOnce() -> M) {
        self.note(pointer, code, || message().into());
    }

    /// An input chooses how many faults it has, but not how much memory telling them takes.
    fn note(&mut self, pointer: &str, code: &str, message: impl FnOnce() -> Message) {
        if self.found.len() >= FAULT_MAX_COUNT {
            self.untold_count += 1;
            return;
        }
        let error = FieldError::new(format!("{}{pointer}", self.path), code, message());
        self.found.push(FieldError { resource: self.resource.clone(), ..error });
    }

    /// Notes a fault unless `holds`.
    pub fn require<M: Into<Message>>(
        &mut self,
        holds: bool,
        segment: impl Display,
        code: &str,
        message: impl FnOnce() -> M,
    ) {
        if !holds {
            self.push(segment, code, message());
        }
    }

    /// Requires `value` to lie in `min..=max`.
    pub fn range<T: PartialOrd + Display + Copy>(
        &mut self,
        segment: &str,
        value: T,
        min: T,
        max: T,
    ) {
        if value < min || value > max {
            let message = message!(
                "field.out_of_range",
                "must be between {min} and {max} (got {value})",
                min,
                max,
                value
            );
            self.push(segment, "out_of_range", message);
        }
    }

    /// Requires a list or map to have between `min` and `max` entries.
    pub fn count(&mut self, segment: &str, count: usize, min: usize, max: usize) {
        self.require((min..=max).contains(&count), segment, "out_of_range", || {
            message!(
                "field.count_out_of_range",
                "must have between {min} and {max} entries (got {count})",
                min,
                max,
                count
            )
        });
    }

    /// Requires a string to be between `min` and `max` bytes long.
    pub(crate) fn length(&mut self, segment: &str, length: usize, min: usize, max: usize) {
        self.require((min..=max).contains(&length), segment, "out_of_range", || {
            message!(
                "field.length_out_of_range",
                "must be between {min} and {max} bytes long (got {length})",
                min,
                max,
                length
            )
        });
    }

    /// Requires a timeout or interval of at least `min_ms` and at most a day.
    pub fn timeout_ms(&mut self, segment: &str, value_ms: u64, min_ms: u64) {
        self.range(segment, value_ms, min_ms, TIMEOUT_MAX_MS);
    }

    /// Whether nothing was found.
    pub fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Whether further faults are only counted, so that looking for them is of no use.
    pub fn is_full(&self) -> bool {
        self.found.len() >= FAULT_MAX_COUNT
    }

    /// The faults, in the order in which they were met; of more than [`FAULT_MAX_COUNT`], the last
    /// says how many more there are.
    pub fn into_vec(mut self) -> Vec<FieldError> {
        if self.untold_count > 0 {
            let message = match self.untold_count {
                1 => message!("field.one_more_error", "1 more error is not listed"),
                count => message!("field.more_errors", "{count} more errors are not listed", count),
            };
            self.found.push(FieldError::new("", "more_faults", message));
        }
        self.found
    }
}

/// The error for a reference to a resource that does not exist, or that the caller may not see.
pub fn unknown_reference(kind: Kind, name: &str) -> Message {
    message!(
        "field.unknown_reference",
        "refers to {resource}, which does not exist",
        resource = Message::resource(kind, name)
    )
}

/// A message without parameters, for parsers whose public error type is `&'static str`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StaticMessage {
    pub(crate) text: &'static str,
    pub(crate) build: fn() -> Message,
}

impl StaticMessage {
    pub(crate) fn message(self) -> Message {
        (self.build)()
    }
}

/// Builds a [`StaticMessage`] from an ID and a text.
macro_rules! static_message {
    ($id:literal, $text:literal $(,)?) => {
        $crate::base::validate::StaticMessage {
            text: $text,
            build: || $crate::message! { $id, $text },
        }
    };
}
pub(crate) use static_message;

/// Checks a resource's name: 1 to 128 of letters, digits, `.`, `_`, `-`, starting with a letter or
/// digit.
pub fn name(errors: &mut FieldErrors, segment: &str, name: &str) {
    let mut chars = name.chars();
    let starts_well = chars.next().is_some_and(|c| c.is_ascii_alphanumeric());
    let goes_on_well = chars.all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'));
    if !(starts_well && goes_on_well && name.len() <= NAME_MAX_CHARS) {
        errors.push(
            segment,
            "invalid_name",
            message!(
                "field.invalid_name",
                "must be 1 to {max} letters, digits, '.', '_' or '-', and start with \
                 a letter or digit",
                max = NAME_MAX_CHARS
            ),
        );
    }
}

/// Requires a unicast address that can be used without naming an interface.
pub(crate) fn unicast(errors: &mut FieldErrors, segment: impl Display + Copy, address: IpAddr) {
    let is_link_local = matches!(address, IpAddr::V6(v6) if v6.is_unicast_link_local());
    let is_valid = !address.is_multicast() && !address.is_unspecified() && !is_link_local;
    errors.require(is_valid, segment, "invalid_address", || {
        message!(
            "field.not_unicast",
            "must be a specific unicast address that is not IPv6 link-local (got {address})",
            address
        )
    });
    not_mapped(errors, segment, address);
}

/// Refuses an IPv4 address that is written as IPv6, such as `::ffff:192.0.2.10` (RFC 4291 §2.5.5.2): sockets
/// for IPv6 speak nothing else here and can't be bound to it.
pub fn not_mapped(errors: &mut FieldErrors, segment: impl Display, address: IpAddr) {
    let IpAddr::V6(ipv6) = address else { return };
    if let Some(ipv4) = ipv6.to_ipv4_mapped() {
        let message = message!(
            "field.ipv4_mapped",
            "must not be an IPv4-mapped IPv6 address; use {ipv4}",
            ipv4
        );
        errors.push(segment, "invalid_address", message);
    }
}

/// Checks labels and description, which every resource has.
pub fn metadata<'a>(
    errors: &mut FieldErrors,
    labels: impl ExactSizeIterator<Item = (&'a String, &'a String)>,
    description: &str,
) {
    errors.count("labels", labels.len(), 0, LABEL_MAX_COUNT);
    errors.within("labels", |errors| {
        for (key, value) in labels {
            let fits = (1..=LABEL_MAX_BYTES).contains(&key.len()) && value.len() <= LABEL_MAX_BYTES;
            let plain = !key.chars().chain(value.chars()).any(char::is_control)
                && !key.contains(['=', ',']);
            errors.require(fits && plain, key, "invalid_label", || {
                message!(
                    "field.invalid_label",
                    "must have a key of 1 to {max} bytes without '=' or ',', a value of \
                     at most {max} bytes, and no control characters",
                    max = LABEL_MAX_BYTES
                )
            });
        }
    });
    errors.length("description", description.len(), 0, DESCRIPTION_MAX_BYTES);
}
