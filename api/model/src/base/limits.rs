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
        /// Maximum name length, in characters.
        pub const NAME_MAX_CHARS: usize = 128;
        /// Maximum description length, in bytes.
        pub const DESCRIPTION_MAX_BYTES: usize = 4_096;
        /// Maximum labels per resource.
        pub const LABEL_MAX_COUNT: usize = 64;
        /// Maximum length of a label key or value, in bytes.
        pub const LABEL_MAX_BYTES: usize = 256;
        /// Maximum timeout or interval, in ms (one day).
        pub const TIMEOUT_MAX_MS: u64 = 24 * 60 * 60 * 1_000;
        /// Maximum resources in one applied configuration.
        pub const EDIT_MAX_COUNT: usize = 200_000;
        /// Maximum validation errors listed for one applied configuration; the rest are only counted.
        pub const FAULT_MAX_COUNT: usize = 1_000;
    }

    "Virtual servers" {
        /// Maximum addresses per virtual server.
        pub const ADDRESS_MAX_COUNT: usize = 64;
        /// Maximum ports per virtual server.
        pub const PORT_MAX_COUNT: usize = 64;
        /// Maximum port ranges per virtual server.
        pub const PORT_RANGE_MAX_COUNT: usize = 16;
        /// Maximum ports across all port ranges of a virtual server.
        pub const RANGE_PORT_MAX_COUNT: usize = 20_000;
        /// Maximum listeners (address and port pairs) across all virtual servers.
        pub const LISTENER_MAX_COUNT: usize = 100_000;
        /// Maximum source NAT (SNAT) addresses per virtual server in mode `nat`.
        pub const SOURCE_ADDRESS_MAX_COUNT: usize = 64;
        /// Maximum regions per list in a virtual server's `packets`.
        pub const PACKET_REGION_MAX_COUNT: usize = 64;
        /// Maximum networks across the regions in all virtual servers' `packets`; identical lists count once.
        pub const PACKET_NETWORK_MAX_COUNT: usize = 1_000_000;
        /// Maximum policies per virtual server.
        pub const SERVER_POLICY_MAX_COUNT: usize = 16;
        /// Maximum certificates per virtual server.
        pub const CERTIFICATE_MAX_COUNT: usize = 10_000;
        /// Maximum networks in each of `trusted_proxies` and `trusted_sources`.
        pub const TRUSTED_SOURCE_MAX_COUNT: usize = 256;
        /// Maximum TLS passthrough routes per virtual server.
        pub const SNI_ROUTE_MAX_COUNT: usize = 1_000;
        /// Maximum server names across all TLS passthrough routes of a virtual server.
        pub const SNI_NAME_MAX_COUNT: usize = 10_000;
        /// Maximum error pages per virtual server.
        pub const ERROR_PAGE_MAX_COUNT: usize = 16;
        /// Maximum request headers in the access log; the same limit applies to response headers.
        pub const LOGGED_HEADER_MAX_COUNT: usize = 16;
        /// Maximum length of a logged header's name, in bytes.
        pub const LOGGED_HEADER_NAME_MAX_BYTES: usize = 64;
    }

    "Pools and monitors" {
        /// Maximum members per pool.
        pub const POOL_MEMBER_MAX_COUNT: usize = 4_096;
        /// Maximum monitors per pool.
        pub const POOL_MONITOR_MAX_COUNT: usize = 16;
        /// Maximum member weight.
        pub const MEMBER_WEIGHT_MAX: u16 = 256;
        /// Maximum `connection_limit` of a member.
        pub const MEMBER_CONNECTION_LIMIT_MAX: u32 = 1_000_000;
        /// Minimum interval between health checks of a member, in ms.
        pub const PROBE_INTERVAL_MIN_MS: u64 = 100;
    }

    "Certificates" {
        /// Maximum size of a certificate chain, private key or CA bundle, in bytes of PEM.
        pub const PEM_MAX_BYTES: usize = 256 * 1024;
        /// Maximum certificates in a bundle of trusted CAs.
        pub const CA_CERTIFICATE_MAX_COUNT: usize = 64;
        /// Maximum size of an OCSP response in the configuration, in bytes of text.
        pub const OCSP_RESPONSE_MAX_BYTES: usize = 96 * 1024;
        /// Maximum names per ACME certificate.
        pub const ACME_NAME_MAX_COUNT: usize = 100;
        /// Maximum email addresses per ACME account.
        pub const ACME_CONTACT_MAX_COUNT: usize = 8;
        /// Maximum length of a URL, identifier, key or error message of an ACME CA, in bytes.
        pub const ACME_TEXT_MAX_BYTES: usize = 2_048;
        /// Maximum length of an ACME challenge response, in bytes.
        pub const ACME_ANSWER_MAX_BYTES: usize = 512;
        /// Maximum `propagation_s` of an ACME account, in seconds.
        pub const ACME_PROPAGATION_MAX_S: u32 = 3_600;
        /// Maximum concurrent ACME orders; further orders are queued.
        pub const ACME_ORDER_MAX_COUNT: usize = 32;
    }

    "Sites and teams" {
        /// Maximum sites in a cluster.
        pub const SITE_MAX_COUNT: usize = 50_000;
        /// Maximum domains per site or team.
        pub const SITE_DOMAIN_MAX_COUNT: usize = 1_024;
        /// Maximum virtual servers per site.
        pub const SITE_SERVER_MAX_COUNT: usize = 16;
        /// Maximum certificates per site.
        pub const SITE_CERTIFICATE_MAX_COUNT: usize = 100;
        /// Maximum protections per site.
        pub const SITE_PROTECTION_MAX_COUNT: usize = 128;
        /// Maximum routes per site.
        pub const SITE_ROUTE_MAX_COUNT: usize = 20_000;
        /// Maximum times that routing starts over for one request (`rematch`).
        pub const SITE_REMATCH_MAX_COUNT: usize = 10;
        /// Maximum shared virtual servers per team.
        pub const TEAM_SERVER_MAX_COUNT: usize = 64;
    }

    "Policies" {
        /// Maximum rules per policy.
        pub const POLICY_RULE_MAX_COUNT: usize = 20_000;
        /// Maximum conditions per rule, including nested conditions.
        pub const POLICY_CONDITION_MAX_COUNT: usize = 256;
        /// Maximum nesting depth of conditions.
        pub const POLICY_CONDITION_MAX_DEPTH: usize = 8;
        /// Maximum entries per list in a condition, such as hosts or networks.
        pub const POLICY_LIST_MAX_COUNT: usize = 1_024;
        /// Maximum length of a path, value or template, in bytes.
        pub const POLICY_TEXT_MAX_BYTES: usize = 4_096;
        /// Maximum length of a regular expression, in bytes.
        pub const POLICY_REGEX_MAX_BYTES: usize = 1_024;
        /// Maximum size of a regular expression after expanding repetitions; each byte or byte range counts as 1.
        pub const POLICY_REGEX_MAX_COST: usize = 10_000;
        /// Maximum expanded size of all regular expressions in a policy combined, in bytes and byte ranges.
        pub const POLICY_REGEX_TOTAL_MAX_COST: usize = 100_000;
        /// Maximum body size of a `respond` action or an error page, in bytes.
        pub const POLICY_BODY_MAX_BYTES: usize = 64 * 1024;
        /// Maximum pools per traffic split.
        pub const POLICY_SPLIT_MAX_COUNT: usize = 32;
        /// Maximum request headers that a rule modifies; the same limit applies to response headers.
        pub const POLICY_HEADER_EDIT_MAX_COUNT: usize = 64;
        /// Maximum rate limits per rule.
        pub const POLICY_RATE_LIMIT_MAX_COUNT: usize = 8;
        /// Maximum parts in a rate limit key.
        pub const POLICY_KEY_PART_MAX_COUNT: usize = 8;
        /// Maximum `requests` and `burst` of a rate limit.
        pub const POLICY_RATE_MAX_COUNT: u32 = 10_000_000;
        /// Maximum rate limit interval, in seconds (one day).
        pub const POLICY_RATE_INTERVAL_MAX_S: u32 = 24 * 60 * 60;
        /// Maximum JWT claims that a rule requires; the same limit applies to scopes.
        pub const POLICY_CLAIM_MAX_COUNT: usize = 32;
        /// Maximum networks per region.
        pub const REGION_CIDR_MAX_COUNT: usize = 100_000;
    }

    "JWT providers" {
        /// Maximum algorithms per provider; the same limit applies to audiences.
        pub const JWT_LIST_MAX_COUNT: usize = 32;
        /// Maximum length of an issuer, audience or URL, in bytes.
        pub const JWT_TEXT_MAX_BYTES: usize = 2_048;
        /// Maximum size of a key set (JWKS), in bytes of JSON.
        pub const JWKS_MAX_BYTES: usize = 256 * 1024;
        /// Maximum nesting depth of arrays and objects in a key set.
        pub const JWKS_MAX_DEPTH: usize = 8;
        /// Maximum keys per key set.
        pub const JWKS_KEY_MAX_COUNT: usize = 64;
        /// Maximum `clock_skew_s`, in seconds.
        pub const JWT_CLOCK_SKEW_MAX_S: u32 = 600;
        /// Minimum `refresh_s`, in seconds.
        pub const JWKS_REFRESH_MIN_S: u32 = 10;
        /// Maximum `refresh_s`, in seconds (one day).
        pub const JWKS_REFRESH_MAX_S: u32 = 24 * 60 * 60;
    }

    "Identity providers" {
        /// Maximum length of an identity provider's URL, name, filter or secret, in bytes.
        pub const IDENTITY_TEXT_MAX_BYTES: usize = 2_048;
        /// Maximum scopes per identity provider; the same limit applies to algorithms.
        pub const IDENTITY_LIST_MAX_COUNT: usize = 32;
        /// Maximum groups mapped to roles per identity provider.
        pub const GROUP_ROLE_MAX_COUNT: usize = 256;
        /// Maximum servers per LDAP directory.
        pub const LDAP_SERVER_MAX_COUNT: usize = 8;
        /// Minimum `timeout_ms` of an LDAP directory, in ms.
        pub const LDAP_TIMEOUT_MIN_MS: u32 = 100;
        /// Maximum `timeout_ms` of an LDAP directory, in ms.
        pub const LDAP_TIMEOUT_MAX_MS: u32 = 30_000;
        /// Minimum session lifetime for SSO users, in seconds.
        pub const SIGN_IN_LIFETIME_MIN_S: u32 = 300;
        /// Maximum session lifetime for SSO users, in seconds (12 h).
        pub const SIGN_IN_LIFETIME_MAX_S: u32 = 12 * 60 * 60;
    }

    "BGP and global load balancing" {
        /// Maximum BGP peers.
        pub const BGP_PEER_MAX_COUNT: usize = 64;
        /// Maximum length of a TCP MD5 password, in bytes.
        pub const BGP_PASSWORD_MAX_BYTES: usize = 80;
        /// Maximum communities per traffic group.
        pub const BGP_COMMUNITY_MAX_COUNT: usize = 32;
        /// Maximum DNS zones.
        pub const DNS_ZONE_MAX_COUNT: usize = 64;
        /// Maximum addresses that a DNS zone listens on, or that a DNS response contains.
        pub const DNS_ADDRESS_MAX_COUNT: usize = 16;
        /// Maximum name servers per DNS zone.
        pub const NAME_SERVER_MAX_COUNT: usize = 8;
        /// Maximum TTL of a DNS record, in seconds.
        pub const DNS_TTL_MAX_S: u32 = 86_400;
        /// Maximum TXT, CAA and CNAME records per DNS zone.
        pub const DNS_RECORD_MAX_COUNT: usize = 1_024;
        /// Maximum length of a DNS record's value, in bytes.
        pub const DNS_RECORD_MAX_BYTES: usize = 4_096;
        /// Maximum size of all records of one domain and type, in bytes.
        pub const DNS_RECORD_SET_MAX_BYTES: usize = 32_768;
        /// Maximum CNAME records in a chain within a zone.
        pub const DNS_ALIAS_MAX_COUNT: usize = 8;
        /// Maximum locations.
        pub const GLOBAL_SITE_MAX_COUNT: usize = 32;
        /// Maximum global names.
        pub const GLOBAL_NAME_MAX_COUNT: usize = 1_000;
        /// Maximum locations per global name.
        pub const GLOBAL_TARGET_MAX_COUNT: usize = 16;
        /// Maximum regions per location of a global name.
        pub const TARGET_REGION_MAX_COUNT: usize = 16;
        /// Maximum countries per region; the same limit applies to continents and to AS numbers.
        pub const REGION_SELECTOR_MAX_COUNT: usize = 1_000;
    }

    "Traffic groups and nodes" {
        /// Maximum floating IP addresses (VIPs) per traffic group.
        pub const VIRTUAL_ADDRESS_MAX_COUNT: usize = 64;
        /// Maximum nodes in a traffic group's node order.
        pub const GROUP_NODE_MAX_COUNT: usize = 16;
        /// Maximum external VRRP routers per traffic group.
        pub const FOREIGN_ROUTER_MAX_COUNT: usize = 16;
        /// Maximum tracked gateways per traffic group; the same limit applies to networks and to pools.
        pub const TRACKED_MAX_COUNT: usize = 16;
        /// Minimum VRRP advertisement interval, in ms.
        pub const ADVERT_INTERVAL_MIN_MS: u32 = 20;
        /// Maximum VRRP advertisement interval, in ms (RFC 9568 §5.2.7: 12 bits of centiseconds).
        pub const ADVERT_INTERVAL_MAX_MS: u32 = 40_950;
        /// Maximum failback delay, in seconds.
        pub const FAILBACK_DELAY_MAX_S: u32 = 300;
        /// Maximum `interfaces` per node.
        pub const INTERFACE_MAX_COUNT: usize = 64;
        /// Traffic group state transitions retained on each node.
        pub const TIMELINE_MAX_COUNT: usize = 100;
    }

    "API and sessions" {
        /// Maximum length of an `Idempotency-Key`, in bytes.
        pub const IDEMPOTENCY_KEY_MAX_BYTES: usize = 128;
        /// Retention time of an `Idempotency-Key`, in ms (24 h).
        pub const IDEMPOTENCY_KEPT_MS: u64 = 24 * 60 * 60 * 1_000;
        /// Maximum `Idempotency-Key` values retained; the oldest are removed first.
        pub const IDEMPOTENCY_MAX_COUNT: usize = 10_000;
        /// Maximum changes awaiting confirmation at the same time.
        pub const PROVISIONAL_CHANGE_MAX_COUNT: usize = 16;
        /// Minimum timeout of a confirmed commit, in ms.
        pub const CONFIRM_WITHIN_MIN_MS: u64 = 1_000;
        /// Maximum timeout of a confirmed commit, in ms (one day).
        pub const CONFIRM_WITHIN_MAX_MS: u64 = 24 * 60 * 60 * 1_000;
        /// Maximum join tokens valid at the same time.
        pub const JOIN_TICKET_MAX_COUNT: usize = 64;
        /// Maximum labels in an account's scope.
        pub const SCOPE_MAX_COUNT: usize = 64;
        /// Maximum allowed source networks per token.
        pub const TOKEN_NETWORK_MAX_COUNT: usize = 64;
        /// Used 2FA codes retained until they expire, to prevent reuse.
        pub const USED_CODE_MAX_COUNT: usize = 10_000;
        /// Maximum revoked sessions tracked individually until they expire.
        pub const REVOKED_SESSION_MAX_COUNT: usize = 10_000;
        /// TLS session ticket keys retained: the current key and its predecessors.
        pub const TICKET_KEY_MAX_COUNT: usize = 3;
    }

    "Scripts" {
        /// Maximum size of a script's source, in bytes.
        pub const SCRIPT_SOURCE_MAX_BYTES: usize = 256 * 1024;
        /// Maximum scripts in a `lua` filter or in `connection_scripts`.
        pub const SCRIPT_MAX_COUNT: usize = 8;
        /// Maximum entries in each of a script's `pools`, `regions` and `parameters`.
        pub const SCRIPT_LIST_MAX_COUNT: usize = 64;
        /// Maximum `time_max_us` of a script.
        pub const SCRIPT_TIME_MAX_US: u32 = 10_000;
        /// Maximum `body_max_bytes` of a script.
        pub const SCRIPT_BODY_MAX_BYTES: u32 = 1024 * 1024;
    }

    "WAF and bans" {
        /// Maximum total size of a WAF rule set's files, in bytes.
        pub const WAF_RULE_SET_MAX_BYTES: usize = 4 * 1024 * 1024;
        /// Maximum files in a WAF rule set.
        pub const WAF_FILE_MAX_COUNT: usize = 512;
        /// Maximum `body_max_bytes` and `response_max_bytes` of a `waf` filter.
        pub const WAF_BODY_MAX_BYTES: u32 = 4 * 1024 * 1024;
        /// Maximum `upload_max_bytes` of a `waf` filter.
        pub const WAF_UPLOAD_MAX_BYTES: u32 = 32 * 1024 * 1024;
        /// Maximum WAF exclusions per virtual server.
        pub const WAF_EXCLUSION_MAX_COUNT: usize = 1_000;
        /// Maximum duration of a ban, in seconds.
        pub const BAN_MAX_S: u32 = 30 * 86_400;
        /// Maximum bans in a cluster. Automatic bans can use nine tenths of them.
        pub const BAN_MAX_COUNT: usize = 100_000;
        /// Maximum bans per virtual server. Automatic bans can use nine tenths of them.
        pub const SERVER_BAN_MAX_COUNT: usize = 20_000;
    }

    "Service mesh" {
        /// Maximum mesh services.
        pub const MESH_SERVICE_MAX_COUNT: usize = 2_000;
        /// Maximum workloads, including offline and revoked ones.
        pub const MESH_WORKLOAD_MAX_COUNT: usize = 10_000;
        /// Maximum entries in each list of a mesh service, such as `allow` and `calls`.
        pub const MESH_LIST_MAX_COUNT: usize = 256;
        /// Maximum unexpired enrollment tokens per mesh service.
        pub const MESH_TOKEN_MAX_COUNT: usize = 256;
        /// Maximum lifetime of a workload certificate, in seconds.
        pub const MESH_CERTIFICATE_MAX_S: u32 = 604_800;
        /// How long a workload can be offline, or its certificate expired, before it must enroll again, in seconds.
        pub const MESH_OFFLINE_MAX_S: u64 = 1_209_600;
    }

    "Incident actions" {
        /// Maximum incident actions in effect. Each blocked network counts as one.
        pub const INCIDENT_ACTION_MAX_COUNT: usize = 20_000;
        /// Maximum incident actions that the status lists.
        pub const INCIDENT_ACTION_LISTED_MAX_COUNT: usize = 200;
        /// Maximum networks in one request to block or unblock.
        pub const BLOCK_NETWORK_MAX_COUNT: usize = 100;
        /// Maximum duration of an incident action, in seconds.
        pub const INCIDENT_ACTION_MAX_S: u64 = 315_360_000;
    }

    "Service discovery" {
        /// Maximum discovery sources.
        pub const DISCOVERY_SOURCE_MAX_COUNT: usize = 128;
        /// Maximum entries in a pool's `services`.
        pub const POOL_SERVICE_MAX_COUNT: usize = 32;
        /// Maximum length of a discovery source's URL or token, or of a service's name, in bytes.
        pub const DISCOVERY_TEXT_MAX_BYTES: usize = 1_024;
        /// Maximum size of a response from a discovery source, in bytes.
        pub const DISCOVERY_RESPONSE_MAX_BYTES: usize = 32 << 20;
        /// Maximum domains that the container labels of one source can ask for.
        pub const LABEL_DOMAIN_MAX_COUNT: usize = 1_024;
        /// Maximum discovered members of a pool that are out of service. Beyond that, the oldest drain is forgotten, or
        /// else the oldest state.
        pub const DISCOVERED_STATE_MAX_COUNT: usize = 256;
    }

    "Backups" {
        /// Maximum backup schedules.
        pub const BACKUP_SCHEDULE_MAX_COUNT: usize = 8;
        /// Maximum length of a backup schedule's directory, endpoint, passphrase or access key, in bytes.
        pub const BACKUP_TEXT_MAX_BYTES: usize = 1_024;
    }

    "Notifications" {
        /// Maximum notifiers.
        pub const NOTIFIER_MAX_COUNT: usize = 64;
        /// Maximum recipients of an email notifier.
        pub const NOTIFIER_RECIPIENT_MAX_COUNT: usize = 50;
        /// Maximum length of a notifier's URL, username, password or key, in bytes.
        pub const NOTIFIER_TEXT_MAX_BYTES: usize = 2_048;
    }

    "History and audit" {
        /// Maximum length of a change note, in bytes.
        pub const NOTE_MAX_BYTES: usize = 1_024;
        /// Maximum changes retained; the oldest are removed first.
        pub const HISTORY_MAX_COUNT: usize = 1_000;
        /// Maximum total compressed size of past resource versions, in bytes; the oldest versions are removed first.
        pub const HISTORY_MAX_BYTES: usize = 64 * 1024 * 1024;
        /// Maximum audit entries retained for denied attempts, each with up to 100 attempts.
        pub const REFUSALS_KEPT_MAX_COUNT: usize = 500;
        /// Maximum denied attempts written to the audit trail at once; identical attempts count as one.
        pub const REFUSAL_MAX_COUNT: usize = 100;
        /// Maximum sign-ins and downloads retained in the audit trail; the oldest are removed first.
        pub const ACCESSES_KEPT_MAX_COUNT: usize = 5_000;
        /// Maximum distinct sign-ins and downloads that a node buffers before they are written to the audit trail.
        pub const ACCESS_MAX_COUNT: usize = 500;
    }
}
