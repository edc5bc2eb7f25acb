//! The parts of the form: the site's domains and listener, and its backend servers.

use ballast_model::Kind;
use leptos::prelude::*;

use super::sharing::{SharingNotice, TakeoverWarning};
use super::{Checks, HTTP_CHECK, NEW, NO_CHECK, OTHER_ADDRESS, SiteForm, TCP_CHECK};
use crate::components::{Fault, SelectField, TextField, TextOrFiles, fresh_id};
use crate::declared::Declared;
use crate::i18n::{say, tr};
use crate::live::Live;
use crate::pages::pasted_servers::{PastedServers, appended};
use crate::site::sharing::suggested;
use crate::site::{Part, redirect_port};

/// Name, protocol, address and port.
#[component]
pub(super) fn AddressPart(form: SiteForm, checks: Checks) -> impl IntoView {
    let live = Live::here();
    // The port and health check default to those of the protocol, unless the user has changed them.
    Effect::new(move |before: Option<String>| {
        let protocol = form.protocol.get();
        if let Some(before) = before.filter(|before| *before != protocol) {
            let follow = |value: RwSignal<String>, default: fn(&str) -> &'static str| {
                if value.with_untracked(|value| value == default(&before)) {
                    value.set(default(&protocol).to_owned());
                }
            };
            follow(form.port, default_port);
            follow(form.check, default_check);
        }
        protocol
    });
    // An empty form suggests the virtual server that exists for sites, or the port that port 80 redirects to.
    Effect::new(move |is_done: Option<bool>| {
        if is_done == Some(true) {
            return true;
        }
        let declared = live.declared.read();
        let Some(declared) = declared.as_ref() else { return false };
        untrack(|| {
            let (server, is_empty) = (checks.shared.get().server, form.name.with(String::is_empty));
            let is_suitable =
                server.as_ref().is_some_and(|it| it.spec.sites_only && it.spec.protocol.ends_tls());
            if let Some(server) = suggested(declared).filter(|_| is_empty && !is_suitable) {
                form.place
                    .set(server.addresses.first().map(ToString::to_string).unwrap_or_default());
                form.port.set(server.ports[0].to_string());
                form.protocol.set(server.protocol.as_str().to_owned());
            } else if let Some(port) =
                server.and_then(|it| redirect_port(&it.spec)).filter(|_| is_empty)
            {
                form.port.set(port.to_string());
                form.protocol.set("https".to_owned());
            }
        });
        true
    });
    let places = Memo::new(move |_| live.declared.with(|declared| places(declared.as_ref())));
    let place = move || {
        view! { <SelectField label=tr!("Address") value=form.place choices=places.get() /> }
    };
    let is_other = Memo::new(move |_| form.place.with(|place| place == OTHER_ADDRESS));
    let is_secure = Memo::new(move |_| form.protocol.with(|protocol| protocol == "https"));
    let is_tcp = Memo::new(move |_| form.protocol.with(|protocol| protocol == "tcp"));
    let protocols = ["http", "https", "tcp"].map(|it| (it.to_owned(), it.to_uppercase()));
    view! {
        <section class="card stack" aria-labelledby="where-head">
            <h2 id="where-head">{tr!("Domains and listener")}</h2>
            <div class="site-names">
                <TextField
                    label=tr!("Name")
                    value=form.name
                    focus=true
                    required=true
                    placeholder="shop"
                    hint=tr!("Use letters, digits, “.”, “-” and “_”.")
                    error=checks.error(Part::Name)
                />
                <TextField
                    label=tr!("Domains")
                    value=form.domains
                    placeholder="shop.example.com, www.shop.example.com"
                    hint=tr!("Comma-separated. Required to share a port or to order a certificate.")
                    error=checks.error(Part::Domains)
                />
            </div>
            <div class="grid">
                <SelectField label=tr!("Protocol") value=form.protocol choices=protocols.to_vec() />
                {place}
                <Show when=move || is_other.get()>
                    <TextField
                        label=tr!("Other address")
                        value=form.address
                        hint=tr!("For example, 192.0.2.10.")
                        error=checks.error(Part::Address)
                    />
                </Show>
                <TextField
                    label=tr!("Port")
                    value=form.port
                    numeric=true
                    error=checks.error(Part::Address)
                />
            </div>
            <Show when=move || is_secure.get()>
                <Redirect form checks />
            </Show>
            <Show when=move || is_tcp.get() && form.domains.with(|it| !it.trim().is_empty())>
                <p class="quiet small">
                    {tr!("Domains are ignored for TCP sites.")}
                </p>
            </Show>
            <SharingNotice checks />
            <TakeoverWarning checks />
        </section>
    }
}

/// The option to redirect HTTP to HTTPS, or a note if another virtual server already handles port 80.
#[component]
fn Redirect(form: SiteForm, checks: Checks) -> impl IntoView {
    let other = Memo::new(move |_| {
        let shared = checks.shared.read();
        shared.plain.clone().filter(|_| !shared.can_redirect(&checks.site.read()))
    });
    move || match other.get() {
        Some(server) => {
            let name = &server.name;
            let text = match redirect_port(&server.spec).is_some() {
                true => say!(
                    "Virtual server {name} already redirects HTTP to HTTPS on this address.",
                    name
                ),
                false => say!(
                    "Virtual server {name} handles port 80 on this address, and is not set to redirect all requests to HTTPS.",
                    name
                ),
            };
            view! { <p class="quiet small">{text}</p> }.into_any()
        }
        None => checkbox(
            tr!("Redirect HTTP to HTTPS"),
            form.is_redirected,
            checks.error(Part::Redirect),
        ),
    }
}

