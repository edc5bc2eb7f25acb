//! TLS to the members of pools, made ready once for each revision of settings and client certificate.
//!
//! Invariant: a pool with TLS settings is never left without: it has what its settings say, or what
//! they said before, or is unusable.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use ballast_balance::PoolRegistry;
use ballast_mesh::{Credentials, server_name};
use ballast_model::{Config, PoolSpec, PoolTls, Resource};
use ballast_tls::{MemberTls, MemberTlsError, Security, SystemRoots};

use crate::tls::CertificateStore;

/// The TLS of every pool that has settings for it.
#[derive(Debug, Default)]
pub(super) struct MemberTlsStore {
    /// By the pool's name.
    pools: BTreeMap<String, Made>,
    system: SystemRoots,
    /// This process's identity in the mesh. Renewing it changes nothing here, so connections stay open.
    pub(super) credentials: Arc<Credentials>,
    /// For the pools of mesh services, by pool: the identities on both sides, and the mTLS for them.
    meshed: BTreeMap<String, (Identities, Arc<Security>)>,
}

/// The service that a pool's workloads must be, whether there are sites, and the service of a further port.
type Identities = (String, bool, Option<String>);

#[derive(Debug)]
struct Made {
    sources: Sources,
    security: Security,
    error: Option<String>,
    /// Whether the same sources may do another time: the system's authorities could not be had.
    awaits_authorities: bool,
}

/// What a pool's TLS was made from.
#[derive(Clone, Debug, PartialEq)]
struct Sources {
    pool_uid: String,
    settings: PoolTls,
    /// Uid and revision.
    client_certificate: Option<(String, u64)>,
}

impl MemberTlsStore {
    /// Secures the pools in `registry` as `config` says. `compiled` are those compiled a moment ago;
    /// others whose client certificate has changed are added to it.
    pub(super) fn secure(
        &mut self,
        config: &Config,
        certificates: &mut CertificateStore,
        registry: &mut PoolRegistry,
        compiled: &mut Vec<String>,
    ) {
        self.pools
            .retain(|name, _| config.pools.get(name).is_some_and(|pool| pool.spec.tls.is_some()));
        let just_compiled: HashSet<String> = compiled.iter().cloned().collect();
        for pool in config.pools.iter() {
            let Some(settings) = pool.spec.member_tls() else { continue };
            let is_new = self.make(config, certificates, pool, &settings);
            let was_compiled = just_compiled.contains(&pool.name);
            if !was_compiled && !is_new {
                continue;
            }
            if let Some(made) = self.pools.get(&pool.name) {
                registry.attach(&pool.name, Arc::new(made.security.clone()));
            }
            if !was_compiled {
                compiled.push(pool.name.clone());
            }
        }
        let mut previous = std::mem::take(&mut self.meshed);
        for service in config.mesh_services.iter() {
            let name = service.spec.port_of.as_ref().unwrap_or(&service.name);
            let port = service.spec.port_of.as_ref().map(|_| service.name.as_str());
            let identities: Identities =
                (name.clone(), !config.sites.is_empty(), port.map(str::to_owned));
            for pool in &service.spec.pools {
                let kept = previous.remove(pool).filter(|it| it.0 == identities);
                let (is_new, was_compiled) = (kept.is_none(), just_compiled.contains(pool));
                let security = kept.map(|it| it.1).unwrap_or_else(|| {
                    let tls = MemberTls::for_mesh(
                        self.credentials.client_config(name),
                        port.and_then(server_name::of_port),
                        identities.1.then_some(server_name::of_site),
                    );
                    Arc::new(Security::Tls(Arc::new(tls)))
                });
                if is_new || was_compiled {
                    registry.attach(pool, Arc::<Security>::clone(&security));
                }
                if is_new && !was_compiled {
                    compiled.push(pool.clone());
                }
                self.meshed.insert(pool.clone(), (identities.clone(), security));
            }
        }
    }

    /// Whether a pool could not be secured for want of the system's authorities. Then
    /// [`secure`](Self::secure) tries again.
    pub(super) fn awaits_authorities(&self) -> bool {
        self.pools.values().any(|made| made.awaits_authorities)
    }

    /// What could not be made ready: the pool, and why in a sentence.
    pub(super) fn errors(&self) -> impl Iterator<Item = (&str, String)> + '_ {
        self.pools.iter().filter_map(|(name, made)| {
            let error = made.error.as_ref()?;
            Some((name.as_str(), format!("pool {name}: {error}")))
        })
    }

    /// Whether it made something that was not there.
    fn make(
        &mut self,
        config: &Config,
        certificates: &mut CertificateStore,
        pool: &Resource<PoolSpec>,
        settings: &PoolTls,
    ) -> bool {
        let certificate =
            settings.client_certificate.as_ref().and_then(|name| config.certificates.get(name));
        let sources = Sources {
            pool_uid: pool.uid.clone(),
            settings: settings.clone(),
            client_certificate: certificate.map(|found| (found.uid.clone(), found.revision)),
        };
        let previous = self.pools.get(&pool.name);
        let previous_try = previous.filter(|made| made.sources == sources);
        if previous_try.is_some_and(|made| !made.awaits_authorities) {
            return false;
        }
        let client = certificate.map(|found| certificates.certificate(found)).transpose();
        let mut awaits_authorities = false;
        let tls = client.and_then(|client| {
            let client = client.map(|certificate| certificate.key());
            MemberTls::new(settings, client, &mut self.system).map_err(|error| {
                awaits_authorities = matches!(error, MemberTlsError::SystemAuthorities(_));
                error.to_string()
            })
        });
        let (security, error) = match tls {
            Ok(tls) => (Security::Tls(Arc::new(tls)), None),
            Err(error) if previous_try.is_some_and(|made| made.error.as_ref() == Some(&error)) => {
                return false;
            }
            Err(error) => {
                tracing::warn!(pool = pool.name, error, "the pool's TLS settings are unusable");
                // A certificate that can't be read does not undo the one before it. Other settings
                // do: nobody asked for those of yesterday.
                let kept = previous.filter(|made| {
                    made.sources.settings == *settings && made.sources.pool_uid == pool.uid
                });
                let unusable = || Security::Unusable(error.as_str().into());
                (kept.map_or_else(unusable, |made| made.security.clone()), Some(error))
            }
        };
        self.pools.insert(pool.name.clone(), Made { sources, security, error, awaits_authorities });
        true
    }
}
