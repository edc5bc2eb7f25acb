//! The whole declared configuration: one table per kind of resource.
//!
//! Invariant: every reference points at a resource that exists, and no two virtual servers that are enabled listen
//! on the same address and port. [`Config::edited`] is the only way to a new configuration, and
//! keeps it so.

use std::sync::Arc;

use serde::ser::SerializeStruct;
use serde::{Deserialize, Serialize};

use crate::resource::{Draft, Labels, Resource, ResourceRef, Spec};
use crate::spec::acme_account::AcmeAccountSpec;
use crate::spec::bgp_peer::BgpPeerSpec;
use crate::spec::certificate::{CertificateSpec, Sealed};
use crate::spec::credential_set::CredentialSetSpec;
use crate::spec::dns_zone::DnsZoneSpec;
use crate::spec::global_name::GlobalNameSpec;
use crate::spec::global_site::GlobalSiteSpec;
use crate::spec::identity_provider::IdentityProviderSpec;
use crate::spec::jwt_provider::JwtProviderSpec;
use crate::spec::mesh::MeshSpec;
use crate::spec::mesh_service::MeshServiceSpec;
use crate::spec::monitor::MonitorSpec;
use crate::spec::node::NodeSpec;
use crate::spec::policy::{PolicySpec, RegionSpec};
use crate::spec::pool::PoolSpec;
use crate::spec::script::ScriptSpec;
use crate::spec::token::TokenSpec;
use crate::spec::traffic_group::TrafficGroupSpec;
use crate::spec::user::UserSpec;
use crate::spec::virtual_server::VirtualServerSpec;
use crate::spec::waf_rule_set::WafRuleSetSpec;
use crate::validate::FieldErrors;

mod acme;
mod any_draft;
mod edits;
mod in_use;
mod indexed;
mod invariants;
mod listeners;
mod member_states;
mod mesh;
mod modes;
mod routing;
mod table;
mod traffic_groups;
mod unix_sockets;

pub(crate) use edits::Rules;
use table::Stamp;
pub use table::Table;

