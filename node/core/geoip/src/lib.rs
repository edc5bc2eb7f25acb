//! Countries, continents, AS numbers and coordinates from MaxMind-format (MMDB) databases.
//!
//! Invariant: the databases are read into memory once, so replacing a file cannot affect a running process.

#![forbid(unsafe_code)]

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use ballast_model::Location;
use ballast_model::gslb::GeoipDatabase;
use maxminddb::{MaxMindDbError, Reader, WithinOptions};

mod record;
mod regions;

use record::{Coordinates, Record};
pub use regions::RegionResolver;

/// How many records are read to find out which fields a database has.
const SAMPLE_COUNT: usize = 2_000;

/// Why a database cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum GeoipError {
    /// The file is missing or not in MMDB format.
    #[error("cannot read {path} as an uncompressed MMDB file")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: MaxMindDbError,
    },
    /// The file has none of the fields that are used.
    #[error("{0} has no countries, AS numbers or coordinates")]
    Unsupported(PathBuf),
}

/// The databases of a node. Without any, nothing is known about any address.
#[derive(Default)]
pub struct Geoip(Vec<Database>);

struct Database {
    reader: Reader<Vec<u8>>,
    info: GeoipDatabase,
}

impl Geoip {
    /// Reads the files.
    ///
    /// # Errors
    /// The first file that cannot be used.
    pub fn open(paths: &[PathBuf]) -> Result<Self, GeoipError> {
        paths.iter().map(|path| Database::open(path)).collect::<Result<_, _>>().map(Self)
    }

    /// What the databases contain.
    pub fn databases(&self) -> Vec<GeoipDatabase> {
        self.0.iter().map(|database| database.info.clone()).collect()
    }

    /// The ISO 3166 code of an address's country, in uppercase, from the first database that has one.
    pub fn country(&self, address: IpAddr) -> Option<[u8; 2]> {
        self.0.iter().filter(|it| it.info.has_countries).find_map(|it| {
            let record = it.reader.lookup(address).ok()?.decode::<Record<'_>>().ok()??;
            let code: [u8; 2] = record.country()?.as_bytes().try_into().ok()?;
            code.iter().all(u8::is_ascii_alphabetic).then(|| code.map(|it| it.to_ascii_uppercase()))
        })
    }

    /// The coordinates of an address, from the first database that has them.
    pub fn locate(&self, address: IpAddr) -> Option<Location> {
        let mut databases = self.0.iter().filter(|it| it.info.has_locations);
        databases.find_map(|it| {
            it.reader.lookup(address).ok()?.decode::<Coordinates>().ok()??.location()
        })
    }
}

impl std::fmt::Debug for Geoip {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.databases()).finish()
    }
}

impl Database {
    fn open(path: &Path) -> Result<Self, GeoipError> {
        let unreadable = |source| GeoipError::Unreadable { path: path.to_owned(), source };
        let reader = Reader::open_readfile(path).map_err(unreadable)?;
        let mut info = GeoipDatabase {
            database_type: reader.metadata().database_type.clone(),
            built_at_ms: reader.metadata().build_epoch.saturating_mul(1_000),
            ..GeoipDatabase::default()
        };
        for found in
            reader.networks(WithinOptions::default()).map_err(unreadable)?.take(SAMPLE_COUNT)
        {
            let found = found.map_err(unreadable)?;
            let record = found.decode::<Record<'_>>().map_err(unreadable)?.unwrap_or_default();
            info.has_countries |= record.country().is_some();
            info.has_continents |= record.continent().is_some();
            info.has_asns |= record.asn().is_some();
            info.has_locations |= found
                .decode::<Coordinates>()
                .is_ok_and(|it| it.and_then(Coordinates::location).is_some());
        }
        match info.has_countries || info.has_asns || info.has_locations {
            true => Ok(Self { reader, info }),
            false => Err(GeoipError::Unsupported(path.to_owned())),
        }
    }
}
