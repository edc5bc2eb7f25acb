//! The implementations for an enum.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{DataEnum, Error, Expr, Fields, Ident, Result, Variant};

use crate::attributes::{log_format, make_schema_conditional, serde_value, take};
use crate::field::{Field, optional};

/// `tag` is the field that names the variant, if the enum is internally tagged.
pub(crate) fn expand(
    name: &Ident,
    data: &mut DataEnum,
    tag: Option<&str>,
    has_as_str: bool,
) -> Result<TokenStream> {
    let (mut fields, mut checks, mut names, mut added) = (vec![], vec![], vec![], vec![]);
    for variant in &mut data.variants {
        let (ident, word) = (variant.ident.clone(), api_name(variant)?);
        added.extend(since(variant)?.map(|since| quote!((#word, #since))));
        names.push(quote!(Self::#ident { .. } => #word));
        match &mut variant.fields {
            Fields::Unit => checks.push(quote!(Self::#ident => {})),
            Fields::Named(named) if tag.is_some() => {
                let own =
                    named.named.iter_mut().map(|it| Field::declare(name, Some(&word), it, false));
                let own = own.collect::<Result<Vec<_>>>()?;
                let idents: Vec<_> = own.iter().map(|field| &field.ident).collect();
                let each = own.iter().zip(&idents).map(|(field, it)| field.checks(&quote!(#it)));
                checks.push(quote!(Self::#ident { #(#idents),* } => { #(#each)* }));
                fields.extend(own);
            }
            // It is serialized as an object with one field, which has the variant's name.
            Fields::Unnamed(unnamed) if tag.is_none() && unnamed.unnamed.len() == 1 => {
                let source = &mut unnamed.unnamed[0];
                source.attrs.extend(take(&mut variant.attrs, "field"));
                let field = Field::parse(format_ident!("value"), word, source)?;
                let check = field.checks(&quote!(value));
                checks.push(quote!(Self::#ident(value) => { #check }));
                fields.push(field);
            }
            _ => {
                let expected = "a variant can have named fields if the enum has a serde tag, or else one value";
                return Err(Error::new_spanned(ident, expected));
            }
        }
        make_schema_conditional(&mut variant.attrs);
    }
    let as_str = has_as_str.then(|| {
        quote! {
            /// The name used in the API.
            pub fn as_str(self) -> &'static str { match self { #(#names),* } }
        }
    });
    let (has_fields, tag) = (!fields.is_empty(), optional(tag.map(|tag| quote!(#tag))));
    let functions = fields.iter().map(Field::functions);
    let descriptions = fields.iter().map(Field::description);
    Ok(quote! {
        impl #name {
            #as_str
            #(#functions)*
        }

        impl crate::base::settings::Settings for #name {
            const HAS_FIELDS: bool = #has_fields;

            fn shape() -> crate::base::settings::Shape {
                static TYPE: crate::base::settings::Type = crate::base::settings::Type {
                    name: stringify!(#name),
                    fields: &[#(#descriptions),*],
                    tag: #tag,
                    added_variants: &[#(#added),*],
                };
                crate::base::settings::Shape::Type(&TYPE)
            }

            fn check_limits(&self, errors: &mut crate::base::validate::FieldErrors) {
                match self { #(#checks)* }
            }
        }
    })
}

/// The variant's name as serde writes it.
fn api_name(variant: &Variant) -> Result<String> {
    if let Some(name) = serde_value(&variant.attrs, "rename")? {
        return Ok(name);
    }
    let mut name = String::new();
    for letter in variant.ident.to_string().chars() {
        if letter.is_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    Ok(name)
}

/// Removes `#[variant(since = FORMAT)]`, and returns the format.
fn since(variant: &mut Variant) -> Result<Option<Expr>> {
    let mut since = None;
    for attribute in take(&mut variant.attrs, "variant") {
        attribute.parse_nested_meta(|entry| {
            if !entry.path.is_ident("since") {
                return Err(entry.error("expected since"));
            }
            since = Some(log_format(&entry)?);
            Ok(())
        })?;
    }
    Ok(since)
}
