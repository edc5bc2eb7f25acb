//! The `#[settings]` attribute. It is only for `ballast-model`, whose `base::settings` module the generated code uses.

#![forbid(unsafe_code)]

use proc_macro::TokenStream;
use quote::quote;
use syn::{Data, DeriveInput, Error, Result, parse_macro_input, parse_quote};

mod attributes;
mod enums;
mod field;
mod structs;

/// Declares a struct or enum that is part of a resource's spec.
///
/// The type gets `Serialize`, `Deserialize` and an OpenAPI schema. Unknown fields are rejected, and variants are named
/// in snake case. An `Option` is optional, and is not serialized while it is `None`.
///
/// | Attribute | Meaning |
/// |---|---|
/// | `#[settings(default)]` | Every field of the struct is optional, and the struct implements `Default` |
/// | `#[settings(as_str)]` | The enum gets `as_str`, which returns a variant's name in the API |
/// | `#[field(default)]`, `#[field(default = 5)]` | The field is optional. `Self::default_NAME()` returns the value |
/// | `#[field(omit_default)]` | It is optional, and is not serialized while it has its default |
/// | `#[field(range = 1..=MAX)]` | The range of a number, or of each number in a list |
/// | `#[field(count = 0..=MAX)]` | The number of entries in a list or map |
/// | `#[field(length = 1..=MAX)]` | The length of a string, in bytes |
/// | `#[field(since = FORMAT)]` | The constant in `base::log_format` for the format that introduced the field. It implies `omit_default` |
/// | `#[variant(since = FORMAT)]` | The log format that introduced an enum's variant |
///
/// `#[serde]` attributes still apply. A plain `#[serde(default)]` keeps the default out of the OpenAPI document, for a
/// field whose absence means something else. `#[schema]` attributes need no `cfg_attr`.
#[proc_macro_attribute]
pub fn settings(options: TokenStream, item: TokenStream) -> TokenStream {
    let option = parse_macro_input!(options as Option<syn::Ident>);
    let item = parse_macro_input!(item as DeriveInput);
    expand(option.as_ref(), item).unwrap_or_else(Error::into_compile_error).into()
}

fn expand(option: Option<&syn::Ident>, mut item: DeriveInput) -> Result<proc_macro2::TokenStream> {
    let (name, attributes) = (&item.ident, &mut item.attrs);
    attributes::make_schema_conditional(attributes);
    let implementations = match (&mut item.data, option) {
        (Data::Struct(data), _) if option.is_none_or(|it| it == "default") => {
            attributes.push(parse_quote!(#[serde(deny_unknown_fields)]));
            structs::expand(name, data, option.is_some())?
        }
        (Data::Enum(data), _) if option.is_none_or(|it| it == "as_str") => {
            let tag = attributes::serde_value(attributes, "tag")?;
            attributes.push(parse_quote!(#[serde(rename_all = "snake_case")]));
            attributes.extend(tag.is_some().then(|| parse_quote!(#[serde(deny_unknown_fields)])));
            enums::expand(name, data, tag.as_deref(), option.is_some())?
        }
        _ => {
            let expected =
                "expected a struct with the option `default`, an enum with `as_str`, or no option";
            return Err(Error::new_spanned(name, expected));
        }
    };
    Ok(quote! {
        #[derive(serde::Serialize, serde::Deserialize)]
        #[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
        #item
        #implementations
    })
}
