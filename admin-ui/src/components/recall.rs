//! Keeps a list's filter in the URL, so that it can be shared and survives Back and reload.

use std::time::Duration;

use leptos::prelude::*;
use leptos_router::NavigateOptions;
use leptos_router::hooks::{use_navigate, use_url};
use web_sys::js_sys::{decode_uri_component, encode_uri_component};

use crate::list::address;

/// Updating the URL is too slow to do on every keystroke.
const DEBOUNCE: Duration = Duration::from_millis(400);

/// The filter text, kept in sync with the `q` query parameter. A page can have only one.
pub(crate) fn recalled() -> RwSignal<String> {
    let (url, navigate) = (use_url(), use_navigate());
    let in_url = Memo::new(move |_| {
        let encoded = url.with(|url| address::filter_in(url.search()).replace('+', " "));
        decode_uri_component(&encoded).map_or(encoded, String::from)
    });
    let text = RwSignal::new(in_url.get_untracked());
    Effect::new(move |before: Option<()>| {
        let wanted = in_url.get();
        if before.is_some() && text.with_untracked(|text| *text != wanted) {
            text.set(wanted);
        }
    });
    Effect::new(move |_| {
        let text = text.get();
        let filter = String::from(encode_uri_component(&text));
        url.with_untracked(|url| address::remember(url.path(), &filter));
        if in_url.with_untracked(|in_url| *in_url == text) {
            return;
        }
        let navigate = navigate.clone();
        let write = move || {
            let to = url.with_untracked(|it| address::with_filter(it.path(), it.search(), &filter));
            navigate(&to, NavigateOptions { replace: true, scroll: false, ..Default::default() });
        };
        if let Ok(timer) = set_timeout_with_handle(write, DEBOUNCE) {
            on_cleanup(move || timer.clear());
        }
    });
    text
}
