//! Networks, and regions made of them.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{LoadedNetworks, RegionSource};
use crate::base::kind::Kind;
use crate::base::limits::{REGION_CIDR_MAX_COUNT, REGION_SELECTOR_MAX_COUNT};
use crate::base::message::Message;
use crate::base::resource::{Sealed, Spec};
use crate::base::settings::{Settings, settings};
use crate::base::validate::FieldErrors;
use crate::encoding::json;
use crate::encoding::pem::Content;
use crate::message;
use crate::spec::geoip::GeoipDatabase;
use crate::spec::tls::tidy_pem;

/// ISO 3166-1 alpha-2, and XK, which GeoIP databases use for Kosovo. A misspelled code in a deny list would match nothing.
const COUNTRIES: &str = "\
    AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR \
    BS BT BV BW BY BZ CA CC CD CF CG CH CI CK CL CM CN CO CR CU CV CW CX CY CZ DE DJ DK DM DO DZ \
    EC EE EG EH ER ES ET FI FJ FK FM FO FR GA GB GD GE GF GG GH GI GL GM GN GP GQ GR GS GT GU GW \
    GY HK HM HN HR HT HU ID IE IL IM IN IO IQ IR IS IT JE JM JO JP KE KG KH KI KM KN KP KR KW KY \
    KZ LA LB LC LI LK LR LS LT LU LV LY MA MC MD ME MF MG MH MK ML MM MN MO MP MQ MR MS MT MU MV \
    MW MX MY MZ NA NC NE NF NG NI NL NO NP NR NU NZ OM PA PE PF PG PH PK PL PM PN PR PS PT PW PY \
    QA RE RO RS RU RW SA SB SC SD SE SG SH SI SJ SK SL SM SN SO SR SS ST SV SX SY SZ TC TD TF TG \
    TH TJ TK TL TM TN TO TR TT TV TW TZ UA UG UM US UY UZ VA VC VE VG VI VN VU WF WS XK YE YT ZA \
    ZM ZW";
const CONTINENTS: &str = "AF AN AS EU NA OC SA";

/// A network, written `192.0.2.0/24` or `2001:db8::/32`; an address alone means a network of that
/// one. An IPv6-mapped IPv4 address is the IPv4 address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cidr {
    address: IpAddr,
    prefix_length: u8,
}

impl Settings for Cidr {}

impl Cidr {
    /// A network.
    ///
    /// # Errors
    /// A prefix length above 32 or 128, or an address with bits beyond it.
    pub fn new(address: IpAddr, prefix_length: u8) -> Result<Self, String> {
        Self::checked(address, prefix_length).map_err(|error| error.text)
    }

    /// The network that contains `address`. A prefix length above its family's maximum means that maximum.
    pub fn around(address: IpAddr, prefix_length: u8) -> Self {
        let address = address.to_canonical();
        let prefix_length = prefix_length.min(if address.is_ipv4() { 32 } else { 128 });
        Self { address: masked(address, prefix_length), prefix_length }
    }

    /// Whether it contains all of `other`.
    pub fn covers(self, other: Self) -> bool {
        self.prefix_length <= other.prefix_length && self.contains(other.address)
    }

    fn checked(address: IpAddr, prefix_length: u8) -> Result<Self, Message> {
        let max = if address.is_ipv4() { 32 } else { 128 };
        if prefix_length > max {
            return Err(message!(
                "field.cidr_prefix_too_long",
                "must have a prefix length between 0 and {max} (got {prefix_length})",
                max,
                prefix_length
            ));
        }
        let network = masked(address, prefix_length);
        if network != address {
            return Err(message!(
                "field.cidr_host_bits",
                "has host bits set; did you mean {network}/{prefix_length}?",
                network,
                prefix_length
            ));
        }
        if address.to_canonical() != address && prefix_length < 96 {
            return Err(message!(
                "field.cidr_partly_mapped",
                "covers both IPv4-mapped and other IPv6 addresses; list them separately"
            ));
        }
        let mapped = address.to_canonical() != address;
        let prefix_length = if mapped { prefix_length - 96 } else { prefix_length };
        Ok(Self { address: address.to_canonical(), prefix_length })
    }

    /// Its first address.
    pub fn address(self) -> IpAddr {
        self.address
    }

    /// How many leading bits its addresses share.
    pub fn prefix_length(self) -> u8 {
        self.prefix_length
    }

