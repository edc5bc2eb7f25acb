use super::*;

/// Returns the cluster time that each node computes when all nodes respond.
fn times(clocks_ms: &[u64]) -> Vec<u64> {
    let time = |(own, own_ms): (usize, &u64)| {
        let others = clocks_ms.iter().enumerate().filter(|(other, _)| *other != own);
        let ahead = others.filter_map(|(_, clock_ms)| ahead_ms(*clock_ms, *own_ms)).collect();
        own_ms.saturating_add_signed(median_offset_ms(ahead))
    };
    clocks_ms.iter().enumerate().map(time).collect()
}

/// Regression test: a node whose clock was 20 minutes ahead rejected a join token that another node had created.
#[test]
fn nodes_agree_on_the_time_despite_a_wrong_clock() {
    assert_eq!(times(&[5_000_000]), [5_000_000]);
    assert_eq!(times(&[5_000_000, 6_200_000]), [5_000_000; 2]);
    assert_eq!(times(&[5_000_000, 6_200_000, 5_000_003]), [5_000_003; 3]);
    assert_eq!(times(&[5_000_000, 1, 5_000_003]), [5_000_000; 3]);
    assert_eq!(times(&[5_000_000, u64::MAX, 5_000_000]), [5_000_000, u64::MAX, 5_000_000]);
}
