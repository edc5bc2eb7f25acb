use super::*;

fn index(indexes: &mut IndexAllocator, name: u64) -> Option<u32> {
    indexes.take(name).map(|taken| taken.index)
}

#[test]
fn name_keeps_its_index_and_released_indexes_are_reused_last() {
    let mut indexes = IndexAllocator::new(1..4);
    assert_eq!(indexes.take(10), Some(Taken { index: 1, is_new: true, is_reused: false }));
    assert_eq!(indexes.take(10), Some(Taken { index: 1, is_new: false, is_reused: false }));
    assert_eq!(index(&mut indexes, 11), Some(2));
    assert_eq!(indexes.release(10), Some(1));
    assert_eq!(index(&mut indexes, 12), Some(3), "one that nobody had comes first");
    assert_eq!(indexes.take(13), Some(Taken { index: 1, is_new: true, is_reused: true }));
    assert_eq!((index(&mut indexes, 14), indexes.free_count()), (None, 0));
    assert_eq!(indexes.release(99), None);
}

#[test]
fn indexes_are_restored_from_the_previous_process() {
    let names = [(1, 10), (2, 0), (4, 11), (9, 12)];
    let mut indexes = IndexAllocator::restored(1..6, names.into_iter());
    assert_eq!(index(&mut indexes, 11), Some(4));
    let mut others: Vec<_> = (20..24).filter_map(|name| index(&mut indexes, name)).collect();
    others.sort_unstable();
    assert_eq!(others, [2, 3, 5]);
}