pub(super) fn checkbox(
    label: &'static str,
    value: RwSignal<bool>,
    error: Signal<Option<String>>,
) -> AnyView {
    view! {
        <div class="field">
            <label class="check">
                <input
                    type="checkbox"
                    prop:checked=move || value.get()
                    on:change=move |event| value.set(event_target_checked(&event))
                />
                <span>{label}</span>
            </label>
            <Fault id=fresh_id() error takes_focus=true />
        </div>
    }
    .into_any()
}

fn default_port(protocol: &str) -> &'static str {
    match protocol {
        "http" => "80",
        "https" => "443",
        _ => "",
    }
}

fn default_check(protocol: &str) -> &'static str {
    if protocol == "tcp" { TCP_CHECK } else { HTTP_CHECK }
}

/// The addresses that most sites have: all node addresses, VIPs, and those of existing HTTP virtual servers.
fn places(declared: Option<&Declared>) -> Vec<(String, String)> {
    let all = tr!("All node addresses").to_owned();
    let mut places = vec![("0.0.0.0".to_owned(), all)];
    for group in declared.into_iter().flat_map(|declared| &declared.traffic_groups) {
        let name = &group.name;
        places.extend(group.spec.addresses.iter().map(|floating| {
            let address = floating.address.to_string();
            let text = say!("{address} (VIP in {name})", address, name);
            (address, text)
        }));
    }
    let servers = declared.into_iter().flat_map(|declared| &declared.virtual_servers);
    for server in servers.filter(|it| it.spec.enabled && it.spec.protocol.is_http()) {
        for address in server.spec.addresses.iter().map(ToString::to_string) {
            if places.iter().all(|(known, _)| *known != address) {
                let name = &server.name;
                let text = say!("{address} (used by {name})", address, name);
                places.push((address, text));
            }
        }
    }
    places.push((OTHER_ADDRESS.to_owned(), tr!("Other…").to_owned()));
    places
}

/// The backend servers and their health check.
#[component]
pub(super) fn ServersPart(form: SiteForm, checks: Checks) -> impl IntoView {
    let is_new = Memo::new(move |_| form.pool.with(|name| name == NEW));
    let by_path = Memo::new(move |_| form.check.with(|check| check == HTTP_CHECK));
    let checks_of = || {
        vec![
            (HTTP_CHECK.to_owned(), tr!("HTTP request").to_owned()),
            (TCP_CHECK.to_owned(), tr!("TCP connection").to_owned()),
            (NO_CHECK.to_owned(), tr!("None" @ "health check").to_owned()),
        ]
    };
    let pasted = Signal::derive(move || checks.site.with(|site| site.members.clone()));
    // Hidden if the pasted text itself turns verification off.
    let can_verify = Memo::new(move |_| {
        pasted.get().tls.is_some_and(|tls| tls.verify || !form.verifies_servers.get())
    });
    let pool_error = error_unless(is_new, checks.error(Part::Members));
    let check_error = error_unless(by_path, checks.error(Part::Check));
    view! {
        <section class="card stack" aria-labelledby="servers-head">
            <h2 id="servers-head">{tr!("Servers")}</h2>
            {choice(tr!("Pool"), Kind::Pool, form.pool, Vec::new(), pool_error)}
            <Show when=move || is_new.get()>
                <TextOrFiles
                    label=tr!("Servers")
                    value=form.servers
                    joined=appended
                    hint=tr!("Enter one server per line, such as 10.0.0.1:8080. You can also paste a table, or server lines from HAProxy, nginx, keepalived or ipvsadm.")
                    placeholder="10.0.0.1:8080"
                    error=checks.error(Part::Members)
                />
                <PastedServers pasted is_new_pool=true />
                <Show when=move || can_verify.get()>
                    {checkbox(tr!("Verify the servers' certificates"), form.verifies_servers, Signal::default())}
                </Show>
                <div class="grid">
                    <TextField
                        label=tr!("Default port")
                        value=form.server_port
                        numeric=true
                        placeholder="8080"
                    />
                    {choice(tr!("Health check"), Kind::Monitor, form.check, checks_of(), check_error)}
                    <Show when=move || by_path.get()>
                        <TextField
                            label=tr!("Health check path")
                            value=form.check_path
                            error=checks.error(Part::Check)
                        />
                    </Show>
                </div>
                <Show when=move || by_path.get()>
                    <p class="quiet small">{tr!("The check uses the site's first domain as Host. On /, any status below 500 is healthy; on other paths, 2xx, 3xx, 401 and 403 are.")}</p>
                </Show>
            </Show>
        </section>
    }
}

/// Passes on `error` only while the input that normally shows it is hidden.
pub(super) fn error_unless(
    has_input: Memo<bool>,
    error: Signal<Option<String>>,
) -> Signal<Option<String>> {
    Signal::derive(move || error.get().filter(|_| !has_input.get()))
}

/// A select field with `others`, followed by the existing resources of a kind. If `others` is empty, it offers "New".
pub(super) fn choice(
    label: &'static str,
    kind: Kind,
    value: RwSignal<String>,
    others: Vec<(String, String)>,
    error: Signal<Option<String>>,
) -> AnyView {
    let live = Live::here();
    let names = Memo::new(move |_| live.index.with(|index| index.names(kind)));
    let draw = move || {
        let mut choices = others.clone();
        if choices.is_empty() {
            choices.push((NEW.to_owned(), tr!("New").to_owned()));
        }
        choices.extend(names.get().into_iter().map(|name| (name.clone(), name)));
        view! { <SelectField label value choices error /> }
    };
    draw.into_any()
}
