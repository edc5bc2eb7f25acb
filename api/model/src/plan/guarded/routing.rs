//! Finds the pools that routing reserves for some clients: those with certain addresses, regions or certificates.

use std::collections::BTreeSet;

use crate::spec::policy::{Action, Condition};

/// The pools that `rules` send only such clients to. `default` gets the requests that no rule takes.
pub(super) fn reserved_pools<'a>(
    rules: impl Iterator<Item = (Option<&'a Condition>, &'a Action)>,
    default: &str,
) -> BTreeSet<String> {
    let (mut reserved, mut has_diverted) = (BTreeSet::new(), false);
    let rules = rules.filter(|it| !it.1.is_continue());
    for (when, action) in rules.chain([(None, &Action::Stop)]) {
        let pools = match action {
            Action::Pool(pool) => vec![pool.as_str()],
            Action::Split(split) => split.pools.iter().map(|it| it.pool.as_str()).collect(),
            Action::Stop => vec![default],
            _ => Vec::new(),
        };
        if has_diverted || when.is_some_and(|it| selects_clients(it, true)) {
            reserved.extend(pools.iter().filter(|it| !it.is_empty()).map(|it| (*it).to_owned()));
        } else if when.is_none() {
            reserved.retain(|it| !pools.contains(&it.as_str()));
        }
        let Some(when) = when else { break };
        has_diverted |= selects_clients(when, false);
    }
    reserved
}

/// Whether `condition` matches listed clients, or all other clients if `is_listed` is false.
fn selects_clients(condition: &Condition, is_listed: bool) -> bool {
    match condition {
        Condition::Source(_) | Condition::Region(_) | Condition::ClientCertificate(_) => is_listed,
        Condition::All(all) | Condition::Any(all) => {
            all.iter().any(|it| selects_clients(it, is_listed))
        }
        Condition::Not(inner) => selects_clients(inner, !is_listed),
        _ => false,
    }
}
