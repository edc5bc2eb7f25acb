//! A generated case, and the resources that every case can refer to.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use aws_lc_rs::{digest, hmac};
use ballast_model::hex;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::member::Members;

pub(crate) const USERS: [&str; 2] = ["ann", "bob"];
pub(crate) const HOSTS: [&str; 2] = ["shop.test", "www.shop.test"];
/// Stands for the directory of static files, which differs between runs.
pub(crate) const ROOT: &str = "/ROOT";
/// What the script `append` adds to a body.
pub(crate) const APPENDED: &str = "<!--script-->";
const JWT_SECRET: &str = "a secret that is long enough for HS256";

/// The names and sources of the scripts. Those that admit a client tell the member with `X-Checked`.
pub(crate) const SCRIPTS: [(&str, &str); 7] = [
    ("tag", "function on_request() if request.header('x-lang') == 'de' then request.set_header('X-Tag', 'de') end end"),
    ("route", "function on_upstream() if request.cookie('beta') then upstream.set_pool('b') end end"),
    (
        "append",
        "function on_response() if response.header('content-type') == 'text/html' then response.buffer_body() end end
        function on_response_body() if not request.query('raw') then response.set_body(response.body() .. '<!--script-->') end end",
    ),
    (
        "ask",
        "function on_request()
            local reply = fetch('auth', '/token', {headers = {['X-Token'] = request.header('x-token') or ''}, timeout_ms = 30000})
            if not reply or reply.status ~= 200 then respond(401) end
            request.set_header('X-Checked', '1')
        end",
    ),
    (
        "check",
        "function on_request()
            string.gsub(request.header('x-token') or 'none', '^[^t].*', function() respond(403) end)
            request.set_private()
            request.set_header('X-Checked', '1')
        end",
    ),
    ("move", "function on_request() if request.query('v') == '2' then request.set_path('/v2' .. request.path()) end end"),
    ("fail", "function on_request() request.set_header('X-Tag', 'de') if not request.header('x-lang') then error('none') end end"),
];

/// A virtual server with one policy, and the requests that it gets, in order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Scenario {
    /// The fields of the virtual server's `http`.
    pub(crate) http: serde_json::Map<String, Value>,
    pub(crate) persistence: Option<Value>,
    pub(crate) rules: Vec<Value>,
    /// The sites on the virtual server, as in a declaration.
    pub(crate) sites: Vec<Value>,
    pub(crate) requests: Vec<Request>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) host: String,
    pub(crate) target: String,
    /// By name in lowercase. The client's address is in `x-forwarded-for`.
    #[serde(default)]
    pub(crate) headers: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) body: String,
}

impl Request {
    pub(crate) fn with(&self, name: &str, value: &str) -> Self {
        let mut request = self.clone();
        request.headers.insert(name.to_owned(), value.to_owned());
        request
    }
}

impl Scenario {
    /// Each `filters` object: those of the rules, and that of the virtual server.
    pub(crate) fn filters_mut(
        &mut self,
    ) -> impl Iterator<Item = &mut serde_json::Map<String, Value>> {
        let of_rules = self.rules.iter_mut().filter_map(|rule| rule.get_mut("filters"));
        of_rules.chain(self.http.get_mut("filters")).filter_map(Value::as_object_mut)
    }

    /// Whether the virtual server, a rule or a site configures the filter `name`.
    pub(crate) fn has_filter(&self, name: &str) -> bool {
        self.clone().filters_mut().any(|filters| filters.contains_key(name))
            || json!(self.sites).to_string().contains(&format!("\"{name}\":"))
    }

    /// The same without `Range` if there is a cache. After a range, the cache fetches the whole response in the
    /// background, so whether the next request is a hit depends on timing.
    pub(crate) fn without_races(&self) -> Self {
        let mut scenario = self.clone();
        if self.has_filter("cache") {
            scenario.requests.iter_mut().for_each(|request| drop(request.headers.remove("range")));
        }
        scenario
    }

    /// Adds the policy and the virtual server, both named `site`, to `declaration`.
    pub(crate) fn add_to(&self, declaration: &mut Value, address: SocketAddr) {
        let mut http = Value::Object(self.http.clone());
        http["trusted_proxies"] = json!(["127.0.0.0/8"]);
        let server = json!({
            "protocol": "http", "addresses": [address.ip()], "ports": [address.port()], "pool": "a",
            "policies": ["site"], "http": http,
            "persistence": self.persistence.clone().unwrap_or_else(|| json!({"type": "none"})),
            // A worker that lags because the machine is busy sheds every other priority.
            "priority": "high",
        });
        declaration["policies"] = json!([named("site", &json!({"rules": self.rules}))]);
        declaration["virtual_servers"] = json!([named("site", &server)]);
        if !self.sites.is_empty() {
            declaration["sites"] = json!(self.sites);
        }
    }
}

pub(crate) fn named(name: &str, spec: &Value) -> Value {
    json!({"name": name, "spec": spec})
}

/// The resources that generated rules and filters refer to.
pub(crate) fn resources(members: &Members) -> Value {
    let pool = |(name, address): &(&str, SocketAddr)| {
        named(name, &json!({"members": [{"address": address.ip(), "port": address.port()}]}))
    };
    let pools: Vec<_> =
        members.addresses.iter().map(pool).chain([named("empty", &json!({}))]).collect();
    let script = |(name, source): (&str, &str)| {
        let on_error = if name == "fail" { "fail_open" } else { "fail_closed" };
        // The highest time limit, because tests are not optimized.
        let limits = json!({"time_max_us": 10_000});
        named(
            name,
            &json!({"source": source, "pools": ["auth", "b"], "limits": limits, "on_error": on_error}),
        )
    };
    let user = |name: &str| {
        let hash =
            STANDARD.encode(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, name.as_bytes()));
        json!({"name": name, "password_hash": format!("{{SHA}}{hash}")})
    };
    let key = |name: &str| json!({"name": name, "secret_sha256": hex::encode(digest::digest(&digest::SHA256, api_key(name).as_bytes()))});
    let waf = r#"SecRule ARGS "@contains attack" "id:1,phase:1,deny""#;
    json!({
        "pools": pools,
        "regions": [named("abroad", &json!({"cidrs": ["198.51.100.0/24"]}))],
        "credential_sets": [named("staff", &json!({"users": USERS.map(user), "api_keys": USERS.map(key)}))],
        "jwt_providers": [named("login", &json!({"hmac": {"secret": JWT_SECRET}}))],
        "scripts": SCRIPTS.map(script),
        "waf_rule_sets": [named("rules", &json!({"files": {"own.conf": waf}}))],
    })
}

/// The value of `Authorization`. Each user's password is the name.
pub(crate) fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

pub(crate) fn api_key(user: &str) -> String {
    format!("key-0123456789-{user}")
}

pub(crate) fn jwt(user: &str) -> String {
    let parts = [json!({"alg": "HS256"}), json!({"sub": user, "exp": 4_102_444_800_u64})];
    let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature =
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, JWT_SECRET.as_bytes()), signed.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}
