//! The record layouts of MaxMind and DB-IP, which nest their fields, and of IPinfo and ip-location-db, which do not.

use std::fmt;

use ballast_model::Location;
use serde::de::{self, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// The fields that regions select by.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Record<'a> {
    #[serde(borrow)]
    country: Code<'a>,
    /// The country of the network's owner. It is used if the location is unknown, as for anycast networks.
    #[serde(borrow)]
    registered_country: Code<'a>,
    country_code: Option<&'a str>,
    #[serde(borrow)]
    continent: Code<'a>,
    continent_code: Option<&'a str>,
    autonomous_system_number: Option<u32>,
    /// Such as `AS64496`.
    #[serde(borrow)]
    asn: Code<'a>,
}

impl Record<'_> {
    pub(crate) fn country(&self) -> Option<&str> {
        [self.country_code, self.country.0, self.registered_country.0]
            .into_iter()
            .flatten()
            .find(|it| it.len() == 2)
    }

    pub(crate) fn continent(&self) -> Option<&str> {
        self.continent_code.or(self.continent.0).filter(|it| it.len() == 2)
    }

    pub(crate) fn asn(&self) -> Option<u32> {
        self.autonomous_system_number.or_else(|| self.asn.0?.trim_start_matches("AS").parse().ok())
    }
}

/// The fields that locate an address.
#[derive(Clone, Copy, Deserialize)]
pub(crate) struct Coordinates {
    location: Option<Nested>,
    latitude: Option<f64>,
    longitude: Option<f64>,
}

#[derive(Clone, Copy, Deserialize)]
struct Nested {
    latitude: Option<f64>,
    longitude: Option<f64>,
}

impl Coordinates {
    pub(crate) fn location(self) -> Option<Location> {
        let Nested { latitude, longitude } =
            self.location.unwrap_or(Nested { latitude: self.latitude, longitude: self.longitude });
        Some(Location { latitude: latitude?, longitude: longitude? })
    }
}

/// A string, or the `iso_code` or `code` of a map.
#[derive(Default)]
struct Code<'a>(Option<&'a str>);

impl<'de: 'a, 'a> Deserialize<'de> for Code<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(CodeVisitor).map(Code)
    }
}

struct CodeVisitor;

impl<'de> Visitor<'de> for CodeVisitor {
    type Value = Option<&'de str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string or a map")
    }

    fn visit_borrowed_str<E: de::Error>(self, text: &'de str) -> Result<Self::Value, E> {
        Ok(Some(text))
    }

    fn visit_u64<E: de::Error>(self, _: u64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Self::Value, M::Error> {
        let mut code = None;
        while let Some(key) = map.next_key::<&str>()? {
            match key {
                "iso_code" | "code" => code = Some(map.next_value()?),
                _ => _ = map.next_value::<IgnoredAny>()?,
            }
        }
        Ok(code)
    }
}