    /// Whether `address` lies in it.
    pub fn contains(self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        address.is_ipv4() == self.address.is_ipv4()
            && masked(address, self.prefix_length) == self.address
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix_length)
    }
}

impl FromStr for Cidr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::read(text).map_err(|error| error.text)
    }
}

impl Cidr {
    /// Like [`str::parse`], but the error has a message key.
    ///
    /// # Errors
    /// Why `text` is not valid.
    pub fn read(text: &str) -> Result<Self, Message> {
        let wrong = || {
            message!(
                "field.invalid_cidr",
                "must be a network in CIDR notation, such as \"192.0.2.0/24\" (got \
                 {text:?})",
                text
            )
        };
        let (address, length) = match text.split_once('/') {
            Some((address, length)) => {
                let digits = length.bytes().all(|b| b.is_ascii_digit());
                (address, Some(length.parse().ok().filter(|_| digits).ok_or_else(wrong)?))
            }
            None => (text, None),
        };
        let address: IpAddr = address.parse().map_err(|_| wrong())?;
        let length = length.unwrap_or(if address.is_ipv4() { 32 } else { 128 });
        Self::checked(address, length)
            .map_err(|why| message!("field.invalid_text", "{text:?} {cause}", text, cause = why))
    }
}

impl Serialize for Cidr {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Cidr {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::read(&String::deserialize(deserializer)?).map_err(json::invalid)
    }
}

/// A named IP list (CIDR set), such as the networks of a country or an office.
#[settings]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegionSpec {
    /// Networks in CIDR notation, such as `192.0.2.0/24`.
    #[field(count = 0..=REGION_CIDR_MAX_COUNT)]
    #[serde(default)]
    #[schema(value_type = Vec<String>)]
    pub cidrs: Vec<Cidr>,
    /// Networks that expire automatically. See `ballastctl region add`.
    #[field(count = 0..=REGION_CIDR_MAX_COUNT, since = PACKETS)]
    pub temporary: Vec<TemporaryNetwork>,
    /// Countries whose networks belong to the region, as ISO 3166 codes such as `DE`. Each node looks them up in its
    /// GeoIP databases.
    #[field(count = 0..=REGION_SELECTOR_MAX_COUNT, since = OPERATIONS)]
    pub countries: Vec<String>,
    /// Continents whose networks belong to the region: `AF`, `AN`, `AS`, `EU`, `NA`, `OC` or `SA`.
    #[field(count = 0..=REGION_SELECTOR_MAX_COUNT, since = OPERATIONS)]
    pub continents: Vec<String>,
    /// Autonomous system (AS) numbers whose networks belong to the region.
    #[field(count = 0..=REGION_SELECTOR_MAX_COUNT, since = OPERATIONS)]
    pub asns: Vec<u32>,
    /// Files and URLs whose networks belong to the region. They are loaded when you save the region, and then
    /// refreshed. If a refresh fails, the last good list stays in effect.
    #[field(count = 0..=8, since = EDGE)]
    pub sources: Vec<RegionSource>,
    /// Interval between refreshes of `sources`, in seconds. If omitted, it is 1 hour.
    #[field(range = 1..=30 * 86_400, since = EDGE)]
    pub refresh_s: Option<u32>,
    /// The networks from `sources`. Set by the server only.
    #[field(since = EDGE)]
    pub loaded: Option<LoadedNetworks>,
    /// The query strings of `sources`, encrypted with the cluster key. Set by the server only, never returned.
    #[field(since = EDGE)]
    pub secrets_sealed: Option<Sealed>,
}

/// A network that belongs to a region until it expires.
#[settings]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TemporaryNetwork {
    /// Network in CIDR notation.
    #[schema(value_type = String)]
    pub cidr: Cidr,
    /// Expiration time, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

impl RegionSpec {
    /// A region of networks that stay.
    pub fn new(cidrs: Vec<Cidr>) -> Self {
        Self { cidrs, ..Self::default() }
    }

    /// Whether the region needs a GeoIP database.
    pub fn uses_geoip(&self) -> bool {
        !(self.countries.is_empty() && self.continents.is_empty() && self.asns.is_empty())
    }

