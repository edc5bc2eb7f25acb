//! The command reference, made from the help that the programs print.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::process;

/// A heading and the help of `program` and of each of its subcommands, at any depth.
pub(crate) fn markdown(program: &Path) -> Result<String> {
    let name = program.file_name().unwrap_or_default().to_string_lossy();
    let mut text = String::new();
    let mut shared = Vec::new();
    let mut pending = vec![Vec::<String>::new()];
    while let Some(path) = pending.pop() {
        // An empty environment, because the help shows the values of variables.
        let help = process::output(Command::new(program).env_clear().args(&path).arg("--help"))?;
        let below = subcommands(&help).rev().map(|it| [&path[..], &[it.to_owned()]].concat());
        pending.extend(below);
        let title = [&[name.to_string()], &path[..]].concat().join(" ");
        let level = if path.is_empty() { "##" } else { "###" };
        let mut blocks = blocks(&help);
        if path.is_empty() {
            shared.clone_from(&blocks);
        } else {
            blocks.retain(|block| !block.starts_with(' ') || !shared.contains(block));
        }
        text += &format!("{level} {title}\n\n```text\n{}\n```\n\n", joined(&blocks));
    }
    Ok(text)
}

fn subcommands(help: &str) -> impl DoubleEndedIterator<Item = &str> {
    let lines = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    let lines = lines.take_while(|line| !line.is_empty()).filter(|line| !line.starts_with("   "));
    let names: Vec<_> = lines.filter_map(|line| line.split_whitespace().next()).collect();
    names.into_iter().filter(|name| *name != "help")
}

/// The help as headings, lines of text, and options or arguments with their descriptions. Blank lines are left out.
fn blocks(help: &str) -> Vec<String> {
    const DESCRIPTION_INDENT: &str = "          ";
    let mut blocks: Vec<String> = Vec::new();
    for line in help.lines().map(str::trim_end).filter(|line| !line.is_empty()) {
        match blocks.last_mut().filter(|_| line.starts_with(DESCRIPTION_INDENT)) {
            Some(block) => *block += &format!("\n{line}"),
            None => blocks.push(line.to_owned()),
        }
    }
    blocks.retain(|block| !block.starts_with("  -h, --help") && !block.starts_with("  help "));
    blocks
}

/// Puts a blank line before each heading, and drops those with nothing below them.
fn joined(blocks: &[String]) -> String {
    let mut text = String::new();
    for (i, block) in blocks.iter().enumerate() {
        let is_empty = blocks.get(i + 1).is_none_or(|next| !next.starts_with(' '));
        if block == "Options:" && is_empty {
            continue;
        }
        text += if block.starts_with(' ') { "\n" } else { "\n\n" };
        text += block;
    }
    text.trim_start().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELP: &str = "Manage members\n\nUsage: ctl member <COMMAND>\n\nCommands:\n  drain  Drain it\n  enable  Enable it\n  \
                        help  Print this\n\nOptions:\n  -h, --help\n          Print help\n";

    #[test]
    fn subcommands_are_found_and_the_help_option_is_left_out() {
        assert_eq!(subcommands(HELP).collect::<Vec<_>>(), ["drain", "enable"]);
        assert_eq!(
            joined(&blocks(HELP)),
            "Manage members\n\nUsage: ctl member <COMMAND>\n\nCommands:\n  drain  Drain it\n  enable  Enable it"
        );
    }
}
