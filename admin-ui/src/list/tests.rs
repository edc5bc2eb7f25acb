use super::*;

fn row(name: &str, rank: u8, rate: f64) -> Row {
    let state = if rank == 0 { State::Bad } else { State::Good };
    let text = if rank == 0 { "Down" } else { "Up" };
    let cells = vec![
        Cell::State { rank, state, text: text.to_owned(), reason: String::new() },
        Cell::Number(rate, rate.to_string()),
    ];
    Row::new(name, String::new(), "Team Shop", cells).also_found_by("192.0.2.7:443")
}

fn rows() -> Vec<Row> {
    vec![row("alpha", 1, 10.0), row("beta", 0, 9.0), row("gamma", 1, 100.0)]
}

fn names(search: &str, sort: Sort) -> Vec<String> {
    let rows = rows();
    arranged(&rows, search, sort).into_iter().map(|i| rows[i].name.clone()).collect()
}

#[test]
fn search_finds_rows_that_contain_every_word() {
    let by_name = Sort::default();
    assert_eq!(names("", by_name), ["alpha", "beta", "gamma"]);
    assert_eq!(names("DOWN shop", by_name), ["beta"]);
    assert_eq!(names("192.0.2.7 up", by_name), ["alpha", "gamma"]);
    assert_eq!(names("nobody", by_name), [""; 0]);
}

#[test]
fn rows_sort_by_cell_value_and_then_by_name() {
    let worst_first = Sort::default().toggled(Some(0));
    assert_eq!(names("", worst_first), ["beta", "alpha", "gamma"]);
    let busiest_first = Sort::default().toggled(Some(1)).toggled(Some(1));
    assert_eq!(names("", busiest_first), ["gamma", "alpha", "beta"]);
    assert_eq!(names("", Sort::default().toggled(None)), ["gamma", "beta", "alpha"]);
}

#[test]
fn pools_with_dead_members_come_first() {
    let pool = |name: &str, up: usize, down: usize| {
        let counts = [(Condition::Up, up), (Condition::Down, down)].into();
        Row::new(name, String::new(), "", vec![Cell::Counts(counts)])
    };
    let rows = [pool("a", 9, 0), pool("b", 1, 1), pool("c", 0, 3)];
    assert_eq!(arranged(&rows, "", Sort::default().toggled(Some(0))), [2, 1, 0]);
}

#[test]
fn long_lists_render_only_rows_near_the_viewport() {
    assert_eq!(window(100, 0, 600, 40), 0..100);
    assert_eq!(window(5_000, 0, 600, 40), 0..27);
    assert_eq!(window(5_000, 40_000, 600, 40), 988..1_027);
    assert_eq!(window(5_000, 199_400, 600, 40), 4_973..5_000);
    assert_eq!(window(5_000, 900_000, 600, 40), 4_988..5_000);
}

#[test]
fn visible_rows_render_first_and_the_rest_incrementally() {
    let nothing = |_| false;
    assert_eq!(next_step(&(0..100), &(0..5), nothing), 0..8);
    assert_eq!(next_step(&(0..100), &(0..20), nothing), 0..20);
    assert_eq!(next_step(&(0..100), &(0..20), |place| place < 20), 0..28);
    assert_eq!(next_step(&(988..1_027), &(1_000..1_015), nothing), 1_000..1_015);
    assert_eq!(next_step(&(988..1_027), &(1_000..1_015), |it| it >= 1_000), 992..1_027);
    assert_eq!(next_step(&(0..3), &(0..20), nothing), 0..3);
    assert_eq!(next_step(&(0..0), &(0..20), nothing), 0..0);
}

#[test]
fn a_row_is_found_by_its_name_in_any_order() {
    let mut rows = rows();
    for _ in 0..rows.len() {
        rows.rotate_left(1);
        for name in ["alpha", "beta", "gamma"] {
            assert_eq!(super::row(&rows, name).map(|row| row.name.as_str()), Some(name));
        }
        assert_eq!(super::row(&rows, "delta"), None);
    }
}

#[test]
fn numbers_in_names_sort_as_numbers() {
    let sorted = ["10.0.0.9:80", "10.0.0.10:80", "a", "a-02", "a-2", "a-15", "a-147", "a-b", "b"];
    let mut names = sorted;
    names.reverse();
    names.sort_by(|a, b| natural(a, b));
    assert_eq!(names, sorted);
}

#[test]
fn a_range_runs_in_either_direction() {
    let order = ["a", "b", "c", "d"].map(str::to_owned);
    assert_eq!(range(&order, "b", "d"), Some(&order[1..]));
    assert_eq!(range(&order, "c", "a"), Some(&order[..3]));
    assert_eq!(range(&order, "filtered-out", "a"), None);
}

#[test]
fn a_filter_replaces_only_its_own_parameter() {
    assert_eq!(address::with_filter("/p", "q=a&tab=yaml", "b"), "/p?tab=yaml&q=b");
    assert_eq!(address::with_filter("/p", "q=a", ""), "/p");
    assert_eq!(address::filter_in("faq=1&q=a%20b"), "a%20b");
    address::remember("/p", "b");
    assert_eq!(address::last_used("/p"), "/p?q=b");
    address::remember("/p", "");
    assert_eq!(address::last_used("/p"), "/p");
}
