//! What is wrong with a certificate.

use serde_json::json;

use super::phrase::{Phrase, duration, if_any};
use super::{Declared, Diagnostic, Subject, short};
use crate::base::kind::Kind;

diagnoses! {
    /// What is wrong with a certificate; its sentence begins with the certificate's name.
    CertificateFault {
        /// The certificate has expired, so clients reject it.
        Expired(Critical, "certificate_expired") { expired_before_s: i64 }
        says "expired {expired_before} ago", expired_before = duration(*expired_before_s);
        /// The certificate is not yet valid, so clients reject it.
        NotYetValid(Critical, "certificate_not_yet_valid") { valid_in_s: i64 }
        says "is not valid yet; it becomes valid in {valid_in}", valid_in = duration(*valid_in_s);
        /// The certificate expires within its `expiry_warning_days`.
        Expiring(Warning, "certificate_expiring") { expires_in_s: i64 }
        says "expires in {expires_in}", expires_in = duration(*expires_in_s);
        /// The chain is missing intermediate certificates between the certificate and a trusted CA.
        ChainIncomplete(Warning, "certificate_chain_incomplete") {}
        says "has an incomplete chain: an intermediate certificate is missing, so some clients cannot verify \
            it";
        /// The certificates in the chain are in the wrong order.
        ChainUnordered(Warning, "certificate_chain_unordered") { error: String }
        says "has its chain in the wrong order: {error}";
        /// The certificate requires OCSP stapling (Must-Staple), but there is no response to staple.
        StapleMissing(Warning, "certificate_staple_missing") {}
        says "requires OCSP stapling (Must-Staple), but has no OCSP response to staple";
        /// An OCSP response could not be fetched for stapling.
        OcspFailed(Warning, "certificate_ocsp_failed") { error: String }
        says "has an OCSP stapling error: {error}";
    }
}

/// A fault of a certificate as the cluster tells it: with its name, and the nodes that see it.
///
/// Its code and parameters are those of the fault, with `nodes` beside them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateProblem {
    /// The certificate.
    pub certificate: String,
    /// What a node says of it.
    pub fault: Diagnostic,
    /// Nodes that say so; empty where all do.
    pub nodes: Vec<String>,
}

impl CertificateProblem {
    /// Reads one; none where its code is not that of a certificate's fault.
    pub fn read(diagnostic: &Diagnostic) -> Option<Self> {
        let fault = diagnostic.read::<CertificateFault>()?.into();
        let certificate = diagnostic.resource.as_ref()?.name.clone();
        let nodes = diagnostic.parameters.get("nodes").cloned().unwrap_or_default();
        Some(Self { certificate, fault, nodes: serde_json::from_value(nodes).unwrap_or_default() })
    }
}

impl From<CertificateProblem> for Diagnostic {
    fn from(problem: CertificateProblem) -> Self {
        let message = problem.to_string();
        let CertificateProblem { certificate, mut fault, nodes } = problem;
        fault.parameters.insert("nodes".to_owned(), json!(nodes));
        let resource = Some(Subject::new(Kind::Certificate, &certificate));
        Self { resource, message, ..fault }
    }
}

impl CertificateProblem {
    pub(super) fn phrase(&self) -> Phrase {
        let fault = self.fault.read::<CertificateFault>().map(|fault| fault.phrase());
        phrase!(
            "certificate {certificate} {fault}{nodes}",
            certificate = &self.certificate,
            fault = fault.unwrap_or_default().in_english(short(&self.fault.message)),
            nodes = if_any(&self.nodes, |nodes| phrase!(" (node {nodes})", nodes)),
        )
    }
}

display_phrase!(CertificateProblem);
