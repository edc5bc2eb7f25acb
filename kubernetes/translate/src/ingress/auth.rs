//! Basic and external authentication, as ingress-nginx annotates them.

use ballast_import::snippet::{self, Statement};
use ballast_model::spec::credential_set::HashScheme;
use ballast_model::spec::filters::auth::DECISION_TTL_MAX_S;
use regex_automata::meta::Regex;
use regex_automata::util::syntax;
use serde_json::{Value, json};

use super::annotations::Options;
use super::backends;
use crate::{Context, Fault, Id, Kind, List};

/// The headers that Ballast sends to an authentication service anyway, with their values in nginx's variables.
const SENT: [(&str, &[&str]); 9] = [
    ("x-forwarded-for", &["$remote_addr", "$proxy_add_x_forwarded_for"]),
    ("x-forwarded-host", &["$http_host", "$host", "$best_http_host"]),
    ("x-forwarded-method", &["$request_method"]),
    ("x-forwarded-proto", &["$scheme", "$pass_access_scheme"]),
    ("x-forwarded-uri", &["$request_uri"]),
    ("x-original-method", &["$request_method"]),
    ("x-real-ip", &["$remote_addr"]),
    ("connection", &[""]),
    ("content-length", &[""]),
];

fn invalid(why: impl Into<String>) -> Fault {
    Fault("InvalidAuthentication", why.into())
}

/// The fields of a protection for each kind of authentication. It takes the statements that pass on the user's identity.
pub(super) fn protections(
    cx: &mut Context<'_>,
    options: &mut Options<'_>,
) -> Result<Vec<Value>, Fault> {
    let mut all = Vec::new();
    if options.get("auth-type").is_some() {
        all.push(json!({"basic_auth": basic(cx, options)?}));
    }
    if let Some(url) = options.get("auth-url") {
        all.push(json!({"forward_auth": external(cx, options, url)?}));
    }
    if all.len() > 1 && options.get("satisfy") == Some("any") {
        let why = "satisfy: any is not supported with both auth-type and auth-url; clients must pass both";
        cx.refuse(options.id(), invalid(why));
    }
    Ok(all)
}

/// The Secret or ConfigMap that an annotation names. It must be in the namespace of the Ingress.
pub(super) fn object(options: &Options<'_>, kind: Kind, annotation: &str) -> Id {
    let (namespace, name) = (&options.id().namespace, options.get(annotation).unwrap_or_default());
    Id::new(kind, namespace, name.trim_start_matches(&format!("{namespace}/")))
}

/// Why the result of [`object`] cannot be used.
pub(super) fn missing(id: &Id, or_else: &str) -> String {
    match id.name.contains('/') {
        true => format!(
            "{:?} {} must be in the namespace of the Ingress, {}",
            id.kind, id.name, id.namespace
        ),
        false => format!("{id} does not exist{or_else}"),
    }
}

/// Removes the `proxy_set_header` statements that have this value, and returns their headers.
fn take_headers(statements: &mut Vec<Statement>, value: &str) -> Vec<String> {
    let found =
        statements.extract_if(.., |it| it.word(0) == "proxy_set_header" && it.word(2) == value);
    found.map(|it| it.word(1).to_owned()).collect()
}

fn basic(cx: &mut Context<'_>, options: &mut Options<'_>) -> Result<Value, Fault> {
    let id = object(options, Kind::Secret, "auth-secret");
    let (htpasswd, part, needed) = if options.get("auth-secret-type") == Some("auth-map") {
        let users = cx.cluster.data.get(&id).into_iter().flat_map(|it| it.spec.data.keys());
        let users = users.map(|user| (user, cx.secret_text(&id, user).unwrap_or_default()));
        let (usable, others): (Vec<_>, Vec<_>) =
            users.partition(|it| HashScheme::of(it.1.trim()).is_ok());
        if !others.is_empty() && !usable.is_empty() {
            let names: Vec<_> = others.iter().take(10).map(|it| it.0.as_str()).collect();
            let why = format!(
                "these users in {id} cannot sign in, because their hash is not supported: {}; create it with htpasswd -nB",
                names.join(", ")
            );
            cx.refuse(options.id(), invalid(why));
        }
        let lines = usable.iter().map(|(user, hash)| format!("{user}:{}", hash.trim()));
        (lines.reduce(|all, line| format!("{all}\n{line}")), "map", "supported password hashes")
    } else {
        (cx.secret_text(&id, "auth"), "", "key auth")
    };
    let htpasswd =
        htpasswd.ok_or_else(|| invalid(missing(&id, &format!(", or has no {needed}"))))?;
    let set = cx
        .put(List::CredentialSets, &id, part, json!({ "htpasswd": htpasswd }))
        .map_err(invalid)?;
    let forwards = take_headers(&mut options.statements, "$http_authorization");
    let user_header = take_headers(&mut options.statements, "$remote_user");
    if user_header.len() > 1 || forwards.iter().any(|it| !it.eq_ignore_ascii_case("authorization"))
    {
        return Err(invalid(
            "a snippet can pass on $remote_user in one header, and $http_authorization in its own",
        ));
    }
    Ok(json!({
        "credential_set": set, "realm": options.get("auth-realm").filter(|it| !it.is_empty()),
        "user_header": user_header.first(), "forward_credentials": !forwards.is_empty(),
    }))
}

