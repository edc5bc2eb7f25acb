//! Certificates made ready for use, with what is stapled to them.
//!
//! Invariant: a staple is with its certificate only while it is good; what handshakes use is replaced
//! in one store.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::ArcSwap;
use ballast_clock::now_s;
use ballast_model::diagnostic::CertificateFault;
use ballast_model::pem::{PemFault, text_of};
use ballast_model::status::{CertificateStatus, StapleStatus};
use ballast_model::{CertificateSpec, Diagnostic, Message, Resource, Sealed, message};
use ballast_tls::leaf::{self, ChainError, LeafFacts};
use ballast_tls::ocsp::{self, StapleError, Subject};
use ballast_tls::pem;
use rustls::crypto::aws_lc_rs;
use rustls::sign::CertifiedKey;
use rustls::{SignatureAlgorithm, SignatureScheme};

/// Opens a sealed private key; the PEM, or why it can't be opened.
pub type Unseal = Arc<dyn Fn(&Sealed) -> Result<Vec<u8>, String> + Send + Sync>;

/// The certificates in use, by uid.
pub type CertificateMap = Arc<BTreeMap<String, Arc<Certificate>>>;

/// A certificate that can't be used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A certificate of the chain can't be read.
    #[error("chain_pem {0}")]
    Chain(String),
    /// The cluster gets it by itself, and has not yet.
    #[error("the CA has not issued the certificate yet")]
    Awaited,
    /// The chain is no PEM.
    #[error("chain_pem {0}")]
    ChainPem(PemFault),
    /// The private key can't be unsealed or read.
    #[error("cannot read the private key: {0}")]
    Key(String),
    /// The private key is no PEM.
    #[error("private_key_pem {0}")]
    KeyPem(PemFault),
    /// Key and leaf don't belong together, or the key's algorithm is unknown.
    #[error("the private key does not match the certificate or is not supported: {0}")]
    Mismatch(#[from] rustls::Error),
}

/// A certificate ready for use.
#[derive(Debug)]
pub struct Certificate {
    name: String,
    uid: String,
    facts: LeafFacts,
    /// In lower case.
    pub(super) server_names: Vec<String>,
    order_fault: Option<Message>,
    expiry_warning_s: i64,
    /// Whether the cluster renews it by itself.
    is_obtained: bool,
    is_fetched: bool,
    /// Without a staple.
    bare: Arc<CertifiedKey>,
    /// What handshakes use.
    current: ArcSwap<CertifiedKey>,
    /// Looked at by those who fetch and those who tell, never by a worker.
    stapled: Mutex<Stapled>,
}

/// What is known of the staple.
#[derive(Clone, Debug, Default)]
struct Stapled {
    this_update_s: i64,
    next_update_s: i64,
    is_there: bool,
    error: Option<Message>,
}

