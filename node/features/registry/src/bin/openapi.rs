//! Prints the OpenAPI document, which is committed as `openapi.json` next to this crate's manifest.

use std::io::Write as _;

fn main() -> std::io::Result<()> {
    let text = ballast_api::http::openapi::document_text(&ballastd_registry::without_node());
    std::io::stdout().write_all(text.as_bytes())
}
