//! Settings for members that speak FastCGI or uwsgi instead of HTTP.

use std::collections::BTreeMap;

use super::PoolSpec;
use super::http2::MemberProtocol;
use super::unix_socket::is_normalized;
use crate::base::message::Message;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

const PATH_MAX_BYTES: usize = 1_024;
const LIST_MAX_COUNT: usize = 32;
const PARAMETER_MAX_COUNT: usize = 64;
const PARAMETER_NAME_MAX_BYTES: usize = 128;
const PARAMETER_VALUE_MAX_BYTES: usize = 4_096;

/// How requests are mapped to scripts on FastCGI members, such as PHP-FPM. Ballast does not read the members' files:
/// the script is determined from the request path alone.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FastCgiSettings {
    /// Document root on the members, such as `/var/www/app/public`. It is sent as `DOCUMENT_ROOT`, and `SCRIPT_FILENAME`
    /// is this directory followed by the script's path. Required unless `script_extensions` is empty and there is no
    /// `front_controller`.
    pub root: Option<String>,
    /// File name extensions of the scripts that clients may request. The path is split after the first segment with
    /// such an extension, and the rest becomes `PATH_INFO`. Other paths go to `front_controller`, or get 404. If empty,
    /// every request goes to `front_controller` or, without one, has its whole path in `SCRIPT_NAME`.
    #[field(default = vec![".php".to_owned()], count = 0..=LIST_MAX_COUNT)]
    pub script_extensions: Vec<String>,
    /// File name of the script that handles paths ending in a slash.
    #[field(default = "index.php")]
    pub index: String,
    /// Path of the script that handles all requests that do not name a script, such as `/index.php` for Laravel, Symfony
    /// or WordPress. If omitted, such requests get 404.
    pub front_controller: Option<String>,
    /// Path at which the application is mounted, such as `/blog`, if a rule removes that prefix. It is added to
    /// `SCRIPT_NAME` and `DOCUMENT_URI`, so that the application builds correct URLs.
    pub script_prefix: Option<String>,
    /// Directories that are handled by their own `index` rather than by `front_controller`, such as `/wp-admin/`. Each
    /// must start and end with a slash, and does not include its subdirectories.
    #[field(omit_default, count = 0..=LIST_MAX_COUNT)]
    pub index_directories: Vec<String>,
    /// Whether to run scripts below a directory whose name has a file extension, as in `/example.com/index.php`. If
    /// false, such a path does not name a script, which keeps PHP from running `/upload.jpg` for `/upload.jpg/x.php`.
    #[field(omit_default)]
    pub allow_dotted_directories: bool,
    /// PHP-FPM's `ping.path`, such as `/ping`. An `http` monitor with this path reaches PHP-FPM itself rather than a
    /// script; clients do not. If omitted, monitor paths are mapped to scripts like any other request.
    pub ping_path: Option<String>,
    /// Extra parameters to send, by name. They replace standard variables and request headers of the same name. Values
    /// are literal text of up to 4,096 bytes and are not secret.
    #[field(omit_default, count = 0..=PARAMETER_MAX_COUNT)]
    pub parameters: BTreeMap<String, String>,
}

/// Settings for members that speak uwsgi, the native protocol of the uWSGI server.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UwsgiSettings {
    /// Path at which the application is mounted, such as `/app`. It is sent as `SCRIPT_NAME`, and removed from the start
    /// of `PATH_INFO` if it is there. If omitted, the application is mounted at the root.
    pub script_name: Option<String>,
    /// Extra parameters to send, by name. They replace standard variables and request headers of the same name. Values
    /// are literal text of up to 4,096 bytes and are not secret.
    #[field(omit_default, count = 0..=PARAMETER_MAX_COUNT)]
    pub parameters: BTreeMap<String, String>,
}

impl PoolSpec {
    pub(super) fn validate_cgi(&self, errors: &mut FieldErrors) {
        let sections = [
            (MemberProtocol::Fastcgi, self.fastcgi.is_some()),
            (MemberProtocol::Uwsgi, self.uwsgi.is_some()),
        ];
        for (protocol, is_set) in sections {
            let value = protocol.as_str();
            errors.require(!is_set || self.protocol == protocol, value, "not_allowed", || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "protocol",
                    value
                )
            });
        }
        match &self.fastcgi {
            Some(fastcgi) => errors.within("fastcgi", |errors| fastcgi.validate(errors)),
            None if self.protocol == MemberProtocol::Fastcgi => errors.push(
                "fastcgi",
                "required",
                message!(
                    "field.required_when",
                    "is required when {field} is {value}",
                    field = "protocol",
                    value = "fastcgi"
                ),
            ),
            None => {}
        }
        if let Some(uwsgi) = &self.uwsgi {
            errors.within("uwsgi", |errors| {
                if let Some(name) = &uwsgi.script_name {
                    validate_file_path(errors, "script_name", name);
                }
                validate_parameters(errors, &uwsgi.parameters);
            });
        }
        if self.protocol.is_cgi() && self.send_proxy_protocol.is_some() {
            let text = message!(
                "pool.proxy_protocol_with_cgi",
                "cannot be used with protocol {protocol}, which passes the client's address in REMOTE_ADDR",
                protocol = self.protocol.as_str()
            );
            errors.push("send_proxy_protocol", "not_allowed", text);
        }
    }
}

