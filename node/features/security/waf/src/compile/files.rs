//! Decides in which order files are loaded, and resolves the paths in directives. Nothing is read from disk.

use std::collections::{BTreeMap, BTreeSet};

use super::Diagnostic;
use super::lexer::{self, Directive};

const INCLUDE_MAX_DEPTH: usize = 16;

/// Contents by path.
pub(crate) type Files<'a> = BTreeMap<&'a str, &'a str>;

/// Returns all directives in load order, and the paths of their files.
pub(super) fn load(files: &Files<'_>) -> Result<(Vec<Directive>, Vec<String>), Diagnostic> {
    let has_setup = files.keys().any(|path| basename(path) == "crs-setup.conf");
    let is_loaded = |path: &&str| {
        path.ends_with(".conf") || (!has_setup && basename(path) == "crs-setup.conf.example")
    };
    let mut paths: Vec<_> = files.keys().copied().filter(is_loaded).collect();
    let mut including = BTreeSet::new();
    for path in &paths {
        if lexer::directives(path, files[path])?.iter().any(is_include) {
            including.insert(*path);
        }
    }
    // A file with `Include` directives states its own order.
    paths.sort_by_key(|path| (!including.contains(path), rank(basename(path)), basename(path)));
    let mut loaded = (Vec::new(), Vec::new());
    paths.into_iter().try_for_each(|path| load_file(files, path, 0, &mut loaded))?;
    Ok(loaded)
}

fn rank(name: &str) -> u8 {
    match name {
        "modsecurity.conf" => 0,
        _ if name.starts_with("crs-setup.conf") => 1,
        _ if name.ends_with("-config.conf") => 2,
        _ if name.starts_with("REQUEST-") || name.starts_with("RESPONSE-") => 4,
        _ if name.ends_with("-after.conf") => 5,
        _ => 3,
    }
}

fn is_include(directive: &Directive) -> bool {
    matches!(directive.name.as_str(), "include" | "includeoptional")
}

fn load_file(
    files: &Files<'_>,
    path: &str,
    depth: usize,
    loaded: &mut (Vec<Directive>, Vec<String>),
) -> Result<(), Diagnostic> {
    if loaded.1.iter().any(|other| other == path) {
        return Ok(());
    }
    loaded.1.push(path.to_owned());
    for directive in lexer::directives(path, files[path])? {
        if !is_include(&directive) {
            loaded.0.push(directive);
            continue;
        }
        let wanted = directive.arguments.join(" ");
        let found = resolve(files, path, &wanted);
        if found.is_empty() && directive.name == "include" {
            return Err(directive.diagnostic(missing(&wanted)));
        }
        if depth == INCLUDE_MAX_DEPTH {
            return Err(directive.diagnostic("includes are nested too deeply"));
        }
        found.into_iter().try_for_each(|path| load_file(files, path, depth + 1, loaded))?;
    }
    Ok(())
}

/// The path and the content of the data file that a directive in `from` names.
pub(super) fn data<'a>(
    files: &Files<'a>,
    from: &str,
    wanted: &str,
) -> Result<(&'a str, &'a str), String> {
    match resolve(files, from, wanted)[..] {
        [path] => Ok((path, files[path].trim_start_matches('\u{feff}'))),
        [] => Err(missing(wanted)),
        [first, second, ..] => Err(format!("`{wanted}` could be `{first}` or `{second}`")),
    }
}

fn missing(path: &str) -> String {
    format!("the rule set has no file `{path}`; upload it together with the rules")
}

/// Finds files next to `from`, or else by the longest common suffix, so that absolute paths keep working.
fn resolve<'a>(files: &Files<'a>, from: &str, wanted: &str) -> Vec<&'a str> {
    let beside = format!("{}{wanted}", &from[..from.len() - basename(from).len()]);
    let score = |path: &str| {
        let common = |wanted: &str| {
            wanted.rsplit('/').zip(path.rsplit('/')).take_while(|(a, b)| is_like(a, b)).count()
        };
        let depth = path.split('/').count();
        match common(wanted) {
            _ if common(&beside) == depth && beside.split('/').count() == depth => usize::MAX,
            // `plugins/*.conf` must not select the files of another directory.
            1 if wanted.contains('*') && depth > 1 => 0,
            count => count,
        }
    };
    let best = files.keys().map(|path| score(path)).max().unwrap_or(0).max(1);
    files.keys().copied().filter(|path| score(path) == best).collect()
}

fn is_like(glob: &str, name: &str) -> bool {
    glob.split_once('*').map_or(glob == name, |(prefix, suffix)| {
        name.strip_prefix(prefix).is_some_and(|rest| rest.ends_with(suffix))
    })
}

fn basename(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
