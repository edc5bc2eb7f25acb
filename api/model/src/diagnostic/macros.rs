//! The macros that declare problems and their sentences.

/// Declares the problems of one area. `docs/problems.md` and the samples for tests are generated from this.
///
/// ```text
/// /// What it means, for the manual.
/// ExportBehind(Warning, "audit_export_behind") { node: String, lag_s: i64 }
/// about Subject::new(Kind::Node, node);
/// says "the export on {node} is {lag} behind", lag = duration(*lag_s);
/// ```
///
/// - `about` is optional, and may be an `Option`.
/// - The template after `says` can use every field, and the values that are computed after it. So can its translation,
///   which is one line in the `[problems]` section of each catalog. Words in a computed value need `phrase!`.
/// - A field's sample value follows from its type. Write `[sample VALUE]` after the type if that value would hide
///   another field from the sentence.
macro_rules! diagnoses {
    (@sample $field:ident) => { $crate::diagnostic::samples::Sample::sample(stringify!($field)) };
    (@sample $field:ident $sample:expr) => { $sample };
    (@about) => { None };
    (@about $subject:expr) => { Option::from($subject) };
    (
        $(#[$meta:meta])*
        $Name:ident {
            $(
                $(#[doc = $doc:literal])+
                $Variant:ident($severity:ident, $code:literal) {
                    $( $(#[$field_meta:meta])* $field:ident: $type:ty $([sample $sample:expr])? ),* $(,)?
                }
                $( about $subject:expr; )?
                says $template:literal $(, $name:ident = $value:expr)*;
            )*
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(tag = "code", content = "parameters")]
        #[allow(missing_docs, reason = "parameters are named for what they hold, with their units")]
        pub enum $Name {
            $(
                $(#[doc = $doc])+
                #[serde(rename = $code)]
                $Variant { $( $(#[$field_meta])* $field: $type ),* },
            )*
        }

        impl $crate::diagnostic::Coded for $Name {
            const CODES: &'static [$crate::diagnostic::Code] = &[$(
                $crate::diagnostic::Code {
                    code: $code,
                    severity: $crate::diagnostic::Severity::$severity,
                    meaning: &[$( $doc ),+],
                    parameters: &[$( stringify!($field) ),*],
                }
            ),*];

            fn code(&self) -> &'static str {
                match self { $( Self::$Variant { .. } => $code, )* }
            }

            fn severity(&self) -> $crate::diagnostic::Severity {
                match self { $( Self::$Variant { .. } => $crate::diagnostic::Severity::$severity, )* }
            }
        }

        #[allow(unused_variables, reason = "every field is in scope")]
        impl $crate::diagnostic::Diagnosis for $Name {
            fn resource(&self) -> Option<$crate::diagnostic::Subject> {
                match self { $( Self::$Variant { $( $field ),* } => diagnoses!(@about $($subject)?), )* }
            }
        }

        #[allow(unused_variables, reason = "every field is in scope")]
        impl $crate::diagnostic::Declared for $Name {
            fn phrase(&self) -> $crate::diagnostic::phrase::Phrase {
                let (code, english, computed) = match self {
                    $( Self::$Variant { $( $field ),* } => {
                        ($code, $template, vec![$( phrase!(@parameter $name $value) ),*])
                    } )*
                };
                $crate::diagnostic::phrase::Phrase::problem(self, code, english, computed)
            }

            #[cfg(any(test, feature = "testing"))]
            fn samples() -> Vec<Self> {
                vec![$( Self::$Variant { $( $field: diagnoses!(@sample $field $($sample)?) ),* } ),*]
            }
        }

        impl std::fmt::Display for $Name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&$crate::diagnostic::Declared::phrase(self).english())
            }
        }
    };
}

/// A part of a sentence: `phrase!("node {node}", node)`. A parameter is another phrase, or anything that implements
/// `Display`. The English is its key in the `[phrases]` section of each catalog. If the same English needs another
/// translation here, add a context: `phrase!(" or " @ "states")`.
macro_rules! phrase {
    (@parameter $name:ident) => { phrase!(@parameter $name $name) };
    (@parameter $name:ident $value:expr) => {
        (stringify!($name).to_owned(), $crate::diagnostic::phrase::Phrase::from($value))
    };
    ($english:literal $(@ $context:literal)? $(, $name:ident $(= $value:expr)?)* $(,)?) => {
        $crate::diagnostic::phrase::Phrase::Template {
            section: "phrases",
            key: concat!($english $(, " @", $context)?),
            english: $english,
            parameters: vec![$( phrase!(@parameter $name $($value)?) ),*],
        }
    };
}

/// Implements `Display` for types that have a `phrase` method.
macro_rules! display_phrase {
    ($( $type:ty ),+) => {$(
        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.phrase().english())
            }
        }
    )+};
}
