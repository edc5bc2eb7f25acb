//! What consistent hashing goes by.
//!
//! Invariant: the table's size is prime, without which a member's preferences would not reach every
//! slot (Eisenbud et al., "Maglev", NSDI 2016, §3.4).

use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// Smallest lookup table, in slots.
pub const HASH_TABLE_SIZE_MIN: u32 = 251;
/// Largest lookup table, in slots; a slot takes two bytes.
pub const HASH_TABLE_SIZE_MAX: u32 = 655_373;
/// Longest name of a header, cookie or query parameter, in bytes.
const KEY_NAME_MAX_BYTES: usize = 128;

/// Settings for the `consistent_hash` algorithm.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsistentHash {
    /// Request attribute to hash. Defaults to the client's IP address, which is also used for TCP connections and for
    /// requests that lack the attribute.
    pub key: HashKey,
    /// Number of slots in the lookup table. It must be a prime. About 100 slots per unit of weight balance the load to
    /// within 1%.
    #[field(default = 65_537, range = HASH_TABLE_SIZE_MIN..=HASH_TABLE_SIZE_MAX)]
    pub table_size: u32,
    /// How far a member may exceed its fair share of requests in flight, in percent. Excess requests go to the next
    /// member for their key (Mirrokni, Thorup and Zadimoghaddam, "Consistent Hashing with Bounded Loads", 2018). If
    /// omitted, load is not bounded.
    #[field(range = 1..=1_000)]
    pub load_excess_percent: Option<u32>,
}

/// The request attribute used as the hash key.
#[settings]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[serde(tag = "type")]
pub enum HashKey {
    /// The value of a cookie.
    Cookie {
        /// Name of the cookie (1 to 128 characters).
        name: String,
    },
    /// The value of a header. If it occurs more than once, the first value is used.
    Header {
        /// Name of the header, case-insensitive (1 to 128 characters).
        name: String,
    },
    /// The path, without the query string.
    Path,
    /// The raw value of a query parameter, without URL decoding.
    Query {
        /// Name of the parameter, exactly as it appears in the URL (1 to 128 characters).
        name: String,
    },
    /// The client's IP address.
    #[default]
    SourceAddress,
}

impl ConsistentHash {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.require(is_prime(self.table_size), "table_size", "not_prime", || {
            message!(
                "pool.table_size_not_prime",
                "must be a prime number, such as 65537 (got {value})",
                value = self.table_size
            )
        });
        errors.within("key", |errors| self.key.validate(errors));
    }
}

impl HashKey {
    fn validate(&self, errors: &mut FieldErrors) {
        let (Self::Cookie { name } | Self::Header { name } | Self::Query { name }) = self else {
            return;
        };
        let is_plain = name.bytes().all(|b| b.is_ascii_graphic() && !b";,=:&#".contains(&b));
        let fits = (1..=KEY_NAME_MAX_BYTES).contains(&name.len());
        errors.require(is_plain && fits, "name", "invalid_key_name", || {
            message!(
                "pool.invalid_key_name",
                "must be 1 to {max} visible ASCII characters other than ; , = : & #",
                max = KEY_NAME_MAX_BYTES
            )
        });
    }
}

/// Trial division: at most 405 steps at [`HASH_TABLE_SIZE_MAX`].
fn is_prime(number: u32) -> bool {
    let is_odd_or_two = number == 2 || !number.is_multiple_of(2);
    let odd = (3..).step_by(2).take_while(|d: &u32| d.saturating_mul(*d) <= number);
    number > 1 && is_odd_or_two && odd.into_iter().all(|d| !number.is_multiple_of(d))
}

#[cfg(test)]
mod tests;