/// Declares the kinds of resources: everything that goes over all of them is made from this list,
/// so that a new kind is a module under `spec` and a line here. Where there is none, it is not written down, as older
/// versions do not know it.
macro_rules! kinds {
    ($( $(#[$doc:meta])* $Variant:ident, $field:ident, $spec:ty, $singular:literal, $plural:literal
        $(, $stored:meta)?; )*) => {
        /// A kind of resource.
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        pub enum Kind {
            $( $(#[$doc])* #[serde(rename = $singular)] $Variant, )*
        }

        impl Kind {
            /// Every kind.
            pub const ALL: &[Self] = &[$( Self::$Variant ),*];

            /// The name of one, such as `virtual-server`.
            pub fn singular(self) -> &'static str {
                match self { $( Self::$Variant => $singular, )* }
            }

            /// The name of many, as in URLs, such as `virtual-servers`.
            pub fn plural(self) -> &'static str {
                match self { $( Self::$Variant => $plural, )* }
            }

            /// The key of its list in a declaration, such as `virtual_servers`.
            pub fn field(self) -> &'static str {
                match self { $( Self::$Variant => stringify!($field), )* }
            }
        }

        /// A resource of any kind.
        #[derive(Clone, Debug, PartialEq, Serialize)]
        #[serde(untagged)]
        pub enum AnyResource {
            $( $(#[$doc])* $Variant(Arc<Resource<$spec>>), )*
        }

        impl AnyResource {
            /// Its kind.
            pub fn kind(&self) -> Kind {
                match self { $( Self::$Variant(_) => Kind::$Variant, )* }
            }

            /// Its name.
            pub fn name(&self) -> &str {
                match self { $( Self::$Variant(resource) => &resource.name, )* }
            }

            /// Its identifier, which is never reused, unlike its name.
            pub fn uid(&self) -> &str {
                match self { $( Self::$Variant(resource) => &resource.uid, )* }
            }

            /// The Raft index that last changed it.
            pub fn revision(&self) -> u64 {
                match self { $( Self::$Variant(resource) => resource.revision, )* }
            }

            /// When it last changed, in ms since the Unix epoch.
            pub fn updated_at_ms(&self) -> u64 {
                match self { $( Self::$Variant(resource) => resource.updated_at_ms, )* }
            }

            /// Its labels.
            pub fn labels(&self) -> &Labels {
                match self { $( Self::$Variant(resource) => &resource.labels, )* }
            }

            /// Its free text.
            pub fn description(&self) -> &str {
                match self { $( Self::$Variant(resource) => &resource.description, )* }
            }

            /// The same without secrets: what the API shows.
            #[must_use]
            pub fn redacted(&self) -> Self {
                match self {
                    $( Self::$Variant(resource) => Self::$Variant(Arc::new(resource.redacted())), )*
                }
            }

            /// The resources that it names.
            pub fn references(&self) -> Vec<Reference> {
                match self { $( Self::$Variant(resource) => resource.spec.references(), )* }
            }

            /// The declaration that would make it.
            pub fn to_draft(&self) -> AnyDraft {
                match self { $( Self::$Variant(resource) => AnyDraft::$Variant(resource.to_draft()), )* }
            }

            /// Writes down what [`AnyResource::to_draft`] makes, without making it.
            ///
            /// # Errors
            /// Those of `serializer`.
            pub fn serialize_draft<Z: serde::Serializer>(
                &self,
                serializer: Z,
            ) -> Result<Z::Ok, Z::Error> {
                // As `AnyDraft` is written.
                let mut written = serializer.serialize_struct("AnyDraft", 2)?;
                written.serialize_field("kind", &self.kind())?;
                match self {
                    $( Self::$Variant(resource) => {
                        written.serialize_field("draft", &resource.as_draft())?;
                    } )*
                }
                written.end()
            }
        }

        /// A declaration of a resource of any kind.
        #[derive(Clone, Debug, Serialize)]
        #[serde(tag = "kind", content = "draft")]
        #[allow(clippy::large_enum_variant, reason = "drafts are few, and moved once or twice each")]
        pub enum AnyDraft {
            $( $(#[$doc])* #[serde(rename = $singular)] $Variant(Draft<$spec>), )*
        }

        impl AnyDraft {
            /// Reads a declaration of `kind`.
            ///
            /// # Errors
            /// Where `value` is not of the shape of that kind.
            #[allow(clippy::needless_pass_by_value, reason = "the signature is released")]
            pub fn from_value(
                kind: Kind,
                value: serde_json::Value,
            ) -> Result<Self, serde_json::Error> {
                Ok(match kind {
                    $( Kind::$Variant => Self::$Variant(crate::json::from_value(&value)?), )*
                })
            }

            /// Reads a declaration of `kind` from any deserializer (so that errors can have paths).
            ///
            /// # Errors
            /// Where the input is not of the shape of that kind.
            pub fn deserialize_as<'de, D: serde::Deserializer<'de>>(
                kind: Kind,
                deserializer: D,
            ) -> Result<Self, D::Error> {
                Ok(match kind {
                    $( Kind::$Variant => Self::$Variant(Draft::deserialize(deserializer)?), )*
                })
            }

            /// Its kind.
            pub fn kind(&self) -> Kind {
                match self { $( Self::$Variant(_) => Kind::$Variant, )* }
            }

            /// Its name.
            pub fn name(&self) -> &str {
                match self { $( Self::$Variant(draft) => &draft.name, )* }
            }

            /// Gives it a name.
            pub fn rename(&mut self, name: &str) {
                match self { $( Self::$Variant(draft) => name.clone_into(&mut draft.name), )* }
            }

            /// Its labels.
            pub fn labels(&self) -> &Labels {
                match self { $( Self::$Variant(draft) => &draft.labels, )* }
            }

            /// The same, to be changed.
            pub fn labels_mut(&mut self) -> &mut Labels {
                match self { $( Self::$Variant(draft) => &mut draft.labels, )* }
            }

            /// Its secret, sealed with the cluster's key, if it has one.
            pub fn sealed(&self) -> Option<&Sealed> {
                match self { $( Self::$Variant(draft) => draft.spec.sealed(), )* }
            }

            /// The same, to be sealed with another key.
            pub fn sealed_mut(&mut self) -> Option<&mut Sealed> {
                match self { $( Self::$Variant(draft) => draft.spec.sealed_mut(), )* }
            }

            /// Brings what was declared into the form in which it is stored.
            pub fn tidy(&mut self) {
                match self { $( Self::$Variant(draft) => draft.spec.tidy(), )* }
            }

            /// Notes every fault that can be seen without looking at other resources.
            pub fn validate(&self, errors: &mut FieldErrors) {
                match self { $( Self::$Variant(draft) => draft.validate(errors), )* }
            }

            /// The pointer of a field that only the server may set and that this sets, if any.
            pub fn server_only_field(&self) -> Option<&'static str> {
                match self { $( Self::$Variant(draft) => draft.spec.server_only_field(), )* }
            }

            /// Carries over what a declaration leaves out and what only the server sets, from what is stored under
            /// its name.
            pub fn inherit(&mut self, config: &Config) {
                match self {
                    $( Self::$Variant(draft) => match config.$field.get(&draft.name) {
                        Some(existing) => draft.spec.inherit(&existing.spec),
                        None => draft.spec.inherit_nothing(),
                    }, )*
                }
            }

            /// Whether making this would leave `config` as it is. Secrets must have been inherited.
            pub fn is_in(&self, config: &Config) -> bool {
                match self {
                    $( Self::$Variant(draft) => {
                        config.$field.get(&draft.name).is_some_and(|existing| draft.is_as(existing))
                    } )*
                }
            }

            /// The resources that it names.
            pub fn references(&self) -> Vec<Reference> {
                match self { $( Self::$Variant(draft) => draft.spec.references(), )* }
            }
        }

        /// The whole declared configuration.
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
        pub struct Config {
            $( $(#[$doc])* #[serde(default)] $(#[$stored])? pub $field: Table<$spec>, )*
        }

        impl Config {
            /// The resource of that kind and name.
            pub fn resource(&self, kind: Kind, name: &str) -> Option<AnyResource> {
                match kind {
                    $( Kind::$Variant => self.$field.get(name).cloned().map(AnyResource::$Variant), )*
                }
            }

            /// Every resource of that kind, by name.
            pub fn resources(&self, kind: Kind) -> Vec<AnyResource> {
                match kind {
                    $( Kind::$Variant => {
                        self.$field.iter().cloned().map(AnyResource::$Variant).collect()
                    } )*
                }
            }

            /// The same with only those resources of which `keeps` says so, by kind and labels. It may name what is
            /// no longer there: for showing, not for applying.
            #[must_use]
            pub fn filtered(&self, keeps: impl Fn(Kind, &Labels) -> bool) -> Self {
                Self { $( $field: self.$field.filtered(|labels| keeps(Kind::$Variant, labels)), )* }
            }

            fn revision(&self, kind: Kind, name: &str) -> Option<u64> {
                match kind {
                    $( Kind::$Variant => self.$field.get(name).map(|r| r.revision), )*
                }
            }

            /// Whether a resource of this kind was created or changed after index `since`.
            fn has_changed(&self, kind: Kind, since: u64) -> bool {
                match kind {
                    $( Kind::$Variant => self.$field.iter().any(|r| r.revision > since), )*
                }
            }

            fn put(&mut self, draft: AnyDraft, stamp: Stamp<'_>) {
                match draft { $( AnyDraft::$Variant(draft) => self.$field.put(draft, stamp), )* }
            }

            fn remove(&mut self, kind: Kind, name: &str) {
                match kind { $( Kind::$Variant => self.$field.remove(name), )* }
            }

            /// Calls `visit` with the kind, name and revision of every resource that has a sealed secret, and with that.
            pub fn visit_sealed(&self, mut visit: impl FnMut(Kind, &str, u64, &Sealed)) {
                $( for resource in self.$field.iter() {
                    if let Some(sealed) = resource.spec.sealed() {
                        visit(Kind::$Variant, &resource.name, resource.revision, sealed);
                    }
                } )*
            }

            /// Calls `visit` with every resource and each of its references.
            fn visit_references(&self, mut visit: impl FnMut(Kind, &str, Reference)) {
                $( for resource in self.$field.iter() {
                    for reference in resource.spec.references() {
                        visit(Kind::$Variant, &resource.name, reference);
                    }
                } )*
            }
        }
    };
}

kinds! {
    /// An account with an ACME certificate authority (CA), for automatic certificates.
    AcmeAccount, acme_accounts, AcmeAccountSpec, "acme-account", "acme-accounts",
        serde(skip_serializing_if = "Table::is_empty");
    /// A router that the nodes announce addresses to.
    BgpPeer, bgp_peers, BgpPeerSpec, "bgp-peer", "bgp-peers", serde(skip_serializing_if = "Table::is_empty");
    /// A TLS certificate and its private key.
    Certificate, certificates, CertificateSpec, "certificate", "certificates";
    /// Users and API keys for the authentication filters.
    CredentialSet, credential_sets, CredentialSetSpec, "credential-set", "credential-sets",
        serde(skip_serializing_if = "Table::is_empty");
    /// A DNS zone for global names.
    DnsZone, dns_zones, DnsZoneSpec, "dns-zone", "dns-zones", serde(skip_serializing_if = "Table::is_empty");
    /// A DNS name that resolves to the best healthy site.
    GlobalName, global_names, GlobalNameSpec, "global-name", "global-names", serde(skip_serializing_if = "Table::is_empty");
    /// A location that global names can send clients to.
    GlobalSite, global_sites, GlobalSiteSpec, "global-site", "global-sites", serde(skip_serializing_if = "Table::is_empty");
    /// An OIDC provider or LDAP directory for single sign-on (SSO).
    IdentityProvider, identity_providers, IdentityProviderSpec, "identity-provider", "identity-providers",
        serde(skip_serializing_if = "Table::is_empty");
    /// An issuer of JSON Web Tokens (JWT) and its public keys.
    JwtProvider, jwt_providers, JwtProviderSpec, "jwt-provider", "jwt-providers";
    /// The service mesh and its CA.
    Mesh, meshes, MeshSpec, "mesh", "meshes", serde(skip_serializing_if = "Table::is_empty");
    /// A service in the mesh.
    MeshService, mesh_services, MeshServiceSpec, "mesh-service", "mesh-services", serde(skip_serializing_if = "Table::is_empty");
    /// An active health check for pool members.
    Monitor, monitors, MonitorSpec, "monitor", "monitors";
    /// A machine in the cluster.
    Node, nodes, NodeSpec, "node", "nodes";
    /// Rules that route, modify or reject HTTP requests.
    Policy, policies, PolicySpec, "policy", "policies";
    /// A group of backend servers and its load balancing settings.
    Pool, pools, PoolSpec, "pool", "pools";
    /// A named IP list (CIDR set).
    Region, regions, RegionSpec, "region", "regions";
    /// A Lua script for connections and HTTP requests.
    Script, scripts, ScriptSpec, "script", "scripts", serde(skip_serializing_if = "Table::is_empty");
    /// An API token.
    Token, tokens, TokenSpec, "token", "tokens";
    /// Floating IP addresses (VIPs) that fail over together.
    TrafficGroup, traffic_groups, TrafficGroupSpec, "traffic-group", "traffic-groups";
    /// A local user account.
    User, users, UserSpec, "user", "users";
    /// A frontend: the addresses and ports that clients connect to.
    VirtualServer, virtual_servers, VirtualServerSpec, "virtual-server", "virtual-servers";
    /// Rule files for the web application firewall.
    WafRuleSet, waf_rule_sets, WafRuleSetSpec, "waf-rule-set", "waf-rule-sets", serde(skip_serializing_if = "Table::is_empty");
}

// Written out: the derived one does not see names that come through a macro.
#[cfg(feature = "openapi")]
impl utoipa::PartialSchema for Kind {
    fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
        utoipa::openapi::ObjectBuilder::new()
            .schema_type(utoipa::openapi::Type::String)
            .description(Some("Resource kind."))
            .enum_values(Some(Self::ALL.iter().map(|kind| kind.singular())))
            .into()
    }
}

#[cfg(feature = "openapi")]
impl utoipa::ToSchema for Kind {}

impl Kind {
    /// The kind of that plural name (`virtual-servers`), singular (`virtual-server`) or declaration
    /// key (`virtual_servers`).
    pub fn from_noun(noun: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .copied()
            .find(|kind| [kind.plural(), kind.singular(), kind.field()].contains(&noun))
    }

    /// Whether it is part of a declaration. Users, tokens and nodes are not: they are who acts and
    /// where, and a declaration applied elsewhere must not carry them along.
    pub fn is_declarable(self) -> bool {
        matches!(
            self,
            Self::AcmeAccount
                | Self::Certificate
                | Self::CredentialSet
                | Self::BgpPeer
                | Self::DnsZone
                | Self::GlobalName
                | Self::GlobalSite
                | Self::JwtProvider
                | Self::Mesh
                | Self::MeshService
                | Self::Monitor
                | Self::Policy
                | Self::Pool
                | Self::Region
                | Self::Script
                | Self::WafRuleSet
                | Self::TrafficGroup
                | Self::VirtualServer
        )
    }
}

/// A use of one resource by another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// Where it stands in the referring resource's document.
    pub pointer: String,
    /// What it names.
    pub target: ResourceRef,
}

impl Reference {
    /// A reference at `pointer` to the `kind` called `name`.
    pub fn new(pointer: impl Into<String>, kind: Kind, name: &str) -> Self {
        Self { pointer: pointer.into(), target: ResourceRef { kind, name: name.to_owned() } }
    }

    /// The references in the list of `names` at `pointer`.
    pub fn list(pointer: &str, kind: Kind, names: &[String]) -> impl Iterator<Item = Self> {
        names
            .iter()
            .enumerate()
            .map(move |(i, name)| Self::new(format!("{pointer}/{i}"), kind, name))
    }
}

#[cfg(test)]
mod tests;
