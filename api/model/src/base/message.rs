//! Error and warning messages: English text for people, and a key with parameters for programs.
//!
//! Programs never match on the text. The console translates a message by its key, and the API decides by its
//! parameters whether a scoped account may see it.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::base::kind::Kind;
use crate::base::resource::ResourceRef;

/// ID of [`Message::resource`].
pub const RESOURCE: &str = "resource";
/// ID of [`Message::kind`].
pub const KIND: &str = "kind";
/// ID of [`Message::list`].
pub const LIST: &str = "list";
/// ID of [`Message::clauses`].
pub const CLAUSES: &str = "clauses";

/// Builds a [`Message`] from an ID, an English template and the template's parameters.
///
/// A parameter is another message or anything that implements [`Display`]. Every placeholder must be passed, so that
/// the key holds all the facts of the text. Each ID needs a line in the catalogs in `admin-ui/locales`.
///
/// ```
/// let max = 8;
/// let message = ballast_model::message!("list.too_long", "has {count} entries; the limit is {max}", count = 9, max);
/// assert_eq!(message.text, "has 9 entries; the limit is 8");
/// assert_eq!(message.key.unwrap().parameters["max"], "8");
/// ```
#[macro_export]
macro_rules! message {
    (@value $name:ident) => { $name };
    (@value $name:ident $value:expr) => { $value };
    ($id:literal, $template:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {
        match ($( &$crate::message!(@value $name $($value)?), )*) {
            ($( $name, )*) => {
                #[allow(unused_imports, reason = "not needed if every parameter is a message")]
                use $crate::message::DisplayArgument as _;
                // `concat!` turns off implicit captures, which would be missing from the key.
                let text = ::std::fmt::format(format_args!(concat!($template) $(, $name = $name)*));
                let parameters = vec![$( (stringify!($name), $crate::message::Argument($name).value()) ),*];
                $crate::Message::new($id, text, parameters)
            }
        }
    };
}

/// An error or warning message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Message {
    /// The message in English.
    pub text: String,
    /// Absent for text that comes from another program, or from a node of an older version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Box<MessageKey>>,
}

/// Identifies a message independently of its wording and language.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct MessageKey {
    /// The message ID, such as `field.out_of_range`. It is more specific than the error code.
    pub id: String,
    /// The values in the message, by name. Each is a string, a nested message (`text` and `key`), or a list of messages.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Object))]
    pub parameters: Map<String, Value>,
}

impl Message {
    /// Use [`message!`](crate::message!), which keeps the text and the parameters in step.
    pub fn new(id: &str, text: String, parameters: Vec<(&str, Value)>) -> Self {
        let parameters = parameters.into_iter().map(|(name, value)| (name.to_owned(), value));
        let key = MessageKey { id: id.to_owned(), parameters: parameters.collect() };
        Self { text, key: Some(Box::new(key)) }
    }

    /// A message that was received or stored as a text and an optional key.
    pub fn from_parts(text: impl Into<String>, key: Option<Box<MessageKey>>) -> Self {
        Self { text: text.into(), key }
    }

    /// Text from a library, the operating system or another program. It is never translated.
    pub fn verbatim(text: impl Display) -> Self {
        Self { text: text.to_string(), key: None }
    }

    /// An error of the operating system. The common failures of a connection have a key.
    pub fn io(error: &std::io::Error) -> Self {
        use std::io::ErrorKind as E;
        let Some(code) = error.raw_os_error() else { return Self::verbatim(error) };
        match error.kind() {
            E::ConnectionRefused => {
                message!("io.refused", "Connection refused (os error {code})", code)
            }
            E::ConnectionReset => {
                message!("io.reset", "Connection reset by peer (os error {code})", code)
            }
            E::HostUnreachable => {
                message!("io.no_route", "No route to host (os error {code})", code)
            }
            E::NetworkUnreachable => {
                message!("io.no_network", "Network is unreachable (os error {code})", code)
            }
            E::TimedOut => {
                message!("io.timed_out", "Connection timed out (os error {code})", code)
            }
            _ => Self::verbatim(error),
        }
    }

