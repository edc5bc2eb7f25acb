//! Converts the configuration of another load balancer to Ballast's, and reports what became of each directive.
//!
//! ```text
//! files ─► parser ─► directives ─► converter ─► resources ─► check (the model's validation) ─► YAML
//!                        └──────────── each has an entry in the report ────────────┘
//! ```
//!
//! Invariant: a restriction that cannot be converted denies the traffic that it covers.
//!
//! The crate is pure: files and environment variables come from a [`Source`].

#![forbid(unsafe_code)]

#[macro_use]
mod note;

mod address;
mod bigip;
mod context;
mod defaults;
mod directive;
mod dump;
mod files;
mod haproxy;
mod keepalived;
mod language;
mod networks;
mod nginx;
mod node;
mod output;
mod policy;
mod probe;
mod report;
mod site;
mod stream;
mod tls;
mod units;
mod x509;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::context::Context;
pub use crate::files::{INPUT_MAX_BYTES, MemorySource, Source};
pub use crate::language::Language;
pub use crate::nginx::snippet;
pub use crate::policy::for_encoded_path;
pub use crate::report::{Entry, Outcome, Remark, Report, Summary};
pub use crate::x509::{certificate_covers, has_version_1_crl};

/// A product whose configuration can be imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ImportProduct))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Product {
    /// HAProxy.
    Haproxy,
    /// nginx, NGINX Plus, Tengine or OpenResty.
    Nginx,
    /// keepalived.
    Keepalived,
    /// F5 BIG-IP: `bigip.conf`, tmsh commands or an AS3 declaration.
    Bigip,
}

impl Product {
    /// The product's own spelling of its name.
    pub fn title(self) -> &'static str {
        match self {
            Self::Haproxy => "HAProxy",
            Self::Nginx => "nginx",
            Self::Keepalived => "keepalived",
            Self::Bigip => "BIG-IP",
        }
    }

    /// The product that `text` is a configuration file of. Snippets, maps and certificates have none.
    pub fn detect(text: &str) -> Option<Self> {
        [Self::Bigip, Self::Keepalived, Self::Nginx, Self::Haproxy]
            .into_iter()
            .find(|it| it.recognizes(text))
    }

    /// Whether `text` has a top-level block or section of this product.
    pub fn recognizes(self, text: &str) -> bool {
        let lines = text.trim_start_matches('\u{feff}').lines();
        let mut lines = lines.map(|line| line.split('#').next().unwrap_or(line).trim());
        let starts = |line: &str, words| {
            directive::is_in(words, line.split([' ', '\t', '{']).next().unwrap_or(line))
        };
        match self {
            Self::Haproxy => lines.any(|it| {
                starts(it, "frontend backend listen defaults global") && !it.contains([';', '{'])
            }),
            Self::Nginx => lines.any(|it| {
                it == "server"
                    || starts(it, "http stream upstream events map server")
                        && it.replace("${", "").contains('{')
            }),
            Self::Keepalived => {
                lines.any(|it| starts(it, "vrrp_instance virtual_server global_defs vrrp_script"))
            }
            Self::Bigip => {
                ["\"Tenant\"", "\"Application\""]
                    .iter()
                    .any(|it| text.contains(it) && text.contains("\"class\""))
                    || lines.any(|it| {
                        starts(it, "ltm tmsh") || it.replacen("/", "", 1).starts_with("create ltm ")
                    })
                    || text.starts_with("#TMSH-VERSION")
            }
        }
    }

    /// Chooses the main files among pairs of a path and its text, and puts them in order.
    pub fn main_files<'a>(self, files: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<String> {
        let is_named = |path: &str, names| directive::is_in(names, files::file_name(path));
        let files = files.filter(|it| self.recognizes(it.1) || is_named(it.0, "bigip_base.conf"));
        let mut main: Vec<_> = files.map(|it| it.0.to_owned()).collect();
        main.sort_by_key(|it| !is_named(it, "nginx.conf keepalived.conf"));
        let mut prefer = |is_wanted: &dyn Fn(&str) -> bool| {
            if main.iter().any(|it| is_wanted(it)) {
                main.retain(|it| is_wanted(it));
            }
        };
        prefer(&|it| {
            !is_named(
                it,
                "*.bak *.old *.orig *.save *~ *.dpkg-old *.dpkg-dist *.rpmnew *.rpmsave *.default",
            ) && !it.contains(".diffVersions/")
        });
        // Debian's layout keeps disabled sites beside the enabled ones, and a UCS archive has F5's own files.
        if main.iter().any(|it| it.contains("sites-enabled/")) {
            main.retain(|it| !it.contains("sites-available/"));
        }
        if main.iter().any(|it| it.ends_with("/bigip.conf")) {
            main.retain(|it| is_named(it, "bigip.conf bigip_base.conf"));
        }
        main
    }
}

/// How the result is written.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Put in front of every resource name.
    pub prefix: String,
    /// Added to every resource.
    pub labels: BTreeMap<String, String>,
    /// The language of the report.
    pub language: Language,
}

/// The result of an import.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ImportResult))]
#[non_exhaustive]
pub struct Imported {
    /// The configuration to apply, including the contents of certificates, keys and other files. It is absent while a
    /// file or variable that it refers to is missing.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Object>))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration: Option<Value>,
    /// The same configuration as a file for `ballastctl apply`. It refers to other files by path.
    pub yaml: String,
    /// What became of each directive.
    pub report: Report,
}

/// Why nothing was imported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// One of the main files does not exist or is not readable.
    #[error("cannot read {0}")]
    Unreadable(String),
    /// The input exceeds a limit.
    #[error("the configuration exceeds the limit of {0}; import it in parts")]
    TooLarge(&'static str),
    /// A label or the prefix is not valid.
    #[error("{0}")]
    Options(String),
}

/// Converts the configuration in `files`, which are read in this order.
///
/// # Errors
/// A file cannot be read, or a limit is exceeded. Syntax errors are part of the report.
pub fn import(
    product: Product,
    files: &[String],
    source: &dyn Source,
    options: &Options,
) -> Result<Imported, Error> {
    output::check_options(options)?;
    let dump = match files {
        [only] if product == Product::Nginx => dump::Dump::read(only, source),
        _ => None,
    };
    let files = dump.as_ref().map_or(files, |it| std::slice::from_ref(&it.main));
    let source = dump.as_ref().map_or(source, |it| it);
    let mut cx = Context::new(product, source, files, &options.prefix);
    match product {
        Product::Haproxy => haproxy::convert(&mut cx, files)?,
        Product::Nginx => nginx::convert(&mut cx, files)?,
        Product::Keepalived => keepalived::convert(&mut cx, files)?,
        Product::Bigip => bigip::convert(&mut cx, files)?,
    }
    std::mem::take(&mut cx.sites).finish(&mut cx);
    cx.within_limits()?;
    output::finish(cx, options)
}

#[cfg(test)]
mod tests;
