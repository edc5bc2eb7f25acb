//! Settings of the error pages filter.

use std::collections::BTreeSet;

use super::FilterSettings;
use super::static_files::{HOST, base_directory, is_directory_host};
use crate::base::kind::Kind;
use crate::base::limits::{ERROR_PAGE_MAX_COUNT, POLICY_BODY_MAX_BYTES};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::policy::syntax;

/// Replaces the bodies of error responses. The status and headers such as `WWW-Authenticate`, `Retry-After` and `Allow`
/// are kept. gRPC calls are left unchanged.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ErrorPages {
    /// The pages. They apply to Ballast's own errors, including those of rules and other filters. In their content,
    /// `${request_id}` and `${block_id}` stand for the IDs of the request and of a WAF block.
    #[field(count = 1..=ERROR_PAGE_MAX_COUNT)]
    pub pages: Vec<CustomErrorPage>,
}

/// An error page: inline, from a file, or from a pool.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CustomErrorPage {
    /// Status codes that use this page (400 to 599). If empty, the page is used for every error status that has no page
    /// of its own.
    #[field(omit_default)]
    pub statuses: BTreeSet<u16>,
    /// Media type of the page, sent as `Content-Type`.
    #[field(default = html())]
    pub content_type: String,
    /// Content of the page (1 byte to 64 KiB). Set one of this, `file` and `pool`.
    pub body: Option<String>,
    /// Absolute path of a file with the content (at most 1 MiB), in a directory that `node.toml` allows. If a node
    /// cannot read it, the response is left unchanged. `${host}` stands for the request's host name.
    pub file: Option<String>,
    /// The value of `${host}` for hosts that have no directory or file of their own. If omitted, their responses are
    /// left unchanged.
    pub default_host: Option<String>,
    /// Name of a pool that serves the page (at most 1 MiB), with its own `Content-Type`. It gets a `GET` request with
    /// the client's `Host`, the status in `X-Code`, the client's `Accept` in `X-Format`, and the requested path in
    /// `X-Original-URI`. If it does not respond within 5 seconds, the response is left unchanged.
    #[field(since = MIGRATION)]
    pub pool: Option<String>,
    /// Path that is requested from `pool`, where `${status}` stands for the status code. If omitted, it is `/`.
    #[field(length = 1..=1_024, since = MIGRATION)]
    pub path: Option<String>,
    /// Whether the page also replaces members' responses with these statuses.
    #[field(default)]
    pub intercept: bool,
}

/// Stands for the status code in [`CustomErrorPage::path`].
pub const STATUS_PLACEHOLDER: &str = "${status}";

fn html() -> String {
    "text/html; charset=utf-8".to_owned()
}

impl ErrorPages {
    /// The directories that contain the pages' files.
    pub fn directories(&self) -> impl Iterator<Item = &str> {
        let files = self.pages.iter().filter_map(|page| page.file.as_deref());
        files.filter_map(|file| match file.contains(HOST) {
            true => Some(base_directory(file)),
            false => std::path::Path::new(file).parent()?.to_str(),
        })
    }
}

impl FilterSettings for ErrorPages {
    fn validate(&self, errors: &mut FieldErrors) {
        let mut taken = BTreeSet::new();
        errors.within("pages", |errors| {
            for (i, page) in self.pages.iter().enumerate().take(ERROR_PAGE_MAX_COUNT) {
                errors.within(i, |errors| {
                    validate_statuses(errors, &page.statuses, &mut taken);
                    page.validate_content(errors);
                    page.validate_host(errors);
                    page.validate_pool(errors);
                });
            }
        });
    }

    fn visit_references(&self, visit: &mut dyn FnMut(&str, Kind, &str)) {
        for (i, page) in self.pages.iter().enumerate() {
            if let Some(pool) = &page.pool {
                visit(&format!("/pages/{i}/pool"), Kind::Pool, pool);
            }
        }
    }
}

impl CustomErrorPage {
    fn validate_host(&self, errors: &mut FieldErrors) {
        let file = self.file.as_deref().unwrap_or_default();
        errors.require(
            !file.replacen(HOST, "host", 1).contains("${"),
            "file",
            "invalid_path",
            || {
                message!(
                    "static_files.invalid_root_placeholder",
                    "must not contain any placeholder other than a single {placeholder}",
                    placeholder = HOST
                )
            },
        );
        if let Some(host) = &self.default_host {
            let is_valid = file.contains(HOST) && is_directory_host(host.as_bytes());
            errors.require(is_valid, "default_host", "invalid_host", || {
                message!(
                    "error_pages.invalid_default_host",
                    "must be a lowercase host name, and file must contain {placeholder}",
                    placeholder = HOST
                )
            });
        }
    }

