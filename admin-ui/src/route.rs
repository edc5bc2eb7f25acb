//! Maps URLs to pages.
//!
//! The router's own route list would be monomorphized for each page, and add considerably to the console's size.

use leptos::prelude::*;
use leptos_router::hooks::use_url;
use leptos_router::location::{BrowserUrl, LocationProvider as _};
use leptos_router::params::ParamsMap;

use crate::components::{focus_first, is_focus_lost};
use crate::pages::{NotFound, Overview};
use crate::parts::{ClusterPage, Deferred, LazyView, TrafficPage};

/// The page for the current URL. Each path gets a fresh page, with no state left from the previous one.
#[component]
pub(crate) fn Page() -> impl IntoView {
    let url = use_url();
    let path = Memo::new(move |_| url.with(|url| url.path().to_owned()));
    let browser = use_context::<BrowserUrl>();
    let is_first = StoredValue::new(true);
    let show = move |path: String| {
        // Give each page its own copy of the URL, so that it never sees the next page's query.
        let own = ArcRwSignal::new(url.get_untracked());
        provide_context(own.clone());
        let page = page_at(&path);
        Effect::new(move |_| {
            let url = url.get();
            if url.path() == path && url != own.get_untracked() {
                own.set(url);
            }
        });
        if let Some(browser) = &browser {
            // The router updates the address bar and scrolls only once there is content.
            browser.ready_to_complete();
        }
        let is_first_page = is_first.get_value();
        is_first.set_value(false);
        request_animation_frame(move || {
            match (is_focus_lost(), is_first_page) {
                (false, _) => {}
                (true, true) => reset_focus(),
                // The focused element was removed with the previous page, so focus the new one.
                (true, false) => focus_main(),
            }
        });
        page
    };
    view! { <For each=move || [path.get()] key=|path| path.clone() children=show /> }
}

/// Focusing an element that is taller than the window would scroll its top under the header.
fn focus_main() {
    let (x, y) = (window().scroll_x().unwrap_or_default(), window().scroll_y().unwrap_or_default());
    focus_first("#main");
    window().scroll_to_with_x_and_y(x, y);
}

/// Makes the first Tab press reach the first link. Otherwise, browsers continue from the position of the sign-in form,
/// which has been removed.
fn reset_focus() {
    let Some(body) = document().body() else { return };
    // The body is focusable only while it has a `tabindex`. None of these calls fails for an element in the document.
    let _ = body.set_attribute("tabindex", "-1");
    let _ = body.focus();
    let _ = body.blur();
    let _ = body.remove_attribute("tabindex");
}

fn page_at(path: &str) -> AnyView {
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let mut params = ParamsMap::new();
    if let Some(kind) = parts.first() {
        params.insert("kind", (*kind).to_owned());
    }
    if let Some(name) = parts.get(1) {
        params.insert("name", (*name).to_owned());
    }
    provide_context(ArcMemo::new(move |_| params.clone()));
    let piece = match parts.as_slice() {
        [] => return view! { <Overview /> }.into_any(),
        ["account"] => LazyView::Cluster(ClusterPage::Account),
        ["audit"] => LazyView::Cluster(ClusterPage::Audit),
        ["changes"] => LazyView::Cluster(ClusterPage::Changes),
        ["changes", _] => LazyView::Cluster(ClusterPage::Change),
        ["global-dns"] => LazyView::Cluster(ClusterPage::GlobalDns),
        ["ha"] => LazyView::Cluster(ClusterPage::HighAvailability),
        ["ha", "pair"] => LazyView::Cluster(ClusterPage::Pair),
        ["import"] => LazyView::Import,
        ["map"] => LazyView::Cluster(ClusterPage::Map),
        ["measurements"] => LazyView::Cluster(ClusterPage::Metrics),
        ["mesh"] => LazyView::Mesh,
        ["new-site"] => LazyView::Traffic(TrafficPage::NewSite),
        ["nodes"] => LazyView::Cluster(ClusterPage::Nodes),
        ["pools"] => LazyView::Traffic(TrafficPage::Pools),
        ["pools", _] => LazyView::Traffic(TrafficPage::Pool),
        ["requests"] => LazyView::Traffic(TrafficPage::Requests),
        ["security"] => LazyView::Cluster(ClusterPage::Security),
        ["servers"] => LazyView::Traffic(TrafficPage::Servers),
        ["settings"] => LazyView::Cluster(ClusterPage::Settings),
        ["sites"] => LazyView::Traffic(TrafficPage::Sites),
        ["tokens"] => LazyView::Cluster(ClusterPage::Tokens),
        ["users"] => LazyView::Cluster(ClusterPage::Users),
        ["users", _] => LazyView::Cluster(ClusterPage::User),
        ["virtual-servers"] => LazyView::Traffic(TrafficPage::VirtualServers),
        ["virtual-servers", _] => LazyView::Traffic(TrafficPage::VirtualServer),
        // Kinds without a dedicated page use the generic ones.
        [_] => LazyView::Traffic(TrafficPage::Objects),
        [_, _] => LazyView::Traffic(TrafficPage::Object),
        _ => return view! { <NotFound /> }.into_any(),
    };
    view! { <Deferred piece /> }.into_any()
}
