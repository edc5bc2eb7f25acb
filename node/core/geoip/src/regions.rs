//! Turns the countries, continents and AS numbers of regions into networks.
//!
//! The planes only ever see networks, so policies, scripts and kernel modes need no database lookups.

use std::collections::HashMap;
use std::sync::Arc;

use ballast_model::config::Table;
use ballast_model::{Cidr, RegionSpec, Resource};
use ipnet::IpNet;
use maxminddb::{MaxMindDbError, WithinOptions};

use crate::record::Record;
use crate::{Database, Geoip};

/// Resolves regions, and keeps the results for those that do not change.
pub struct RegionResolver {
    geoip: Arc<Geoip>,
    /// The last input and its result.
    last: (Table<RegionSpec>, Table<RegionSpec>),
    /// The networks of each selection in use.
    networks: Vec<(RegionSpec, Vec<Cidr>)>,
}

impl RegionResolver {
    /// A resolver that uses these databases.
    pub fn new(geoip: Arc<Geoip>) -> Self {
        Self { geoip, last: Default::default(), networks: Vec::new() }
    }

    /// The regions with the networks of their selections added to `cidrs`. A new selection reads the whole database, which
    /// can take seconds.
    pub fn resolve(&mut self, regions: &Table<RegionSpec>) -> Table<RegionSpec> {
        if !self.last.0.is_same(regions) {
            let users = || regions.iter().filter(|region| region.spec.uses_geoip());
            self.look_up(users().map(|region| selection(&region.spec)).collect());
            let resolved =
                users().fold(regions.clone(), |table, region| table.with(self.resolved(region)));
            self.last = (regions.clone(), resolved);
        }
        self.last.1.clone()
    }

    fn resolved(&self, region: &Arc<Resource<RegionSpec>>) -> Arc<Resource<RegionSpec>> {
        let is_unchanged = self.last.0.get(&region.name).is_some_and(|it| Arc::ptr_eq(it, region));
        if let Some(known) = self.last.1.get(&region.name).filter(|_| is_unchanged) {
            return Arc::clone(known);
        }
        let (mut resolved, wanted) = (Resource::clone(region), selection(&region.spec));
        resolved
            .spec
            .cidrs
            .extend(self.networks.iter().filter(|it| it.0 == wanted).take(1).flat_map(|it| &it.1));
        Arc::new(resolved)
    }

    fn look_up(&mut self, mut selections: Vec<RegionSpec>) {
        self.networks.retain(|known| selections.contains(&known.0));
        selections.retain(|selection| !self.networks.iter().any(|known| known.0 == *selection));
        let mut found = vec![Vec::new(); selections.len()];
        for database in self
            .geoip
            .0
            .iter()
            .filter(|it| selections.iter().any(|selection| it.is_used_by(selection)))
        {
            if let Err(error) = database.collect(&selections, &mut found) {
                tracing::error!(database = database.info.database_type, %error, "cannot read a GeoIP database to its end");
            }
        }
        let cidrs = found.iter().map(|networks| {
            IpNet::aggregate(networks)
                .iter()
                .map(|it| Cidr::around(it.addr(), it.prefix_len()))
                .collect()
        });
        self.networks.extend(selections.into_iter().zip(cidrs));
    }
}

impl Database {
    fn is_used_by(&self, selection: &RegionSpec) -> bool {
        (self.info.has_countries && !selection.countries.is_empty())
            || (self.info.has_continents && !selection.continents.is_empty())
            || (self.info.has_asns && !selection.asns.is_empty())
    }

    /// Adds each network to the lists of the selections that match it.
    fn collect(
        &self,
        selections: &[RegionSpec],
        lists: &mut [Vec<IpNet>],
    ) -> Result<(), MaxMindDbError> {
        // Many networks share a record.
        let mut matches: HashMap<Option<usize>, Vec<usize>> = HashMap::new();
        for found in self.reader.networks(WithinOptions::default())? {
            let found = found?;
            let matching = matches.entry(found.offset()).or_insert_with(|| {
                let record = found.decode::<Record<'_>>().ok().flatten().unwrap_or_default();
                (0..selections.len()).filter(|at| is_selected(&selections[*at], &record)).collect()
            });
            for at in matching {
                let network = found.network()?;
                lists[*at].extend(IpNet::new(network.ip(), network.prefix()));
            }
        }
        Ok(())
    }
}

/// The part of a region that depends on the databases.
fn selection(region: &RegionSpec) -> RegionSpec {
    let RegionSpec { countries, continents, asns, .. } = region;
    RegionSpec {
        countries: countries.clone(),
        continents: continents.clone(),
        asns: asns.clone(),
        ..RegionSpec::default()
    }
}

fn is_selected(selection: &RegionSpec, record: &Record<'_>) -> bool {
    let has = |codes: &[String], code: Option<&str>| {
        code.is_some_and(|code| codes.iter().any(|it| it.eq_ignore_ascii_case(code)))
    };
    has(&selection.countries, record.country())
        || has(&selection.continents, record.continent())
        || record.asn().is_some_and(|asn| selection.asns.contains(&asn))
}
