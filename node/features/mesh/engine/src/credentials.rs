//! A process's certificate in the mesh, and the TLS configurations that use it.
//!
//! Invariant: every handshake reads the current certificate, CAs and revocations, and no session is resumed. So neither a
//! renewal nor a revocation needs a new TLS configuration.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use ballast_model::limits::MESH_OFFLINE_MAX_S;
use ballast_model::mesh::MeshCas;
use ballast_trust::ServerChain;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{
    CertificateError as Invalid, ClientConfig, DigitallySignedStruct, DistinguishedName, Error,
    PeerIncompatible, ServerConfig, SignatureScheme, version,
};

use crate::authority::CertificateError;
use crate::identity::{CONTROL_PLANE, Identity, WorkloadId};
use crate::server_name;

static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(ballast_tls::suite::provider(&[], &[])));

/// A certificate with its key, and the workloads that are revoked. Without a certificate, every handshake fails.
#[derive(Debug, Default)]
pub struct Credentials {
    own: ArcSwapOption<Own>,
    revoked: ArcSwap<BTreeSet<WorkloadId>>,
    /// Without them, only the CA of its own certificate is trusted.
    cas: ArcSwapOption<MeshCas>,
}

#[derive(Debug)]
struct Own {
    key: Arc<CertifiedKey>,
    identity: Identity,
    ca_fingerprint: String,
}

impl Credentials {
    /// Replaces the certificate. `chain_pem` ends with its CA.
    ///
    /// # Errors
    /// The chain or the key cannot be read, or they do not match.
    pub fn set(&self, chain_pem: &str, key_pem: &str) -> Result<(), CertificateError> {
        let read = || {
            let chain: Vec<_> = CertificateDer::pem_slice_iter(chain_pem.as_bytes())
                .collect::<Result<_, _>>()
                .ok()?;
            let [leaf, ca] = chain.as_slice() else { return None };
            let (identity, ca_fingerprint) = (Identity::of(leaf)?, ballast_trust::fingerprint(ca));
            let key = PrivateKeyDer::from_pem_slice(key_pem.as_bytes()).ok()?;
            let key = Arc::new(CertifiedKey::from_der(chain, key, &PROVIDER).ok()?);
            Some(Own { key, identity, ca_fingerprint })
        };
        let own =
            read().ok_or(CertificateError::Unreadable("the certificate or its private key"))?;
        self.own.store(Some(Arc::new(own)));
        Ok(())
    }

