//! The parts of the form: where clients come to, the certificate that they are shown, the servers that answer.

use ballast_model::Kind;
use leptos::prelude::*;

use super::{Checks, HTTP_CHECK, NEW, NO_CHECK, OTHER_ADDRESS, SiteForm, TCP_CHECK};
use crate::certificate::joined;
use crate::components::{Fault, SelectField, TextField, TextOrFiles, fresh_id};
use crate::declared::Declared;
use crate::i18n::{either, say, texts, words};
use crate::live::Live;
use crate::pages::certificate::PemFacts;
use crate::pages::servers::{PastedServers, appended};
use crate::site::Part;

words! {
    /// What stands at the fields.
    Words {
        address: "Address", "地址";
        address_hint: "For example, 192.0.2.10.", "例如 192.0.2.10。";
        certificate_hint: "Use PEM format: one combined file, as for HAProxy, or separate certificate and key files.", "PEM 格式。可以是含证书和私钥的单个文件（如 HAProxy 所用），也可以是多个文件。";
        certificate_text: "Certificate and key", "证书和私钥";
        check: "Health check", "健康检查";
        check_path: "Health check path", "健康检查路径";
        choose_certificate: "Certificate", "证书";
        choose_pool: "Pool", "服务器池";
        new: "New", "新建";
        no_redirect: "Port 80 is already in use on this address, so HTTP requests will not be redirected to HTTPS.", "该地址的 80 端口已被占用，因此 HTTP 请求不会重定向到 HTTPS。";
        port: "Port", "端口";
        protocol: "Protocol", "协议";
        redirect: "Redirect HTTP to HTTPS", "将 HTTP 重定向到 HTTPS";
        server_port: "Default port", "默认端口";
        servers: "Servers", "服务器";
        servers_hint: "Enter one server per line, such as 10.0.0.1:8080. You can also paste HAProxy or nginx server lines, or a table.", "每行一台，例如 10.0.0.1:8080。也可以粘贴 HAProxy、nginx 的配置或表格。";
        site_name: "Use letters, digits, “.”, “-” and “_”.", "字母、数字、“.”、“-”和“_”。";
        where_to: "Listen address", "监听地址";
    }
}

/// Name, protocol, address and port.
#[component]
pub(super) fn AddressPart(form: SiteForm, checks: Checks) -> impl IntoView {
    let (words, live) = (Words::chosen(), Live::here());
    // Port and check follow the protocol until somebody chooses others.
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
    let places = Memo::new(move |_| live.declared.with(|declared| places(declared.as_ref())));
    let place = move || {
        view! { <SelectField label=words.address value=form.place choices=places.get() /> }
    };
    let is_other = Memo::new(move |_| form.place.with(|place| place == OTHER_ADDRESS));
    let is_secure = Memo::new(move |_| form.protocol.with(|protocol| protocol == "https"));
    let protocols = ["http", "https", "tcp"].map(|it| (it.to_owned(), it.to_uppercase()));
    view! {
        <section class="card stack" aria-labelledby="where-head">
            <h2 id="where-head">{words.where_to}</h2>
            <div class="grid">
                <TextField
                    label=texts().name
                    value=form.name
                    focus=true
                    required=true
                    placeholder="shop"
                    hint=words.site_name
                    error=checks.error(Part::Name)
                />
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
        </section>
    }
}

/// Whether clients without TLS are led to the site.
#[component]
fn Redirect(form: SiteForm, checks: Checks) -> impl IntoView {
    let words = Words::chosen();
    move || {
        if !checks.can_redirect.get() {
            return view! { <p class="quiet small">{words.no_redirect}</p> }.into_any();
        }
        view! {
            <div class="field">
                <label class="check">
                    <input
                        type="checkbox"
                        prop:checked=move || form.is_redirected.get()
                        on:change=move |event| {
                            form.is_redirected.set(event_target_checked(&event));
                        }
                    />
                    <span>{words.redirect}</span>
                </label>
                <Fault id=fresh_id() error=checks.error(Part::Redirect) takes_focus=true />
            </div>
        }
        .into_any()
    }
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

/// The addresses that most sites have: all of the nodes, and those that float between them.
fn places(declared: Option<&Declared>) -> Vec<(String, String)> {
    let all = either("All node addresses", "节点的所有地址").to_owned();
    let mut places = vec![("0.0.0.0".to_owned(), all)];
    for group in declared.into_iter().flat_map(|declared| &declared.traffic_groups) {
        let name = &group.name;
        places.extend(group.spec.addresses.iter().map(|floating| {
            let address = floating.address.to_string();
            let text = say!("{address} (VIP in {name})", "{address}（随 {name} 迁移）");
            (address, text)
        }));
    }
    places.push((OTHER_ADDRESS.to_owned(), either("Other…", "其他……").to_owned()));
    places
}

/// The certificate that clients are shown.
#[component]
pub(super) fn CertificatePart(form: SiteForm, checks: Checks) -> impl IntoView {
    let words = Words::chosen();
    let is_new = Memo::new(move |_| form.certificate.with(|name| name == NEW));
    let error = error_unless(is_new, checks.error(Part::Certificate));
    view! {
        <section class="card stack" aria-labelledby="certificate-head">
            <h2 id="certificate-head">{words.choose_certificate}</h2>
            {choice(words.choose_certificate, Kind::Certificate, form.certificate, Vec::new(), error)}
            <Show when=move || is_new.get()>
                <TextOrFiles
                    label=words.certificate_text
                    value=form.pem
                    joined
                    hint=words.certificate_hint
                    placeholder="-----BEGIN CERTIFICATE-----"
                    error=checks.error(Part::Certificate)
                />
                <PemFacts pem=form.pem />
            </Show>
        </section>
    }
}

/// The servers that answer, and how they are checked.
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
                <PastedServers pasted />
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
            </Show>
        </section>
    }
}

/// What is wrong with a part, while the input that shows it otherwise is not there.
fn error_unless(has_input: Memo<bool>, error: Signal<Option<String>>) -> Signal<Option<String>> {
    Signal::derive(move || error.get().filter(|_| !has_input.get()))
}

/// The choice between resources that are there and `others`, without which it is that of a new one.
fn choice(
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
