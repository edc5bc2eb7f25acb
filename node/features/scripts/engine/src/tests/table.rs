use super::*;
use crate::{Full, SharedTable};

fn table(capacity: usize) -> SharedTable {
    let table = SharedTable::default();
    table.set_capacity(capacity);
    table
}

fn send(from: &SharedTable, to: &SharedTable) {
    from.changes(0, usize::MAX).0.into_iter().for_each(|record| to.merge(record, 0));
}

#[test]
fn a_full_table_reuses_only_expired_and_deleted_entries() {
    let table = table(2);
    table.set("a", json!(1), Some(1), 0).unwrap();
    table.set("b", json!(2), None, 0).unwrap();
    assert_eq!(table.set("c", json!(3), None, 999), Err(Full));
    assert_eq!((table.get("a", 999), table.get("a", 1_000)), (json!(1), Value::Null));
    table.set("c", json!(3), None, 1_000).unwrap();
    table.set("b", Value::Null, None, 1_000).unwrap();
    table.set("d", json!(4), None, 1_000).unwrap();
    let keys: Vec<_> = table.list("", 1_000).entries.into_iter().map(|entry| entry.key).collect();
    assert_eq!((keys, table.counts()), (vec!["c".to_owned(), "d".to_owned()], (2, 1)));
}

#[test]
fn copies_converge_although_a_clock_is_behind() {
    let (one, other) = (table(8), table(8));
    one.set("kept", json!("old"), None, 5_000).unwrap();
    one.set("deleted", json!(true), None, 5_000).unwrap();
    send(&one, &other);
    other.set("kept", json!("new"), None, 1_000).unwrap();
    other.set("deleted", Value::Null, None, 1_000).unwrap();
    one.set("tie", json!(1), None, 7_000).unwrap();
    other.set("tie", json!(2), None, 7_000).unwrap();
    send(&one, &other);
    send(&other, &one);
    assert_eq!(one.list("", 0), other.list("", 0));
    assert_eq!((one.get("kept", 0), one.get("deleted", 0)), (json!("new"), Value::Null));
    let position = one.changes(0, usize::MAX).1;
    send(&other, &one);
    assert_eq!(one.changes(position, 1).0, []);
}