impl FastCgiSettings {
    pub(crate) fn validate(&self, errors: &mut FieldErrors) {
        let runs_scripts = !self.script_extensions.is_empty() || self.front_controller.is_some();
        match &self.root {
            Some(root) => {
                errors.require(is_path(root), "root", "invalid_path", invalid_path);
            }
            None => errors.require(!runs_scripts, "root", "required", || {
                message!(
                    "pool.fastcgi_root_required",
                    "is required to locate scripts; set it to the document root on the members, \
                     such as /var/www/html"
                )
            }),
        }
        errors.within("script_extensions", |errors| {
            for (i, extension) in self.script_extensions.iter().enumerate() {
                let is_valid = extension.strip_prefix('.').is_some_and(|rest| {
                    (1..=16).contains(&rest.len())
                        && rest.bytes().all(|b| b.is_ascii_alphanumeric())
                });
                errors.require(is_valid, i, "invalid_value", || {
                    message!(
                        "pool.invalid_script_extension",
                        "must be a dot followed by 1 to 16 letters or digits, such as .php"
                    )
                });
            }
        });
        let is_file_name = !self.index.is_empty()
            && !self.index.contains('/')
            && is_path(&format!("/{}", self.index));
        errors.require(is_file_name, "index", "invalid_path", || {
            message!(
                "pool.invalid_index",
                "must be a file name without a directory, such as index.php"
            )
        });
        for (field, path) in [
            ("front_controller", &self.front_controller),
            ("script_prefix", &self.script_prefix),
            ("ping_path", &self.ping_path),
        ] {
            if let Some(path) = path {
                validate_file_path(errors, field, path);
            }
        }
        self.validate_index_directories(errors);
        validate_parameters(errors, &self.parameters);
    }

    fn validate_index_directories(&self, errors: &mut FieldErrors) {
        let has_effect = self.index_directories.is_empty() || self.front_controller.is_some();
        errors.require(has_effect, "index_directories", "not_allowed", || {
            message!(
                "field.requires_field",
                "is only allowed when {field} is set",
                field = "front_controller"
            )
        });
        errors.within("index_directories", |errors| {
            for (i, path) in self.index_directories.iter().enumerate() {
                match is_path(path) {
                    true => errors.require(path.ends_with('/'), i, "invalid_path", || {
                        message!("pool.missing_trailing_slash", "must end with a slash")
                    }),
                    false => errors.push(i, "invalid_path", invalid_path()),
                }
            }
        });
    }
}

fn is_path(path: &str) -> bool {
    path.len() <= PATH_MAX_BYTES && is_normalized(path)
}

fn invalid_path() -> Message {
    message!(
        "pool.invalid_cgi_path",
        "must start with a slash and have at most {max} bytes, without empty, . or .. segments",
        max = PATH_MAX_BYTES
    )
}

fn validate_file_path(errors: &mut FieldErrors, field: &str, path: &str) {
    match is_path(path) {
        true => errors.require(!path.ends_with('/'), field, "invalid_path", || {
            message!("pool.trailing_slash", "must not end with a slash")
        }),
        false => errors.push(field, "invalid_path", invalid_path()),
    }
}

fn validate_parameters(errors: &mut FieldErrors, parameters: &BTreeMap<String, String>) {
    errors.within("parameters", |errors| {
        for (name, value) in parameters {
            let is_name = (1..=PARAMETER_NAME_MAX_BYTES).contains(&name.len())
                && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.'));
            errors.require(is_name, name, "invalid_name", || {
                message!(
                    "pool.invalid_parameter_name",
                    "must have a name of 1 to {max} letters, digits, underscores or dots",
                    max = PARAMETER_NAME_MAX_BYTES
                )
            });
            errors.require(name != "CONTENT_LENGTH", name, "not_allowed", || {
                message!(
                    "pool.content_length_parameter",
                    "cannot be set, because it delimits the request body"
                )
            });
            errors.length(name, value.len(), 0, PARAMETER_VALUE_MAX_BYTES);
        }
    });
}
