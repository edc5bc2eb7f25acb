use super::*;

fn recorder(worker_count: usize) -> Arc<Recorder> {
    let spec = PoolSpec { record_timings: true, ..PoolSpec::default() };
    Recorder::of(&spec, worker_count, None, 0).unwrap()
}

fn row(number: u64) -> Timing {
    Timing {
        start_us: number,
        took_us: 1,
        member: number as u32,
        queued_us: number as u32 % 2_048,
        status: 200,
        ..Timing::default()
    }
}

#[test]
fn a_row_survives_packing() {
    let basis = Basis { arm: Some(Arm::Holdout), load: u16::MAX };
    let row = Timing {
        took_us: u32::MAX,
        basis,
        is_retry: true,
        is_stream: true,
        ..row(4_102_444_800_000_000)
    };
    assert_eq!(Timing::from_words(row.to_words()), row);
}

#[test]
fn a_body_is_added_to_its_row_unless_that_is_overwritten() {
    let recorder = recorder(1_024);
    let numbers: Vec<_> = (0..200).map(|number| recorder.record(0, &row(number))).collect();
    recorder.add_body(0, numbers[199], 60_000_000);
    recorder.add_body(0, numbers[10], 5);
    let bodies: Vec<_> =
        recorder.timings(0).0.iter().map(|(_, row)| row.body_us).filter(|it| *it > 0).collect();
    assert!(matches!(bodies[..], [59_900_000..=60_000_000]), "{bodies:?}");
}

#[test]
fn a_pool_that_neither_learns_nor_records_has_no_recorder() {
    assert!(Recorder::of(&PoolSpec::default(), 2, None, 0).is_none());
}

#[test]
fn a_recording_is_bounded_and_starts_where_every_worker_is_complete() {
    let (recorder, count) = (recorder(2), 3 * RECORDING_MAX_COUNT as u64);
    (0..count).for_each(|number| _ = recorder.record(usize::from(number % 100 == 0), &row(number)));
    let mut starts: Vec<_> = recorder.timings(0).0.iter().map(|(_, row)| row.start_us).collect();
    starts.sort_unstable();
    assert!(
        (RECORDING_MAX_COUNT / 3..RECORDING_MAX_COUNT).contains(&starts.len()),
        "{}",
        starts.len()
    );
    assert!(
        starts.iter().copied().eq(count - starts.len() as u64..count),
        "the recording has gaps"
    );
}

#[test]
fn a_reader_never_sees_a_torn_row() {
    let recorder = recorder(1_024);
    std::thread::scope(|scope| {
        let writer =
            scope.spawn(|| (0..300_000).for_each(|number| _ = recorder.record(0, &row(number))));
        let mut rows = Vec::new();
        while !writer.is_finished() {
            recorder.read(0, 0, usize::MAX, &mut rows);
            assert!(rows.iter().all(|it| *it == row(it.start_us)));
            assert!(rows.is_sorted_by_key(|it| it.start_us));
        }
    });
}
