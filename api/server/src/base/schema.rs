//! References to the schemas of the OpenAPI document.

use ballast_model::Kind;
use serde_json::{Value, json};

/// The schema of a type.
pub fn schema(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

/// The schema of `wrapper<spec of kind>`.
pub(crate) fn schema_of(wrapper: &str, kind: Kind) -> Value {
    let spec = match kind {
        Kind::AcmeAccount => "AcmeAccountSpec",
        Kind::Certificate => "CertificateSpec",
        Kind::Script => "ScriptSpec",
        Kind::WafRuleSet => "WafRuleSetSpec",
        Kind::BgpPeer => "BgpPeerSpec",
        Kind::DnsZone => "DnsZoneSpec",
        Kind::GlobalName => "GlobalNameSpec",
        Kind::GlobalSite => "GlobalSiteSpec",
        Kind::Mesh => "MeshSpec",
        Kind::MeshService => "MeshServiceSpec",
        Kind::CredentialSet => "CredentialSetSpec",
        Kind::IdentityProvider => "IdentityProviderSpec",
        Kind::JwtProvider => "JwtProviderSpec",
        Kind::Monitor => "MonitorSpec",
        Kind::Node => "NodeSpec",
        Kind::Policy => "PolicySpec",
        Kind::Pool => "PoolSpec",
        Kind::Region => "RegionSpec",
        Kind::Token => "TokenSpec",
        Kind::TrafficGroup => "TrafficGroupSpec",
        Kind::User => "UserSpec",
        Kind::VirtualServer => "VirtualServerSpec",
    };
    schema(&format!("{wrapper}_{spec}"))
}
