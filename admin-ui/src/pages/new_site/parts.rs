//! The parts of the form: the site's domains and listener, and its backend servers.

use ballast_model::Kind;
use leptos::prelude::*;

use super::sharing::{SharingNotice, TakeoverWarning};
use super::{Checks, HTTP_CHECK, NEW, NO_CHECK, OTHER_ADDRESS, SiteForm, TCP_CHECK};
use crate::components::{Fault, SelectField, TextField, TextOrFiles, fresh_id};
use crate::declared::Declared;
use crate::i18n::{either, say, texts, words};
use crate::live::Live;
use crate::pages::servers::{PastedServers, appended};
use crate::site::{Part, redirect_port};

words! {
    /// Field labels and hints.
    Words {
        address: "Address", "地址";
        address_hint: "For example, 192.0.2.10.", "例如 192.0.2.10。";
        check: "Health check", "健康检查";
        check_hint: "The check uses the site's first domain as Host. On /, any status below 500 is healthy; on other paths, 2xx, 3xx, 401 and 403 are.", "健康检查以站点的第一个域名作为 Host。路径为 / 时，状态码小于 500 即为正常；其他路径则须为 2xx、3xx、401 或 403。";
        check_path: "Health check path", "健康检查路径";
        choose_pool: "Pool", "服务器池";
        domains: "Domains", "域名";
        domains_hint: "Comma-separated. Required to share a port or to order a certificate.", "多个域名用逗号或空格分隔。共用端口或申请证书时必填。";
        new: "New", "新建";
        port: "Port", "端口";
        protocol: "Protocol", "协议";
        redirect: "Redirect HTTP to HTTPS", "将 HTTP 重定向到 HTTPS";
        server_port: "Default port", "默认端口";
        servers: "Servers", "服务器";
        servers_hint: "Enter one server per line, such as 10.0.0.1:8080. You can also paste a table, or server lines from HAProxy, nginx, keepalived or ipvsadm.", "每行一台，例如 10.0.0.1:8080。也可以粘贴 表格，或 HAProxy、nginx、keepalived、ipvsadm 中的服务器行。";
        site_name: "Use letters, digits, “.”, “-” and “_”.", "可使用字母、数字、“.”、“-”和“_”。";
        verify: "Verify the servers' certificates", "验证服务器证书";
        where_to: "Domains and listener", "域名与监听";
    }
}

