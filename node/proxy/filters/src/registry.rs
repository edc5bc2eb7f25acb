//! Maps filter settings to their implementations, and merges those of a virtual server and its rules.

use ballast_model::{FilterName, Filters};

use crate::chain::{AnyFilter, Chain};
use crate::context::Destination;
use crate::filter::{Environment, Filter};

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
    StaticFiles, static_files => crate::static_files::StaticFilesFilter;
    Compression, compression => crate::compression::CompressionFilter;
    ErrorPages, error_pages => crate::error_pages::ErrorPagesFilter;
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
        Ok(Self { entries })
    }

    /// Whether the filter `name` is configured and not disabled. `sets` are as for [`chain`](Self::chain).
    pub fn enables<'a>(sets: impl Iterator<Item = &'a Self>, name: FilterName) -> bool {
        let last = sets.flat_map(|set| &set.entries).filter(|(other, _)| *other == name).last();
        last.is_some_and(|(_, filter)| filter.is_some())
    }

    /// The chain for a request. `sets` are those of the virtual server and then of each matching rule. For each filter,
    /// the last set that configures or disables it wins. Returns `None` if no filter runs.
    pub fn chain<'a>(
        sets: impl Iterator<Item = &'a Self>,
        destination: &Destination,
    ) -> Option<Chain<'a>> {
        let mut chosen = [None; FilterName::ALL.len()];
        for (name, filter) in sets.flat_map(|set| &set.entries) {
            chosen[*name as usize] = filter.as_deref().map(|filter| (*name, filter));
        }
        Chain::new(chosen.iter().filter_map(|entry| *entry), destination)
    }
}
