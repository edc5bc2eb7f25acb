//! The whole declared configuration: one table per kind of resource.
//!
//! Invariant: every reference points at a resource that exists, and no two virtual servers that are enabled listen
//! on the same address and port. [`Config::edited`] is the only way to a new configuration, and
//! keeps it so.

use std::sync::Arc;

use serde::ser::SerializeStruct;
use serde::{Deserialize, Serialize};

use crate::base::resource::{Draft, Labels, Resource, Sealed, Spec};
use crate::base::validate::FieldErrors;
use crate::spec;

mod acme;
mod any_draft;
pub mod defaults;
pub(crate) mod edits;
mod filters;
mod in_use;
mod incident;
pub(crate) mod indexed;
mod invariants;
mod listeners;
mod member_states;
mod mesh;
mod modes;
mod notifiers;
pub(crate) mod reading;
mod regions;
pub(crate) mod rejection;
mod routing;
mod sites;
mod table;
mod teams;
mod traffic_groups;
mod unix_sockets;

pub use crate::base::kind::Kind;
pub use crate::base::resource::Reference;
pub(crate) use edits::Rules;
pub use incident::IncidentActions;
pub use sites::{Frontend, derived_from, is_derived};
use table::Stamp;
pub use table::Table;
pub use teams::TeamUsage;

/// Generates the types that hold a resource of any kind, or of every kind.
macro_rules! config {
    ($( $(#[$doc:meta])* $Variant:ident($module:ident::$Spec:ident) {
        names: [$field:ident, $singular:literal, $plural:literal], $($rest:tt)*
    } )*) => {
        /// A resource of any kind.
        #[derive(Clone, Debug, PartialEq, Serialize)]
        #[serde(untagged)]
        pub enum AnyResource {
            $( $(#[$doc])* $Variant(Arc<Resource<spec::$module::$Spec>>), )*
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
            $( $(#[$doc])* #[serde(rename = $singular)] $Variant(Draft<spec::$module::$Spec>), )*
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
                    $( Kind::$Variant => Self::$Variant(crate::encoding::json::from_value(&value)?), )*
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

            /// Whether the document that it was read from gives the field that incident actions set.
            pub fn gives_action_field(&self) -> bool {
                match self { $( Self::$Variant(draft) => draft.gives_action_field, )* }
            }

            fn give_action_field(&mut self) {
                match self { $( Self::$Variant(draft) => draft.gives_action_field = true, )* }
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
                if config.is_awaited_by_site(self) {
                    return;
                }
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
            $(
                $(#[$doc])*
                #[serde(default, skip_serializing_if = "is_omitted")]
                pub $field: Table<spec::$module::$Spec>,
            )*
            /// The incident actions that operators started. Their effects are in the resources.
            #[serde(default, skip_serializing_if = "IncidentActions::is_empty")]
            pub actions: IncidentActions,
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
                Self {
                    $( $field: self.$field.filtered(|labels| keeps(Kind::$Variant, labels)), )*
                    actions: self.actions.clone(),
                }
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
                let (kind, name) = (draft.kind(), draft.name().to_owned());
                match draft { $( AnyDraft::$Variant(draft) => self.$field.put(draft, stamp), )* }
                self.prune_actions(kind, &name);
            }

            fn touch(&mut self, kind: Kind, name: &str, stamp: Stamp<'_>) {
                match kind { $( Kind::$Variant => self.$field.touch(name, stamp), )* }
            }

            fn remove(&mut self, kind: Kind, name: &str) {
                match kind { $( Kind::$Variant => self.$field.remove(name), )* }
                self.prune_actions(kind, name);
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
            pub fn visit_references(&self, mut visit: impl FnMut(Kind, &str, Reference)) {
                $( for resource in self.$field.iter() {
                    for reference in resource.spec.references() {
                        visit(Kind::$Variant, &resource.name, reference);
                    }
                } )*
                for site in self.sites.iter().filter(|it| it.spec.acme.is_some()) {
                    let name = spec::site::certificate_name(&site.name);
                    let reference = Reference::new("/spec/acme", Kind::Certificate, &name);
                    visit(Kind::Site, &site.name, reference);
                }
            }
        }
    };
}
for_each_kind!(config);

/// Older versions reject a kind that they do not know, even if its table is empty.
fn is_omitted<S: Spec>(table: &Table<S>) -> bool {
    table.is_empty() && S::KIND.since() > 0
}

#[cfg(test)]
mod tests;
