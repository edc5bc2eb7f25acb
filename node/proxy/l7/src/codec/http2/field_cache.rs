//! Converts response fields for `h2`, which allocates for every value and for uncommon names.
//!
//! Most fields repeat those of the connection's previous response in the same position, and are cloned instead.
//!
//! Invariant: the cache never changes a result.

use std::io;

use http::{HeaderName, HeaderValue};

use super::malformed;

/// How many leading fields of a head are cached, and the longest name plus value, in bytes.
const CACHED_MAX_COUNT: usize = 16;
const CACHED_MAX_BYTES: usize = 96;

/// The fields of one connection's previous response, by position.
#[derive(Default)]
pub(super) struct FieldCache(Vec<Option<Cached>>);

struct Cached {
    /// The name in its original case.
    spelling: Vec<u8>,
    name: HeaderName,
    value: HeaderValue,
}

impl FieldCache {
    /// Converts the field at `position` of a head.
    pub(super) fn convert(
        &mut self,
        position: usize,
        name: &[u8],
        value: &[u8],
    ) -> io::Result<(HeaderName, HeaderValue)> {
        // Each value has its own allocation, because the HPACK table keeps some of them alive.
        let new_value =
            || HeaderValue::from_bytes(value).map_err(|_| malformed("invalid header value"));
        let is_cached = position < CACHED_MAX_COUNT && name.len() + value.len() <= CACHED_MAX_BYTES;
        if let Some(Some(cached)) = self.0.get_mut(position)
            && is_cached
            && cached.spelling == name
        {
            if cached.value != value {
                cached.value = new_value()?;
            }
            return Ok((cached.name.clone(), cached.value.clone()));
        }
        let converted =
            HeaderName::from_bytes(name).map_err(|_| malformed("invalid header name"))?;
        let value = new_value()?;
        if is_cached {
            self.0.resize_with(self.0.len().max(position + 1), || None);
            let (spelling, name) = (name.to_vec(), converted.clone());
            self.0[position] = Some(Cached { spelling, name, value: value.clone() });
        }
        Ok((converted, value))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_cache_changes_no_result(
            heads in vec(vec(("a|A|ab|Content-Type", "1|12|1{90}"), 0..20), 1..6),
        ) {
            let mut cache = FieldCache::default();
            for (position, (name, value)) in heads.iter().flat_map(|head| head.iter().enumerate()) {
                let convert = |cache: &mut FieldCache| {
                    cache.convert(position, name.as_bytes(), value.as_bytes()).unwrap()
                };
                prop_assert_eq!(convert(&mut cache), convert(&mut FieldCache::default()));
                prop_assert!(cache.0.len() <= CACHED_MAX_COUNT);
            }
        }
    }
}
