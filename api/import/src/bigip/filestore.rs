//! Finds certificates and keys, which BIG-IP keeps under names such as `:Common:www.crt_54321_1`.

use serde_json::Value;

use super::Objects;
use crate::context::{Context, Id};
use crate::files::{file_name, join, parent};

/// Where the filestore is, in an extracted UCS archive and in a copy of `/config`.
const STORES: [&str; 2] = ["var/tmp/filestore_temp/files_d", "filestore/files_d"];

/// A reference to the file that directive `id` names: one next to the configuration, or else in the filestore.
pub(super) fn reference(cx: &mut Context<'_>, objects: &Objects<'_>, id: Id, name: &str) -> Value {
    let is_beside = cx.files.find(file_name(name)).is_some();
    let stored = if is_beside { None } else { find(cx, objects, id, name) };
    cx.file_reference(stored.as_deref().unwrap_or(file_name(name)))
}

fn find(cx: &mut Context<'_>, objects: &Objects<'_>, id: Id, name: &str) -> Option<String> {
    let object = objects.by_name.get(&("file", super::short(name)))?;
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