impl Certificate {
    /// Reads a certificate.
    ///
    /// # Errors
    /// Why it can't be used. A staple that is of no use does not keep a certificate from being used.
    pub fn read(spec: &CertificateSpec, unseal: &Unseal) -> Result<Self, CertificateError> {
        if spec.is_awaited() {
            return Err(CertificateError::Awaited);
        }
        let chain = pem::certificates(&spec.chain_pem).map_err(CertificateError::ChainPem)?;
        let facts =
            leaf::facts(&chain).map_err(|error| CertificateError::Chain(error.to_string()))?;
        let order_fault = leaf::check_order(&chain).err().map(|error| match error {
            ChainError::Order { number, subject } => message!(
                "tls.chain_misplaced",
                "certificate {number} ({subject}) did not issue any certificate before it; put the leaf first, \
                 followed by each issuer in turn",
                number,
                subject
            ),
            other => other.message(),
        });
        let key_pem = match (&spec.private_key_pem, &spec.private_key_sealed) {
            (Some(pem), _) => pem.clone().into_bytes(),
            (None, Some(sealed)) => unseal(sealed).map_err(CertificateError::Key)?,
            (None, None) => return Err(CertificateError::Key("no private key is set".to_owned())),
        };
        let key = pem::private_key(&text_of(&key_pem)).map_err(CertificateError::KeyPem)?;
        let bare = Arc::new(CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider())?);
        let certificate = Self {
            name: String::new(),
            uid: String::new(),
            facts,
            server_names: spec.server_names.iter().map(|it| it.to_ascii_lowercase()).collect(),
            order_fault,
            expiry_warning_s: spec.warning_s(),
            is_obtained: spec.obtained.is_some(),
            is_fetched: spec.ocsp_fetch,
            current: ArcSwap::new(Arc::clone(&bare)),
            bare,
            stapled: Mutex::default(),
        };
        if let Some(text) = &spec.ocsp_response {
            let taken = ocsp::from_text(text).and_then(|der| certificate.staple(&der, now_s()));
            if let Err(error) = taken {
                certificate.note_failure(error.message());
            }
        }
        Ok(certificate)
    }

    /// The chain and its key, with a staple if there is one.
    pub fn key(&self) -> Arc<CertifiedKey> {
        self.current.load_full()
    }

    /// The resource's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// DNS names of the leaf, in lower case.
    pub fn names(&self) -> &[String] {
        &self.facts.names
    }

    /// When the leaf expires, in seconds since the Unix epoch.
    pub(crate) fn not_after_s(&self) -> i64 {
        self.facts.not_after_s
    }

    /// When the leaf is valid, in seconds since the Unix epoch.
    pub(super) fn validity_s(&self) -> RangeInclusive<i64> {
        self.facts.not_before_s..=self.facts.not_after_s
    }

    /// IP addresses of the leaf.
    pub fn addresses(&self) -> &[std::net::IpAddr] {
        &self.facts.addresses
    }

    /// The algorithm of its key.
    pub fn algorithm(&self) -> SignatureAlgorithm {
        self.bare.key.algorithm()
    }

    /// Whether its key makes a signature of one of those kinds.
    pub fn can_sign(&self, schemes: &[SignatureScheme]) -> bool {
        self.bare.key.choose_scheme(schemes).is_some()
    }

    /// Where the staple is to be fetched, and what to send there; none where it is not wanted.
    ///
    /// # Errors
    /// It is wanted and can't be asked for.
    pub fn staple_request(&self) -> Option<Result<(&str, Vec<u8>), Message>> {
        if !self.is_fetched {
            return None;
        }
        let Some(url) = self.facts.responder_url.as_deref() else {
            return Some(Err(message!(
                "tls.ocsp_no_responder",
                "the certificate has no http:// OCSP responder URL"
            )));
        };
        let request = Subject::of_chain(&self.bare.cert).map(|subject| subject.request());
        Some(request.map(|request| (url, request)).map_err(|error| error.message()))
    }

    /// Staples that answer of the responder, if it is good at `now_s`. One that was there stays
    /// otherwise.
    ///
    /// # Errors
    /// Why it is not stapled.
    pub fn staple(&self, response: &[u8], now_s: i64) -> Result<(), StapleError> {
        let staple = Subject::of_chain(&self.bare.cert)?.staple(response, now_s)?;
        let mut key = CertifiedKey::clone(&self.bare);
        key.ocsp = Some(staple.der);
        let mut stapled = self.stapled();
        self.current.store(Arc::new(key));
        *stapled = Stapled {
            this_update_s: staple.this_update_s,
            next_update_s: staple.next_update_s,
            is_there: true,
            error: None,
        };
        Ok(())
    }

    /// Notes why there is no new staple.
    pub fn note_failure(&self, error: Message) {
        self.stapled().error = Some(error);
    }

    /// From when to when the staple is good, in s since the Unix epoch; none where there is none.
    pub fn staple_times_s(&self) -> Option<(i64, i64)> {
        let stapled = self.stapled();
        stapled.is_there.then_some((stapled.this_update_s, stapled.next_update_s))
    }

    /// Takes the staple away if its time is over at `now_s`.
    pub fn drop_expired(&self, now_s: i64) {
        let mut stapled = self.stapled();
        if stapled.is_there && stapled.next_update_s <= now_s {
            stapled.is_there = false;
            stapled.error.get_or_insert_with(|| {
                message!("tls.ocsp_last_expired", "the last OCSP response has expired")
            });
            self.current.store(Arc::clone(&self.bare));
        }
    }

    /// What there is to say of it at `now_s`.
    pub fn status(&self, now_s: i64) -> CertificateStatus {
        let facts = &self.facts;
        let (state, fault) = facts.validity(now_s, self.expiry_warning_s);
        // Why the cluster has not renewed it yet, its own status says.
        let is_told = |fault: &CertificateFault| {
            !self.is_obtained || !matches!(fault, CertificateFault::Expiring { .. })
        };
        let mut faults: Vec<_> = fault.into_iter().filter(is_told).collect();
        if facts.is_incomplete {
            faults.push(CertificateFault::ChainIncomplete {});
        }
        let order_fault = self.order_fault.as_ref().map(ToString::to_string);
        faults.extend(order_fault.map(|error| CertificateFault::ChainUnordered { error }));
        let stapled = self.stapled().clone();
        if facts.must_staple && !stapled.is_there {
            faults.push(CertificateFault::StapleMissing {});
        }
        if let Some(error) = stapled.error.as_ref().map(ToString::to_string) {
            faults.push(CertificateFault::OcspFailed { error });
        }
        let with_key = |fault: CertificateFault| {
            let cause = match fault {
                CertificateFault::ChainUnordered { .. } => self.order_fault.as_ref(),
                CertificateFault::OcspFailed { .. } => stapled.error.as_ref(),
                _ => None,
            };
            Diagnostic::from(fault).with_error_key(cause.and_then(|cause| cause.key.as_deref()))
        };
        let to_ms = |s: i64| u64::try_from(s).unwrap_or(0) * 1_000;
        CertificateStatus {
            name: self.name.clone(),
            not_before_ms: to_ms(facts.not_before_s),
            not_after_ms: to_ms(facts.not_after_s),
            state,
            must_staple: facts.must_staple,
            staple: stapled.is_there.then(|| StapleStatus {
                this_update_ms: to_ms(stapled.this_update_s),
                next_update_ms: to_ms(stapled.next_update_s),
            }),
            problems: faults.iter().map(ToString::to_string).collect(),
            diagnostics: faults.into_iter().map(with_key).collect(),
        }
    }

    /// Goes on with the staple of an earlier revision of the same certificate.
    fn take_over(&self, earlier: &Self) {
        let is_same = self.is_fetched && earlier.is_fetched && self.bare.cert == earlier.bare.cert;
        if is_same && let Some(der) = earlier.key().ocsp.as_deref() {
            // What is not good any more is fetched anew.
            let _is_over = self.staple(der, now_s());
        }
    }

    /// Has it be for that name alone.
    #[cfg(test)]
    pub(crate) fn rename(&mut self, name: String) {
        self.facts.names = vec![name];
    }

    fn stapled(&self) -> MutexGuard<'_, Stapled> {
        self.stapled.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Certificates that were read, so that each revision is read once.
