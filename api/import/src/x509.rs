//! Looks for the few things in a certificate that decide whether a node accepts the result.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::context::{Context, Id};
use crate::output::ORIGIN;

/// The DER of `id-ad-ocsp`, and the tag of the URL after it.
const OCSP_RESPONDER: [u8; 11] = [0x06, 0x08, 0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x30, 0x01, 0x86];

/// The DER of the first certificate in a file.
fn read(cx: &mut Context<'_>, path: &str) -> Option<Vec<u8>> {
    let file = cx.files.find(path).filter(|it| cx.spend(it.text.len() / 8))?;
    let body = file.text.split_once("BEGIN CERTIFICATE-----")?.1.split('-').next()?;
    STANDARD.decode(body.split_whitespace().collect::<String>()).ok()
}

fn contains(der: &[u8], bytes: &[u8]) -> bool {
    der.windows(bytes.len()).any(|it| it.eq_ignore_ascii_case(bytes))
}

pub(crate) fn has_ocsp_responder(cx: &mut Context<'_>, path: &str) -> bool {
    read(cx, path).is_some_and(|it| contains(&it, &OCSP_RESPONDER))
}

fn covers(der: &[u8], name: &str) -> bool {
    let wildcard = name.split_once('.').map(|it| format!("*.{}", it.1));
    let has = |name: &str| contains(der, &[&[name.len() as u8], name.as_bytes()].concat());
    has(name) || wildcard.is_some_and(|it| has(&it))
}

/// Reports the names with TLS settings of their own that no certificate of their virtual server covers.
pub(crate) fn report_uncovered_names(cx: &mut Context<'_>, document: &Value) {
    let items = |list: &'_ Value| list.as_array().cloned().unwrap_or_default();
    let servers = document["virtual_servers"].as_array().into_iter().flatten();
    for server in servers.filter(|it| it["spec"]["tls"]["by_name"].is_array()) {
        let own = items(&server["spec"]["certificates"]);
        let all = document["certificates"].as_array().into_iter().flatten();
        let paths = all
            .filter(|it| own.contains(&it["name"]))
            .map(|it| it["spec"]["chain_pem"]["$file"].as_str());
        let Some(certificates) = paths.map(|it| read(cx, it?)).collect::<Option<Vec<_>>>() else {
            continue;
        };
        let names = items(&server["spec"]["tls"]["by_name"])
            .into_iter()
            .flat_map(|it| items(&it["server_names"]));
        for name in names
            .collect::<Vec<_>>()
            .iter()
            .filter_map(Value::as_str)
            .filter(|it| !it.starts_with('*'))
        {
            if cx.spend(100 * certificates.len()) && !certificates.iter().any(|it| covers(it, name))
            {
                let why = note!(
                    "`{}` has TLS settings of its own, but no certificate covers it, so nodes would reject the result. Add one, or remove the name and import again.",
                    name
                );
                cx.unconverted(Id(server[ORIGIN].as_u64().unwrap_or_default() as usize), why);
            }
        }
    }
}
