//! What [`settings`] declares about the fields of a spec: defaults, limits and log formats.
//!
//! Validation, the OpenAPI document and the protection of older nodes all follow from that declaration.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

pub(crate) use ballast_model_macros::settings;
use serde_json::Value;

use crate::base::validate::FieldErrors;

#[cfg(feature = "openapi")]
pub(crate) mod schema;

/// The type of a field in a spec. [`settings`] implements it; a type with its own serialization needs an empty `impl`.
pub trait Settings {
    /// Whether a value can contain fields, which may have limits.
    const HAS_FIELDS: bool = false;

    /// The structure of the serialized value.
    fn shape() -> Shape {
        Shape::Plain
    }

    /// Reports every field in the value that exceeds its declared limits.
    fn check_limits(&self, _errors: &mut FieldErrors) {}
}

/// The structure of a serialized value. The functions let a type contain itself.
#[derive(Clone, Copy, Debug)]
pub enum Shape {
    /// A value without declared fields or variants.
    Plain,
    /// A list, with the shape of its items.
    List(fn() -> Shape),
    /// A map, with the shape of its values.
    Map(fn() -> Shape),
    /// A struct or an enum.
    Type(&'static Type),
}

/// A struct or an enum.
#[derive(Debug)]
pub struct Type {
    /// Its name in Rust and in the OpenAPI document.
    pub(crate) name: &'static str,
    /// Its fields. Those of an enum are the fields of all its variants.
    pub(crate) fields: &'static [Field],
    /// The field that names the variant, if the enum is internally tagged.
    pub(crate) tag: Option<&'static str>,
    /// The variants that the first release did not have, each with its log format.
    pub(crate) added_variants: &'static [(&'static str, u32)],
}

/// A field of a [`Type`].
#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    /// The log format that introduced it, or 0.
    pub(crate) since: u32,
    pub(crate) shape: fn() -> Shape,
    /// The variant of an internally tagged enum that has it.
    #[cfg(feature = "openapi")]
    pub(crate) variant: Option<&'static str>,
    #[cfg(feature = "openapi")]
    pub(crate) default: Option<fn() -> Option<Value>>,
    #[cfg(feature = "openapi")]
    pub(crate) limits: &'static [Limit],
}

/// An inclusive minimum and maximum.
#[cfg(feature = "openapi")]
#[derive(Clone, Copy, Debug)]
pub(crate) enum Limit {
    /// Of a number, or of each number in a list.
    Range(f64, f64),
    /// Of the number of entries.
    Count(usize, usize),
    /// Of the number of bytes in a string.
    Length(usize, usize),
}

impl<T: Settings> Settings for Option<T> {
    const HAS_FIELDS: bool = T::HAS_FIELDS;

    fn shape() -> Shape {
        T::shape()
    }

    fn check_limits(&self, errors: &mut FieldErrors) {
        if let Some(value) = self {
            value.check_limits(errors);
        }
    }
}

impl<T: Settings> Settings for Box<T> {
    const HAS_FIELDS: bool = T::HAS_FIELDS;

    fn shape() -> Shape {
        T::shape()
    }

    fn check_limits(&self, errors: &mut FieldErrors) {
        T::check_limits(self, errors);
    }
}

impl<T: Settings> Settings for Vec<T> {
    const HAS_FIELDS: bool = T::HAS_FIELDS;

    fn shape() -> Shape {
        Shape::List(T::shape)
    }

    fn check_limits(&self, errors: &mut FieldErrors) {
        for (i, item) in self.iter().enumerate() {
            check_within(errors, i, item);
        }
    }
}

impl<T: Settings> Settings for BTreeMap<String, T> {
    const HAS_FIELDS: bool = T::HAS_FIELDS;

    fn shape() -> Shape {
        Shape::Map(T::shape)
    }

    fn check_limits(&self, errors: &mut FieldErrors) {
        for (key, value) in self {
            check_within(errors, key, value);
        }
    }
}

impl Settings for bool {}
impl Settings for String {}
impl Settings for Value {}
impl Settings for IpAddr {}
impl Settings for Ipv4Addr {}
impl Settings for Ipv6Addr {}
impl Settings for SocketAddr {}
impl Settings for BTreeSet<String> {}
impl Settings for BTreeSet<u16> {}

/// The type of a field that can have a `range`.
pub(crate) trait Numbers {
    type Number: PartialOrd + Display + Copy;

    fn check(&self, errors: &mut FieldErrors, name: &str, min: Self::Number, max: Self::Number);
}

macro_rules! numbers {
    ($($number:ty),*) => {$(
        impl Settings for $number {}

        impl Numbers for $number {
            type Number = Self;

            fn check(&self, errors: &mut FieldErrors, name: &str, min: Self, max: Self) {
                errors.range(name, *self, min, max);
            }
        }
    )*};
}
numbers!(u8, u16, u32, u64, i8, i64, f64);

impl<T: Numbers> Numbers for Option<T> {
    type Number = T::Number;

    fn check(&self, errors: &mut FieldErrors, name: &str, min: T::Number, max: T::Number) {
        if let Some(value) = self {
            value.check(errors, name, min, max);
        }
    }
}

impl<T: Numbers> Numbers for Vec<T> {
    type Number = T::Number;

    fn check(&self, errors: &mut FieldErrors, name: &str, min: T::Number, max: T::Number) {
        errors.within(name, |errors| {
            for (i, item) in self.iter().enumerate() {
                item.check(errors, &i.to_string(), min, max);
            }
        });
    }
}

/// The type of a field that can have a `count` or `length`.
pub(crate) trait Size {
    /// The number of entries or bytes, or `None` if the field is omitted.
    fn size(&self) -> Option<usize>;
}

impl<T: Size> Size for Option<T> {
    fn size(&self) -> Option<usize> {
        self.as_ref()?.size()
    }
}

impl Size for String {
    fn size(&self) -> Option<usize> {
        Some(self.len())
    }
}

impl<T> Size for Vec<T> {
    fn size(&self) -> Option<usize> {
        Some(self.len())
    }
}

impl<T> Size for BTreeSet<T> {
    fn size(&self) -> Option<usize> {
        Some(self.len())
    }
}

impl<T> Size for BTreeMap<String, T> {
    fn size(&self) -> Option<usize> {
        Some(self.len())
    }
}

pub(crate) fn check_range<T: Numbers>(
    errors: &mut FieldErrors,
    name: &str,
    value: &T,
    min: T::Number,
    max: T::Number,
) {
    value.check(errors, name, min, max);
}

pub(crate) fn check_count(
    errors: &mut FieldErrors,
    name: &str,
    value: &impl Size,
    min: usize,
    max: usize,
) {
    if let Some(count) = value.size() {
        errors.count(name, count, min, max);
    }
}

pub(crate) fn check_length(
    errors: &mut FieldErrors,
    name: &str,
    value: &impl Size,
    min: usize,
    max: usize,
) {
    if let Some(length) = value.size() {
        errors.length(name, length, min, max);
    }
}

/// Checks the limits of the fields in `value`, which is the field or item `segment`.
pub(crate) fn check_within<T: Settings>(
    errors: &mut FieldErrors,
    segment: impl Display,
    value: &T,
) {
    if T::HAS_FIELDS {
        errors.within(segment, |errors| value.check_limits(errors));
    }
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests;
