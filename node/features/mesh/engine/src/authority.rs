//! A CA of the mesh, which issues X.509-SVIDs.
//!
//! Invariant: nothing but the public key is taken from a signing request.

use std::time::Duration;

use ballast_model::INGRESS;
use ballast_model::mesh::spiffe_id;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName,
    DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData,
    SanType, SigningKey,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};
use x509_parser::certificate::X509Certificate;

use crate::credentials::Credentials;
use crate::identity::{CONTROL_PLANE, WorkloadId};

/// Certificates are backdated by this much, for peers whose clocks are behind.
pub(crate) const CLOCK_SKEW_S: u64 = 300;
const CA_LIFETIME_S: u64 = 20 * 365 * 86_400;
/// The common name of a generated CA.
const GENERATED_NAME: &str = "Ballast mesh CA";
/// Nodes hold the CA's key, so a short lifetime of their own certificates would protect nothing.
const NODE_LIFETIME_S: u64 = 7 * 86_400;

/// Why a certificate cannot be issued or used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// Generating or signing failed, or a signing request is invalid.
    #[error("cannot create the certificate: {0}")]
    Issue(#[from] rcgen::Error),
    /// Stored data cannot be read.
    #[error("cannot read {0}")]
    Unreadable(&'static str),
}

/// A CA of a mesh.
pub struct Authority {
    trust_domain: String,
    pem: CaPem,
    issuer: Issuer<'static, KeyPair>,
}

/// A CA as it is stored.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct CaPem {
    pub(crate) certificate_pem: String,
    pub(crate) key_pem: String,
}

