//! The `[monitors]` table: the programs that external health checks may run.

use std::collections::BTreeMap;
use std::path::PathBuf;

use ballast_health::Programs;
use ballast_model::{FieldErrors, validate};
use serde::Deserialize;

const PROGRAM_MAX_COUNT: usize = 128;

/// The `[monitors]` table.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MonitorsConfig {
    programs: BTreeMap<String, PathBuf>,
    program_search_path: String,
    program_max_count: usize,
}

impl Default for MonitorsConfig {
    fn default() -> Self {
        Self {
            programs: BTreeMap::new(),
            program_search_path: "/usr/local/bin:/usr/bin:/bin".to_owned(),
            program_max_count: 16,
        }
    }
}

impl MonitorsConfig {
    /// A message for each invalid setting.
    pub fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        for (name, path) in &self.programs {
            let mut errors = FieldErrors::default();
            validate::name(&mut errors, "name", name);
            let errors = errors.into_vec().into_iter();
            faults.extend(
                errors.map(|it| format!("monitors.programs: the name {name:?} {}", it.message)),
            );
            if !path.is_absolute() {
                faults.push(format!("monitors.programs.{name}: must be an absolute path"));
            }
        }
        if !self.program_search_path.split(':').all(|directory| directory.starts_with('/')) {
            let fault = "monitors.program_search_path: must be absolute paths separated by colons";
            faults.push(fault.to_owned());
        }
        if !(1..=PROGRAM_MAX_COUNT).contains(&self.program_max_count) {
            faults.push(format!(
                "monitors.program_max_count: must be between 1 and {PROGRAM_MAX_COUNT}"
            ));
        }
        faults
    }

    /// The programs that external monitors may run.
    pub fn programs(&self) -> Programs {
        Programs::new(
            self.programs.clone(),
            self.program_search_path.clone(),
            self.program_max_count,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_need_plain_names_and_absolute_paths() {
        let faults = |text: &str| toml::from_str::<MonitorsConfig>(text).unwrap().faults();
        assert!(faults("programs = { lag = '/usr/local/bin/check-lag' }").is_empty());
        for (text, key) in [
            ("programs = { lag = 'check-lag' }", "monitors.programs.lag:"),
            ("programs = { 'a b' = '/bin/true' }", "monitors.programs:"),
            ("program_search_path = '/bin:'", "monitors.program_search_path:"),
            ("program_max_count = 0", "monitors.program_max_count:"),
        ] {
            assert!(matches!(&faults(text)[..], [fault] if fault.starts_with(key)), "{text}");
        }
    }
}
