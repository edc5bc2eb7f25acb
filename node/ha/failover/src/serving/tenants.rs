//! Tells whether the other teams of a group are still served, while one team's pools are known to fail on this node. Their own
//! pools may accept the test connections and yet fail every client. Pure.

use std::collections::BTreeMap;

use ballast_model::status::Outcomes;

use super::needs::{Need, Needs};

/// Failures without a success that show that the others are not served either.
const FALL_COUNT: u64 = 3;

/// The other teams' totals when one of their clients was last served.
#[derive(Debug, Default)]
pub(super) struct Bystanders(Option<Outcomes>);

impl Bystanders {
    /// Whether the pools of all other teams only fail, so that a failover harms nobody. `failing` is the one team's.
    pub(super) fn fail_too(
        &mut self,
        needs: &Needs,
        failing: &[&Need],
        totals: &BTreeMap<String, Outcomes>,
    ) -> bool {
        let team = failing.iter().find_map(|it| needs.all.get(it));
        let others = needs.all.iter().filter(|it| Some(it.1) != team);
        let sum = others
            .filter_map(|it| totals.get(it.0.pool()?))
            .fold(Outcomes::default(), |sum, it| {
                Outcomes::new(sum.count + it.count, sum.failed_count + it.failed_count)
            });
        let served = |it: &Outcomes| it.count.saturating_sub(it.failed_count);
        self.0.take_if(|before| served(before) != served(&sum));
        sum.failed_count >= self.0.get_or_insert(sum).failed_count + FALL_COUNT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_others_fail_too_only_if_none_of_their_clients_is_served() {
        let pool = |name: &str| Need::Pool(name.to_owned());
        let all = ["a", "b", "c"].map(|it| (pool(it), Some(it.to_owned()))).into();
        let needs = Needs { all, ..Needs::default() };
        // The served and failed clients of each pool since the start.
        let after = |counts: [(u64, u64); 3]| {
            let mut others = Bystanders::default();
            assert!(!others.fail_too(&needs, &[&pool("a")], &BTreeMap::new()));
            let counts = counts.map(|(served, failed)| Outcomes::new(served + failed, failed));
            let totals = ["a", "b", "c"].map(str::to_owned).into_iter().zip(counts).collect();
            others.fail_too(&needs, &[&pool("a")], &totals)
        };
        assert!(!after([(0, 9), (0, 0), (0, 0)]));
        assert!(after([(0, 9), (0, 3), (0, 0)]));
        assert!(!after([(0, 9), (0, 3), (1, 0)]));
    }
}
