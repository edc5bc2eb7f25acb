//! Problems and reasons in Simplified Chinese.

mod diagnostic;

use ballast_model::Diagnostic;
use ballast_model::catalog::Catalog;

use super::plane_name;

pub(crate) fn text(_: &Catalog, diagnostic: &Diagnostic) -> Option<String> {
    diagnostic::text(diagnostic)
}
