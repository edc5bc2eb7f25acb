use super::*;

fn problem(clocks: &[(&str, i64)]) -> Option<String> {
    Clocks(clocks.iter().map(|(name, ahead_ms)| ((*name).to_owned(), *ahead_ms)).collect())
        .problem()
        .map(|problem| problem.to_string())
}

#[test]
fn clocks_that_are_more_than_a_second_apart_are_told_of_whoever_is_asked() {
    let told = problem(&[("n1", 0), ("n2", 600_000), ("n3", 4)]).unwrap();
    assert!(told.starts_with("the clock of node n2 is 10 min ahead of node n1"), "{told}");
    let told = problem(&[("n1", -3_600_000), ("n2", 0)]).unwrap();
    assert!(told.starts_with("the clock of node n2 is 60 min ahead of node n1"), "{told}");
    assert!(problem(&[("n1", 0), ("n2", 1_001)]).is_some());
    for fine in [&[("n1", 0), ("n2", 1_000)][..], &[("n1", 0)], &[]] {
        assert_eq!(problem(fine), None);
    }
}

#[test]
fn an_answer_that_took_its_time_is_no_difference() {
    assert_eq!(ahead_ms(10_000, 11_500, 1_500), 0);
    assert_eq!(ahead_ms(10_000, 10_000, 1_500), 0);
    assert_eq!(ahead_ms(10_000, 71_500, 1_500), 60_000);
    assert_eq!(ahead_ms(10_000, 4_000, 1_500), -6_000);
    assert_eq!((ahead_ms(0, u64::MAX, 1), ahead_ms(u64::MAX, 0, 1)), (i64::MAX - 1, i64::MIN));
}
