use tempfile::TempDir;

use super::*;

fn files(max_bytes: u64) -> (TempDir, Files) {
    let place = TempDir::new().unwrap();
    let folder = place.path().join("10s");
    let files = Files { folder, step_s: 10, span_s: 3_600, kept_count: 5, max_bytes };
    make_folder(&files.folder).unwrap();
    (place, files)
}

#[test]
fn oldest_files_are_deleted_beyond_the_count_or_size_limit() {
    let (_place, files) = files(1_000);
    (0..9).for_each(|hour| files.append(hour * 3_600, &[0; 100]).unwrap());
    fs::write(files.unfinished_path(3_600), "x").unwrap();
    files.trim(9 * 3_600).unwrap();
    assert_eq!(files.starts().unwrap(), [4, 5, 6, 7, 8].map(|hour| hour * 3_600));
    assert!(!files.unfinished_path(3_600).exists());
    files.append(8 * 3_600, &[0; 650]).unwrap();
    files.trim(9 * 3_600).unwrap();
    assert_eq!(files.starts().unwrap(), [6, 7, 8].map(|hour| hour * 3_600));
}

#[test]
fn single_file_cannot_exceed_the_total_size_limit() {
    let (_place, files) = files(1_000);
    files.append(0, &[0; 900]).unwrap();
    assert!(files.append(0, &[0; 101]).is_err());
    files.append(0, &[0; 100]).unwrap();
    files.trim(3_600).unwrap();
    assert_eq!(files.open(0).unwrap().unwrap().bytes, 1_000);
}

/// A machine without a clock battery boots in 1970.
#[test]
fn clock_in_the_past_does_not_delete_valid_files() {
    let (_place, files) = files(1_000);
    (100..105).for_each(|hour| files.append(hour * 3_600, &[0; 10]).unwrap());
    files.append(0, &[0; 10]).unwrap();
    files.trim(10).unwrap();
    assert_eq!(files.starts().unwrap().len(), 6);
    files.trim(105 * 3_600).unwrap();
    assert_eq!(files.starts().unwrap(), [100, 101, 102, 103, 104].map(|hour| hour * 3_600));
}

#[test]
fn files_from_the_future_do_not_evict_current_files() {
    let (_place, files) = files(1_000);
    (900..909).for_each(|hour| files.append(hour * 3_600, &[0; 100]).unwrap());
    (100..103).for_each(|hour| files.append(hour * 3_600, &[0; 100]).unwrap());
    files.trim(103 * 3_600).unwrap();
    let left = [100, 101, 102, 904, 905, 906, 907, 908].map(|hour| hour * 3_600);
    assert_eq!(files.starts().unwrap(), left);
    files.append(102 * 3_600, &[0; 650]).unwrap();
    files.trim(103 * 3_600).unwrap();
    assert_eq!(files.starts().unwrap(), [100, 101, 102].map(|hour| hour * 3_600));
}

#[test]
fn files_are_selected_by_time_range() {
    let (_place, files) = files(1_000);
    (0..4).for_each(|hour| files.append(hour * 3_600, &[0; 10]).unwrap());
    fs::write(files.folder.join("notes.txt"), "x").unwrap();
    let found = files.open_within(&Grid::covering(3_600, 7_201, 10)).unwrap();
    assert_eq!(found.iter().map(|it| it.start_s).collect::<Vec<_>>(), [3_600, 7_200]);
    assert!(files.open(9 * 3_600).unwrap().is_none());
}
