//! Gives the planes a configuration in which countries, continents and AS numbers have become networks.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result};
use arc_swap::ArcSwapOption;
use ballast_geoip::{Geoip, RegionResolver};
use ballast_model::{Kind, ResourceRef, Snapshot};

pub struct NodeGeoip {
    pub databases: Arc<Geoip>,
    resolver: Arc<Mutex<RegionResolver>>,
    /// A region that controls access, and that the databases cannot resolve.
    unresolved: ArcSwapOption<String>,
}

impl NodeGeoip {
    /// A damaged file fails a reload, because the old process keeps its data. At a cold start it is only skipped.
    pub fn open(paths: &[PathBuf], is_successor: bool) -> Result<Self> {
        let opened = Geoip::open(paths).or_else(|error| {
            if is_successor {
                return Err(error);
            }
            tracing::error!(%error, "cannot load geoip.databases; continuing with the readable files");
            let readable = paths.iter().filter(|it| Geoip::open(std::slice::from_ref(it)).is_ok());
            Geoip::open(&readable.cloned().collect::<Vec<_>>())
        });
        let databases = Arc::new(opened.context("cannot load geoip.databases")?);
        let resolver = Arc::new(Mutex::new(RegionResolver::new(Arc::clone(&databases))));
        Ok(Self { databases, resolver, unresolved: ArcSwapOption::empty() })
    }

    /// `snapshot` with its regions resolved.
    pub async fn resolve(&self, snapshot: &Arc<Snapshot>) -> Arc<Snapshot> {
        let (regions, databases) =
            (snapshot.state.config.regions.clone(), self.databases.databases());
        let controls_access = |name: &String| {
            let region = ResourceRef { kind: Kind::Region, name: name.clone() };
            snapshot.state.config.referrers(&region).iter().any(|it| it.kind != Kind::GlobalName)
        };
        let unresolved = regions
            .iter()
            .find(|it| !it.spec.is_resolved_by(&databases) && controls_access(&it.name));
        self.unresolved.store(unresolved.map(|it| Arc::new(it.name.clone())));
        let mut resolved = Arc::clone(snapshot);
        if regions.iter().any(|it| it.spec.uses_geoip()) {
            let (resolver, name) = (
                Arc::clone(&self.resolver),
                regions.iter().find(|it| it.spec.uses_geoip()).map(|it| it.name.clone()),
            );
            let resolving =
                move || resolver.lock().unwrap_or_else(PoisonError::into_inner).resolve(&regions);
            match tokio::task::spawn_blocking(resolving).await {
                Ok(regions) => Arc::make_mut(&mut resolved).state.config.regions = regions,
                Err(_) => self.unresolved.store(name.map(Arc::new)),
            }
        }
        resolved
    }

    /// Why the node must not attract traffic: an incomplete deny list would let clients in.
    pub fn fault(&self) -> Option<String> {
        self.unresolved
            .load()
            .as_ref()
            .map(|name| format!("geoip.databases in node.toml cannot resolve region {name}"))
    }
}
