//! Feedback on a pasted server list: the servers found, and the lines that could not be parsed.

use ballast_model::MemberProtocol;
use leptos::prelude::*;
use serde_json::Value;

use crate::document::member_name;
use crate::facts::listed;
use crate::i18n::{say, tr};
use crate::pasted::Pasted;

/// Maximum number of servers listed by name.
const NAMED_MAX_COUNT: usize = 5;

/// Appends the contents of files to the text already entered.
pub(crate) fn appended(there: &str, files: Vec<(String, String)>) -> String {
    let mut text = there.trim_end().to_owned();
    for (_, more) in files {
        if !text.is_empty() {
            text.push('\n');
        }
        text.push_str(more.trim());
    }
    text
}

/// Lists the servers found in the pasted text, and the lines that could not be parsed.
#[component]
pub(crate) fn PastedServers(
    #[prop(into)] pasted: Signal<Pasted>,
    /// Whether the servers form a new pool, whose TLS setting follows the pasted text.
    #[prop(optional)]
    is_new_pool: bool,
) -> impl IntoView {
    move || {
        pasted.with(|pasted| {
            let found = found_text(pasted);
            let faults = pasted.faults.iter().map(|(line, fault)| {
                let fault = fault.text();
                let text = say!("Line {line}: {fault}", line, fault);
                view! { <li>{text}</li> }
            });
            let faults: Vec<_> = faults.collect();
            let faults = (!faults.is_empty()).then(|| view! { <ul class="unplaced">{faults}</ul> });
            let tls = pasted.tls.map(|_| match is_new_pool {
                true => tr!("The pool will connect to these servers over TLS."),
                false => tr!("“https://” and “ssl” are ignored here: new members use the pool's TLS settings. If TLS is off, edit the pool to turn it on."),
            });
            let protocol = pasted.protocol.map(|protocol| match protocol {
                _ if !is_new_pool => tr!("New members use the pool's protocol, whatever the pasted directive is."),
                MemberProtocol::Fastcgi => tr!("A FastCGI pool needs a document root, which this form cannot set. Create the pool first, then select it here."),
                _ => tr!("The pool will use the uwsgi protocol."),
            });
            let ignored = (!pasted.ignored.is_empty()).then(|| {
                let lines = listed(pasted.ignored.iter().map(usize::to_string));
                say!("Ignored lines that do not define a server: {lines}", lines)
            });
            view! {
                <div role="status">
                    <p class="quiet small">{found}</p>
                    {tls.map(|text| view! { <p class="small">{text}</p> })}
                    {protocol.map(|text| view! { <p class="small">{text}</p> })}
                    {ignored.map(|text| view! { <p class="small">{text}</p> })}
                    {faults}
                </div>
            }
        })
    }
}

fn found_text(pasted: &Pasted) -> Option<String> {
    let host = |entry: &Value| {
        let (host, port) = (entry.get("host")?.as_str()?, entry.get("port")?);
        Some(format!("{host}:{port}"))
    };
    let members = pasted.members.iter().filter_map(member_name);
    let names = members.chain(pasted.dns_members.iter().filter_map(host));
    let shown = names.take(NAMED_MAX_COUNT).collect::<Vec<_>>().join(", ");
    let count = pasted.count();
    match count.saturating_sub(NAMED_MAX_COUNT) {
        0 if count == 1 => Some(say!("Found 1 server: {shown}", shown)),
        0 => (count > 0).then(|| say!("Found {count} servers: {shown}", count, shown)),
        more => Some(say!("Found {count} servers: {shown} and {more} more", count, shown, more)),
    }
}
