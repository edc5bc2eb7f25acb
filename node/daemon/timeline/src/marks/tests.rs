use ballast_model::measurements::MarkBody;
use tempfile::TempDir;

use super::*;
use crate::files::make_folder;

fn marks() -> (TempDir, Marks) {
    let place = TempDir::new().unwrap();
    let marks = Marks { folder: place.path().join("marks") };
    make_folder(&marks.folder).unwrap();
    (place, marks)
}

fn mark(at_s: u64, reason: &str) -> Mark {
    let (node, group) = ("lb1".to_owned(), "blue".to_owned());
    Mark {
        at_ms: at_s * 1_000,
        diagnostic: None,
        body: MarkBody::Ha { node, group, reason: reason.to_owned() },
    }
}

#[test]
fn marks_are_selected_by_time_range() {
    let (_place, marks) = marks();
    let all = [mark(10, "one\ntwo"), mark(DAY_S, "ü"), mark(DAY_S + 10, "")];
    marks.append(&all[..2]).unwrap();
    marks.append(&all[2..]).unwrap();
    assert_eq!(marks.read(0, 2 * DAY_S).unwrap(), all);
    assert_eq!(marks.read(11, DAY_S + 10).unwrap(), all[1..2]);
}

#[test]
fn corrupt_line_does_not_affect_other_lines() {
    let (_place, marks) = marks();
    let all = [mark(10, "one"), mark(20, "two"), mark(30, "three")];
    marks.append(&all[..2]).unwrap();
    let path = marks.path(0);
    let text = fs::read_to_string(&path).unwrap();
    // Corrupt the first line so that it is still valid JSON, and remove the final newline.
    fs::write(&path, text.replace("one", "won").trim_end()).unwrap();
    marks.append(&all[2..]).unwrap();
    assert_eq!(marks.read(0, DAY_S).unwrap(), all[1..]);
}

#[test]
fn file_size_and_number_of_days_are_bounded() {
    let (_place, marks) = marks();
    let long = mark(10, &"x".repeat(100 * 1024));
    (0..9).for_each(|_| marks.append(std::slice::from_ref(&long)).unwrap());
    assert_eq!(marks.read(0, DAY_S).unwrap().len(), 2);
    (1..=40).for_each(|day| marks.append(&[mark(day * DAY_S, "")]).unwrap());
    marks.trim().unwrap();
    assert_eq!(marks.days().unwrap().len(), KEPT_COUNT);
    assert_eq!(marks.days().unwrap().last(), Some(&(40 * DAY_S)));
}
