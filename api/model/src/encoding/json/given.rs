//! Documents in which `null` says that a field is not given, as Terraform's `jsonencode` and templates write it.
//!
//! The generic functions here are compiled once for every type of the model. Keep their logic in the functions that are not
//! generic, and never pass a visitor to the deserializer of [`Value`], which would compile every spec once more.

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, Expected, IntoDeserializer, Unexpected,
    VariantAccess, Visitor,
};
use serde::forward_to_deserialize_any;
use serde_json::{Error, Map, Value};

/// The greatest whole number up to which a float is that number and no other.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

/// A value to read. A field of an object that is `null` counts as not there, unless there is no such field: a
/// name that is misspelled is refused whatever it has. Entries of maps and lists are no fields: a claim that a
/// token must have is not left out because a template knew no value for it.
#[derive(Clone, Debug)]
pub struct Given(pub Value);

type Fields = Map<String, Value>;

impl Given {
    fn invalid_type(&self, expected: &dyn Expected) -> Error {
        let found = match &self.0 {
            Value::Null => Unexpected::Unit,
            Value::Bool(value) => Unexpected::Bool(*value),
            Value::Number(number) => match (number.as_u64(), number.as_i64()) {
                (Some(number), _) => Unexpected::Unsigned(number),
                (_, Some(number)) => Unexpected::Signed(number),
                _ => Unexpected::Float(number.as_f64().unwrap_or_default()),
            },
            Value::String(text) => Unexpected::Str(text),
            Value::Array(_) => Unexpected::Seq,
            Value::Object(_) => Unexpected::Map,
        };
        Error::invalid_type(found, expected)
    }

    fn into_choice(self, variants: &[&str]) -> Result<Choice, Error> {
        let mut fields = match self.0 {
            Value::String(variant) => return Ok(Choice { variant, form: Form(None) }),
            Value::Object(fields) => fields,
            _ => return Err(self.invalid_type(&"string or map")),
        };
        // Of `{"pool": "web", "redirect": null}` only the first is given.
        if fields.values().any(|value| !value.is_null()) {
            fields = without_nulls(fields, Some(variants));
        }
        let mut fields = fields.into_iter();
        match (fields.next(), fields.next()) {
            (Some((variant, value)), None) => Ok(Choice { variant, form: Form(Some(value)) }),
            _ => Err(Error::invalid_value(Unexpected::Map, &"map with a single key")),
        }
    }
}

/// Removes the fields that are `null`: all of them, or only those that `known` lists.
fn without_nulls(mut fields: Fields, known: Option<&[&str]>) -> Fields {
    fields.retain(|key, value| {
        !(value.is_null() && known.is_none_or(|known| known.contains(&key.as_str())))
    });
    fields
}

fn given_field((key, value): (String, Value)) -> (String, Given) {
    (key, Given(value))
}

fn read_list<'de, V: Visitor<'de>>(list: Vec<Value>, visitor: V) -> Result<V::Value, Error> {
    let mut list = SeqDeserializer::new(list.into_iter().map(Given));
    let value = visitor.visit_seq(&mut list)?;
    list.end()?;
    Ok(value)
}

fn read_fields<'de, V: Visitor<'de>>(fields: Fields, visitor: V) -> Result<V::Value, Error> {
    let mut fields = MapDeserializer::new(fields.into_iter().map(given_field));
    let value = visitor.visit_map(&mut fields)?;
    fields.end()?;
    Ok(value)
}

/// A number that is whole though written as 8080.0 or 8e3.
fn whole(value: Value) -> Value {
    match value.as_f64() {
        Some(number) if value.is_f64() && number.fract() == 0.0 && number.abs() < EXACT_MAX => {
            Value::from(number as i64)
        }
        _ => value,
    }
}

macro_rules! whole_numbers {
    ($( $method:ident )*) => { $(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            Self(whole(self.0)).deserialize_any(visitor)
        }
    )* };
}

impl<'de> Deserializer<'de> for Given {
    type Error = Error;

    /// What is read so is a choice between forms, of which only some have the field.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Null => visitor.visit_unit(),
            Value::Bool(value) => visitor.visit_bool(value),
            Value::Number(number) => number.deserialize_any(visitor),
            Value::String(text) => visitor.visit_string(text),
            Value::Array(list) => read_list(list, visitor),
            Value::Object(fields) => read_fields(without_nulls(fields, None), visitor),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Array(list) => read_list(list, visitor),
            _ => Err(self.invalid_type(&visitor)),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Object(fields) => read_fields(fields, visitor),
            _ => Err(self.invalid_type(&visitor)),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        known: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.0 {
            Value::Object(fields) => read_fields(without_nulls(fields, Some(known)), visitor),
            _ => self.deserialize_seq(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_enum(self.into_choice(variants)?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    whole_numbers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }

    forward_to_deserialize_any! {
        bool i128 u128 f32 f64 char str string bytes byte_buf unit unit_struct tuple tuple_struct
        identifier ignored_any
    }
}

impl IntoDeserializer<'_, Error> for Given {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// One of several forms: `{"pool": "web"}`, or only its name.
struct Choice {
    variant: String,
    form: Form,
}

impl<'de> EnumAccess<'de> for Choice {
    type Error = Error;
    type Variant = Form;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Form), Error> {
        Ok((seed.deserialize(self.variant.into_deserializer())?, self.form))
    }
}

/// The content of a form, unless only its name was given.
struct Form(Option<Value>);

impl Form {
    fn content(self, expected: &str) -> Result<Given, Error> {
        self.0.map(Given).ok_or_else(|| Error::invalid_type(Unexpected::UnitVariant, &expected))
    }
}

impl<'de> VariantAccess<'de> for Form {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        serde::Deserialize::deserialize(self.0.unwrap_or_default())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.content("newtype variant")?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _len: usize, visitor: V) -> Result<V::Value, Error> {
        self.content("tuple variant")?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        known: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.content("struct variant")?.deserialize_struct("", known, visitor)
    }
}
