//! The service mesh: its trust domain, its CA, and where sidecars reach the cluster.

use std::net::{IpAddr, Ipv4Addr};

use crate::base::kind::Kind;
use crate::base::limits::{ADDRESS_MAX_COUNT, MESH_CERTIFICATE_MAX_S};
use crate::base::resource::{Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

/// The service mesh of the cluster. Creating it generates a certificate authority (CA) for workloads, which is separate
/// from the cluster's CA. A cluster has at most one mesh.
#[settings]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct MeshSpec {
    /// SPIFFE trust domain, such as `example.internal`. A service's identity is `spiffe://TRUST_DOMAIN/service/NAME`.
    /// It cannot be changed.
    #[field(length = 1..=255)]
    pub trust_domain: String,
    /// IP addresses on which traffic nodes accept sidecars. Each node uses those that it has.
    #[field(default = vec![Ipv4Addr::UNSPECIFIED.into()], count = 1..=ADDRESS_MAX_COUNT)]
    #[schema(value_type = Vec<crate::base::schema::IpAddress>)]
    pub addresses: Vec<IpAddr>,
    /// TCP port on which traffic nodes accept sidecars.
    #[field(default = 15_010, range = 1..=u16::MAX)]
    pub port: u16,
    /// Lifetime of workload certificates, in seconds. Sidecars renew after a third of it, so the mesh keeps working
    /// without the cluster for at least two thirds of it.
    #[field(default = 86_400, range = 10..=MESH_CERTIFICATE_MAX_S)]
    pub certificate_lifetime_s: u32,
    /// The CA's certificate and private key, encrypted with the cluster key. Set by the server only, never returned.
    pub ca_sealed: Option<Sealed>,
    /// Increases with each step of a CA rotation. Set by the server only, never returned.
    #[field(since = MESH_UPKEEP)]
    pub ca_generation: u32,
}

impl Spec for MeshSpec {
    const KIND: Kind = Kind::Mesh;

    fn check_rules(&self, errors: &mut FieldErrors) {
        // The SPIFFE ID standard, §2.1.
        let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-' | b'_');
        errors.require(self.trust_domain.bytes().all(is_allowed), "trust_domain", "invalid_value", || {
            message!(
                "mesh.invalid_trust_domain",
                "must consist of lowercase letters, digits, dots, hyphens and underscores, such as example.internal"
            )
        });
    }

    fn inherit(&mut self, previous: &Self) {
        // A rollback or a restore must not bring back a CA that the workloads no longer use.
        if self.ca_sealed.is_none() || self.ca_generation < previous.ca_generation {
            self.ca_sealed.clone_from(&previous.ca_sealed);
            self.ca_generation = previous.ca_generation;
        }
    }

    fn redact(&mut self) {
        (self.ca_sealed, self.ca_generation) = (None, 0);
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.ca_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.ca_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        let generation = (self.ca_generation != 0).then_some("ca_generation");
        self.ca_sealed.as_ref().map(|_| "ca_sealed").or(generation)
    }
}
