//! The configurations of other products. A form feed starts a second file, named `included`.

use ballast_import::{MemorySource, Options, Outcome, Product, import};

/// An HAProxy configuration.
pub fn haproxy(data: &[u8]) {
    check(Product::Haproxy, data);
}

/// An nginx configuration.
pub fn nginx(data: &[u8]) {
    check(Product::Nginx, data);
}

/// A keepalived configuration.
pub fn keepalived(data: &[u8]) {
    check(Product::Keepalived, data);
}

/// A `bigip.conf`, tmsh commands or an AS3 declaration.
pub fn bigip(data: &[u8]) {
    check(Product::Bigip, data);
}

/// The report starts with the denials, and explains everything that was not converted exactly.
fn check(product: Product, data: &[u8]) {
    let names = ["main", "included"].map(str::to_owned);
    let contents = data.splitn(2, |byte| *byte == 0x0c).map(<[u8]>::to_vec);
    let files = names.iter().cloned().zip(contents).collect();
    let source = MemorySource { files, ..MemorySource::default() };
    let Ok(imported) = import(product, &names[..1], &source, &Options::default()) else { return };
    let (entries, summary) = (&imported.report.entries, imported.report.summary);
    assert!(entries.is_sorted_by_key(|entry| entry.outcome));
    assert_eq!(entries.len(), summary.relevant() + summary.not_needed);
    for entry in entries.iter().filter(|entry| entry.outcome < Outcome::Converted) {
        assert!(!entry.notes.is_empty(), "no reason is given for {entry:?}");
    }
}