impl Authority {
    /// Generates a CA.
    ///
    /// # Errors
    /// Generating or signing failed.
    pub fn generate(trust_domain: &str, now_s: u64) -> Result<Self, CertificateError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let mut params =
            params(GENERATED_NAME, &format!("spiffe://{trust_domain}"), now_s, CA_LIFETIME_S)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate_pem = params.self_signed(&key)?.pem();
        Self::open(trust_domain, CaPem { certificate_pem, key_pem: key.serialize_pem() })
    }

    pub(crate) fn open(trust_domain: &str, pem: CaPem) -> Result<Self, CertificateError> {
        let issuer =
            Issuer::from_ca_cert_pem(&pem.certificate_pem, KeyPair::from_pem(&pem.key_pem)?)?;
        Ok(Self { trust_domain: trust_domain.to_owned(), pem, issuer })
    }

    pub(crate) fn pem(&self) -> &CaPem {
        &self.pem
    }

    /// Its certificate.
    pub fn certificate_pem(&self) -> &str {
        &self.pem.certificate_pem
    }

    /// When its certificate expires, in seconds since the Unix epoch.
    pub fn expires_s(&self) -> u64 {
        self.read(|it| it.validity().not_after.timestamp().try_into().unwrap_or(0)).unwrap_or(0)
    }

    /// The subject of its certificate.
    pub fn subject(&self) -> String {
        self.read(|it| it.subject().to_string()).unwrap_or_default()
    }

    /// Whether a cluster has generated it.
    pub fn is_generated(&self) -> bool {
        self.subject().strip_prefix("CN=") == Some(GENERATED_NAME)
    }

    fn read<T>(&self, field: impl FnOnce(&X509Certificate<'_>) -> T) -> Option<T> {
        let block = x509_parser::pem::parse_x509_pem(self.certificate_pem().as_bytes()).ok()?.1;
        Some(field(&block.parse_x509().ok()?))
    }

    /// The SHA-256 of its certificate, in hexadecimal.
    pub fn fingerprint(&self) -> String {
        let der = CertificateDer::from_pem_slice(self.certificate_pem().as_bytes());
        der.map(|der| ballast_trust::fingerprint(&der)).unwrap_or_default()
    }

    /// Issues a workload's certificate. Returns it in PEM, followed by the CA's.
    ///
    /// # Errors
    /// The signing request is invalid.
    pub fn issue(
        &self,
        (service, name, id): (&str, &str, WorkloadId),
        request_pem: &str,
        now_s: u64,
        lifetime_s: u64,
    ) -> Result<String, CertificateError> {
        let key = CertificateSigningRequestParams::from_pem(request_pem)?.public_key;
        self.sign(
            params(name, &spiffe_id(&self.trust_domain, service), now_s, lifetime_s)?,
            id,
            &key,
        )
    }

    /// Gives a node the identity with which virtual servers call services, unless it has a current one.
    ///
    /// # Errors
    /// Generating or signing failed.
    pub fn certify_ingress(
        &self,
        credentials: &Credentials,
        now_s: u64,
    ) -> Result<(), CertificateError> {
        self.certify(credentials, INGRESS, now_s)
    }

    /// The same for the identity that it shows to sidecars.
    ///
    /// # Errors
    /// Generating or signing failed.
    pub fn certify_control_plane(
        &self,
        credentials: &Credentials,
        now_s: u64,
    ) -> Result<(), CertificateError> {
        self.certify(credentials, CONTROL_PLANE, now_s)
    }

    fn certify(
        &self,
        credentials: &Credentials,
        path: &str,
        now_s: u64,
    ) -> Result<(), CertificateError> {
        let is_fresh = credentials
            .identity()
            .is_some_and(|it| (it.not_before_s..it.renewal_s()).contains(&now_s));
        if is_fresh && credentials.ca_fingerprint() == Some(self.fingerprint()) {
            return Ok(());
        }
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let params = params(
            path,
            &format!("spiffe://{}/{path}", self.trust_domain),
            now_s,
            NODE_LIFETIME_S,
        )?;
        credentials.set(&self.sign(params, WorkloadId::random(), &key)?, &key.serialize_pem())
    }

    fn sign(
        &self,
        mut params: CertificateParams,
        id: WorkloadId,
        key: &impl PublicKeyData,
    ) -> Result<String, CertificateError> {
        params.serial_number = Some(id.serial_number().into());
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let der = self.with_exact_issuer(params.signed_by(key, &self.issuer)?.der());
        let der = der.ok_or(CertificateError::Unreadable("the CA's subject"))?;
        let format = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
        Ok(pem::encode_config(&pem::Pem::new("CERTIFICATE", der), format) + self.certificate_pem())
    }

    /// Copies the CA's subject into the issuer field, and signs again. rcgen keeps only one value of each attribute, so it
    /// would shorten a subject such as `DC=com, DC=corp`, which Active Directory's CAs have.
    fn with_exact_issuer(&self, certificate: &[u8]) -> Option<Vec<u8>> {
        let split = |der: &[u8]| {
            yasna::parse_der(der, |it| it.collect_sequence_of(|it| it.read_der())).ok()
        };
        let join = |parts: &[Vec<u8>]| {
            yasna::construct_der(|it| {
                it.write_sequence(|it| parts.iter().for_each(|part| it.next().write_der(part)));
            })
        };
        let [signed, algorithm, _] = split(certificate)?.try_into().ok()?;
        let mut fields = split(&signed)?;
        // It follows the version, the serial number and the algorithm.
        *fields.get_mut(3)? = self.read(|it| it.subject().as_raw().to_vec())?;
        let signed = join(&fields);
        let bits = self.issuer.key().sign(&signed).ok()?;
        let signature = yasna::construct_der(|it| it.write_bitvec_bytes(&bits, bits.len() * 8));
        Some(join(&[signed, algorithm, signature]))
    }
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority")
            .field("trust_domain", &self.trust_domain)
            .finish_non_exhaustive()
    }
}

/// A new private key, which stays with the sidecar, and a request to certify it.
pub struct KeyRequest {
    /// The private key.
    pub key_pem: String,
    /// The certificate signing request.
    pub request_pem: String,
}

impl KeyRequest {
    /// Generates an ECDSA P-256 key.
    ///
    /// # Errors
    /// Generating or signing failed.
    pub fn generate() -> Result<Self, CertificateError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let request_pem = CertificateParams::default().serialize_request(&key)?.pem()?;
        Ok(Self { key_pem: key.serialize_pem(), request_pem })
    }
}

fn params(
    name: &str,
    spiffe_id: &str,
    now_s: u64,
    lifetime_s: u64,
) -> Result<CertificateParams, rcgen::Error> {
    let at = |s: u64| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(s);
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    // RFC 5280 limits a common name to 64 characters.
    params.distinguished_name.push(DnType::CommonName, name.get(..64).unwrap_or(name));
    params.subject_alt_names = vec![SanType::URI(spiffe_id.try_into()?)];
    (params.not_before, params.not_after) =
        (at(now_s.saturating_sub(CLOCK_SKEW_S)), at(now_s + lifetime_s));
    Ok(params)
}
