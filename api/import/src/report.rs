//! The report: what became of each directive.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::Product;

/// What became of a directive, in the order of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ImportOutcome))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Outcome {
    /// It restricts access and could not be converted, so the result denies the traffic that it covers.
    Denied,
    /// The original product rejects it, or it does not do what its author meant.
    Invalid,
    /// It was not converted.
    Unconverted,
    /// It was converted, and behaves differently in some way.
    Different,
    /// It was converted.
    Converted,
    /// It does not affect traffic: process settings, tuning, logs, status pages and unused definitions.
    NotNeeded,
}

/// What became of each directive.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ImportReport))]
#[non_exhaustive]
pub struct Report {
    /// The product that the files were read as.
    pub product: Product,
    /// The number of directives with each outcome.
    pub summary: Summary,
    /// The number of resources in the result, by kind.
    pub resource_counts: BTreeMap<String, usize>,
    /// One entry per directive, sorted by outcome with `denied` first, and then by position.
    pub entries: Vec<Entry>,
    /// Differences that come from the products' defaults and not from a directive.
    pub defaults: Vec<Remark>,
    /// Files whose contents become part of the result, such as certificates, password files and maps. Ballast does not see
    /// later changes to them.
    pub copied_files: Vec<String>,
    /// Files that the configuration refers to and that were not found.
    pub missing_files: Vec<String>,
    /// Environment variables that the configuration uses and that are not set.
    pub missing_variables: Vec<String>,
    /// Settings that the result needs in `node.toml` on each traffic node, in TOML. Empty if there are none.
    pub node_settings: String,
}

/// The number of directives with each outcome.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ImportSummary))]
#[non_exhaustive]
pub struct Summary {
    /// Restrictions that were not converted, and deny their traffic.
    pub denied: usize,
    /// Errors in the original.
    pub invalid: usize,
    /// Directives that were not converted.
    pub unconverted: usize,
    /// Directives that were converted with a difference.
    pub different: usize,
    /// Directives that were converted.
    pub converted: usize,
    /// Directives that do not affect traffic.
    pub not_needed: usize,
}

impl Summary {
    /// The number of directives that affect traffic.
    pub fn relevant(&self) -> usize {
        self.denied + self.invalid + self.unconverted + self.different + self.converted
    }

    pub(crate) fn count(&mut self, outcome: Outcome) {
        *match outcome {
            Outcome::Denied => &mut self.denied,
            Outcome::Invalid => &mut self.invalid,
            Outcome::Unconverted => &mut self.unconverted,
            Outcome::Different => &mut self.different,
            Outcome::Converted => &mut self.converted,
            Outcome::NotNeeded => &mut self.not_needed,
        } += 1;
    }
}

/// One directive.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ImportEntry))]
#[non_exhaustive]
pub struct Entry {
    /// The file that contains it.
    pub file: String,
    /// Its line, counted from 1.
    pub line: usize,
    /// Its text, shortened and without passwords.
    pub directive: String,
    /// The section or object that it is in, such as `backend web`. Empty for nginx and at the top level.
    pub within: String,
    /// What became of it.
    pub outcome: Outcome,
    /// The differences, or why it was not converted and what to do instead.
    pub notes: Vec<Remark>,
}

/// A difference or a reason.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ImportNote))]
#[non_exhaustive]
pub struct Remark {
    /// The explanation.
    pub text: String,
    /// Whether clients can notice the difference.
    pub clients_notice: bool,
    /// Whether it matters only for unusual requests or applications.
    pub rare: bool,
    /// The parts of the traffic that differ, for tools that compare traffic. Examples are `request-header:NAME`,
    /// `response-header:NAME`, `path:PREFIX`, `port:NUMBER` and `error-body`.
    pub effects: Vec<String>,
}
