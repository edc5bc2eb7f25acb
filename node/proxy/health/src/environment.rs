//! What probes need from the node: decrypted passwords, the TLS settings of monitors, and the allowed programs.
//!
//! Invariant: a monitor whose password or TLS settings are unusable fails its checks; it never probes without them.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ballast_model::config::Table;
use ballast_model::pem::text_of;
use ballast_model::spec::monitor::password::Password;
use ballast_model::{CertificateSpec, Config, MonitorSpec, PoolTls, Resource, Sealed};
use ballast_tls::{MemberTls, Security, SystemRoots, pem};
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::sign::CertifiedKey;

use crate::probe::{Link, Programs};

/// Decrypts a secret with the cluster key, or says why it cannot.
pub type Unseal = Arc<dyn Fn(&Sealed) -> Result<Vec<u8>, String> + Send + Sync>;

/// The node's resources for probes.
pub struct Environment {
    unseal: Unseal,
    programs: Arc<Programs>,
    state: Mutex<State>,
    /// Only locked on blocking threads.
    system_roots: Mutex<SystemRoots>,
}

#[derive(Default)]
struct State {
    certificates: Table<CertificateSpec>,
    /// By the monitor's name.
    tls: HashMap<String, (Revisions, Arc<MemberTls>)>,
}

/// Of a monitor and of its client certificate. Revisions are Raft indexes, so a recreated resource has a new one.
type Revisions = (u64, Option<u64>);

impl Environment {
    /// An environment that decrypts secrets with `unseal` and may run `programs`.
    pub fn new(unseal: Unseal, programs: Programs) -> Self {
        let programs = Arc::new(programs);
        Self { unseal, programs, state: Mutex::default(), system_roots: Mutex::default() }
    }

    pub(crate) fn apply(&self, config: &Config) {
        let mut state = self.state();
        state.certificates = config.certificates.clone();
        state.tls.retain(|name, _| config.monitors.get(name).is_some());
    }

    /// Adds the monitor's own settings to the link that its pool provides.
    pub(crate) async fn complete(
        self: &Arc<Self>,
        link: &mut Link,
        monitor: &Resource<MonitorSpec>,
    ) -> Result<(), String> {
        link.programs = Some(Arc::clone(&self.programs));
        if let Some(sealed) = &monitor.spec.password_sealed {
            let password = (self.unseal)(sealed)
                .map_err(|error| format!("cannot decrypt the monitor's password: {error}"))?;
            link.password = Some(Password(String::from_utf8_lossy(&password).into_owned()));
        }
        if let Some(encryption) = &monitor.spec.encryption {
            link.security = match encryption.settings() {
                None => Security::Plain,
                Some(settings) => {
                    let tls = self.tls(monitor, settings).await.map_err(|error| {
                        format!("the monitor's encryption settings are unusable: {error}")
                    })?;
                    let named = link.host.as_deref().and_then(|host| tls.with_default_name(host));
                    Security::Tls(named.map_or(tls, Arc::new))
                }
            };
        }
        Ok(())
    }

    async fn tls(
        self: &Arc<Self>,
        monitor: &Resource<MonitorSpec>,
        settings: PoolTls,
    ) -> Result<Arc<MemberTls>, String> {
        let certificate = settings.client_certificate.as_ref().map(|name| {
            let found = self.state().certificates.get(name).cloned();
            found.ok_or_else(|| format!("certificate {name} does not exist"))
        });
        let certificate = certificate.transpose()?;
        let revisions = (monitor.revision, certificate.as_ref().map(|it| it.revision));
        let cached = self.state().tls.get(&monitor.name).cloned();
        if let Some((_, tls)) = cached.filter(|(built_from, _)| *built_from == revisions) {
            return Ok(tls);
        }
        let this = Arc::clone(self);
        // It may read the system's trust store.
        let building = tokio::task::spawn_blocking(move || {
            let client = certificate.map(|it| this.client_key(&it.spec)).transpose()?;
            let mut roots = this.system_roots.lock().unwrap_or_else(PoisonError::into_inner);
            MemberTls::new(&settings, client, &mut roots).map_err(|error| error.to_string())
        });
        let tls = Arc::new(building.await.map_err(|error| error.to_string())??);
        self.state().tls.insert(monitor.name.clone(), (revisions, Arc::clone(&tls)));
        Ok(tls)
    }

    fn client_key(&self, spec: &CertificateSpec) -> Result<Arc<CertifiedKey>, String> {
        let sealed = spec.private_key_sealed.as_ref();
        let sealed = sealed.ok_or("the client certificate has not been issued yet")?;
        let key = pem::private_key(&text_of(&(self.unseal)(sealed)?));
        let key = key.map_err(|error| format!("private_key_pem {error}"))?;
        let chain =
            pem::certificates(&spec.chain_pem).map_err(|error| format!("chain_pem {error}"))?;
        let key = CertifiedKey::from_der(chain, key, &default_provider());
        key.map(Arc::new).map_err(|error| error.to_string())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Without a cluster key and without programs.
impl Default for Environment {
    fn default() -> Self {
        Self::new(Arc::new(|_| Err("there is no cluster key".to_owned())), Programs::default())
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Environment").field("programs", &self.programs).finish_non_exhaustive()
    }
}