pub struct CertificateStore {
    unseal: Unseal,
    read: HashMap<String, (u64, Result<Arc<Certificate>, String>)>,
    /// Those that can be used; none where it has to be made anew.
    usable: Option<CertificateMap>,
}

impl CertificateStore {
    /// An empty store.
    pub fn new(unseal: Unseal) -> Self {
        Self { unseal, read: HashMap::new(), usable: None }
    }

    /// The certificate as of its present revision.
    ///
    /// # Errors
    /// Why it can't be used, in a sentence.
    pub fn certificate(
        &mut self,
        resource: &Resource<CertificateSpec>,
    ) -> Result<Arc<Certificate>, String> {
        let known = self.read.get(&resource.uid);
        if let Some((revision, read)) = known
            && *revision == resource.revision
        {
            return read.clone();
        }
        let earlier = known.and_then(|(_, read)| read.as_ref().ok());
        let read = match Certificate::read(&resource.spec, &self.unseal) {
            Ok(mut certificate) => {
                certificate.name.clone_from(&resource.name);
                certificate.uid.clone_from(&resource.uid);
                if let Some(earlier) = earlier {
                    certificate.take_over(earlier);
                }
                Ok(Arc::new(certificate))
            }
            Err(error) => Err(format!("certificate {:?}: {error}", resource.name)),
        };
        self.read.insert(resource.uid.clone(), (resource.revision, read.clone()));
        self.usable = None;
        read
    }

    /// Whether the certificate with that uid was read and can't be used.
    pub fn is_broken(&self, uid: &str) -> bool {
        self.read.get(uid).is_some_and(|(_, read)| read.is_err())
    }

    /// Forgets certificates whose uid `is_kept` denies.
    pub fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        let before = self.read.len();
        self.read.retain(|uid, _| is_kept(uid));
        if self.read.len() != before {
            self.usable = None;
        }
    }

    /// Those that can be used; the same map for as long as they are the same.
    pub fn usable(&mut self) -> CertificateMap {
        let read = &self.read;
        let usable = self.usable.get_or_insert_with(|| {
            let usable = read.iter().filter_map(|(uid, (_, read))| {
                read.as_ref().ok().map(|certificate| (uid.clone(), Arc::clone(certificate)))
            });
            Arc::new(usable.collect())
        });
        Arc::clone(usable)
    }
}

#[cfg(test)]
pub(crate) mod tests;