fn external(cx: &mut Context<'_>, options: &mut Options<'_>, url: &str) -> Result<Value, Fault> {
    let mut filter = service(cx, options, url)?;
    (filter["headers"], filter["timeout_ms"]) = (headers(cx, options)?, 60_000.into());
    let listed = options.get("auth-response-headers").into_iter().flat_map(|it| it.split(','));
    // Ballast passes the service's cookies to the client, and they mean nothing in a request.
    let listed =
        listed.map(str::trim).filter(|it| !it.is_empty() && !it.eq_ignore_ascii_case("set-cookie"));
    let mut copied: Vec<_> = listed.map(str::to_owned).collect();
    let sets: Vec<_> =
        options.statements.extract_if(.., |it| it.word(0) == "auth_request_set").collect();
    for set in sets {
        let from = set.word(2).strip_prefix("$upstream_http_").map(|it| it.replace('_', "-"));
        let targets = take_headers(&mut options.statements, set.word(1));
        match (from, &targets[..]) {
            (Some(from), [to]) if !from.eq_ignore_ascii_case(to) => {
                filter["copy_headers_as"][from] = json!(to);
            }
            (Some(_), [to]) => copied
                .extend((!copied.iter().any(|it| it.eq_ignore_ascii_case(to))).then(|| to.clone())),
            _ => options.statements.push(set),
        }
    }
    filter["copy_headers"] = copied.into();
    if let Some(url) = options.get("auth-signin") {
        let (url, is_relative) =
            sign_in_url(url, options.get("auth-signin-redirect-param").unwrap_or("rd"))?;
        (filter["sign_in_url"], filter["relative_return_url"]) = (url.into(), is_relative.into());
    }
    // The key only turns the cache on: Ballast's own covers everything that the service receives.
    if options.get("auth-cache-key").is_some_and(|it| !it.is_empty()) {
        let ttl_s = cache_ttl_s(options.get("auth-cache-duration").unwrap_or("200 202 401 5m"));
        filter["cache"] = ttl_s.map(|ttl_s| json!({ "ttl_s": ttl_s })).into();
    }
    Ok(filter)
}

/// The shortest time that an `auth-cache-duration`, such as `200 202 10m, 401 5s`, gives to a 2xx status. Returns `None`
/// if it is invalid, or gives them no time.
pub(super) fn cache_ttl_s(durations: &str) -> Option<u32> {
    let mut times = Vec::new();
    for entry in durations.split(',') {
        let (statuses, parts): (Vec<_>, Vec<_>) =
            entry.split_whitespace().partition(|it| it.parse::<u16>().is_ok());
        if statuses.is_empty() || statuses.iter().any(|it| it.starts_with('2')) {
            let mut parts = parts.iter().flat_map(|it| it.split_inclusive(char::is_alphabetic));
            times.push(parts.try_fold(0_u32, |sum, it| Some(sum.saturating_add(seconds(it)?)))?);
        }
    }
    times.into_iter().min().filter(|it| *it > 0).map(|it| it.min(DECISION_TTL_MAX_S))
}

fn seconds(time: &str) -> Option<u32> {
    let units = [('s', 1), ('m', 60), ('h', 3_600), ('d', 86_400), ('w', 604_800)];
    units.iter().find_map(|(unit, unit_s)| {
        Some(time.strip_suffix(*unit)?.parse::<u32>().ok()?.saturating_mul(*unit_s))
    })
}

