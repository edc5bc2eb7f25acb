//! Basic and external authentication, as ingress-nginx annotates them.

use serde_json::{Value, json};

use super::annotations::get;
use crate::backends::Backend;
use crate::cluster::Object;
use crate::objects::Ingress;
use crate::{Context, Fault, Id, Kind, List};

fn invalid(why: impl Into<String>) -> Fault {
    Fault("InvalidAuthentication", why.into())
}

/// Adds the filters to a rule's fields.
pub(super) fn apply(
    cx: &mut Context<'_>,
    ingress: &Object<Ingress>,
    fields: &mut Value,
) -> Result<(), Fault> {
    if get(ingress, "auth-type").is_some() {
        fields["filters"]["basic_auth"] = basic(cx, ingress)?;
    }
    if let Some(url) = get(ingress, "auth-url") {
        fields["filters"]["forward_auth"] = external(cx, ingress, url)?;
    }
    Ok(())
}

/// The Secret that an annotation names. It must be in the namespace of the Ingress.
pub(super) fn secret(ingress: &Object<Ingress>, annotation: &str) -> Id {
    let (namespace, name) = (&ingress.id.namespace, get(ingress, annotation).unwrap_or_default());
    Id::new(Kind::Secret, namespace, name.trim_start_matches(&format!("{namespace}/")))
}

fn basic(cx: &mut Context<'_>, ingress: &Object<Ingress>) -> Result<Value, Fault> {
    let id = secret(ingress, "auth-secret");
    let htpasswd = cx
        .secret_text(&id, "auth")
        .ok_or_else(|| invalid(format!("{id} does not exist, or has no key auth")))?;
    let set =
        cx.put(List::CredentialSets, &id, "", json!({ "htpasswd": htpasswd })).map_err(invalid)?;
    Ok(
        json!({"credential_set": set, "realm": get(ingress, "auth-realm"), "forward_credentials": true}),
    )
}

fn external(cx: &mut Context<'_>, ingress: &Object<Ingress>, url: &str) -> Result<Value, Fault> {
    let unsupported = || {
        invalid(
            "auth-url must be http://SERVICE.NAMESPACE.svc, https://$host or another HTTPS URL, without other variables",
        )
    };
    let (scheme, rest) = url.split_once("://").ok_or_else(unsupported)?;
    let (authority, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
    let (host, port) = authority
        .split_once(':')
        .unwrap_or((authority, if scheme == "http" { "80" } else { "443" }));
    let port: u16 = port.parse().ok().filter(|_| !path.contains('$')).ok_or_else(unsupported)?;
    let plain = json!({"protocol": "http1"});
    let pool = match (scheme, &host.split('.').collect::<Vec<_>>()[..]) {
        (_, ["$host"]) => cx.pool(sibling(cx, ingress, path)?, "http1", plain)?,
        ("http", [name, namespace] | [name, namespace, "svc", ..]) => {
            let backend = cx.backend(&Id::new(Kind::Service, namespace, name), |it| {
                it.port == port && it.protocol == "TCP"
            })?;
            // No ReferenceGrant covers this annotation, and its requests would have the identity `ingress`.
            if backend.mesh.is_some() && *namespace != ingress.id.namespace {
                return Err(invalid("auth-url cannot name a mesh service in another namespace"));
            }
            cx.pool(backend, "http1", plain)?
        }
        // Verifying the certificate keeps an annotation from reaching the nodes' internal services.
        ("https", _) => cx
            .put(
                List::Pools,
                &ingress.id,
                "auth",
                json!({"dns_members": [{"host": host, "port": port}], "tls": {}}),
            )
            .map_err(invalid)?,
        _ => return Err(unsupported()),
    };
    let headers = get(ingress, "auth-response-headers")
        .map(|it| it.split(',').map(str::trim).collect::<Vec<_>>());
    let (host, sign_in_url) = (
        (host != "$host").then_some(authority),
        get(ingress, "auth-signin").map(sign_in_url).transpose()?,
    );
    Ok(
        json!({"pool": pool, "host": host, "path": path, "copy_headers": headers, "sign_in_url": sign_in_url}),
    )
}

/// The backend that serves `path` on the Ingress's own host. Another namespace must not be able to decide who gets in.
fn sibling<'a>(
    cx: &Context<'a>,
    ingress: &Object<Ingress>,
    path: &str,
) -> Result<Backend<'a>, Fault> {
    let near = cx
        .cluster
        .ingresses
        .values()
        .filter(|it| it.id.namespace == ingress.id.namespace && get(it, "auth-url").is_none());
    let rules = near
        .flat_map(|it| &it.spec.rules)
        .filter(|rule| ingress.spec.rules.iter().any(|own| own.host == rule.host));
    // An application at `/` may respond with 200 to any path.
    let paths = rules
        .flat_map(|rule| &rule.http.paths)
        .filter(|it| it.path.len() > 1 && path.starts_with(&it.path));
    let found = paths.max_by_key(|it| it.path.len()).ok_or_else(|| {
        invalid(format!("no other Ingress in this namespace has a path for {path}"))
    })?;
    super::paths::backend(cx, &ingress.id, &found.backend)
}

fn sign_in_url(url: &str) -> Result<String, Fault> {
    // A redirected browser returns with GET.
    let url = url.trim_start_matches("https://$host").replace("$request_method", "GET");
    let url = url.as_str();
    // The parameter at the end names the requested URL with nginx variables.
    let (start, parameter) = match url.split_once('$').map(|it| it.0.rsplit_once('=')) {
        Some(Some((start, _))) => (start, ""),
        Some(None) => {
            return Err(invalid(
                "auth-signin supports variables only as https://$host and in its last parameter",
            ));
        }
        None if url.contains("rd=") => return Ok(url.into()),
        None => (url, if url.contains('?') { "&rd" } else { "?rd" }),
    };
    Ok(format!("{start}{parameter}=${{url}}"))
}
