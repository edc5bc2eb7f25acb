use super::*;

fn place(places: &mut Places, name: u64) -> Option<u32> {
    places.take(name).map(|taken| taken.place)
}

#[test]
fn name_keeps_its_index_and_released_indexes_are_reused_last() {
    let mut places = Places::new(1..4);
    assert_eq!(places.take(10), Some(Taken { place: 1, is_new: true, is_reused: false }));
    assert_eq!(places.take(10), Some(Taken { place: 1, is_new: false, is_reused: false }));
    assert_eq!(place(&mut places, 11), Some(2));
    assert_eq!(places.release(10), Some(1));
    assert_eq!(place(&mut places, 12), Some(3), "one that nobody had comes first");
    assert_eq!(places.take(13), Some(Taken { place: 1, is_new: true, is_reused: true }));
    assert_eq!((place(&mut places, 14), places.free_count()), (None, 0));
    assert_eq!(places.release(99), None);
}

#[test]
fn indexes_are_restored_from_the_previous_process() {
    let names = [(1, 10), (2, 0), (4, 11), (9, 12)];
    let mut places = Places::restored(1..6, names.into_iter());
    assert_eq!(place(&mut places, 11), Some(4));
    let mut others: Vec<_> = (20..24).filter_map(|name| place(&mut places, name)).collect();
    others.sort_unstable();
    assert_eq!(others, [2, 3, 5]);
}
