//! Who a certificate of the mesh belongs to.

use std::fmt;

use ballast_model::INGRESS;
use x509_parser::extensions::GeneralName;

/// The path in the SPIFFE ID that nodes show to sidecars.
pub(crate) const CONTROL_PLANE: &str = "control-plane";

/// The ID of a workload. It is part of the serial number of each of its certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WorkloadId(u128);

impl WorkloadId {
    /// A new one.
    pub fn random() -> Self {
        Self(rand::random())
    }

    /// Reads what `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        u128::from_str_radix(text, 16).ok().map(Self)
    }

    /// A serial number of 20 bytes (RFC 5280 §4.1.2.2). The first keeps it positive and of a fixed length.
    pub(crate) fn serial_number(self) -> Vec<u8> {
        [&[1][..], &self.0.to_be_bytes(), &rand::random::<[u8; 3]>()].concat()
    }
}

impl fmt::Display for WorkloadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// What a certificate says about its holder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Its SPIFFE ID.
    pub spiffe_id: String,
    /// The workload.
    pub workload: WorkloadId,
    /// The start of its validity, in seconds since the Unix epoch.
    pub not_before_s: u64,
    /// The end of its validity, in seconds since the Unix epoch.
    pub not_after_s: u64,
}

impl Identity {
    /// Reads a certificate without verifying it.
    pub fn of(der: &[u8]) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        let names = certificate.subject_alternative_name().ok()??;
        let [GeneralName::URI(spiffe_id)] = names.value.general_names.as_slice() else {
            return None;
        };
        Some(Self {
            spiffe_id: (*spiffe_id).to_owned(),
            workload: WorkloadId(u128::from_be_bytes(
                *certificate.raw_serial().get(1..)?.first_chunk()?,
            )),
            not_before_s: certificate.validity().not_before.timestamp().try_into().ok()?,
            not_after_s: certificate.validity().not_after.timestamp().try_into().ok()?,
        })
    }

    /// The workload's name in a certificate, which is not verified.
    pub fn name_in(der: &[u8]) -> Option<String> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        certificate.subject().iter_common_name().next()?.as_str().ok().map(str::to_owned)
    }

    /// The service, or [`INGRESS`]. None for the control plane, which makes no calls.
    pub fn service(&self) -> Option<&str> {
        self.path()
            .and_then(|path| path.strip_prefix("service/").or((path == INGRESS).then_some(INGRESS)))
    }

    /// When the certificate should be renewed: after a third of its lifetime.
    pub fn renewal_s(&self) -> u64 {
        let issued_s = self.not_before_s + crate::authority::CLOCK_SKEW_S;
        issued_s + self.not_after_s.saturating_sub(issued_s) / 3
    }

    pub(crate) fn path(&self) -> Option<&str> {
        Some(self.spiffe_id.strip_prefix("spiffe://")?.split_once('/')?.1)
    }
}
