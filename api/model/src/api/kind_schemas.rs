//! The OpenAPI schemas that every resource kind has.

use serde_json::{Map, Value};
use utoipa::OpenApi;

use crate::api::Page;
use crate::base::kind::Kind;
use crate::base::resource::{Draft, Resource};
use crate::base::settings::schema::collect_types;
use crate::spec::shape_of;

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

/// Adds the defaults and limits that the fields of specs declare to the `schemas` of an OpenAPI document.
pub fn complete_spec_schemas(schemas: &mut Map<String, Value>) {
    let mut types = Vec::new();
    Kind::ALL.iter().for_each(|kind| collect_types(shape_of(*kind), &mut types));
    for declared in types {
        let name = declared.name;
        if let Some(schema) = schemas.get_mut(name) {
            declared.complete(schema);
        }
        // These contain a copy of their spec's schema.
        for wrapper in ["Draft", "Resource"] {
            if let Some(schema) = schemas.get_mut(&format!("{wrapper}_{name}")) {
                declared.complete(&mut schema["properties"]["spec"]);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
