//! Finds dns-01 records whose order was abandoned by a configuration change. A job deletes the records of an order that
//! it finishes or gives up, but no job runs again for a certificate that was deleted or has other names.

use std::collections::BTreeMap;

use ballast_model::State;
use ballast_model::spec::certificate::acme::Ordered;

use super::dns::Records;

/// The open dns-01 orders, by certificate. Every node tracks them, because it may be the leader when one is abandoned.
#[derive(Default)]
pub(super) struct OpenOrders(BTreeMap<String, (Ordered, Records)>);

impl OpenOrders {
    /// Tracks the records that a job has left in DNS. Its order may have come and gone between two updates.
    pub(super) fn insert(&mut self, certificate: String, (ordered, records): (Ordered, Records)) {
        self.0.insert(certificate, (ordered, records));
    }

    /// Catches up with `state`, and returns the abandoned records by certificate. Those of a certificate that
    /// `must_wait` are returned by a later call.
    pub(super) fn update(
        &mut self,
        state: &State,
        must_wait: impl Fn(&str) -> bool,
    ) -> Vec<(String, Records)> {
        let (mut abandoned, mut open) = (Vec::new(), BTreeMap::new());
        for (name, (ordered, records)) in std::mem::take(&mut self.0) {
            let is_wanted = state.issuance_task(&name).is_some_and(|task| {
                task.wanted == ordered && Records::provider_of(&task) == Some(&records.provider)
            });
            match (is_wanted, must_wait(&name)) {
                (true, _) => {}
                (false, true) => drop(open.insert(name, (ordered, records))),
                (false, false) => abandoned.push((name, records)),
            }
        }
        for task in state.orders().filter_map(|(name, _)| state.issuance_task(name)) {
            if let Some(records) =
                task.order.and_then(|order| Records::of(&state.config, &task, order))
            {
                open.entry(task.certificate.name.clone()).or_insert((task.wanted, records));
            }
        }
        self.0 = open;
        abandoned
    }
}