    fn validate_pool(&self, errors: &mut FieldErrors) {
        if let Some(pool) = &self.pool {
            crate::base::validate::name(errors, "pool", pool);
            errors.require(self.body.is_none() && self.file.is_none(), "pool", "conflict", || {
                message!("error_pages.pool_and_content", "cannot be combined with body or file")
            });
        }
        if let Some(path) = &self.path {
            let path = path.replace(STATUS_PLACEHOLDER, "");
            let is_valid = path.starts_with('/')
                && path.bytes().all(|it| it.is_ascii_graphic() && !b"#{".contains(&it));
            errors.require(is_valid && self.pool.is_some(), "path", "invalid_path", || {
                message!(
                    "error_pages.invalid_path",
                    "must be a path such as /errors/{placeholder}.html, and requires pool",
                    placeholder = STATUS_PLACEHOLDER
                )
            });
        }
    }

    fn validate_content(&self, errors: &mut FieldErrors) {
        let is_media_type = syntax::is_media_type(&self.content_type);
        errors.require(is_media_type, "content_type", "invalid_content_type", || {
            message!(
                "field.invalid_media_type",
                "must be a media type such as \"text/html; charset=utf-8\""
            )
        });
        match (&self.body, &self.file) {
            (Some(body), None) => errors.length("body", body.len(), 1, POLICY_BODY_MAX_BYTES),
            (None, Some(file)) => validate_file(errors, file),
            (Some(_), Some(_)) => errors.push(
                "file",
                "conflict",
                message!("error_pages.body_and_file", "cannot be combined with body"),
            ),
            (None, None) if self.pool.is_some() => {}
            (None, None) => errors.push(
                "body",
                "required",
                message!("error_pages.no_content", "is required unless file or pool is set"),
            ),
        }
    }
}

/// `taken` holds the statuses of earlier pages, and 0 if one of them is the default page.
pub(crate) fn validate_statuses(
    errors: &mut FieldErrors,
    statuses: &BTreeSet<u16>,
    taken: &mut BTreeSet<u16>,
) {
    let is_distinct = match statuses.is_empty() {
        true => taken.insert(0),
        false => statuses.iter().all(|status| taken.insert(*status)),
    };
    errors.require(is_distinct, "statuses", "duplicate", || {
        message!(
            "virtual_server.duplicate_error_page",
            "must not overlap with the statuses of another error page"
        )
    });
    let is_error = statuses.iter().all(|status| (400..=599).contains(status));
    errors.require(is_error, "statuses", "out_of_range", || {
        message!(
            "virtual_server.invalid_error_status",
            "must contain only error status codes (400 to 599)"
        )
    });
}

pub(crate) fn validate_file(errors: &mut FieldErrors, file: &str) {
    errors.require(is_file_path(file), "file", "invalid_path", || {
        message!(
            "error_pages.invalid_file",
            "must be the absolute path of a file, without \".\" or \"..\" segments"
        )
    });
}

fn is_file_path(path: &str) -> bool {
    let is_name = |segment| !matches!(segment, "" | "." | "..");
    path.len() <= 1024
        && !path.contains(char::is_control)
        && path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_name))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::spec::filters::compression::tests::invalid_fields;

    #[test]
    fn an_error_page_has_one_source_and_its_own_statuses() {
        let check = |pages: Value| invalid_fields(json!({"error_pages": {"pages": pages}}));
        assert!(check(json!([{"body": "a"}, {"statuses": [404], "file": "/srv/a"}])).is_empty());
        assert!(check(json!([{"file": "/srv/${host}/a", "default_host": "a.test"}])).is_empty());
        assert_eq!(check(json!([{"file": "/srv/${path}"}])), ["/error_pages/pages/0/file"]);
        let unused = json!([{"file": "/srv/a", "default_host": "a.test"}]);
        assert_eq!(check(unused), ["/error_pages/pages/0/default_host"]);
        assert_eq!(check(json!([{}])), ["/error_pages/pages/0/body"]);
        assert_eq!(check(json!([{"body": "a", "file": "/a"}])), ["/error_pages/pages/0/file"]);
        assert_eq!(check(json!([{"file": "/srv/../a"}])), ["/error_pages/pages/0/file"]);
        assert_eq!(check(json!([{"body": "a"}, {"body": "b"}])), ["/error_pages/pages/1/statuses"]);
    }
}
