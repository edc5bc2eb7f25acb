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
    /// In MaxMind's Enterprise database.
    traits: Traits,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Traits {
    autonomous_system_number: Option<u32>,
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
        let number = self.autonomous_system_number.or(self.traits.autonomous_system_number);
        number.or_else(|| self.asn.0?.trim_start_matches("AS").parse().ok())
    }
}

/// The fields that locate an address.
#[derive(Clone, Copy, Deserialize)]
pub(crate) struct Coordinates {
    location: Option<Nested>,
    #[serde(alias = "lat")]
    latitude: Option<Degrees>,
    #[serde(alias = "lng")]
    longitude: Option<Degrees>,
}

#[derive(Clone, Copy, Deserialize)]
struct Nested {
    latitude: Option<Degrees>,
    longitude: Option<Degrees>,
}

impl Coordinates {
    pub(crate) fn location(self) -> Option<Location> {
        let Nested { latitude, longitude } =
            self.location.unwrap_or(Nested { latitude: self.latitude, longitude: self.longitude });
        Some(Location { latitude: latitude?.0?, longitude: longitude?.0? })
    }
}

/// A number, which IPinfo writes as a string.
#[derive(Clone, Copy)]
struct Degrees(Option<f64>);

impl<'de> Deserialize<'de> for Degrees {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(DegreesVisitor).map(|it| Self(it.filter(|it| it.is_finite())))
    }
}

struct DegreesVisitor;

impl Visitor<'_> for DegreesVisitor {
    type Value = Option<f64>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number or a string")
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Self::Value, E> {
        Ok(Some(number))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Self::Value, E> {
        Ok(text.parse().ok())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_layouts_of_ipinfo_and_maxmind_enterprise() {
        for text in
            [r#"{"lat": "52.5", "lng": "13.25"}"#, r#"{"latitude": "52.5", "longitude": 13.25}"#]
        {
            let found = serde_json::from_str::<Coordinates>(text).unwrap().location().unwrap();
            assert_eq!(format!("{} {}", found.latitude, found.longitude), "52.5 13.25");
        }
        assert!(
            serde_json::from_str::<Coordinates>(r#"{"lat": "", "lng": ""}"#)
                .unwrap()
                .location()
                .is_none()
        );
        let record: Record<'_> =
            serde_json::from_str(r#"{"traits": {"autonomous_system_number": 64496}}"#).unwrap();
        assert_eq!(record.asn(), Some(64_496));
    }
}
