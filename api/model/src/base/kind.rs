//! The kinds of resources, and their names.

use serde::{Deserialize, Serialize};

use crate::base::log_format;

#[macro_use]
mod list;

macro_rules! kind {
    ($( $(#[$doc:meta])* $Variant:ident($module:ident::$Spec:ident) {
        names: [$field:ident, $singular:literal, $plural:literal],
        $(since: $since:ident,)?
        $(declared: [$rank:literal, $description:literal],)?
    } )*) => {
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

            /// The kinds that a declaration can contain, in the order in which they are applied.
            pub const DECLARED: &[Self] = &by_rank([$($( (Self::$Variant, $rank), )?)*]);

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

            /// The name of its spec type, such as `VirtualServerSpec`.
            pub fn spec_name(self) -> &'static str {
                match self { $( Self::$Variant => stringify!($Spec), )* }
            }

            /// The first log format that has it.
            pub(crate) fn since(self) -> u32 {
                match self {
                    $($( Self::$Variant => log_format::$since, )?)*
                    _ => 0,
                }
            }
        }
    };
}
for_each_kind!(kind);

impl Kind {
    /// The kind of that plural name (`virtual-servers`), singular (`virtual-server`) or declaration
    /// key (`virtual_servers`).
    pub fn from_noun(noun: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .copied()
            .find(|kind| [kind.plural(), kind.singular(), kind.field()].contains(&noun))
    }

    /// Whether a declaration can contain it. Accounts, backup schedules and nodes belong to one cluster, and must
    /// not be copied when its declaration is applied to another.
    pub fn is_declarable(self) -> bool {
        Self::DECLARED.contains(&self)
    }

    /// Whether a scoped account can change resources of this kind at all. A new kind is closed until it is listed here.
    pub fn is_for_teams(self) -> bool {
        matches!(
            self,
            Self::Certificate
                | Self::CredentialSet
                | Self::GlobalName
                | Self::JwtProvider
                | Self::MeshService
                | Self::Monitor
                | Self::Policy
                | Self::Pool
                | Self::Region
                | Self::Script
                | Self::Site
                | Self::VirtualServer
                | Self::WafRuleSet
        )
    }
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

/// Sorts kinds by rank at compile time. Equal ranks are a compile error.
const fn by_rank<const N: usize>(ranked: [(Kind, u32); N]) -> [Kind; N] {
    let mut sorted = [ranked[0].0; N];
    let mut i = 0;
    while i < N {
        let (mut position, mut other) = (0, 0);
        while other < N {
            assert!(other == i || ranked[other].1 != ranked[i].1, "two kinds have the same rank");
            position += (ranked[other].1 < ranked[i].1) as usize;
            other += 1;
        }
        sorted[position] = ranked[i].0;
        i += 1;
    }
    sorted
}
