//! What the process is told by its environment.

use std::path::PathBuf;

/// The environment, read once.
#[derive(Clone, Default)]
pub(crate) struct Environment {
    /// `BALLAST_URL`: the node to speak with, or several, separated by commas.
    pub(crate) url: Option<String>,
    /// `BALLAST_TOKEN`: an API token.
    pub(crate) token: Option<String>,
    /// `BALLAST_CA_FINGERPRINT`: the fingerprint of the cluster's authority.
    pub(crate) ca_fingerprint: Option<String>,
    /// `BALLAST_CA_CERT`: a PEM file with the CA certificate.
    pub(crate) ca_cert: Option<PathBuf>,
    /// Where the settings are kept; none without a home.
    pub(crate) settings_path: Option<PathBuf>,
    /// The named context, from `BALLAST_CONTEXT` or the command line.
    pub(crate) context: Option<String>,
    /// The directory with a settings file for each named context.
    pub(crate) contexts_dir: Option<PathBuf>,
}

impl Environment {
    /// The environment of this process. What is set to nothing counts as not set. Secrets of CI systems and
    /// Kubernetes often end in a line break that nobody sees.
    pub(crate) fn of_process() -> Self {
        let set = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let text = |name: &str| trimmed(&set(name)?);
        let settings_path = settings_path(set("XDG_CONFIG_HOME"), set("HOME"));
        Self {
            url: text("BALLAST_URL").map(|url| url.trim_end_matches('/').to_owned()),
            token: text("BALLAST_TOKEN"),
            ca_fingerprint: text("BALLAST_CA_FINGERPRINT"),
            ca_cert: text("BALLAST_CA_CERT").map(PathBuf::from),
            context: text("BALLAST_CONTEXT"),
            contexts_dir: settings_path.as_ref().map(|path| path.with_file_name("contexts")),
            settings_path,
        }
    }
}

/// A value without white space at its ends, if anything is left.
fn trimmed(value: &str) -> Option<String> {
    let value = value.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    (!value.is_empty()).then(|| value.to_owned())
}

/// XDG Base Directory Specification: relative paths in the variable are to be ignored.
fn settings_path(config_home: Option<String>, home: Option<String>) -> Option<PathBuf> {
    let config_home = config_home.map(PathBuf::from).filter(|path| path.is_absolute());
    let directory = config_home.or_else(|| home.map(|home| PathBuf::from(home).join(".config")))?;
    Some(directory.join("ballast").join("config.toml"))
}

#[cfg(test)]
mod tests;
