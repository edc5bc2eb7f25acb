//! Scripts: Luau programs that run for connections and HTTP requests.
//!
//! The source is compiled by the API server, because this crate also runs in browsers.

use std::collections::BTreeMap;
use std::fmt;

use crate::base::kind::Kind;
use crate::base::limits::{
    SCRIPT_BODY_MAX_BYTES, SCRIPT_LIST_MAX_COUNT, SCRIPT_MAX_COUNT, SCRIPT_SOURCE_MAX_BYTES,
    SCRIPT_TIME_MAX_US,
};
use crate::base::resource::{Reference, Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// A Lua (Luau) script. It runs where a virtual server or a rule references it.
#[settings]
#[derive(Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScriptSpec {
    /// Lua (Luau) code that defines handlers such as `on_request`.
    #[field(length = 1..=SCRIPT_SOURCE_MAX_BYTES)]
    pub source: String,
    /// What happens when the script raises an error or exceeds a limit.
    #[field(default)]
    pub on_error: OnScriptError,
    /// Values that the script reads from the `parameters` table. Each can have up to 4,096 bytes.
    #[field(omit_default, count = 0..=SCRIPT_LIST_MAX_COUNT)]
    pub parameters: BTreeMap<String, String>,
    /// Pools that the script may select or send subrequests to (up to 64).
    #[field(omit_default)]
    pub pools: Vec<String>,
    /// Regions that the script may pass to `client.in_region` (up to 64).
    #[field(omit_default)]
    pub regions: Vec<String>,
    /// Key for `crypto.sign`. Write-only and stored encrypted; the script cannot read it. If omitted in an update, the
    /// current key is kept.
    #[field(length = 16..=1_024)]
    pub secret: Option<String>,
    /// The key, encrypted with the cluster key. Set by the server only, never returned.
    pub secret_sealed: Option<Sealed>,
    /// Resource limits.
    #[field(default)]
    pub limits: ScriptLimits,
}

/// What happens when a script fails.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnScriptError {
    /// The request gets 500, or the connection is reset.
    #[default]
    FailClosed,
    /// The failed handler's changes are discarded, and the request continues without the script.
    FailOpen,
}

/// Resource limits of a script.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScriptLimits {
    /// CPU time per handler call, in microseconds. Waiting for a subrequest does not count. The worker serves nothing
    /// else during this time.
    #[field(default = 1_000, range = 100..=SCRIPT_TIME_MAX_US)]
    pub time_max_us: u32,
    /// Steps per handler call. Each loop iteration, function call and return is one step.
    #[field(default = 1_000_000, range = 100..=10_000_000)]
    pub step_max_count: u32,
    /// Memory per worker, in bytes, including garbage that has not been collected yet.
    #[field(default = 16 << 20, range = 1 << 20..=64 << 20)]
    pub memory_max_bytes: u32,
    /// Size of a buffered request, response or subrequest body, in bytes.
    #[field(default = 64 << 10, range = 0..=SCRIPT_BODY_MAX_BYTES)]
    pub body_max_bytes: u32,
    /// Entries in the script's shared table.
    #[field(default = 10_000, range = 1..=100_000)]
    pub entry_max_count: u32,
}

impl ScriptSpec {
    /// A script with the default settings.
    pub fn new(source: impl Into<String>) -> Self {
        Self { source: source.into(), ..Self::default() }
    }
}

impl fmt::Debug for ScriptSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScriptSpec").field("on_error", &self.on_error).finish_non_exhaustive()
    }
}

impl Spec for ScriptSpec {
    const KIND: Kind = Kind::Script;

    fn check_rules(&self, errors: &mut FieldErrors) {
        errors.within("parameters", |errors| {
            for (name, value) in self.parameters.iter().take(SCRIPT_LIST_MAX_COUNT) {
                validate::name(errors, name, name);
                errors.length(name, value.len(), 0, 4_096);
            }
        });
        validate_names(errors, "pools", &self.pools, SCRIPT_LIST_MAX_COUNT);
        validate_names(errors, "regions", &self.regions, SCRIPT_LIST_MAX_COUNT);
    }

    fn references(&self) -> Vec<Reference> {
        let pools = list_references("/spec/pools", Kind::Pool, &self.pools);
        pools.chain(list_references("/spec/regions", Kind::Region, &self.regions)).collect()
    }

    fn inherit(&mut self, previous: &Self) {
        if self.secret.is_none() && self.secret_sealed.is_none() {
            self.secret_sealed.clone_from(&previous.secret_sealed);
        }
    }

    fn redact(&mut self) {
        (self.secret, self.secret_sealed) = (None, None);
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.secret_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.secret_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.secret_sealed.as_ref().map(|_| "secret_sealed")
    }
}

/// A reference for each of `names`, which are the list at `pointer`.
pub(crate) fn list_references<'a>(
    pointer: &'a str,
    kind: Kind,
    names: &'a [String],
) -> impl Iterator<Item = Reference> + 'a {
    let names = names.iter().enumerate();
    names.map(move |(i, name)| Reference::new(format!("{pointer}/{i}"), kind, name))
}

/// Validates a list of scripts to run.
pub(crate) fn validate_scripts(errors: &mut FieldErrors, segment: &str, names: &[String]) {
    validate_names(errors, segment, names, SCRIPT_MAX_COUNT);
}

fn validate_names(errors: &mut FieldErrors, segment: &str, names: &[String], max_count: usize) {
    errors.count(segment, names.len(), 0, max_count);
    errors.within(segment, |errors| {
        for (i, name) in names.iter().enumerate().take(max_count) {
            validate::name(errors, &i.to_string(), name);
            errors.require(!names[..i].contains(name), i, "duplicate", || {
                message!("field.duplicate", "is a duplicate of an earlier entry")
            });
        }
    });
}
