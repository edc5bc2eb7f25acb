//! Declares enums whose variants are plain strings in the API.

/// Declares an enum with its API names, and an `as_str` that returns them.
macro_rules! api_enum {
    ($(#[$meta:meta])* $Name:ident { $($(#[$doc:meta])* $Variant:ident = $name:literal,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
        #[serde(rename_all = "snake_case")]
        pub enum $Name {
            $($(#[$doc])* $Variant,)*
        }

        impl $Name {
            /// Every value.
            pub const ALL: &[Self] = &[$(Self::$Variant),*];

            /// The name used in the API.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$Variant => $name,)* }
            }
        }
    };
}
