//! One field of a struct or of an enum's variant, and the code that follows from its `#[field]` attribute.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::meta::ParseNestedMeta;
use syn::{Error, Expr, ExprLit, ExprRange, Ident, Lit, RangeLimits, Result, Type, parse_quote};

use crate::attributes::{log_format, make_schema_conditional, serde_value, take};

/// A field's declaration.
pub(crate) struct Field {
    /// The name in Rust. The only field of a tuple variant is called `value`.
    pub(crate) ident: Ident,
    /// The name in the API.
    name: String,
    /// The variant of an internally tagged enum that has the field.
    variant: Option<String>,
    ty: Type,
    /// `None` if the field is required, or if only a `#[serde]` attribute gives it a default.
    pub(crate) default: Option<Expr>,
    /// Whether the default differs from that of the field's type.
    has_own_default: bool,
    omits_default: bool,
    since: Option<Expr>,
    limits: Vec<Limit>,
}

struct Limit {
    /// `range`, `count` or `length`.
    kind: Ident,
    min: Expr,
    max: Expr,
}

impl Field {
    /// Reads the declaration, and replaces `#[field]` with the attributes that serde needs. `owner` is the struct or
    /// enum. If `is_optional`, a field without a default gets that of its type.
    pub(crate) fn declare(
        owner: &Ident,
        variant: Option<&str>,
        source: &mut syn::Field,
        is_optional: bool,
    ) -> Result<Self> {
        let Some(ident) = source.ident.clone() else {
            return Err(Error::new_spanned(source, "expected a named field"));
        };
        let name = serde_value(&source.attrs, "rename")?.unwrap_or_else(|| ident.to_string());
        let mut field = Self::parse(ident, name, source)?;
        field.variant = variant.map(str::to_owned);
        field.omits_default |=
            field.since.is_some() || (is_option(&field.ty) && !field.has_own_default);
        if field.default.is_none() && (is_optional || field.omits_default) {
            field.default = Some(parse_quote!(Default::default()));
        }
        field.omits_default &= serde_value(&source.attrs, "skip_serializing_if")?.is_none();

        if field.has_own_default {
            let function = format!("{owner}::{}", field.function("default"));
            source.attrs.push(parse_quote!(#[serde(default = #function)]));
        } else if field.default.is_some() {
            source.attrs.push(parse_quote!(#[serde(default)]));
        }
        if field.omits_default {
            let function = match field.has_own_default {
                true => format!("{owner}::{}", field.function("is_default")),
                false if is_option(&field.ty) => "Option::is_none".to_owned(),
                false => "crate::base::settings::is_default".to_owned(),
            };
            source.attrs.push(parse_quote!(#[serde(skip_serializing_if = #function)]));
        }
        Ok(field)
    }

    /// Reads the declaration of a field that has `name` in the API.
    pub(crate) fn parse(ident: Ident, name: String, source: &mut syn::Field) -> Result<Self> {
        let mut field = Self {
            ident,
            name,
            variant: None,
            ty: source.ty.clone(),
            default: None,
            has_own_default: false,
            omits_default: false,
            since: None,
            limits: Vec::new(),
        };
        for attribute in take(&mut source.attrs, "field") {
            attribute.parse_nested_meta(|entry| field.parse_entry(&entry))?;
        }
        make_schema_conditional(&mut source.attrs);
        Ok(field)
    }

    fn parse_entry(&mut self, entry: &ParseNestedMeta<'_>) -> Result<()> {
        let key = entry.path.require_ident()?;
        match key.to_string().as_str() {
            "default" if entry.input.peek(syn::Token![=]) => {
                self.has_own_default = true;
                self.default = Some(match entry.value()?.parse()? {
                    Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => parse_quote!(#text.into()),
                    value => value,
                });
            }
            "default" => self.default = Some(parse_quote!(Default::default())),
            "omit_default" => self.omits_default = true,
            "since" => self.since = Some(log_format(entry)?),
            "range" | "count" | "length" => {
                let Expr::Range(ExprRange {
                    start: Some(min),
                    limits: RangeLimits::Closed(_),
                    end: Some(max),
                    ..
                }) = entry.value()?.parse()?
                else {
                    return Err(entry.error("expected an inclusive range, such as 1..=100"));
                };
                self.limits.push(Limit { kind: key.clone(), min: *min, max: *max });
            }
            _ => {
                let expected = "expected default, omit_default, range, count, length or since";
                return Err(entry.error(expected));
            }
        }
        Ok(())
    }

    fn function(&self, prefix: &str) -> Ident {
        match &self.variant {
            Some(variant) => format_ident!("{prefix}_{variant}_{}", self.ident),
            None => format_ident!("{prefix}_{}", self.ident),
        }
    }

    /// The associated functions that the field's serde attributes name.
    pub(crate) fn functions(&self) -> TokenStream {
        let Self { ty, default, .. } = self;
        let (default_function, is_default) =
            (self.function("default"), self.function("is_default"));
        let comparison = self.omits_default.then(
            || quote!(fn #is_default(value: &#ty) -> bool { *value == Self::#default_function() }),
        );
        match self.has_own_default {
            true => quote!(pub(crate) fn #default_function() -> #ty { #default } #comparison),
            false => TokenStream::new(),
        }
    }

    /// Statements that check the field, whose value is the reference `value`.
    pub(crate) fn checks(&self, value: &TokenStream) -> TokenStream {
        let name = &self.name;
        let checks = self.limits.iter().map(|Limit { kind, min, max }| {
            let function = format_ident!("check_{kind}");
            quote!(crate::base::settings::#function(errors, #name, #value, #min, #max);)
        });
        quote!(#(#checks)* crate::base::settings::check_within(errors, #name, #value);)
    }

    /// The field's `base::settings::Field`.
    pub(crate) fn description(&self) -> TokenStream {
        let Self { name, ty, .. } = self;
        let variant = optional(self.variant.as_ref().map(|variant| quote!(#variant)));
        let since = self.since.clone().unwrap_or_else(|| parse_quote!(0));
        let default = self.default.as_ref().filter(|_| self.has_own_default || !is_option(ty));
        let default = optional(default.map(|it| quote!(|| serde_json::to_value::<#ty>(#it).ok())));
        let limits =
            self.limits.iter().map(|Limit { kind, min, max }| match kind.to_string().as_str() {
                "count" => quote!(crate::base::settings::Limit::Count(#min, #max)),
                "length" => quote!(crate::base::settings::Limit::Length(#min, #max)),
                _ => quote!({
                    let range: [<#ty as crate::base::settings::Numbers>::Number; 2] = [#min, #max];
                    crate::base::settings::Limit::Range(range[0] as f64, range[1] as f64)
                }),
            });
        quote!(crate::base::settings::Field {
            name: #name,
            since: #since,
            shape: <#ty as crate::base::settings::Settings>::shape,
            #[cfg(feature = "openapi")]
            variant: #variant,
            #[cfg(feature = "openapi")]
            default: #default,
            #[cfg(feature = "openapi")]
            limits: &[#(#limits),*],
        })
    }
}

pub(crate) fn optional(value: Option<TokenStream>) -> TokenStream {
    value.map_or_else(|| quote!(None), |value| quote!(Some(#value)))
}

fn is_option(ty: &Type) -> bool {
    matches!(ty, Type::Path(it) if it.path.segments.last().is_some_and(|it| it.ident == "Option"))
}
