//! Bounds on what may be declared. Each is enforced by validation, before anything enters the log.
//!
//! The tables in `docs/limits.md` are made from this list.

/// A bound, as the manual tells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// What is bounded, with its unit.
    pub about: &'static str,
    /// The bound.
    pub value: u64,
}

macro_rules! limits {
    ($( $title:literal { $(
        $(#[doc = $about:literal])+
        pub const $NAME:ident: $Type:ty = $value:expr;
    )* } )*) => {
        $( $(
            $(#[doc = $about])+
            pub const $NAME: $Type = $value;
        )* )*

        /// All of them, with what they are about.
        pub const GROUPS: &[(&str, &[Limit])] = &[$(
            ($title, &[$(
                Limit { about: concat!($($about),+).trim_ascii_start(), value: $value }
            ),*])
        ),*];
    };
}

limits! {
    "Resources" {
        /// Longest name, in characters.
        pub const NAME_MAX_CHARS: usize = 128;
        /// Longest description, in bytes.
        pub const DESCRIPTION_MAX_BYTES: usize = 4_096;
        /// Most labels of a resource.
        pub const LABEL_MAX_COUNT: usize = 64;
        /// Longest key or value of a label, in bytes.
        pub const LABEL_MAX_BYTES: usize = 256;
        /// Longest timeout or interval, in ms (one day).
        pub const TIMEOUT_MAX_MS: u64 = 24 * 60 * 60 * 1_000;
        /// Most resources in one declaration.
        pub const EDIT_MAX_COUNT: usize = 200_000;
        /// Most faults of one declaration that are listed; further ones are counted.
        pub const FAULT_MAX_COUNT: usize = 1_000;
    }

    "Virtual servers" {
        /// Most addresses of a virtual server.
        pub const ADDRESS_MAX_COUNT: usize = 64;
        /// Most ports of a virtual server.
        pub const PORT_MAX_COUNT: usize = 64;
        /// Most port ranges of a virtual server.
        pub const PORT_RANGE_MAX_COUNT: usize = 16;
        /// Most ports in all port ranges of a virtual server together.
        pub const RANGE_PORT_MAX_COUNT: usize = 20_000;
        /// Most addresses with ports of all virtual servers together.
        pub const LISTENER_MAX_COUNT: usize = 100_000;
        /// Most addresses of a virtual server in mode `nat` that members see instead of clients'.
        pub const SOURCE_ADDRESS_MAX_COUNT: usize = 64;
        /// Most regions in each list of a virtual server's `packets`.
        pub const PACKET_REGION_MAX_COUNT: usize = 64;
        /// Most networks in the regions of all virtual servers' `packets` together; equal lists count once.
        pub const PACKET_NETWORK_MAX_COUNT: usize = 1_000_000;
        /// Most policies of a virtual server.
        pub const SERVER_POLICY_MAX_COUNT: usize = 16;
        /// Most certificates of a virtual server.
        pub const CERTIFICATE_MAX_COUNT: usize = 10_000;
        /// Most networks in `trusted_proxies`, and in `trusted_sources`.
        pub const TRUSTED_SOURCE_MAX_COUNT: usize = 256;
        /// Most routes of a TLS passthrough.
        pub const SNI_ROUTE_MAX_COUNT: usize = 1_000;
        /// Most server names in all routes of a TLS passthrough together.
        pub const SNI_NAME_MAX_COUNT: usize = 10_000;
        /// Most error pages of a virtual server.
        pub const ERROR_PAGE_MAX_COUNT: usize = 16;
        /// Most request header fields in the access log; the same for responses.
        pub const LOGGED_HEADER_MAX_COUNT: usize = 16;
        /// Longest name of a header field for the access log, in bytes.
        pub const LOGGED_HEADER_NAME_MAX_BYTES: usize = 64;
    }

    "Pools and monitors" {
        /// Most members of a pool.
        pub const POOL_MEMBER_MAX_COUNT: usize = 4_096;
        /// Most monitors of a pool.
        pub const POOL_MONITOR_MAX_COUNT: usize = 16;
        /// Highest weight of a member.
        pub const MEMBER_WEIGHT_MAX: u16 = 256;
        /// Highest `connection_limit` of a member.
        pub const MEMBER_CONNECTION_LIMIT_MAX: u32 = 1_000_000;
        /// Shortest interval between two probes of a member, in ms.
        pub const PROBE_INTERVAL_MIN_MS: u64 = 100;
    }

    "Certificates" {
        /// Largest certificate chain, private key or list of authorities, in bytes of PEM.
        pub const PEM_MAX_BYTES: usize = 256 * 1024;
        /// Most certificates in a list of trusted authorities.
        pub const CA_CERTIFICATE_MAX_COUNT: usize = 64;
        /// Largest OCSP response that can be declared, in bytes of text.
        pub const OCSP_RESPONSE_MAX_BYTES: usize = 96 * 1024;
        /// Most names of a certificate that the cluster gets by itself.
        pub const ACME_NAME_MAX_COUNT: usize = 100;
        /// Most mail addresses of an ACME account.
        pub const ACME_CONTACT_MAX_COUNT: usize = 8;
        /// Longest address, identifier, key or error of an ACME authority, in bytes.
        pub const ACME_TEXT_MAX_BYTES: usize = 2_048;
        /// Longest answer to a challenge of an ACME authority, in bytes.
        pub const ACME_ANSWER_MAX_BYTES: usize = 512;
        /// Longest `propagation_s` of an ACME account, in seconds.
        pub const ACME_PROPAGATION_MAX_S: u32 = 3_600;
        /// Most orders of certificates that are under way at once; others wait for their turn.
        pub const ACME_ORDER_MAX_COUNT: usize = 32;
    }

    "Policies" {
        /// Most rules of a policy.
        pub const POLICY_RULE_MAX_COUNT: usize = 20_000;
        /// Most conditions of a rule, nested ones included.
        pub const POLICY_CONDITION_MAX_COUNT: usize = 256;
        /// Deepest nesting of conditions.
        pub const POLICY_CONDITION_MAX_DEPTH: usize = 8;
        /// Most entries of one list in a condition, such as hosts or networks.
        pub const POLICY_LIST_MAX_COUNT: usize = 1_024;
        /// Longest path, value or template, in bytes.
        pub const POLICY_TEXT_MAX_BYTES: usize = 4_096;
        /// Longest regular expression, in bytes.
        pub const POLICY_REGEX_MAX_BYTES: usize = 1_024;
        /// Largest regular expression with its repetitions written out, in bytes and byte ranges.
        pub const POLICY_REGEX_MAX_COST: usize = 10_000;
        /// The same for all regular expressions of a policy together.
        pub const POLICY_REGEX_TOTAL_MAX_COST: usize = 100_000;
        /// Largest body of a `respond` action or an error page, in bytes.
        pub const POLICY_BODY_MAX_BYTES: usize = 64 * 1024;
        /// Most pools of a split.
        pub const POLICY_SPLIT_MAX_COUNT: usize = 32;
        /// Most header fields that a rule changes in requests; the same for responses.
        pub const POLICY_HEADER_EDIT_MAX_COUNT: usize = 64;
        /// Most rate limits of a rule.
        pub const POLICY_RATE_LIMIT_MAX_COUNT: usize = 8;
        /// Most parts of a rate limit's key.
        pub const POLICY_KEY_PART_MAX_COUNT: usize = 8;
        /// Highest `requests` and `burst` of a rate limit.
        pub const POLICY_RATE_MAX_COUNT: u32 = 10_000_000;
        /// Longest interval of a rate limit, in seconds (one day).
        pub const POLICY_RATE_INTERVAL_MAX_S: u32 = 24 * 60 * 60;
        /// Most claims that a rule asks of a token; the same for scopes.
        pub const POLICY_CLAIM_MAX_COUNT: usize = 32;
        /// Most networks of a region.
        pub const REGION_CIDR_MAX_COUNT: usize = 100_000;
    }

    "JWT providers" {
        /// Most algorithms of a provider; the same for audiences.
        pub const JWT_LIST_MAX_COUNT: usize = 32;
        /// Longest issuer, audience or URL, in bytes.
        pub const JWT_TEXT_MAX_BYTES: usize = 2_048;
        /// Largest key set, in bytes of JSON.
        pub const JWKS_MAX_BYTES: usize = 256 * 1024;
        /// Deepest nesting of lists and objects in a key set.
        pub const JWKS_MAX_DEPTH: usize = 8;
        /// Most keys of a key set.
        pub const JWKS_KEY_MAX_COUNT: usize = 64;
        /// Largest `clock_skew_s`, in seconds.
        pub const JWT_CLOCK_SKEW_MAX_S: u32 = 600;
        /// Shortest `refresh_s`, in seconds.
        pub const JWKS_REFRESH_MIN_S: u32 = 10;
        /// Longest `refresh_s`, in seconds (one day).
        pub const JWKS_REFRESH_MAX_S: u32 = 24 * 60 * 60;
    }

    "Identity providers" {
        /// Longest address, name, filter or secret of an identity provider, in bytes.
        pub const IDENTITY_TEXT_MAX_BYTES: usize = 2_048;
        /// Most scopes of an identity provider; the same for algorithms.
        pub const IDENTITY_LIST_MAX_COUNT: usize = 32;
        /// Most groups of an identity provider that are mapped to roles.
        pub const GROUP_ROLE_MAX_COUNT: usize = 256;
        /// Most servers of an LDAP directory.
        pub const LDAP_SERVER_MAX_COUNT: usize = 8;
        /// Shortest `timeout_ms` of an LDAP directory, in ms.
        pub const LDAP_TIMEOUT_MIN_MS: u32 = 100;
        /// Longest `timeout_ms` of an LDAP directory, in ms.
        pub const LDAP_TIMEOUT_MAX_MS: u32 = 30_000;
        /// Shortest session of an identity provider's user, in seconds.
        pub const SIGN_IN_LIFETIME_MIN_S: u32 = 300;
        /// Longest session of an identity provider's user, in seconds (12 h).
        pub const SIGN_IN_LIFETIME_MAX_S: u32 = 12 * 60 * 60;
    }

    "Traffic groups and nodes" {
        /// Most floating addresses of a traffic group.
        pub const VIRTUAL_ADDRESS_MAX_COUNT: usize = 64;
        /// Most nodes in the order of a traffic group.
        pub const GROUP_NODE_MAX_COUNT: usize = 16;
        /// Most foreign routers of a traffic group.
        pub const FOREIGN_ROUTER_MAX_COUNT: usize = 16;
        /// Most gateways that a traffic group tracks; the same for networks and pools.
        pub const TRACKED_MAX_COUNT: usize = 16;
        /// Shortest interval between two VRRP advertisements, in ms.
        pub const ADVERT_INTERVAL_MIN_MS: u32 = 20;
        /// Longest interval between two VRRP advertisements, in ms (RFC 9568 §5.2.7: 12 bits of centiseconds).
        pub const ADVERT_INTERVAL_MAX_MS: u32 = 40_950;
        /// Longest failback delay, in seconds.
        pub const FAILBACK_DELAY_MAX_S: u32 = 300;
        /// Most `interfaces` of a node.
        pub const INTERFACE_MAX_COUNT: usize = 64;
        /// Transitions of traffic groups that each node remembers.
        pub const TIMELINE_MAX_COUNT: usize = 100;
    }

    "API and sessions" {
        /// Longest `Idempotency-Key`, in bytes.
        pub const IDEMPOTENCY_KEY_MAX_BYTES: usize = 128;
        /// How long an `Idempotency-Key` is remembered, in ms (24 h).
        pub const IDEMPOTENCY_KEPT_MS: u64 = 24 * 60 * 60 * 1_000;
        /// Most `Idempotency-Key`s that are remembered; the oldest is forgotten first.
        pub const IDEMPOTENCY_MAX_COUNT: usize = 10_000;
        /// Most changes that wait to be confirmed at once.
        pub const PROVISIONAL_CHANGE_MAX_COUNT: usize = 16;
        /// Shortest time in which a change can have to be confirmed, in ms.
        pub const CONFIRM_WITHIN_MIN_MS: u64 = 1_000;
        /// Longest time in which a change can have to be confirmed, in ms (one day).
        pub const CONFIRM_WITHIN_MAX_MS: u64 = 24 * 60 * 60 * 1_000;
        /// Most join tokens that are valid at once.
        pub const JOIN_TICKET_MAX_COUNT: usize = 64;
        /// Most labels that an account is limited to.
        pub const SCOPE_MAX_COUNT: usize = 64;
        /// Most networks that a token may be used from.
        pub const TOKEN_NETWORK_MAX_COUNT: usize = 64;
        /// Codes of second factors that are remembered as used, until they would have expired.
        pub const USED_CODE_MAX_COUNT: usize = 10_000;
        /// Most ended sessions that are remembered one by one until they would have expired.
        pub const REVOKED_SESSION_MAX_COUNT: usize = 10_000;
        /// Keys of TLS session tickets that are kept: the present one and those before it.
        pub const TICKET_KEY_MAX_COUNT: usize = 3;
    }

    "History and audit" {
        /// Longest note of a change, in bytes.
        pub const NOTE_MAX_BYTES: usize = 1_024;
        /// Most changes that are kept; the oldest is forgotten first.
        pub const HISTORY_MAX_COUNT: usize = 1_000;
        /// Most that past documents take together, compressed, in bytes; the oldest changes lose theirs first.
        pub const HISTORY_MAX_BYTES: usize = 64 * 1024 * 1024;
        /// Most entries of refused tries that are kept, each with up to 100 of them.
        pub const REFUSALS_KEPT_MAX_COUNT: usize = 500;
        /// Most refused tries that enter the audit trail at once, the same tries as one.
        pub const REFUSAL_MAX_COUNT: usize = 100;
        /// Most sign-ins and downloads that the audit trail keeps; the oldest are removed first.
        pub const ACCESSES_KEPT_MAX_COUNT: usize = 5_000;
        /// Most distinct sign-ins and downloads that a node holds until they enter the audit trail.
        pub const ACCESS_MAX_COUNT: usize = 500;
    }
}
