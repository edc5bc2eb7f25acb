//! Converts the configuration of another load balancer. It stores nothing, and reads only the files in the request.

use std::collections::BTreeMap;

use axum::http::{Method, StatusCode};
use ballast_import::{Language, MemorySource, Options, Product};
use ballast_model::{FieldErrors, Message, Role};
use serde::Deserialize;
use utoipa::ToSchema;

use crate::base::blocking::off_runtime;
use crate::base::failure::{self, Answer, Failure};
use crate::base::schema::schema;
use crate::context::call::{self, Call};
use crate::context::route::{Access, Route};

/// Leaves room for 8 MiB of files, escaped as JSON.
const BODY_MAX_BYTES: usize = 12 * 1024 * 1024;

/// The files of another load balancer.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ImportRequest {
    /// The configuration, with the includes, maps and certificates that it refers to. Files that no other file includes
    /// are read in this order, `nginx.conf` and `keepalived.conf` first.
    files: Vec<ImportFile>,
    /// The product that the files are for. If omitted, it is detected.
    product: Option<Product>,
    /// The environment variables that the files use.
    #[serde(default)]
    variables: BTreeMap<String, String>,
    /// Text to put in front of every resource name (up to 32 characters).
    #[serde(default)]
    prefix: String,
    /// Labels to add to every resource.
    #[serde(default)]
    labels: BTreeMap<String, String>,
    /// The language of the report.
    #[serde(default)]
    language: Language,
}

/// A file to import.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ImportFile {
    /// Its path. It is enough that the end matches the path in the configuration.
    name: String,
    /// Its text.
    content: String,
}

pub(crate) fn route() -> Route {
    Route::new(Method::POST, "/api/v1/import", Access::AtLeast(Role::Editor), async |call| {
        import(&call).await
    })
    .described(
        "import_configuration",
        "Converts an HAProxy, nginx, keepalived or BIG-IP configuration, without applying it",
    )
    .for_limited()
    .without_effect()
    .in_turns(|app| &app.plans)
    .reads(BODY_MAX_BYTES)
    .takes(schema("ImportRequest"))
    .answers(
        "200",
        "The converted configuration, and a report on each directive",
        schema("ImportResult"),
    )
}

async fn import(call: &Call) -> Answer {
    let request: ImportRequest = call.large_json(call::read).await?;
    off_runtime(move || convert(request)).await
}

fn convert(request: ImportRequest) -> Answer {
    let ImportRequest { files, product, variables, prefix, labels, language } = request;
    let product = product.or_else(|| files.iter().find_map(|it| Product::detect(&it.content)));
    let texts = files.iter().map(|it| (it.name.as_str(), it.content.as_str()));
    let main = product.map(|it| it.main_files(texts)).unwrap_or_default();
    let Some(product) = product.filter(|_| !main.is_empty()) else {
        return Err(invalid(
            "/files",
            "must contain a configuration file of HAProxy, nginx, keepalived or BIG-IP",
        ));
    };
    let files = files.into_iter().map(|it| (it.name, it.content.into_bytes())).collect();
    match ballast_import::import(
        product,
        &main,
        &MemorySource { files, variables },
        &Options { prefix, labels, language },
    ) {
        Ok(imported) => failure::json(StatusCode::OK, &imported),
        Err(error @ ballast_import::Error::Options(_)) => Err(invalid("", error)),
        Err(error) => Err(invalid("/files", error)),
    }
}

fn invalid(pointer: &str, why: impl std::fmt::Display) -> Failure {
    let mut errors = FieldErrors::default();
    errors.at(pointer, "invalid_value", || Message::verbatim(why));
    Failure::invalid(errors)
}
