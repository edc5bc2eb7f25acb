//! Finds certificates and keys, which BIG-IP keeps under names such as `:Common:www.crt_54321_1`.

use serde_json::Value;

use super::Objects;
use crate::context::Context;
use crate::directive::Directive;
use crate::files::{file_name, join, parent};

/// Where the filestore is, in an extracted UCS archive and in a copy of `/config`.
const STORES: [&str; 2] = ["var/tmp/filestore_temp/files_d", "filestore/files_d"];

/// A reference to the file that `line` names: one next to the configuration, or else in the filestore.
/// AS3 has the text itself in place of a name.
pub(super) fn reference(cx: &mut Context<'_>, objects: &Objects<'_>, line: &Directive) -> Value {
    if line.arg(0).contains("-----BEGIN") {
        return line.arg(0).into();
    }
    let path = path(cx, objects, line);
    cx.file_reference(&path)
}

pub(super) fn path(cx: &mut Context<'_>, objects: &Objects<'_>, line: &Directive) -> String {
    let name = file_name(line.arg(0));
    let stored = if cx.files.find(name).is_some() { None } else { find(cx, objects, line) };
    stored.unwrap_or_else(|| name.to_owned())
}

fn find(cx: &mut Context<'_>, objects: &Objects<'_>, line: &Directive) -> Option<String> {
    // A certificate and its key can have the same name.
    let kind = if line.name() == "key" { "key-file" } else { "file" };
    let (object, id) = (objects.by_name.get(&(kind, super::short(line.arg(0))))?, line.id);
    let (_, tail) = object.child("cache-path")?.arg(0).split_once("/files_d/")?;
    // A partition's file is three levels below the root of the archive.
    let mut directory = parent(&cx.records[id.0].file).to_owned();
    for _ in 0..4 {
        let mut paths = STORES.iter().map(|store| join(&directory, &join(store, tail)));
        if let Some(file) = paths.find_map(|it| cx.files.open(&it)) {
            return Some(file.path.clone());
        }
        directory = match file_name(&directory) {
            "" | "." | ".." => join(&directory, ".."),
            _ => parent(&directory).to_owned(),
        };
    }
    None
}