    /// Whether `databases` have all the kinds of data that the region uses.
    pub fn is_resolved_by(&self, databases: &[GeoipDatabase]) -> bool {
        (self.countries.is_empty() || databases.iter().any(|it| it.has_countries))
            && (self.continents.is_empty() || databases.iter().any(|it| it.has_continents))
            && (self.asns.is_empty() || databases.iter().any(|it| it.has_asns))
    }

    /// The networks from its `sources`.
    pub fn loaded_cidrs(&self) -> &[Cidr] {
        self.loaded.as_ref().map_or(&[], |loaded| &loaded.cidrs)
    }

    /// Its networks at a time, in ms since the Unix epoch. One may stand there twice.
    pub fn networks(&self, now_ms: u64) -> impl Iterator<Item = Cidr> + '_ {
        let temporary = self.temporary.iter().filter(move |network| network.until_ms > now_ms);
        self.cidrs
            .iter()
            .chain(self.loaded_cidrs())
            .copied()
            .chain(temporary.map(|network| network.cidr))
    }

    /// Adds a network: for good, or until a time in ms since the Unix epoch. What is there for good stays so.
    pub fn add(&mut self, cidr: Cidr, until_ms: Option<u64>) {
        if self.cidrs.contains(&cidr) {
            return;
        }
        self.temporary.retain(|network| network.cidr != cidr);
        match until_ms {
            Some(until_ms) => self.temporary.push(TemporaryNetwork { cidr, until_ms }),
            None => self.cidrs.push(cidr),
        }
    }

    /// Takes a network out; false where it stands in no list. Others that hold it stay.
    pub fn remove(&mut self, cidr: Cidr) -> bool {
        let count = |region: &Self| region.cidrs.len() + region.temporary.len();
        let before = count(self);
        self.cidrs.retain(|network| *network != cidr);
        self.temporary.retain(|network| network.cidr != cidr);
        count(self) < before
    }

    /// When the next of its networks leaves, in ms since the Unix epoch; none where all stay.
    pub fn next_change_ms(&self, now_ms: u64) -> Option<u64> {
        let ends = self.temporary.iter().map(|network| network.until_ms);
        ends.filter(|until_ms| *until_ms > now_ms).min()
    }
}

impl Spec for RegionSpec {
    const KIND: Kind = Kind::Region;

    fn tidy(&mut self) {
        for pem in self.sources.iter_mut().filter_map(|source| source.ca_pem.as_mut()) {
            tidy_pem(pem, Content::Certificate);
        }
        for code in self.countries.iter_mut().chain(&mut self.continents) {
            *code = code.trim().to_ascii_uppercase();
        }
    }

    fn inherit(&mut self, previous: &Self) {
        // Rollbacks and restores keep the newest list too, unless they change the sources.
        if previous.loaded.is_some() && self.has_same_sources(previous) {
            self.loaded.clone_from(&previous.loaded);
        }
    }

    fn redact(&mut self) {
        self.secrets_sealed = None;
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.secrets_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.secrets_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.secrets_sealed.is_some().then_some("secrets_sealed")
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        errors.within("sources", |errors| {
            for (i, source) in self.sources.iter().enumerate() {
                errors.within(i, |errors| source.validate(errors));
            }
        });
        for (field, codes, known) in [
            ("countries", &self.countries, COUNTRIES),
            ("continents", &self.continents, CONTINENTS),
        ] {
            errors.within(field, |errors| {
                for (i, code) in codes.iter().enumerate() {
                    let is_known = known.split(' ').any(|it| it.eq_ignore_ascii_case(code.trim()));
                    errors.require(is_known, i, "invalid_value", || match field {
                        "countries" => message!(
                            "region.unknown_country",
                            "must be a two-letter ISO 3166 country code, such as DE, GB or US"
                        ),
                        _ => message!(
                            "region.unknown_continent",
                            "must be AF, AN, AS, EU, NA, OC or SA"
                        ),
                    });
                }
            });
        }
    }
}

fn masked(address: IpAddr, prefix_length: u8) -> IpAddr {
    match address {
        IpAddr::V4(v4) => {
            let mask = u32::MAX.checked_shl(32 - u32::from(prefix_length)).unwrap_or(0);
            IpAddr::V4((v4.to_bits() & mask).into())
        }
        IpAddr::V6(v6) => {
            let mask = u128::MAX.checked_shl(128 - u32::from(prefix_length)).unwrap_or(0);
            IpAddr::V6((v6.to_bits() & mask).into())
        }
    }
}

#[cfg(test)]
mod tests;
