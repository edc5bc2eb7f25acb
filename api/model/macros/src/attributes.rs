//! Reads and rewrites the attributes of a type, field or variant.

use syn::meta::ParseNestedMeta;
use syn::punctuated::Punctuated;
use syn::{Attribute, Expr, ExprLit, Ident, Lit, Meta, Result, Token, parse_quote};

/// Removes the attributes called `name`, and returns them.
pub(crate) fn take(attributes: &mut Vec<Attribute>, name: &str) -> Vec<Attribute> {
    attributes.extract_if(.., |attribute| attribute.path().is_ident(name)).collect()
}

/// Applies `#[schema]` attributes only if the `openapi` feature is on.
pub(crate) fn make_schema_conditional(attributes: &mut Vec<Attribute>) {
    for Attribute { meta, .. } in take(attributes, "schema") {
        attributes.push(parse_quote!(#[cfg_attr(feature = "openapi", #meta)]));
    }
}

/// The string in `#[serde(key = "…")]`. It is empty if the key has no value.
pub(crate) fn serde_value(attributes: &[Attribute], key: &str) -> Result<Option<String>> {
    for attribute in attributes.iter().filter(|it| it.path().is_ident("serde")) {
        let entries = attribute.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)?;
        match entries.into_iter().find(|entry| entry.path().is_ident(key)) {
            Some(Meta::NameValue(entry)) => {
                if let Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) = entry.value {
                    return Ok(Some(text.value()));
                }
            }
            Some(_) => return Ok(Some(String::new())),
            None => {}
        }
    }
    Ok(None)
}

/// The value of `since = FORMAT`, where `FORMAT` is a constant in `base::log_format`.
pub(crate) fn log_format(entry: &ParseNestedMeta<'_>) -> Result<Expr> {
    let name: Ident = entry.value()?.parse()?;
    Ok(parse_quote!(crate::base::log_format::#name))
}