    /// Replaces the list of revoked workloads.
    pub fn set_revoked<'a>(&self, ids: impl IntoIterator<Item = &'a String>) {
        self.revoked
            .store(Arc::new(ids.into_iter().filter_map(|id| WorkloadId::parse(id)).collect()));
    }

    /// Replaces the CAs of a mesh whose CA has been rotated.
    pub fn set_cas(&self, cas: Option<MeshCas>) {
        self.cas.store(cas.map(Arc::new));
    }

    /// The generation of those CAs, unless its certificate must be replaced first.
    pub fn ca_generation(&self) -> Option<u32> {
        let cas = self.cas.load_full()?;
        cas.is_current(&self.ca_fingerprint()?).then_some(cas.generation)
    }

    fn trusted(&self) -> Vec<String> {
        match &*self.cas.load() {
            Some(cas) => cas.trusted.clone(),
            None => self.ca_fingerprint().into_iter().collect(),
        }
    }

    /// Verifies its own certificate, as a peer would.
    pub(crate) fn verify_own(self: &Arc<Self>) -> Result<(), Error> {
        let key = self.key().ok_or(Error::NoCertificatesPresented)?;
        let (leaf, rest) = key.cert.split_first().ok_or(Error::NoCertificatesPresented)?;
        let clients = Clients { credentials: Arc::clone(self), is_control_plane: false };
        clients.verify_client_cert(leaf, rest, UnixTime::now()).map(drop)
    }

    /// Whether that workload is revoked.
    pub fn is_revoked(&self, id: WorkloadId) -> bool {
        self.revoked.load().contains(&id)
    }

    /// What its certificate says.
    pub fn identity(&self) -> Option<Identity> {
        self.own.load().as_ref().map(|own| own.identity.clone())
    }

    /// The fingerprint of its CA.
    pub fn ca_fingerprint(&self) -> Option<String> {
        self.own.load().as_ref().map(|own| own.ca_fingerprint.clone())
    }

    /// For connections to the workloads of `service`.
    pub fn client_config(self: &Arc<Self>, service: &str) -> ClientConfig {
        let (credentials, path) = (Arc::clone(self), format!("service/{service}"));
        self.connecting(move |chain| {
            let (trusted, mut sent) =
                (credentials.trusted(), chain.intermediates.iter().map(ballast_trust::fingerprint));
            let issuer = sent.find(|it| trusted.contains(it)).ok_or(Invalid::UnknownIssuer)?;
            match credentials.is_revoked(verify_server(chain, &issuer, &path)?.workload) {
                true => Err(Invalid::Revoked.into()),
                false => Ok(()),
            }
        })
    }

    /// For a sidecar's connections to nodes. It presents its certificate if it has one.
    pub fn control_client_config(self: &Arc<Self>, ca_fingerprint: String) -> ClientConfig {
        self.connecting(move |chain| verify_server(chain, &ca_fingerprint, CONTROL_PLANE).map(drop))
    }

    /// For a node that accepts sidecars. They may have no certificate yet, or one that expired while they were offline.
    /// Those that ask for the CA of `newest` are shown that certificate instead.
    pub fn control_server_config(self: &Arc<Self>, newest: &Arc<Self>) -> ServerConfig {
        self.accepting(
            true,
            Arc::new(ByCa { oldest: Arc::clone(self), newest: Arc::clone(newest) }),
        )
    }

    pub(crate) fn key(&self) -> Option<Arc<CertifiedKey>> {
        self.own.load().as_ref().map(|own| Arc::clone(&own.key))
    }

    #[expect(clippy::expect_used, reason = "the default provider supports TLS 1.3")]
    pub(crate) fn accepting(
        self: &Arc<Self>,
        is_control_plane: bool,
        certificate: Arc<dyn ResolvesServerCert>,
    ) -> ServerConfig {
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&PROVIDER))
            .with_protocol_versions(&[&version::TLS13])
            .expect("TLS 1.3 is supported")
            .with_client_cert_verifier(Arc::new(Clients {
                credentials: Arc::clone(self),
                is_control_plane,
            }))
            .with_cert_resolver(certificate);
        config.send_tls13_tickets = 0;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config
    }

    #[expect(clippy::expect_used, reason = "the default provider supports TLS 1.3")]
    fn connecting(
        self: &Arc<Self>,
        check: impl Fn(&ServerChain<'_>) -> Result<(), Error> + Send + Sync + 'static,
    ) -> ClientConfig {
        let verifier = ballast_trust::server_verifier(&PROVIDER, check);
        let mut config =
            ballast_trust::client_builder(Arc::clone(&PROVIDER), &[&version::TLS13], verifier)
                .expect("TLS 1.3 is supported")
                .with_client_cert_resolver(Arc::<Self>::clone(self));
        config.resumption = Resumption::disabled();
        config
    }
}

fn verify_server(
    chain: &ServerChain<'_>,
    ca_fingerprint: &str,
    path: &str,
) -> Result<Identity, Error> {
    chain.verify_issuer_fingerprint(ca_fingerprint)?;
    Identity::of(chain.leaf)
        .filter(|it| it.path() == Some(path))
        .ok_or(Invalid::NotValidForName.into())
}

impl ResolvesClientCert for Credentials {
    fn resolve(
        &self,
        _issuers: &[&[u8]],
        _schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        self.key()
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// A node's certificates from the two CAs of a rotation.
#[derive(Debug)]
struct ByCa {
    oldest: Arc<Credentials>,
    newest: Arc<Credentials>,
}

impl ResolvesServerCert for ByCa {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let newest = self.newest.ca_fingerprint().map(|it| server_name::of_ca(&it));
        match hello.server_name().is_some_and(|it| newest.as_deref() == Some(it)) {
            true => self.newest.key(),
            false => self.oldest.key(),
        }
    }
}

#[derive(Debug)]
struct Clients {
    credentials: Arc<Credentials>,
    is_control_plane: bool,
}

impl ClientCertVerifier for Clients {
    fn client_auth_mandatory(&self) -> bool {
        !self.is_control_plane
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let identity = Identity::of(leaf).ok_or(Invalid::UnknownIssuer)?;
        // The registry decides who may renew, so a long outage need not end with a new token for every workload.
        let is_excused = self.is_control_plane
            && (1..=MESH_OFFLINE_MAX_S)
                .contains(&now.as_secs().saturating_sub(identity.not_after_s));
        let now = if is_excused {
            UnixTime::since_unix_epoch(Duration::from_secs(identity.not_after_s))
        } else {
            now
        };
        let verifier =
            ballast_trust::pinned_ca_client_verifier(&PROVIDER, self.credentials.trusted());
        let verified = verifier.verify_client_cert(leaf, intermediates, now)?;
        match self.credentials.is_revoked(identity.workload) {
            true => Err(Invalid::Revoked.into()),
            false => Ok(verified),
        }
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _leaf: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls12NotOfferedOrEnabled.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            leaf,
            signature,
            &PROVIDER.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        PROVIDER.signature_verification_algorithms.supported_schemes()
    }
}
