//! What a GeoIP database can tell about an address.

use serde::{Deserialize, Serialize};

/// A GeoIP database that a node has loaded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GeoipDatabase {
    /// The type that the file declares, such as `GeoLite2-City`.
    pub database_type: String,
    /// When it was built, in ms since the Unix epoch.
    pub built_at_ms: u64,
    /// Whether its records have countries.
    pub has_countries: bool,
    /// Whether its records have continents.
    pub has_continents: bool,
    /// Whether its records have AS numbers.
    pub has_asns: bool,
    /// Whether its records have coordinates.
    pub has_locations: bool,
}