/// Name, protocol, address and port.
#[component]
pub(super) fn AddressPart(form: SiteForm, checks: Checks) -> impl IntoView {
    let (words, live) = (Words::chosen(), Live::here());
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
    // If port 80 only redirects, the next site belongs on the port that it redirects to.
    Effect::new(move |is_done: Option<bool>| {
        if is_done == Some(true) {
            return true;
        }
        let is_loaded = live.declared.with(Option::is_some);
        untrack(|| {
            let port = checks.shared.get().and_then(|server| redirect_port(&server.spec));
            if let Some(port) = port.filter(|_| form.name.with(String::is_empty)) {
                form.port.set(port.to_string());
                form.protocol.set("https".to_owned());
            }
        });
        is_loaded
    });
    let places = Memo::new(move |_| live.declared.with(|declared| places(declared.as_ref())));
    let place = move || {
        view! { <SelectField label=words.address value=form.place choices=places.get() /> }
    };
    let is_other = Memo::new(move |_| form.place.with(|place| place == OTHER_ADDRESS));
    let is_secure = Memo::new(move |_| form.protocol.with(|protocol| protocol == "https"));
    let is_tcp = Memo::new(move |_| form.protocol.with(|protocol| protocol == "tcp"));
    let protocols = ["http", "https", "tcp"].map(|it| (it.to_owned(), it.to_uppercase()));
    view! {
        <section class="card stack" aria-labelledby="where-head">
            <h2 id="where-head">{words.where_to}</h2>
            <div class="site-names">
                <TextField
                    label=texts().name
                    value=form.name
                    focus=true
                    required=true
                    placeholder="shop"
                    hint=words.site_name
                    error=checks.error(Part::Name)
                />
                <TextField
                    label=words.domains
                    value=form.domains
                    placeholder="shop.example.com, www.shop.example.com"
                    hint=words.domains_hint
                    error=checks.error(Part::Domains)
                />
            </div>
            <div class="grid">
                <SelectField label=words.protocol value=form.protocol choices=protocols.to_vec() />
                {place}
                <Show when=move || is_other.get()>
                    <TextField
                        label=either("Other address", "其他地址")
                        value=form.address
                        hint=words.address_hint
                        error=checks.error(Part::Address)
                    />
                </Show>
                <TextField
                    label=words.port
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
                    {either("Domains are ignored for TCP sites.", "TCP 站点会忽略域名。")}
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
    let words = Words::chosen();
    move || match checks.http_server.get() {
        Some(name) => {
            let redirects = checks.live.declared.with(|declared| {
                let mut servers = declared.iter().flat_map(|it| &it.virtual_servers);
                servers.any(|it| it.name == name && redirect_port(&it.spec).is_some())
            });
            let text = match redirects {
                true => say!(
                    "Virtual server {name} already redirects HTTP to HTTPS on this address.",
                    "虚拟服务器 {name} 已将该地址的 HTTP 请求重定向到 HTTPS。"
                ),
                false => say!(
                    "Virtual server {name} handles port 80 on this address, and is not set to redirect all requests to HTTPS.",
                    "该地址的 80 端口由虚拟服务器 {name} 处理，它未设置为将所有请求重定向到 HTTPS。"
                ),
            };
            view! { <p class="quiet small">{text}</p> }.into_any()
        }
        None => checkbox(words.redirect, form.is_redirected, checks.error(Part::Redirect)),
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
    let all = either("All node addresses", "节点的所有地址").to_owned();
    let mut places = vec![("0.0.0.0".to_owned(), all)];
    for group in declared.into_iter().flat_map(|declared| &declared.traffic_groups) {
        let name = &group.name;
        places.extend(group.spec.addresses.iter().map(|floating| {
            let address = floating.address.to_string();
            let text = say!("{address} (VIP in {name})", "{address}（{name} 的 VIP）");
            (address, text)
        }));
    }
    let servers = declared.into_iter().flat_map(|declared| &declared.virtual_servers);
    for server in servers.filter(|it| it.spec.enabled && it.spec.protocol.is_http()) {
        for address in server.spec.addresses.iter().map(ToString::to_string) {
            if places.iter().all(|(known, _)| *known != address) {
                let name = &server.name;
                let text = say!("{address} (used by {name})", "{address}（{name} 正在使用）");
                places.push((address, text));
            }
        }
    }
    places.push((OTHER_ADDRESS.to_owned(), either("Other…", "其他…").to_owned()));
    places
}

/// The backend servers and their health check.
#[component]
pub(super) fn ServersPart(form: SiteForm, checks: Checks) -> impl IntoView {
    let words = Words::chosen();
    let is_new = Memo::new(move |_| form.pool.with(|name| name == NEW));
    let by_path = Memo::new(move |_| form.check.with(|check| check == HTTP_CHECK));
    let checks_of = || {
        vec![
            (HTTP_CHECK.to_owned(), either("HTTP request", "HTTP 请求").to_owned()),
            (TCP_CHECK.to_owned(), either("TCP connection", "TCP 连接").to_owned()),
            (NO_CHECK.to_owned(), either("None", "不检查").to_owned()),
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
            <h2 id="servers-head">{words.servers}</h2>
            {choice(words.choose_pool, Kind::Pool, form.pool, Vec::new(), pool_error)}
            <Show when=move || is_new.get()>
                <TextOrFiles
                    label=words.servers
                    value=form.servers
                    joined=appended
                    hint=words.servers_hint
                    placeholder="10.0.0.1:8080"
                    error=checks.error(Part::Members)
                />
                <PastedServers pasted is_new_pool=true />
                <Show when=move || can_verify.get()>
                    {checkbox(words.verify, form.verifies_servers, Signal::default())}
                </Show>
                <div class="grid">
                    <TextField
                        label=words.server_port
                        value=form.server_port
                        numeric=true
                        placeholder="8080"
                    />
                    {choice(words.check, Kind::Monitor, form.check, checks_of(), check_error)}
                    <Show when=move || by_path.get()>
                        <TextField
                            label=words.check_path
                            value=form.check_path
                            error=checks.error(Part::Check)
                        />
                    </Show>
                </div>
                <Show when=move || by_path.get()>
                    <p class="quiet small">{words.check_hint}</p>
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
            choices.push((NEW.to_owned(), Words::chosen().new.to_owned()));
        }
        choices.extend(names.get().into_iter().map(|name| (name.clone(), name)));
        view! { <SelectField label value choices error /> }
    };
    draw.into_any()
}
