//! The OpenAPI schemas that every resource kind has.

use utoipa::OpenApi;

use crate::api::Page;
use crate::base::resource::{Draft, Resource};

macro_rules! schemas {
    ($( $(#[$doc:meta])* $Variant:ident($module:ident::$Spec:ident) $entry:tt )*) => {
        $( use crate::spec::$module::$Spec; )*

        #[derive(OpenApi)]
        #[openapi(components(schemas($( Draft<$Spec>, Page<Resource<$Spec>>, Resource<$Spec>, )*)))]
        struct Schemas;
    };
}
for_each_kind!(schemas);

/// A document whose components are `Draft_PoolSpec`, `Resource_PoolSpec` and `Page_Resource_PoolSpec`, the same for
/// every other kind, and the schemas that they refer to.
pub fn kind_schemas() -> utoipa::openapi::OpenApi {
    Schemas::openapi()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::kind::Kind;

    #[test]
    fn every_kind_has_its_three_schemas() {
        let schemas = kind_schemas().components.unwrap().schemas;
        for kind in Kind::ALL {
            for wrapper in ["Draft", "Resource", "Page_Resource"] {
                let name = format!("{wrapper}_{}", kind.spec_name());
                assert!(schemas.contains_key(&name), "{name}");
            }
        }
    }
}
