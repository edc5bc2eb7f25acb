//! The languages of a report: English, and each catalog in `admin-ui/locales` that has an `[import]` section.

use std::sync::OnceLock;

use ballast_model::catalog::Catalog;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The tag (BCP 47) and the catalog of each language, English first.
const LANGUAGES: &[(&str, &str)] = &include!(concat!(env!("OUT_DIR"), "/languages.rs"));
const TAGS: [&str; LANGUAGES.len()] = {
    let (mut tags, mut i) = ([""; LANGUAGES.len()], 0);
    while i < tags.len() {
        tags[i] = LANGUAGES[i].0;
        i += 1;
    }
    tags
};

/// The language of a report. The default is English.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Language(usize);

impl Language {
    #[cfg(test)]
    pub(crate) fn translated() -> impl Iterator<Item = Self> {
        (1..LANGUAGES.len()).map(Self)
    }

    /// The translated notes, in the section `import`. In a translation, `{0}` is the first argument.
    pub(crate) fn catalog(self) -> &'static Catalog {
        static CATALOGS: [OnceLock<Catalog>; LANGUAGES.len()] =
            [const { OnceLock::new() }; LANGUAGES.len()];
        CATALOGS[self.0].get_or_init(|| Catalog::parse(LANGUAGES[self.0].1))
    }
}

impl Serialize for Language {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(TAGS[self.0])
    }
}

impl<'de> Deserialize<'de> for Language {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let tag = String::deserialize(deserializer)?;
        let index = TAGS.iter().position(|known| *known == tag);
        index.map(Self).ok_or_else(|| D::Error::unknown_variant(&tag, &TAGS))
    }
}

#[cfg(feature = "openapi")]
impl utoipa::PartialSchema for Language {
    fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
        utoipa::openapi::ObjectBuilder::new()
            .schema_type(utoipa::openapi::Type::String)
            .description(Some("The language of a report."))
            .enum_values(Some(TAGS))
            .into()
    }
}

#[cfg(feature = "openapi")]
impl utoipa::ToSchema for Language {
    fn name() -> std::borrow::Cow<'static, str> {
        "ImportLanguage".into()
    }
}
