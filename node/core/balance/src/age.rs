//! How long ago something was noted, by clocks that are not all read at the same moment and may be set back.

/// Behind by less, a worker has read its clock a moment earlier than another.
const BEHIND_MAX_MS: u64 = 1_000;

/// The time since `noted_ms`, in ms; none where the clock has been set back since, so that nobody knows.
pub(crate) fn age_ms(now_ms: u64, noted_ms: u64) -> Option<u64> {
    (noted_ms.saturating_sub(now_ms) <= BEHIND_MAX_MS).then(|| now_ms.saturating_sub(noted_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_a_little_behind_was_not_set_back() {
        assert_eq!([age_ms(5_000, 4_000), age_ms(4_000, 5_000)], [Some(1_000), Some(0)]);
        assert_eq!(age_ms(4_000, 5_001), None);
    }
}
