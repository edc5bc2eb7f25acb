//! Links to the manual, which every node serves, and the features that the search finds in it.

use crate::i18n::tr;

/// The URL of a part of the manual, which is given as `page` or `page#anchor`.
pub(crate) fn url(part: &str) -> String {
    match part.split_once('#') {
        Some((page, anchor)) => format!("/manual/{page}.html#{anchor}"),
        None => format!("/manual/{part}.html"),
    }
}

/// Tasks and features that no page is named after. Each has a part of the manual, and a title followed by lines of
/// search words.
pub(crate) fn topics() -> [(&'static str, &'static str); 18] {
    [
        ("index", tr!("Manual\nHelp and documentation")),
        ("tutorial", tr!("Tutorial\nPublish an HTTPS site on an active-active pair")),
        (
            "recipes/protect-a-path",
            tr!("Protect a path\nPassword (basic authentication) and allow list"),
        ),
        ("recipes/cache-assets", tr!("Cache static files\nCaching, lifetime (TTL) and purge")),
        ("recipes/limit-logins", tr!("Limit sign-in attempts\nRate limit against brute force")),
        ("recipes/maintenance-page", tr!("Show a maintenance page\nMaintenance of a site")),
        ("recipes/canary", tr!("Release to a share of clients\nCanary and traffic split")),
        ("recipes/patch-a-server", tr!("Patch a server\nDrain a machine in all its pools")),
        (
            "recipes/find-a-request",
            tr!("Find out why a request failed\nLogs of errors and denied requests"),
        ),
        ("logs", tr!("Logs and traces\nAccess log, syslog and OpenTelemetry")),
        ("compression", tr!("Compression\ngzip, Brotli and Zstandard")),
        ("waf", tr!("Web application firewall (WAF)\nOWASP Core Rule Set and false positives")),
        ("rewriting#headers", tr!("Headers\nAdd, change or remove request and response headers")),
        ("cluster#upgrade", tr!("Upgrade the cluster\nInstall a new version on each node")),
        (
            "http#client-ip-address-and-trusted-proxies",
            tr!("Client IP address\nX-Forwarded-For, trusted proxies and CDNs"),
        ),
        ("http3", tr!("HTTP/3\nQUIC and 0-RTT")),
        ("incidents", tr!("Incident actions\nNode maintenance, temporary blocks and silences")),
        ("troubleshooting", tr!("Troubleshooting\nErrors 502, 503 and 504")),
    ]
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use ballast_model::Kind;

    use super::*;
    use crate::{forms, navigation};

    #[test]
    fn every_link_leads_to_a_page_and_heading_of_the_manual() {
        let pages = navigation::sections(|_| true).into_iter().flatten().map(|it| it.manual);
        let sections = Kind::ALL.iter().flat_map(|kind| forms::sections::of(*kind));
        for part in pages.chain(sections.map(|it| it.manual)).chain(topics().map(|it| it.0)) {
            let (page, anchor) = part.split_once('#').unwrap_or((part, ""));
            let page = if page == "index" { "README" } else { page };
            let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../docs/{page}.md"));
            let text =
                std::fs::read_to_string(file).unwrap_or_else(|_| panic!("no page for {part}"));
            let headings = text.lines().filter_map(|line| Some(line.split_once("## ")?.1));
            let mut anchors = headings.map(|it| it.to_lowercase().replace(' ', "-"));
            assert!(anchor.is_empty() || anchors.any(|it| it == anchor), "no heading for {part}");
        }
    }
}