/// The `pool`, `host` and `path` for `auth-url`.
fn service(cx: &mut Context<'_>, options: &Options<'_>, url: &str) -> Result<Value, Fault> {
    let unsupported =
        || invalid("auth-url must be an HTTP or HTTPS URL, with no variables except $host");
    let (scheme, rest) = url.split_once("://").ok_or_else(unsupported)?;
    let (authority, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
    let (host, port) = authority
        .split_once(':')
        .unwrap_or((authority, if scheme == "http" { "80" } else { "443" }));
    let port: u16 = port.parse().ok().filter(|_| !path.contains('$')).ok_or_else(unsupported)?;
    if ["$host", "$http_host", "$best_http_host"].contains(&host) {
        return sibling(cx, options, path);
    }
    let (id, plain) = (options.id(), json!({"protocol": "http1"}));
    let pool = match (scheme, backends::in_cluster(cx, id, host, port)) {
        ("http", Some(backend)) => backends::named_pool(cx, id, backend?, "http1", plain)?,
        // ingress-nginx does not verify the service either.
        ("https", Some(backend)) => {
            backends::named_pool(cx, id, backend?, "https", json!({"tls": {"verify": false}}))?
        }
        ("http", None) if !cx.settings.refuses_external_names => {
            backends::remote(cx, (id, "auth"), (host, port), plain)?
        }
        // Verifying the certificate keeps an annotation from reaching the nodes' internal services.
        ("https", None) => {
            let spec = json!({"dns_members": [{"host": host, "port": port}], "tls": {}});
            cx.put(List::Pools, id, "auth", spec).map_err(invalid)?
        }
        ("http", None) => {
            return Err(invalid(
                "with externalNames=false, an auth-url outside the cluster must use HTTPS",
            ));
        }
        _ => return Err(unsupported()),
    };
    Ok(json!({"pool": pool, "host": authority, "path": path}))
}

/// The backend that serves `target` on the Ingress's own host. Another namespace must not be able to decide who gets in.
fn sibling(cx: &mut Context<'_>, options: &Options<'_>, target: &str) -> Result<Value, Fault> {
    let (path, query) = target.find('?').map_or((target, ""), |at| target.split_at(at));
    let near = cx.cluster.ingresses.values().filter(|it| it.id.namespace == options.id().namespace);
    let near = near
        .map(Options::new)
        .filter(|it| it.get("auth-url").is_none() && it.flag("canary") != Some(true));
    let mut found = Vec::new();
    for other in near {
        let rules =
            other.ingress.spec.rules.iter().filter(|it| options.hosts().contains(&it.host[..]));
        // An application at `/` may respond with 200 to any path.
        for it in rules.flat_map(|rule| &rule.http.paths).filter(|it| it.path.len() > 1) {
            let rewritten = match other.get("rewrite-target").filter(|target| *target != it.path) {
                Some(target) => rewritten(&it.path, target, path),
                None => path.starts_with(&it.path).then(|| path.to_owned()),
            };
            found.extend(rewritten.map(|path| (it, path, other.ingress)));
        }
    }
    let (found, path, other) =
        found.into_iter().max_by_key(|it| it.0.path.len()).ok_or_else(|| {
            invalid(format!("no other Ingress in this namespace has a path for {path}"))
        })?;
    let other = Options::new(other);
    let protocol = other.get("backend-protocol").is_some_and(|it| !it.eq_ignore_ascii_case("http"));
    if protocol || other.get("configuration-snippet").is_some_and(|it| it.contains("rewrite")) {
        return Err(invalid(format!(
            "{} has settings that auth-url cannot follow; use the Service's URL",
            other.id()
        )));
    }
    let pool = backends::of_ingress(cx, options.id(), &found.backend, &Value::Null)?;
    let query = if path.contains('?') { query.replacen('?', "&", 1) } else { query.to_owned() };
    Ok(json!({"pool": pool, "path": path + &query}))
}

/// What `rewrite-target` makes of `path`, if `pattern` matches it.
fn rewritten(pattern: &str, target: &str, path: &str) -> Option<String> {
    ballast_model::spec::policy::syntax::Regex::parse(pattern).ok()?;
    let regex = Regex::builder()
        .configure(Regex::config().utf8_empty(false))
        .syntax(syntax::Config::new().unicode(false).utf8(false).case_insensitive(true))
        .build(&format!("^(?:{pattern})"))
        .ok()?;
    let mut captures = regex.create_captures();
    regex.captures(path, &mut captures);
    let group = |index| {
        captures.get_group(index).and_then(|span| path.get(span.range())).unwrap_or_default()
    };
    let target =
        (1..=9).fold(target.to_owned(), |target, it| target.replace(&format!("${it}"), group(it)));
    captures.is_match().then_some(target)
}

/// The headers for the service: those of ingress-nginx's template, and then those of the annotations.
fn headers(cx: &Context<'_>, options: &Options<'_>) -> Result<Value, Fault> {
    let redirect = options.get("auth-request-redirect").unwrap_or("$request_uri");
    let mut list = vec![
        ("X-Auth-Request-Redirect".to_owned(), redirect.to_owned()),
        ("X-Sent-From".to_owned(), "nginx-ingress-controller".to_owned()),
    ];
    if options.get("auth-method").is_some() {
        let pairs = [("X-Original-URI", "$request_uri"), ("X-Scheme", "$scheme")];
        list.extend(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    if options.get("auth-proxy-set-headers").is_some() {
        let id = object(options, Kind::ConfigMap, "auth-proxy-set-headers");
        let map = cx.cluster.data.get(&id).ok_or_else(|| invalid(missing(&id, "")))?;
        list.extend(map.spec.data.clone());
    }
    let snippet = snippet::parse(&options.author, options.get("auth-snippet").unwrap_or_default());
    for it in snippet.map_err(|why| invalid(format!("auth-snippet is not supported: {why}")))? {
        if it.word(0) != "proxy_set_header" {
            return Err(invalid("auth-snippet supports only proxy_set_header"));
        }
        list.push((it.word(1).to_owned(), it.word(2).to_owned()));
    }
    let mut headers = json!({});
    for (name, value) in list {
        let (lowercase, value) = (name.to_ascii_lowercase(), value.trim());
        let is_sent = SENT.iter().any(|(it, values)| *it == lowercase && values.contains(&value))
            || value == format!("$http_{}", lowercase.replace('-', "_"))
                && !lowercase.starts_with("x-");
        let value =
            with_url(value).replace("$request_uri", "${uri}").replace("$scheme", "${scheme}");
        if value.replace("${", "").contains('$') && !is_sent {
            return Err(invalid(format!(
                "the header {name} for auth-url has a variable that is not supported"
            )));
        }
        headers[name] = json!((!is_sent).then_some(value));
    }
    Ok(headers)
}

/// Replaces the nginx variables that together make up the requested URL.
fn with_url(text: &str) -> String {
    let mut text = text
        .replace("$escaped_request_uri", "$request_uri")
        .replace("$pass_access_scheme", "$scheme");
    for host in ["$http_host", "$best_http_host"] {
        text = text.replace(host, "$host");
    }
    let schemes = ["$scheme://", "https://", "http://", "https%3A%2F%2F", "$scheme%3A%2F%2F"];
    schemes
        .iter()
        .fold(text, |text, scheme| text.replace(&format!("{scheme}$host$request_uri"), "${url}"))
}

/// The URL with the placeholder, and whether that stands only for the path and query.
fn sign_in_url(url: &str, parameter: &str) -> Result<(String, bool), Fault> {
    // A redirected browser returns with GET.
    let url = with_url(url).replace("$request_method", "GET");
    let url = ["https://$host", "http://$host", "$scheme://$host"]
        .iter()
        .find_map(|it| url.strip_prefix(it))
        .unwrap_or(&url);
    let is_relative = url.contains("$request_uri") && !url.contains("${url}");
    let mut url = if is_relative { url.replace("$request_uri", "${url}") } else { url.to_owned() };
    if url.replace("${url}", "").contains('$') {
        return Err(invalid(
            "auth-signin supports variables only for its own host and for the requested URL",
        ));
    }
    let mut parameters = url.split_once('?').into_iter().flat_map(|it| it.1.split('&'));
    if !url.contains("${url}") && !parameters.any(|it| it.split('=').next() == Some(parameter)) {
        url = format!("{url}{}{parameter}=${{url}}", if url.contains('?') { '&' } else { '?' });
    }
    Ok((url, is_relative))
}
