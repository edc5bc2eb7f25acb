//! The declarative configuration: a list of drafts for each declarable kind.

use std::mem;

use serde::{Deserialize, Serialize};

use crate::base::kind::Kind;
use crate::base::resource::{Draft, Spec};
use crate::config::{AnyDraft, Config};
use crate::spec;

macro_rules! declaration {
    // The fields are in the order of the list, except that exports have always had `bgp_peers` in fourth place.
    (
        #[$_a:meta] AcmeAccount $a:tt $acme:tt
        #[$_s:meta] BackupSchedule $_schedule:tt $_undeclared:tt
        #[$_b:meta] BgpPeer $b:tt $bgp:tt
        #[$_c:meta] Certificate $c:tt $certificate:tt
        #[$_d:meta] CredentialSet $d:tt $credentials:tt
        $( $(#[$_doc:meta])* $Variant:ident $path:tt $entry:tt )*
    ) => {
        declaration! {
            @ordered
            AcmeAccount $a $acme Certificate $c $certificate CredentialSet $d $credentials BgpPeer $b $bgp
            $( $Variant $path $entry )*
        }
    };
    (@ordered $( $Variant:ident($module:ident::$Spec:ident) {
        names: [$field:ident, $singular:literal, $plural:literal],
        $(since: $since:ident,)?
        $(declared: [$rank:literal, $description:literal],)?
    } )*) => {
        declaration!(@declared $($( $Variant $module $Spec $field $description )?)*);
    };
    (@declared $( $Variant:ident $module:ident $Spec:ident $field:ident $description:literal )*) => {
        /// A declarative configuration, as returned by `GET /export` and accepted by `POST /apply`.
        #[derive(Clone, Debug, Default, Serialize, Deserialize)]
        #[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
        #[serde(deny_unknown_fields, default)]
        pub struct Declaration {
            $(
                #[doc = $description]
                #[serde(skip_serializing_if = "is_omitted")]
                pub $field: Vec<Draft<spec::$module::$Spec>>,
            )*
        }

        impl Declaration {
            /// The declared part of `config`, without secrets and without the certificates that the cluster obtained.
            pub fn export(config: &Config) -> Self {
                let mut declaration = Self {
                    $( $field: config.$field.iter().map(|it| it.redacted().to_draft()).collect(), )*
                };
                declaration.certificates.retain(|it| !crate::config::is_derived(Kind::Certificate, &it.labels));
                declaration.certificates.iter_mut().for_each(|draft| draft.spec.forget_obtained());
                declaration.regions.iter_mut().for_each(|draft| draft.spec.loaded = None);
                declaration.sites.iter_mut().for_each(|draft| draft.spec.rollout = None);
                declaration
            }

            /// Every draft with its JSON pointer in the declaration, in the order of [`Kind::DECLARED`].
            pub fn into_drafts(mut self) -> Vec<(String, AnyDraft)> {
                let mut all = Vec::new();
                for kind in Kind::DECLARED {
                    let pointers = (0_usize..).map(|i| format!("/{}/{i}", kind.field()));
                    match kind {
                        $( Kind::$Variant => {
                            let drafts = mem::take(&mut self.$field).into_iter();
                            all.extend(pointers.zip(drafts.map(AnyDraft::$Variant)));
                        } )*
                        _ => {}
                    }
                }
                all
            }
        }
    };
}
for_each_kind!(declaration);

/// Older clients reject a kind that they do not know, even if its list is empty.
fn is_omitted<S: Spec>(drafts: &[Draft<S>]) -> bool {
    drafts.is_empty() && S::KIND.since() > 0
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::encoding::json::from_value;

    #[test]
    fn drafts_are_in_the_order_of_application() {
        let draft = |name: &str, spec| json!({ "name": name, "spec": spec });
        let declaration = json!({
            "certificates": [draft("c", json!({ "chain_pem": "" }))],
            "monitors": [draft("m", json!({ "type": "tcp" }))],
            "pools": [draft("b", json!({})), draft("a", json!({}))],
        });
        let drafts = from_value::<Declaration>(&declaration).unwrap().into_drafts();
        let drafts: Vec<_> = drafts.iter().map(|(at, it)| format!("{at} {}", it.name())).collect();
        assert_eq!(drafts, ["/monitors/0 m", "/pools/0 b", "/pools/1 a", "/certificates/0 c"]);
    }

    #[test]
    fn only_the_kinds_of_the_first_release_are_written_when_empty() {
        assert_eq!(
            serde_json::to_string(&Declaration::default()).unwrap(),
            r#"{"certificates":[],"jwt_providers":[],"monitors":[],"policies":[],"pools":[],"regions":[],"traffic_groups":[],"virtual_servers":[]}"#
        );
    }
}
