use std::io::Cursor;

use proptest::prelude::*;
use proptest::sample::Index;

use super::*;

const SERIES: Series = Series(7);
const STEP_COUNT: usize = 4;

struct Memory(Vec<u8>);

impl Source for Memory {
    fn fill(&self, at: u64, into: &mut [u8]) -> io::Result<()> {
        let at = at as usize;
        let bytes = self.0.get(at..at + into.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        into.copy_from_slice(bytes);
        Ok(())
    }
}

fn block(place: usize, requests: &[u64; STEP_COUNT]) -> Vec<u8> {
    let start_s = (place * STEP_COUNT * 10) as u64;
    let grid = Grid { start_s, step_s: 10, count: STEP_COUNT as u32 };
    let mut columns = Columns { grid, values: [(Arc::clone(&KNOWN), vec![10; STEP_COUNT])].into() };
    let mut writer = BlockWriter::new(Cursor::new(Vec::new()), grid, &columns).unwrap();
    writer.put(Series(3), &columns).unwrap();
    columns.values.insert(Arc::from("requests"), requests.to_vec());
    writer.put(SERIES, &columns).unwrap();
    writer.finish().unwrap().into_inner()
}

/// Reads the series from a file of three blocks. Returns its values by step, and the number of corrupt bytes.
fn read(bytes: &[u8]) -> (Vec<(u64, u64)>, u64) {
    let source = Memory(bytes.to_vec());
    let mut sum = Columns::new(Grid { start_s: 0, step_s: 10, count: 3 * STEP_COUNT as u32 });
    let mut lost_bytes = 0;
    let passed_over = each_block(&source, bytes.len() as u64, |block, entries| {
        let Some(chunk) = entries.find(SERIES) else { return };
        match block.columns(&source, chunk) {
            Ok(columns) => sum.add(&columns),
            Err(bytes) => lost_bytes += bytes,
        }
    });
    let value = |name: &str, place: usize| sum.get(name).map_or(0, |values| values[place]);
    let steps = (0..3 * STEP_COUNT).map(|place| (value(KNOWN_S, place), value("requests", place)));
    (steps.collect(), lost_bytes + passed_over.unwrap())
}

fn requests() -> impl Strategy<Value = Vec<[u64; STEP_COUNT]>> {
    prop::collection::vec(prop::array::uniform4(0..5_000_u64), 3)
}

proptest! {
    #[test]
    fn blocks_round_trip(requests in requests()) {
        let blocks = requests.iter().enumerate().flat_map(|(place, it)| block(place, it));
        let (steps, lost_bytes) = read(&blocks.collect::<Vec<_>>());
        let expected: Vec<_> = requests.concat().into_iter().map(|count| (10, count)).collect();
        prop_assert_eq!((steps, lost_bytes), (expected, 0));
    }

    #[test]
    fn corrupt_byte_loses_at_most_its_block_and_yields_no_wrong_values(
        requests in requests(),
        at in any::<Index>(),
        flipped in 1..=u8::MAX,
    ) {
        let blocks: Vec<_> =
            requests.iter().enumerate().map(|(place, it)| block(place, it)).collect();
        let mut bytes = blocks.concat();
        let (whole, _) = read(&bytes);
        let at = at.index(bytes.len());
        bytes[at] ^= flipped;
        let (left, lost_bytes) = read(&bytes);
        prop_assert!(lost_bytes > 0, "nobody notices");
        let ends = [blocks[0].len(), blocks[0].len() + blocks[1].len()];
        let hit = ends.iter().filter(|end| at >= **end).count();
        for (place, (left, whole)) in left.iter().zip(&whole).enumerate() {
            let is_gone = place / STEP_COUNT == hit && *left == (0, 0);
            prop_assert!(is_gone || left == whole, "step {place}: {left:?} of {whole:?}");
        }
    }

    #[test]
    fn truncated_block_does_not_affect_other_blocks(requests in requests(), at in any::<Index>()) {
        let blocks: Vec<_> =
            requests.iter().enumerate().map(|(place, it)| block(place, it)).collect();
        let (whole, _) = read(&blocks.concat());
        let cut = at.index(blocks[1].len());
        let bytes = [&blocks[0][..], &blocks[1][..cut], &blocks[2][..]].concat();
        let (left, lost_bytes) = read(&bytes);
        prop_assert_eq!(lost_bytes, cut as u64);
        prop_assert_eq!(&left[..STEP_COUNT], &whole[..STEP_COUNT]);
        prop_assert_eq!(&left[STEP_COUNT..2 * STEP_COUNT], &[(0, 0); STEP_COUNT][..]);
        prop_assert_eq!(&left[2 * STEP_COUNT..], &whole[2 * STEP_COUNT..]);
    }

    #[test]
    fn arbitrary_bytes_are_read_without_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let (steps, lost_bytes) = read(&bytes);
        prop_assert_eq!(lost_bytes, bytes.len() as u64);
        prop_assert!(steps.iter().all(|step| *step == (0, 0)));
    }
}

#[test]
fn every_series_can_be_looked_up_and_iterated_in_order() {
    let grid = Grid { start_s: 0, step_s: 10, count: 1 };
    let columns = |number: u64| {
        let values = [(Arc::clone(&KNOWN), vec![10]), (Arc::from("requests"), vec![number])];
        Columns { grid, values: values.into() }
    };
    let mut writer = BlockWriter::new(Cursor::new(Vec::new()), grid, &columns(0)).unwrap();
    let numbers: Vec<u64> = (0..3 * ENTRY_MAX_COUNT as u64 / 2).collect();
    numbers.iter().for_each(|it| writer.put(Series(it * 3), &columns(it % 5)).unwrap());
    let source = Memory(writer.finish().unwrap().into_inner());
    let lost_bytes = each_block(&source, source.0.len() as u64, |block, entries| {
        for number in &numbers {
            let chunk = entries.find(Series(number * 3)).unwrap();
            assert_eq!(block.columns(&source, chunk), Ok(tidied(columns(number % 5))));
            assert_eq!(entries.find(Series(number * 3 + 1)), None);
        }
        let some = block.entries_from(&source, 0, 0).unwrap();
        let others = block.entries_from(&source, some.count(), some.end()).unwrap();
        assert_eq!((some.count(), others.count()), (ENTRY_MAX_COUNT, ENTRY_MAX_COUNT / 2));
        assert_eq!(others.get(7), entries.get(some.count() + 7));
        assert_eq!(others.get(0), entries.get(some.count()));
        assert_eq!(block.entries_from(&source, numbers.len(), others.end()).unwrap().count(), 0);
    });
    assert_eq!(lost_bytes.unwrap(), 0);
}

fn tidied(mut columns: Columns) -> Columns {
    columns.tidy();
    columns
}

#[test]
fn idle_series_uses_only_its_index_entry() {
    let grid = Grid { start_s: 0, step_s: 10, count: 360 };
    let known = Columns { grid, values: [(Arc::clone(&KNOWN), vec![10; 360])].into() };
    let written = |series_count: u64| {
        let mut writer = BlockWriter::new(Cursor::new(Vec::new()), grid, &known).unwrap();
        (0..series_count).for_each(|series| writer.put(Series(series), &known).unwrap());
        writer.finish().unwrap().into_inner().len()
    };
    assert_eq!(written(1_000) - written(0), 1_000 * ENTRY_BYTES);
}