    /// Names a resource, as in `virtual server shop`. [`Self::resources`] finds it.
    pub fn resource(kind: Kind, name: &str) -> Self {
        let parameters = vec![(KIND, kind.singular().into()), ("name", name.into())];
        Self::new(RESOURCE, format!("{} {name}", Self::kind(kind)), parameters)
    }

    /// Names a resource kind, as in `virtual server`.
    pub fn kind(kind: Kind) -> Self {
        let noun = if kind == Kind::GlobalSite { "location" } else { kind.singular() };
        let words = noun.split('-').map(|word| match word {
            "acme" | "bgp" | "dns" | "jwt" | "waf" => word.to_uppercase(),
            _ => word.to_owned(),
        });
        let noun = words.collect::<Vec<_>>().join(" ");
        Self::new(KIND, noun, vec![(KIND, kind.singular().into())])
    }

    /// Joins items with commas.
    pub fn list(items: impl IntoIterator<Item = Self>) -> Self {
        Self::join(LIST, ", ", &items.into_iter().collect::<Vec<_>>())
    }

    /// Joins clauses with semicolons.
    pub fn clauses(items: impl IntoIterator<Item = Self>) -> Self {
        Self::join(CLAUSES, "; ", &items.into_iter().collect::<Vec<_>>())
    }

    fn join(id: &str, separator: &str, items: &[Self]) -> Self {
        let texts: Vec<_> = items.iter().map(|item| item.text.as_str()).collect();
        let items = items.iter().map(Self::to_value).collect();
        Self::new(id, texts.join(separator), vec![("items", items)])
    }

    /// The message ID, if there is a key.
    pub fn id(&self) -> Option<&str> {
        self.key.as_ref().map(|key| key.id.as_str())
    }

    /// Every resource that this message, or one nested in it, names with [`Self::resource`].
    pub fn resources(&self) -> Vec<ResourceRef> {
        let Some(key) = &self.key else { return Vec::new() };
        if key.id == RESOURCE {
            let resource = serde_json::from_value(Value::Object(key.parameters.clone()));
            return resource.into_iter().collect();
        }
        let nested = key.parameters.values().flat_map(Self::all_in);
        nested.flat_map(|message| message.resources()).collect()
    }

    /// The messages in a parameter: one, those of a list, or none if it is a string.
    pub fn all_in(parameter: &Value) -> Vec<Self> {
        let values = parameter.as_array().map_or(std::slice::from_ref(parameter), Vec::as_slice);
        values.iter().filter_map(|value| Self::deserialize(value).ok()).collect()
    }

    fn to_value(&self) -> Value {
        serde_json::to_value(self).unwrap_or_default()
    }
}

impl Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for Message {}

impl From<&ResourceRef> for Message {
    fn from(resource: &ResourceRef) -> Self {
        Self::resource(resource.kind, &resource.name)
    }
}

impl From<String> for Message {
    fn from(text: String) -> Self {
        Self { text, key: None }
    }
}

impl From<&str> for Message {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

/// A parameter of [`message!`](crate::message!). The inherent methods take precedence over [`DisplayArgument`], so a
/// nested message keeps its key.
#[doc(hidden)]
#[derive(Debug)]
pub struct Argument<'a, T: ?Sized>(pub &'a T);

impl Argument<'_, Message> {
    /// The parameter's value.
    pub fn value(&self) -> Value {
        self.0.to_value()
    }
}

impl Argument<'_, &Message> {
    /// The parameter's value.
    pub fn value(&self) -> Value {
        self.0.to_value()
    }
}

/// Turns any other parameter into a string.
#[doc(hidden)]
pub trait DisplayArgument {
    /// The parameter's value.
    fn value(&self) -> Value;
}

impl<T: Display + ?Sized> DisplayArgument for Argument<'_, T> {
    fn value(&self) -> Value {
        Value::String(self.0.to_string())
    }
}

#[cfg(test)]
mod tests;
