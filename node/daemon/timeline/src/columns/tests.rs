use super::*;

fn columns(grid: Grid, requests: &[u64]) -> Columns {
    Columns { grid, values: [(Arc::from("requests"), requests.to_vec())].into() }
}

#[test]
fn grid_covers_the_range_and_is_aligned_to_the_step() {
    let grid = Grid::covering(125, 361, 60);
    assert_eq!(grid, Grid { start_s: 120, step_s: 60, count: 5 });
    assert_eq!(grid.end_s(), 420);
    assert_eq!(grid.starts().collect::<Vec<_>>(), [120, 180, 240, 300, 360]);
    assert_eq!(
        [119, 120, 239, 419, 420].map(|at_s| grid.place(at_s)),
        [None, Some(0), Some(1), Some(4), None]
    );
    assert_eq!(Grid::covering(120, 120, 60).count, 0);
    // A query from another node may contain any grid.
    assert_eq!(Grid { start_s: 0, step_s: 0, count: 1 }.place(5), None);
}

#[test]
fn downsampling_sums_values_and_ignores_those_outside_the_grid() {
    let mut sum = Columns::new(Grid { start_s: 60, step_s: 60, count: 2 });
    sum.add(&columns(Grid { start_s: 40, step_s: 10, count: 12 }, &[1; 12]));
    sum.add(&columns(Grid { start_s: 120, step_s: 60, count: 2 }, &[5, u64::MAX]));
    assert_eq!(sum.get("requests"), Some(&[6, 9][..]));
    sum.add_some(&columns(sum.grid, &[1, 1]), |name| name != "requests");
    assert_eq!(sum.get("requests"), Some(&[6, 9][..]));
}
