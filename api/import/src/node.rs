//! What the result needs in `node.toml`, which only a node's administrator can change.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::json;

use crate::files::stem;
use crate::output::Names;

const SCRIPT_DIRECTORY: &str = "/etc/ballast/imported";

#[derive(Default)]
pub(crate) struct NodeSettings {
    pub(crate) directories: BTreeSet<String>,
    pub(crate) socket_directories: BTreeSet<String>,
    /// The commands to run when a group changes its owner, by event and group.
    pub(crate) hooks: BTreeMap<(&'static str, String), Vec<String>>,
    /// The names of the monitors' programs, by command.
    programs: HashMap<String, String>,
    names: Names,
}

impl NodeSettings {
    /// Allows a command as a monitor's program, and returns the program's name.
    pub(crate) fn program(&mut self, command: &str) -> String {
        self.named_program(command.split_whitespace().next().unwrap_or(command), command)
    }

    /// The same for a command whose first word is not a suitable name.
    pub(crate) fn named_program(&mut self, name: &str, command: &str) -> String {
        let name = crate::output::resource_name(&stem(name).replace('.', "-"));
        self.programs.entry(command.to_owned()).or_insert_with(|| self.names.unique(&name)).clone()
    }

    /// The settings. Scripts that they refer to are in comments.
    pub(crate) fn toml(&self) -> String {
        let is_inside = |path: &str| {
            path.match_indices('/').any(|(at, _)| at > 0 && self.directories.contains(&path[..at]))
        };
        let outermost: BTreeSet<_> = self.directories.iter().filter(|it| !is_inside(it)).collect();
        let mut tables = Vec::new();
        if !outermost.is_empty() {
            tables.push(format!("[filters]\nallowed_directories = {}\n", json!(outermost)));
        }
        if !self.socket_directories.is_empty() {
            tables.push(format!(
                "[data_plane]\nunix_socket_directories = {}\n",
                json!(self.socket_directories)
            ));
        }
        if !self.programs.is_empty() {
            let programs: BTreeMap<_, _> =
                self.programs.iter().map(|(command, name)| (name, command)).collect();
            let lines = programs.into_iter().map(|(name, command)| {
                match command.contains(' ') || !command.starts_with('/') {
                    true => setting_with_script(name, name, std::slice::from_ref(command)),
                    false => format!("{name} = {}\n", json!(command)),
                }
            });
            tables.push(format!("[monitors.programs]\n{}", lines.collect::<String>()));
        }
        if !self.hooks.is_empty() {
            let cases = self.hooks.iter().map(|((event, group), commands)| {
                format!("  \"{event} {group}\") {} ;;", commands.join("; "))
            });
            let lines: Vec<_> = ["case \"$1 $2\" in".to_owned()]
                .into_iter()
                .chain(cases)
                .chain(["esac".to_owned()])
                .collect();
            tables
                .push(format!("[ha]\n{}", setting_with_script("hook_program", "failover", &lines)));
        }
        tables.join("\n")
    }
}

fn setting_with_script(key: &str, name: &str, lines: &[String]) -> String {
    let path = format!("{SCRIPT_DIRECTORY}/{name}.sh");
    let lines: String =
        lines.iter().map(|it| format!("#   {}\n", it.replace(char::is_control, " "))).collect();
    format!(
        "# Save as {path}, and make it executable:\n#   #!/bin/sh\n{lines}{key} = {}\n",
        json!(path)
    )
}
