//! Encrypts the query strings of source URLs, where providers put license keys.
//!
//! Invariant: a stored query string is sent only to the URL, and under the CAs, that it was saved with.

use std::collections::BTreeMap;

use ballast_api::changes::prepare::seal_if_changed;
use ballast_api::context::app::App;
use ballast_model::spec::policy::RegionSource;
use ballast_model::{Message, RegionSpec, message};

/// Complete URLs, by the URL with a placeholder that the region shows.
type Urls = BTreeMap<String, String>;

/// Replaces the query strings in `spec` with placeholders. Placeholders that it already has refer to `stored`.
pub(crate) fn seal(
    app: &App,
    spec: &mut RegionSpec,
    stored: Option<&RegionSpec>,
) -> Result<(), Message> {
    let known = stored.map(|it| open(app, it)).unwrap_or_default();
    let mut urls = Urls::new();
    for source in spec.sources.iter().filter(|it| it.has_hidden_query()) {
        let mut previous = stored.iter().flat_map(|it| &it.sources);
        if !previous.any(|it| it.url == source.url && it.ca_pem == source.ca_pem) {
            return Err(missing(source));
        }
        urls.insert(source.url.clone().unwrap_or_default(), complete_url(&known, source)?);
    }
    for source in spec.sources.iter_mut().filter(|it| it.has_plain_query()) {
        let (mut shown, mut number) = (format!("{}?(secret)", source.location()), 1);
        while urls.contains_key(&shown) {
            number += 1;
            shown = format!("{}?(secret-{number})", source.location());
        }
        urls.insert(shown.clone(), source.url.replace(shown).unwrap_or_default());
    }
    spec.secrets_sealed = (!urls.is_empty()).then(|| {
        let present = stored.and_then(|it| it.secrets_sealed.clone());
        seal_if_changed(app.store.keys(), serde_json::json!(urls).to_string().as_bytes(), present)
    });
    Ok(())
}

/// The sources with their complete URLs.
pub(crate) fn reveal(app: &App, spec: &RegionSpec) -> Result<Vec<RegionSource>, Message> {
    let (urls, mut sources) = (open(app, spec), spec.sources.clone());
    for source in sources.iter_mut().filter(|it| it.has_hidden_query()) {
        source.url = Some(complete_url(&urls, source)?);
    }
    Ok(sources)
}

fn open(app: &App, spec: &RegionSpec) -> Urls {
    let plain = spec.secrets_sealed.as_ref().and_then(|it| app.store.keys().open(it).ok());
    plain.and_then(|it| serde_json::from_slice(&it).ok()).unwrap_or_default()
}

fn complete_url(urls: &Urls, source: &RegionSource) -> Result<String, Message> {
    source.url.as_ref().and_then(|it| urls.get(it)).cloned().ok_or_else(|| missing(source))
}

fn missing(source: &RegionSource) -> Message {
    message!(
        "region.query_missing",
        "{source}: no query string is stored for this URL and CA; enter the complete URL",
        source = source.location()
    )
}
