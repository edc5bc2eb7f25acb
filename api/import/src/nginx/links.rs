//! Symbolic links that leave a root. nginx follows them, and Ballast only into directories that are listed.

use std::collections::{BTreeSet, VecDeque};

use super::files::allow_directory;
use super::location::Pass;
use crate::context::Context;
use crate::files::{join, parent};

/// The most directory entries that are examined for one root, nearest first.
const ENTRY_MAX_COUNT: usize = 5_000;
/// The limit of `symlink_targets`.
const TARGET_MAX_COUNT: usize = 16;

/// The directories that the links below `root` lead into, as far as this machine has the root.
pub(super) fn targets(cx: &mut Context<'_>, pass: &Pass<'_, '_>, root: &str) -> Vec<String> {
    if let Some(line) = pass.scope.enabled(cx, "disable_symlinks") {
        cx.differs(
            line.id,
            note!("Links within the root are followed, and other links never are.").visible(),
        );
        return Vec::new();
    }
    let mut known = pass.config.link_targets.borrow_mut();
    let targets = known.entry(root.to_owned()).or_insert_with(|| find(cx, root));
    if let Some(line) = pass.scope.list(&["root", "alias"]).pop().filter(|_| !targets.is_empty()) {
        let why = note!(
            "Symbolic links lead from this root into {}. Check that `symlink_targets` lists no directory with secrets.",
            targets.join(", ")
        );
        cx.differs(line.id, why);
    }
    targets.iter().for_each(|it| allow_directory(cx, it));
    targets.clone()
}

fn find(cx: &mut Context<'_>, root: &str) -> Vec<String> {
    let source = cx.files.source;
    let (mut open, mut found, mut count) = (VecDeque::from([root.to_owned()]), BTreeSet::new(), 0);
    while let Some(directory) = open.pop_front() {
        for name in source.list(&directory).unwrap_or_default().iter().take(ENTRY_MAX_COUNT - count)
        {
            count += 1;
            let path = join(&directory, name);
            match source.link(&path).map(|it| absolute(&directory, &it)) {
                Some(target) if source.list(&target).is_some() => found.extend([target]),
                Some(target) => found.extend([parent(&target).to_owned()]),
                None => open.extend((!name.starts_with('.')).then_some(path)),
            }
        }
    }
    cx.spend(count);
    let is_within =
        |path: &str, outer: &str| path.strip_prefix(outer).is_some_and(|it| it.starts_with('/'));
    found.retain(|it| it.len() > 1 && it != root && !is_within(it, root));
    let outermost = found.iter().filter(|it| !found.iter().any(|outer| is_within(it, outer)));
    outermost.take(TARGET_MAX_COUNT).cloned().collect()
}

/// The target of a link in `directory`, without `.` and `..`.
fn absolute(directory: &str, target: &str) -> String {
    let start = if target.starts_with('/') { "" } else { directory };
    let mut segments = Vec::new();
    for segment in start.split('/').chain(target.split('/')).filter(|it| !["", "."].contains(it)) {
        if segment == ".." {
            segments.pop();
        } else {
            segments.push(segment);
        }
    }
    format!("/{}", segments.join("/"))
}
