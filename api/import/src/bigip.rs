//! F5 BIG-IP. `bigip.conf`, tmsh commands and AS3 declarations are all read into the objects of `bigip.conf`.

mod as3;
mod cases;
mod effects;
mod filestore;
mod irule;
mod listeners;
mod messages;
mod modules;
mod monitors;
mod names;
mod parse;
mod policies;
mod pools;
mod profiles;
mod responses;
mod selection;
mod ssl;
mod target;
mod tcl;
mod values;
mod virtuals;

use std::collections::HashMap;

use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::files::{file_name, parent};
use crate::note::{Converted, no_equivalent, undefined};
use crate::{Error, Outcome};

/// Kinds of objects that are converted where a virtual server uses them.
const HANDLED: &str = "virtual virtual-address pool node monitor profile persistence rule policy snatpool snat-translation data-group traffic-matching-criteria";
/// Properties that only describe an object.
const BOOKKEEPING: &str = "app-service creation-time last-modified-time last-modified vs-index partition metadata class label";

/// All objects. The words of an object are its kind, its subtype or an empty string, and its name.
struct Objects<'a> {
    all: &'a [Directive],
    by_name: HashMap<(&'a str, &'a str), &'a Directive>,
    by_last_segment: HashMap<(&'a str, &'a str), &'a Directive>,
}

pub(crate) fn convert(cx: &mut Context<'_>, files: &[String]) -> Result<(), Error> {
    let mut all = Vec::new();
    for path in files {
        let Some(file) = cx.main_file(path)?.filter(|it| cx.start_parsing(it)) else { continue };
        if file.text.trim_start_matches(|c: char| c.is_whitespace() || c == '[').starts_with('{') {
            as3::read(cx, &file, &mut all);
        } else {
            parse::read(cx, &file, &mut all);
        }
    }
    cx.sections.extend(all.iter().map(|it| it.id));
    for object in &all {
        let is_off = object.name() == "default-node-monitor"
            && object.child("rule").is_none_or(|it| it.arg(0) == "none");
        // These only update the device's own databases.
        if is_in(modules::KINDS, object.name())
            || is_off
            || is_in("classification tacdb", object.name())
        {
            continue;
        }
        if !is_in(HANDLED, object.name()) {
            cx.mark_all(
                object,
                Outcome::Unconverted,
                Some(&no_equivalent(&format!("ltm {}", object.name()))),
            );
        }
        for line in object.descendants().into_iter().filter(|it| is_in(BOOKKEEPING, it.name())) {
            cx.mark_all(line, Outcome::NotNeeded, Some(&note!("This only describes the object.")));
        }
    }
    let objects = Objects {
        all: &all,
        by_name: all.iter().map(|it| ((it.name(), short(it.arg(1))), it)).collect(),
        by_last_segment: all.iter().map(|it| ((it.name(), file_name(it.arg(1))), it)).collect(),
    };
    virtuals::convert(cx, &objects);
    modules::report_used(cx, &objects);
    for pool in objects.of_kind("pool").filter(|it| !cx.is_settled(it.id)).collect::<Vec<_>>() {
        pools::add(cx, &objects, pool, &pools::Usage::default());
    }
    if cx.resources.has_http() {
        crate::defaults::describe_common(cx);
    }
    Ok(())
}

/// A name without the default partition.
fn short(name: &str) -> &str {
    name.strip_prefix("/Common/").unwrap_or(name)
}

/// The name of the resource for an object.
fn label(object: &Directive) -> &str {
    file_name(object.arg(1))
}

/// The properties of an object that affect it.
fn properties(object: &Directive) -> impl Iterator<Item = &Directive> {
    object.children().iter().filter(|it| !is_in(BOOKKEEPING, it.name()))
}

/// The keys and data of a data group.
fn records(
    cx: &mut Context<'_>,
    objects: &Objects<'_>,
    group: &Directive,
) -> Converted<Vec<(String, String)>> {
    if group.arg(0) == "external" {
        let line = group.child("external-file-name").ok_or_else(|| note!(
            "The records of an external data group are in a file. Make it an internal one, and export again."
        ))?;
        let path = filestore::path(cx, objects, line);
        return Ok(cx.read(&path)?.text.lines().filter_map(external_record).collect());
    }
    let records = group.child("records").map_or(&[][..], Directive::children).iter();
    Ok(records
        .map(|it| {
            (it.name().replace("\\*", "*"), it.child("data").map_or("", |it| it.arg(0)).to_owned())
        })
        .collect())
}

/// A line such as `"key" := "data",` or `network 10.0.0.0 prefixlen 8,`.
fn external_record(line: &str) -> Option<(String, String)> {
    let line = line.trim().trim_end_matches(',');
    let (key, data) = line.split_once(":=").unwrap_or((line, ""));
    let address = key.strip_prefix("host ").or(key.strip_prefix("network "));
    let address = address.map(|it| it.trim().replace(" prefixlen ", "/"));
    let key = address.unwrap_or_else(|| tcl::inner(key.trim()).to_owned());
    (!line.is_empty()).then(|| (key, tcl::inner(data.trim()).to_owned()))
}

/// An object's `description`, or its comment.
fn description(cx: &mut Context<'_>, object: &Directive) -> String {
    match object.child("description").inspect(|it| cx.converted(it.id)) {
        Some(line) if line.arg(0) != "none" => line.arg(0).to_owned(),
        _ => cx.records[object.id.0].comment.clone(),
    }
}

impl<'a> Objects<'a> {
    fn of_kind(&self, kind: &'a str) -> impl Iterator<Item = &'a Directive> {
        self.all.iter().filter(move |it| it.name() == kind)
    }

    /// The object that `from` means by `name`.
    fn find(&self, kind: &'a str, name: &str, from: &Directive) -> Converted<&'a Directive> {
        let beside = format!("{}/{name}", parent(from.arg(1)));
        let found = [short(&beside), short(name)]
            .into_iter()
            .find_map(|it| self.by_name.get(&(kind, it)).copied());
        let by_last_segment = || self.by_last_segment.get(&(kind, name)).copied();
        found.or_else(by_last_segment).ok_or_else(|| undefined(name))
    }

    /// An object and those that it inherits from, and the name of the built-in one at the root.
    fn lineage(
        &self,
        kind: &'a str,
        name: &'a str,
        from: &Directive,
    ) -> (Vec<&'a Directive>, &'a str) {
        let (mut list, mut name) = (Vec::new(), name);
        while let Some(object) = self.find(kind, name, from).ok().filter(|_| list.len() < 16) {
            list.push(object);
            match object
                .child("defaults-from")
                .filter(|it| it.arg(0) != "none" && short(it.arg(0)) != short(name))
            {
                Some(line) => name = line.arg(0),
                None => break,
            }
        }
        (list, short(name))
    }
}

/// The properties in effect for an object with this lineage, by name.
fn inherited<'a>(
    cx: &mut Context<'_>,
    lineage: &[&'a Directive],
) -> std::collections::BTreeMap<&'a str, &'a Directive> {
    let mut all = std::collections::BTreeMap::new();
    for object in lineage.iter().rev() {
        cx.spend(10 * object.children().len());
        cx.converted(object.id);
        object.child("defaults-from").inspect(|it| cx.converted(it.id));
        all.extend(
            properties(object)
                .filter(|it| !is_in("defaults-from description", it.name()))
                .map(|it| (it.name(), it)),
        );
    }
    all
}
