//! TLS settings and certificates.

use serde_json::{Value, json};

use crate::context::{Context, Id};
use crate::directive::is_in;
use crate::files::{parent, stem};

/// The TLS 1.2 suites of Ballast: the OpenSSL name, the IANA name, and the OpenSSL keywords that select it.
const SUITES: [(&str, &str, &str); 6] = [
    (
        "ECDHE-ECDSA-AES256-GCM-SHA384",
        "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
        "ECDSA aECDSA AES AESGCM AES256",
    ),
    (
        "ECDHE-ECDSA-AES128-GCM-SHA256",
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        "ECDSA aECDSA AES AESGCM AES128",
    ),
    (
        "ECDHE-ECDSA-CHACHA20-POLY1305",
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
        "ECDSA aECDSA CHACHA20",
    ),
    (
        "ECDHE-RSA-AES256-GCM-SHA384",
        "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
        "aRSA AES AESGCM AES256",
    ),
    (
        "ECDHE-RSA-AES128-GCM-SHA256",
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        "aRSA AES AESGCM AES128",
    ),
    ("ECDHE-RSA-CHACHA20-POLY1305", "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "aRSA CHACHA20"),
];
/// Keywords that select all of them.
const COMMON: &str = "ALL DEFAULT HIGH TLSv1.2 ECDH ECDHE EECDH kEECDH kECDHE PROFILE=SYSTEM";
const TLS13_SUITES: [&str; 3] =
    ["TLS_AES_256_GCM_SHA384", "TLS_AES_128_GCM_SHA256", "TLS_CHACHA20_POLY1305_SHA256"];

/// Whether this is the operating system's bundle of CAs, which Ballast trusts by default.
pub(crate) fn is_system_bundle(path: &str) -> bool {
    is_in(
        "@system-ca */ca-certificates.crt */ca-bundle.crt */tls-ca-bundle.pem /etc/ssl/cert.pem",
        path,
    )
}

/// Sets `cipher_suites` from an OpenSSL cipher list for TLS 1.2, or a list of TLS 1.3 suites.
pub(crate) fn ciphers(cx: &mut Context<'_>, id: Id, list: &str, is_tls13: bool, tls: &mut Value) {
    let (mut chosen, mut banned, mut has_others) = (Vec::new(), Vec::new(), false);
    for item in
        list.split([':', ',', ' ']).filter(|it| !it.is_empty() && !it.starts_with(['@', '+']))
    {
        let name = item.trim_start_matches(['!', '-']);
        let selects = |keywords: &str| {
            name.split('+')
                .all(|it| keywords.split(' ').chain(COMMON.split(' ')).any(|known| known == it))
        };
        let selected: Vec<_> = match is_tls13 {
            true => TLS13_SUITES.into_iter().filter(|it| *it == name).collect(),
            false => {
                SUITES.iter().filter(|it| it.0 == name || selects(it.2)).map(|it| it.1).collect()
            }
        };
        if name == item {
            has_others |= !name.starts_with("TLS_") && SUITES.iter().all(|it| it.0 != name);
            chosen
                .extend(selected.into_iter().filter(|it| !chosen.contains(it)).collect::<Vec<_>>());
        } else {
            chosen.retain(|it| !selected.contains(it));
            banned.extend(
                selected
                    .into_iter()
                    .filter(|it| item.starts_with('!') && !banned.contains(it))
                    .collect::<Vec<_>>(),
            );
        }
    }
    chosen.retain(|it| !banned.contains(it));
    cx.converted(id);
    if has_others {
        let why = note!(
            "Ballast offers only ECDHE with AES-GCM or ChaCha20. Very old clients that need other ciphers cannot connect."
        );
        cx.differs(id, why.visible());
    }
    let all = TLS13_SUITES.into_iter().chain(SUITES.map(|it| it.1));
    let before: Vec<_> = all
        .filter(|it| tls["cipher_suites"].as_array().is_none_or(|list| list.contains(&json!(it))))
        .collect();
    if !chosen.is_empty() {
        chosen.extend(before.into_iter().filter(|it| TLS13_SUITES.contains(it) != is_tls13));
        chosen.sort_by_key(|it| !TLS13_SUITES.contains(it));
        tls["cipher_suites"] = if chosen.len() == 9 { Value::Null } else { json!(chosen) };
    }
}

/// Sets the versions from the lowest and highest enabled one, where 0 is TLS 1.0 or older and 3 is TLS 1.3.
pub(crate) fn versions(cx: &mut Context<'_>, id: Id, (min, max): (u8, u8), tls: &mut Value) {
    cx.converted(id);
    if min < 2 {
        cx.differs(
            id,
            note!("Ballast needs TLS 1.2 or later. Older clients cannot connect.").visible(),
        );
    }
    tls["min_version"] = if min == 3 { json!("1.3") } else { Value::Null };
    tls["max_version"] = if max < 3 { json!("1.2") } else { Value::Null };
}

/// The number that [`versions`] uses for a name such as `TLSv1.2`.
pub(crate) fn version(name: &str) -> u8 {
    match name {
        "TLSv1.3" => 3,
        "TLSv1.2" => 2,
        _ => 0,
    }
}

/// Sets `key_exchange_groups` from an OpenSSL list of curves.
pub(crate) fn curves(cx: &mut Context<'_>, id: Id, list: &str, tls: &mut Value) {
    let name = |it: &str| match it.to_ascii_lowercase().as_str() {
        "x25519" => Some("x25519"),
        "prime256v1" | "p-256" | "secp256r1" => Some("secp256r1"),
        "secp384r1" | "p-384" => Some("secp384r1"),
        "x25519mlkem768" => Some("X25519MLKEM768"),
        _ => None,
    };
    let groups: Vec<_> = list.split(':').filter_map(name).collect();
    cx.converted(id);
    if list != "auto" && groups.len() < list.split(':').count() {
        cx.differs(id, note!("Curves other than X25519, P-256 and P-384 are left out.").visible());
    }
    tls["key_exchange_groups"] = if groups.is_empty() { Value::Null } else { json!(groups) };
}

/// Removes what is unset or does not apply, and returns `null` if nothing is left.
pub(crate) fn tidy(mut tls: Value) -> Value {
    let (has_12, has_13) = (tls["min_version"] != "1.3", tls["max_version"] != "1.2");
    if let Some(suites) = tls.get_mut("cipher_suites").and_then(Value::as_array_mut) {
        suites
            .retain(|it| if TLS13_SUITES.iter().any(|name| it == name) { has_13 } else { has_12 });
    }
    let Value::Object(mut fields) = tls else { return Value::Null };
    fields.retain(|_, value| !value.is_null());
    if fields.is_empty() { Value::Null } else { fields.into() }
}

/// Adds a certificate, and returns its name. Without `key`, the key is in the same file.
pub(crate) fn certificate(cx: &mut Context<'_>, id: Id, chain: &str, key: Option<&str>) -> String {
    let is_generic = ["fullchain", "cert", "chain", "tls", "server"].contains(&stem(chain));
    let name = if is_generic && parent(chain).len() > 1 {
        crate::files::file_name(parent(chain))
    } else {
        stem(chain)
    };
    let spec = json!({ "chain_pem": cx.file_reference(chain), "private_key_pem": cx.file_reference(key.unwrap_or(chain)) });
    cx.add_described("certificates", name, id, "", spec)
}
