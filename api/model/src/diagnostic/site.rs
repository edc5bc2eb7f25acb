//! What keeps sites from serving clients, or will.

use super::phrase::{Phrase, duration, on, plural, some_of};
use super::{Diagnostic, Subject};
use crate::base::kind::Kind;

diagnoses! {
    /// What keeps a site's clients from being served, or will.
    SiteProblem {
        /// Requests of these sites get 503, because a pool or JWT provider that they need cannot do its part. `is_total`
        /// is false if only some of their requests need it.
        Unserved(Critical, "site_unserved") {
            sites: Vec<String>,
            is_total: bool,
            nodes: Vec<String>,
            cause: Diagnostic,
        }
        about match &sites[..] {
            [only] => Some(Subject::new(Kind::Site, only)),
            _ => cause.resource.clone(),
        };
        says "site{s} {sites}: {requests} fail{nodes}: {cause}",
            s = plural(sites),
            sites = some_of(sites),
            requests = if *is_total { phrase!("all requests") } else { phrase!("some requests") },
            nodes = on(nodes),
            cause = Phrase::cause(cause).in_english(cause.message.clone());

        /// At least 75% of a site's recent requests have failed.
        ServerErrors(Critical, "site_failing") {
            site: String,
            error_count: u64,
            response_count: u64,
            nodes: Vec<String>,
        }
        about Subject::new(Kind::Site, site);
        says "site {site}: {error_count} of the last {response_count} requests{nodes} failed; \
              `ballastctl tail --site {site}` shows why",
            nodes = on(nodes);

        /// At least 5% of a site's recent requests have failed.
        Degraded(Warning, "site_degraded") {
            site: String,
            error_count: u64,
            response_count: u64,
            nodes: Vec<String>,
        }
        about Subject::new(Kind::Site, site);
        says "site {site} is degraded: {error_count} of the last {response_count} requests{nodes} failed; \
              `ballastctl tail --site {site}` shows why",
            nodes = on(nodes);

        /// Nodes cannot serve a site as declared. They keep its previous settings if they have any, and otherwise respond
        /// with 503.
        NotApplied(Critical, "site_not_applied") { site: String, nodes: Vec<String>, error: String }
        about Subject::new(Kind::Site, site);
        says "site {site} is not served as declared{nodes}: {error}", nodes = on(nodes);

        /// No certificate covers some of a site's domains, so its HTTPS clients get a certificate error.
        Uncovered(Critical, "site_without_certificate") {
            site: String,
            hosts: Vec<String>,
            is_ordered: bool,
        }
        about Subject::new(Kind::Site, site);
        says "site {site}: no certificate covers {hosts}, so HTTPS clients get a certificate error; {remedy}",
            hosts = some_of(hosts),
            remedy = match is_ordered {
                true => phrase!("its automatic certificate has not been issued yet"),
                false => phrase!("set the site's acme or certificates"),
            };

        /// None of a site's virtual servers is enabled, or those that are only redirect to a disabled one.
        Unreachable(Warning, "site_unreachable") { site: String }
        about Subject::new(Kind::Site, site);
        says "site {site} gets no requests, because its virtual servers are disabled or redirect to a disabled one";

        /// A site is in maintenance, so its clients get 503.
        InMaintenance(Info, "site_in_maintenance") { site: String }
        about Subject::new(Kind::Site, site);
        says "site {site} is in maintenance, and its clients get 503";

        /// The WAF or bans have refused at least 20 of a site's requests, and at least a fifth of them, within two
        /// minutes. This is either an attack or a false positive.
        ManyRequestsBlocked(Warning, "site_requests_blocked") { site: String, percent: u64 }
        about Subject::new(Kind::Site, site);
        says "site {site}: the WAF or bans are refusing {percent}% of requests; check the security report for \
              false positives";

        /// Overload has turned on a site's browser challenge. Clients that are not browsers get 403, unless they are
        /// exempt.
        ChallengeActive(Warning, "site_challenge_active") { site: String, node: String }
        about Subject::new(Kind::Site, site);
        says "site {site} is overloaded on node {node}, whose clients must pass the browser challenge";

        /// Requests of a site got 503 within the last minute, because a worker had no memory to inspect or decompress
        /// their bodies.
        MemoryShort(Warning, "site_memory_short") { site: String, node: String }
        about Subject::new(Kind::Site, site).on(node);
        says "site {site}: requests get 503 on node {node}, because buffering memory is exhausted; raise \
              data_plane.buffering_max_bytes in node.toml, or lower the filters' body limits";

        /// A certificate revocation list (CRL) of a site has expired, so clients with certificates from its CA are
        /// rejected.
        RevocationListEnded(Critical, "site_revocation_list_ended") { site: String, date: String }
        about Subject::new(Kind::Site, site);
        says "site {site}: a certificate revocation list (CRL) expired on {date}; clients with certificates from \
              that CA are rejected until crl_pem is updated";

        /// A certificate revocation list (CRL) of a site is about to expire.
        RevocationListEnding(Warning, "site_revocation_list_ending") {
            site: String,
            date: String,
            ends_in_s: i64,
        }
        about Subject::new(Kind::Site, site);
        says "site {site}: a certificate revocation list (CRL) expires on {date}, in {ends_in}; update crl_pem \
              before then, or clients with certificates from that CA will be rejected",
            ends_in = duration(*ends_in_s);
    }
}
