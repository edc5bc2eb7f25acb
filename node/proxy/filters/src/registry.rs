//! Maps filter settings to their implementations, and merges those of a virtual server and its rules.

use ballast_model::{FilterName, Filters};

use crate::chain::{AnyFilter, Chain};
use crate::context::Destination;
use crate::filter::{Environment, Filter, Layer};

/// Generates `compile_one`. The order of the chain is that of [`FilterName::ALL`].
macro_rules! register {
    ($( $Name:ident, $field:ident => $Filter:ty; )*) => {
        fn compile_one(
            name: FilterName,
            settings: &Filters,
            environment: &Environment<'_>,
        ) -> Result<Option<Box<dyn AnyFilter>>, String> {
            Ok(match name {
                $( FilterName::$Name => match &settings.$field {
                    Some(settings) => Some(Box::new(<$Filter>::new(settings, environment)?)),
                    None => None,
                }, )*
            })
        }
    };
}

register! {
    Bandwidth, bandwidth => crate::bandwidth::BandwidthFilter;
    StaticFiles, static_files => crate::static_files::StaticFilesFilter;
    Compression, compression => crate::compression::CompressionFilter;
    ErrorPages, error_pages => crate::error_pages::ErrorPageSet;
    Substitution, substitution => crate::substitution::SubstitutionFilter;
    Cache, cache => crate::cache::CacheFilter;
    CachePurge, cache_purge => crate::cache::PurgeFilter;
    UrlMapping, url_mapping => crate::url_mapping::UrlMappingFilter;
    Cors, cors => crate::cors::CorsFilter;
    BasicAuth, basic_auth => crate::auth::BasicAuthFilter;
    ApiKey, api_key => crate::auth::ApiKeyFilter;
    ForwardAuth, forward_auth => crate::auth::ForwardAuthFilter;
    Lua, lua => crate::lua::LuaFilter;
    Waf, waf => crate::waf::WafFilter;
    Challenge, challenge => crate::challenge::ChallengeFilter;
}

/// The compiled filters of a virtual server or a rule.
#[derive(Debug, Default)]
pub struct FilterSet {
    /// `None` disables the filter.
    entries: Vec<(FilterName, Option<Box<dyn AnyFilter>>)>,
    layer: Layer,
}

impl FilterSet {
    /// Compiles `settings`.
    ///
    /// # Errors
    /// A filter cannot be compiled on this node.
    pub fn compile(settings: &Filters, environment: &Environment<'_>) -> Result<Self, String> {
        let mut entries: Vec<_> = settings.disable.iter().map(|name| (*name, None)).collect();
        for name in FilterName::ALL {
            let filter = compile_one(*name, settings, environment)
                .map_err(|error| format!("filter {}: {error}", name.as_str()))?;
            entries.extend(filter.map(|filter| (*name, Some(filter))));
        }
        Ok(Self { entries, layer: environment.layer })
    }

    /// Whether this set configures or disables the filter `name`.
    pub fn mentions(&self, name: FilterName) -> bool {
        self.entries.iter().any(|(other, _)| *other == name)
    }

    /// Whether the filter `name` is configured and not disabled. `sets` are as for [`chain`](Self::chain).
    pub fn enables<'a>(sets: impl Iterator<Item = &'a Self>, name: FilterName) -> bool {
        Self::choose(sets).any(|(other, _)| other == name)
    }

    /// The chain for a request. `sets` are those of the virtual server and then of each matching rule. For each filter,
    /// the last set that configures or disables it wins, but see [`Layer`]. Returns `None` if no filter runs.
    pub fn chain<'a>(
        sets: impl Iterator<Item = &'a Self>,
        destination: &Destination,
    ) -> Option<Chain<'a>> {
        Chain::new(Self::choose(sets), destination)
    }

    /// The filters in effect, in the order in which they run.
    fn choose<'a>(
        sets: impl Iterator<Item = &'a Self>,
    ) -> impl Iterator<Item = (FilterName, &'a dyn AnyFilter)> {
        let mut chosen: [Option<(FilterName, &dyn AnyFilter)>; FilterName::ALL.len()] = [None; _];
        let mut layers = [Layer::Server; FilterName::ALL.len()];
        // The filters of earlier layers that stay in effect.
        let mut kept = Vec::new();
        for set in sets {
            for (name, filter) in &set.entries {
                let at = *name as usize;
                if layers[at] != set.layer && (name.protects() || *name == FilterName::Lua) {
                    kept.extend(chosen[at]);
                }
                (chosen[at], layers[at]) = (filter.as_deref().map(|it| (*name, it)), set.layer);
            }
        }
        let is_layered = !kept.is_empty();
        if is_layered {
            kept.extend(chosen.into_iter().flatten());
            kept.sort_by_key(|(name, _)| *name as usize);
        }
        kept.into_iter()
            .chain(chosen.into_iter().take(if is_layered { 0 } else { usize::MAX }).flatten())
    }
}
