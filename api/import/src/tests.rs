//! Imports of small configurations. `tests/compare` checks the results with traffic.

mod bigip;
mod haproxy;
mod keepalived;
mod limits;
mod nginx;
mod restrictions;
mod sites;
mod syntax;
mod translations;

use serde_json::Value;

use crate::{Error, Imported, MemorySource, Options, Outcome, Product, import};

/// Imports the first file. A name that starts with `$` is a variable.
fn try_import(product: Product, files: &[(&str, &str)]) -> Result<Imported, Error> {
    let mut source = MemorySource::default();
    for (name, text) in files {
        match name.strip_prefix('$') {
            Some(name) => drop(source.variables.insert(name.to_owned(), (*text).to_owned())),
            None => drop(source.files.insert((*name).to_owned(), text.as_bytes().to_vec())),
        }
    }
    import(product, &[files[0].0.to_owned()], &source, &Options::default())
}

fn convert(product: Product, text: &str) -> Imported {
    try_import(product, &[("main", text)]).unwrap()
}

/// The lines with this outcome.
fn lines(imported: &Imported, outcome: Outcome) -> Vec<usize> {
    let entries = imported.report.entries.iter();
    entries.filter(|it| it.outcome == outcome).map(|it| it.line).collect()
}

/// The resource of this kind and name.
fn resource<'a>(imported: &'a Imported, kind: &str, name: &str) -> &'a Value {
    let all = imported.configuration.as_ref().and_then(|it| it[kind].as_array());
    let found = all.into_iter().flatten().find(|it| it["name"] == name);
    found.unwrap_or_else(|| panic!("no {kind}/{name} in:\n{}", imported.yaml))
}

#[test]
fn the_samples_are_detected_and_converted_whole() {
    let proxy = ("snippets/proxy.conf", include_str!("../samples/nginx/snippets/proxy.conf"));
    let companions = [proxy, ("hosts.map", "a.example web\n"), ("shop.htpasswd", "")];
    for (product, text) in [
        (Product::Haproxy, include_str!("../samples/haproxy/shop.cfg")),
        (Product::Nginx, include_str!("../samples/nginx/nginx.conf")),
        (Product::Keepalived, include_str!("../samples/keepalived/keepalived.conf")),
        (Product::Bigip, include_str!("../samples/bigip/bigip.conf")),
        (Product::Bigip, include_str!("../samples/bigip/as3.json")),
    ] {
        assert_eq!(Product::detect(text), Some(product));
        let imported = try_import(product, &[&[("main", text)], &companions[..]].concat()).unwrap();
        let entries = imported.report.entries.iter();
        let open: Vec<_> = entries.filter(|it| it.outcome < Outcome::Different).collect();
        assert!(open.is_empty(), "{product:?}: {open:#?}");
        assert!(imported.yaml.contains("\nvirtual_servers:\n"), "{}", imported.yaml);
    }
}

#[test]
fn names_are_kept_and_comments_become_descriptions() {
    let imported = convert(Product::Haproxy, include_str!("../samples/haproxy/small.cfg"));
    let server = resource(&imported, "virtual_servers", "blog");
    assert_eq!(server["description"], "The company's blog");
    assert_eq!(server["spec"]["pool"], "blog");
    assert_eq!(server["spec"]["http"]["response_timeout_ms"], 30_000);
    assert_eq!(resource(&imported, "pools", "blog")["spec"]["members"][0]["name"], "blog1");
}

#[test]
fn the_report_has_no_passwords() {
    let imported = convert(Product::Haproxy, include_str!("../samples/haproxy/shop.cfg"));
    let report = serde_json::to_string(&imported.report).unwrap();
    assert!(report.contains("insecure-password") && !report.contains("correct-horse"));
}
