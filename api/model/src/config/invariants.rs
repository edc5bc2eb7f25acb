//! Invariants that hold for every configuration as a whole.

use std::collections::BTreeMap;

use super::Config;

impl Config {
    /// Checks all invariants of the configuration. [`Config::edited`] maintains them.
    ///
    /// # Errors
    /// Returns a description of each violation.
    pub fn check_invariants(&self) -> Result<(), Vec<String>> {
        let mut broken = Vec::new();
        self.visit_references(|kind, name, reference| {
            if self.revision(reference.target.kind, &reference.target.name).is_none() {
                let at = format!("{}/{name}{}", kind.plural(), reference.pointer);
                broken.push(format!("{at} refers to {}, which does not exist", reference.target));
            }
        });
        broken.extend(self.shared_listeners());
        let (mut vrids, mut floating) = (BTreeMap::new(), BTreeMap::new());
        for group in self.traffic_groups.iter() {
            if group.spec.bgp.is_none()
                && let Some(other) = vrids.insert(group.spec.virtual_router_id, &group.name)
            {
                broken.push(format!("{other} and {} have the same VRID", group.name));
            }
            for address in &group.spec.addresses {
                if let Some(other) = floating.insert(address.address, &group.name) {
                    broken.push(format!("{other} and {} share {}", group.name, address.address));
                }
            }
        }
        if broken.is_empty() { Ok(()) } else { Err(broken) }
    }
}
