//! The kinds of resources, one module each.

use crate::base::kind::Kind;
use crate::base::settings::{Settings, Shape};

pub mod acme_account;
pub mod backup_schedule;
pub mod bgp_peer;
pub mod certificate;
pub mod credential_set;
pub mod discovery_source;
pub mod dns_zone;
pub mod filters;
pub(crate) mod geoip;
pub mod global_name;
pub mod global_site;
pub mod identity_provider;
pub mod incident;
pub mod jwt_provider;
pub mod mesh;
pub mod mesh_service;
pub mod monitor;
pub mod node;
pub mod notifier;
pub mod policy;
pub mod pool;
pub mod scope;
pub mod script;
pub mod security;
pub mod site;
pub mod team;
pub mod tls;
pub mod token;
pub mod traffic_group;
pub mod user;
pub mod virtual_server;
pub mod waf_rule_set;

macro_rules! shape_of {
    ($( $(#[$doc:meta])* $Variant:ident($module:ident::$Spec:ident) $entry:tt )*) => {
        /// The structure of a kind's spec.
        pub(crate) fn shape_of(kind: Kind) -> Shape {
            match kind { $( Kind::$Variant => $module::$Spec::shape(), )* }
        }
    };
}
for_each_kind!(shape_of);
