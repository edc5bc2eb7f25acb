//! The implementations for a struct.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{DataStruct, Ident, Result};

use crate::field::Field;

/// If `has_default`, every field is optional, and the struct implements `Default`.
pub(crate) fn expand(
    name: &Ident,
    data: &mut DataStruct,
    has_default: bool,
) -> Result<TokenStream> {
    let fields = data.fields.iter_mut().map(|it| Field::declare(name, None, it, has_default));
    let fields = fields.collect::<Result<Vec<_>>>()?;
    let functions = fields.iter().map(Field::functions);
    let descriptions = fields.iter().map(Field::description);
    let checks = fields.iter().map(|field| {
        let ident = &field.ident;
        field.checks(&quote!(&self.#ident))
    });
    let default = has_default.then(|| {
        let values = fields.iter().map(|Field { ident, default, .. }| quote!(#ident: #default));
        quote!(impl Default for #name { fn default() -> Self { Self { #(#values),* } } })
    });
    Ok(quote! {
        #default

        impl #name {
            #(#functions)*
        }

        impl crate::base::settings::Settings for #name {
            const HAS_FIELDS: bool = true;

            fn shape() -> crate::base::settings::Shape {
                static TYPE: crate::base::settings::Type = crate::base::settings::Type {
                    name: stringify!(#name),
                    fields: &[#(#descriptions),*],
                    tag: None,
                    added_variants: &[],
                };
                crate::base::settings::Shape::Type(&TYPE)
            }

            fn check_limits(&self, errors: &mut crate::base::validate::FieldErrors) {
                #(#checks)*
            }
        }
    })
}
