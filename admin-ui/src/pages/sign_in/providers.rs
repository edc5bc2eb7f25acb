//! Single sign-on (SSO) through identity providers, as an alternative to a username and password.

use ballast_model::sign_in::SignInProvider;
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::i18n::say;
use crate::session::Session;

/// A link to each provider that has its own sign-in page.
#[component]
pub(super) fn Providers() -> impl IntoView {
    let client = Session::here().client();
    let providers = RwSignal::new(Vec::<SignInProvider>::new());
    spawn_local(async move {
        // If the request fails, show no providers. Local users can still sign in.
        if let Ok(options) = client.sign_in_options().await {
            providers.try_set(options.providers);
        }
    });
    move || {
        let ways = providers.get().into_iter().filter_map(|provider| {
            let (url, text) =
                (provider.url?, say!("Sign in with {provider}", provider = provider.title));
            // `rel="external"` makes the router leave the link to the browser.
            Some(view! { <a class="button" rel="external" href=url>{text}</a> })
        });
        ways.collect_view()
    }
}
