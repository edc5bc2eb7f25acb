//! Shows what the new sources of a region contain, so that the author can check a selection before trusting it.

use super::{FieldDiff, Warning};
use crate::base::kind::Kind;
use crate::base::resource::Draft;
use crate::config::Config;
use crate::message;
use crate::spec::policy::{Cidr, RegionSpec};

const SAMPLE_COUNT: usize = 3;

pub(super) fn loaded(config: &Config, draft: &Draft<RegionSpec>) -> Option<Warning> {
    let cidrs = &draft.spec.loaded.as_ref()?.cidrs;
    if config.regions.get(&draft.name).is_some_and(|it| it.spec.has_same_sources(&draft.spec)) {
        return None;
    }
    let sample: Vec<_> = cidrs.iter().take(SAMPLE_COUNT).map(Cidr::to_string).collect();
    let message = if sample.is_empty() {
        message!("plan.region_loaded_empty", "the sources list no networks")
    } else {
        message!(
            "plan.region_loaded",
            "networks in the list: {count}, starting with {sample}",
            count = cidrs.len(),
            sample = sample.join(", ")
        )
    };
    Some(Warning::about("region_loaded", Kind::Region, &draft.name, message))
}

/// A region's only secrets are the query strings of its sources.
pub(super) fn name_query_strings(field: &mut FieldDiff) {
    if field.pointer.starts_with("/spec/secrets_sealed") {
        "/spec/sources".clone_into(&mut field.pointer);
    }
}
