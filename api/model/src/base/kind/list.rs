//! The list of resource kinds. Everything that covers all kinds is generated from it.

/// Calls the macro `$generate` once, with an entry for every resource kind.
///
/// An entry starts with the variant of [`Kind`](crate::Kind) and the spec's path under [`spec`](crate::spec).
///
/// - `names`: the field in [`Config`](crate::Config) and [`Declaration`](crate::Declaration), the singular and the plural.
/// - `since`: the log format that introduced the kind, unless the first release had it. An empty list of such a kind is
///   not serialized, because older versions would reject it.
/// - `declared`: the kind's rank in the order of application (lowest first), and the OpenAPI description of its field.
///   Kinds without it cannot be part of a declaration.
///
/// The format of the entries is internal to this workspace and may change.
#[doc(hidden)]
#[macro_export]
macro_rules! for_each_kind {
    ($generate:ident) => {
        $generate! {
            /// An account with an ACME certificate authority (CA), for automatic certificates.
            AcmeAccount(acme_account::AcmeAccountSpec) {
                names: [acme_accounts, "acme-account", "acme-accounts"],
                since: ACME,
                declared: [110, "ACME accounts. Omitted when empty, for compatibility with older clients."],
            }
            /// Encrypted backups at an interval, to a directory or an S3-compatible bucket.
            BackupSchedule(backup_schedule::BackupScheduleSpec) {
                names: [backup_schedules, "backup-schedule", "backup-schedules"],
                since: BACKUP_SCHEDULES,
            }
            /// A router that the nodes announce addresses to.
            BgpPeer(bgp_peer::BgpPeerSpec) {
                names: [bgp_peers, "bgp-peer", "bgp-peers"],
                since: OPERATIONS,
                declared: [130, "BGP peers. Omitted when empty, for compatibility with older clients."],
            }
            /// A TLS certificate and its private key.
            Certificate(certificate::CertificateSpec) {
                names: [certificates, "certificate", "certificates"],
                declared: [120, "Certificates."],
            }
            /// Users and API keys for the authentication filters.
            CredentialSet(credential_set::CredentialSetSpec) {
                names: [credential_sets, "credential-set", "credential-sets"],
                since: OPERATIONS,
                declared: [40, "Credential sets. Omitted when empty, for compatibility with older clients."],
            }
            /// A Consul catalog, or a Docker or Podman engine, that pools take members from.
            DiscoverySource(discovery_source::DiscoverySourceSpec) {
                names: [discovery_sources, "discovery-source", "discovery-sources"],
                since: DISCOVERY,
                declared: [15, "Discovery sources. Omitted when empty, for compatibility with older clients."],
            }
            /// A DNS zone for global names.
            DnsZone(dns_zone::DnsZoneSpec) {
                names: [dns_zones, "dns-zone", "dns-zones"],
                since: OPERATIONS,
                declared: [160, "DNS zones. Omitted when empty, for compatibility with older clients."],
            }
            /// A DNS name that resolves to the best healthy location.
            GlobalName(global_name::GlobalNameSpec) {
                names: [global_names, "global-name", "global-names"],
                since: OPERATIONS,
                declared: [180, "Global names. Omitted when empty, for compatibility with older clients."],
            }
            /// A location that global names can send clients to.
            GlobalSite(global_site::GlobalSiteSpec) {
                names: [global_sites, "global-site", "global-sites"],
                since: OPERATIONS,
                declared: [170, "Locations. Omitted when empty, for compatibility with older clients."],
            }
            /// An OIDC provider or LDAP directory for single sign-on (SSO).
            IdentityProvider(identity_provider::IdentityProviderSpec) {
                names: [identity_providers, "identity-provider", "identity-providers"],
                since: CONTROL_PLANE,
            }
            /// An issuer of JSON Web Tokens (JWT) and its public keys.
            JwtProvider(jwt_provider::JwtProviderSpec) {
                names: [jwt_providers, "jwt-provider", "jwt-providers"],
                declared: [50, "JWT providers."],
            }
            /// The service mesh and its CA.
            Mesh(mesh::MeshSpec) {
                names: [meshes, "mesh", "meshes"],
                since: OPERATIONS,
                declared: [90, "The mesh. Omitted when empty, for compatibility with older clients."],
            }
            /// A service in the mesh.
            MeshService(mesh_service::MeshServiceSpec) {
                names: [mesh_services, "mesh-service", "mesh-services"],
                since: OPERATIONS,
                declared: [100, "Mesh services. Omitted when empty, for compatibility with older clients."],
            }
            /// An active health check for pool members.
            Monitor(monitor::MonitorSpec) {
                names: [monitors, "monitor", "monitors"],
                declared: [10, "Monitors."],
            }
            /// A machine in the cluster.
            Node(node::NodeSpec) {
                names: [nodes, "node", "nodes"],
            }
            /// A destination for notifications: an email server or a webhook.
            Notifier(notifier::NotifierSpec) {
                names: [notifiers, "notifier", "notifiers"],
                since: NOTIFIERS,
                declared: [190, "Notifiers. Omitted when empty, for compatibility with older clients."],
            }
            /// Rules that route, modify or reject HTTP requests.
            Policy(policy::PolicySpec) {
                names: [policies, "policy", "policies"],
                declared: [80, "Policies."],
            }
            /// A group of backend servers and its load balancing settings.
            Pool(pool::PoolSpec) {
                names: [pools, "pool", "pools"],
                declared: [20, "Pools."],
            }
            /// A named IP list (CIDR set).
            Region(policy::RegionSpec) {
                names: [regions, "region", "regions"],
                declared: [30, "Regions."],
            }
            /// A Lua script for connections and HTTP requests.
            Script(script::ScriptSpec) {
                names: [scripts, "script", "scripts"],
                since: OPERATIONS,
                declared: [60, "Scripts. Omitted when empty, for compatibility with older clients."],
            }
            /// Host names with their own certificate, protection and routes.
            Site(site::SiteSpec) {
                names: [sites, "site", "sites"],
                since: SITES,
                declared: [152, "Sites. Omitted when empty, for compatibility with older clients."],
            }
            /// What the accounts with one scope label may use.
            Team(team::TeamSpec) {
                names: [teams, "team", "teams"],
                since: SITES,
                declared: [154, "Teams. Omitted when empty, for compatibility with older clients."],
            }
            /// An API token.
            Token(token::TokenSpec) {
                names: [tokens, "token", "tokens"],
            }
            /// Floating IP addresses (VIPs) that fail over together.
            TrafficGroup(traffic_group::TrafficGroupSpec) {
                names: [traffic_groups, "traffic-group", "traffic-groups"],
                declared: [140, "Traffic groups."],
            }
            /// A local user account.
            User(user::UserSpec) {
                names: [users, "user", "users"],
            }
            /// A frontend: the addresses and ports that clients connect to.
            VirtualServer(virtual_server::VirtualServerSpec) {
                names: [virtual_servers, "virtual-server", "virtual-servers"],
                declared: [150, "Virtual servers."],
            }
            /// Rule files for the web application firewall.
            WafRuleSet(waf_rule_set::WafRuleSetSpec) {
                names: [waf_rule_sets, "waf-rule-set", "waf-rule-sets"],
                since: OPERATIONS,
                declared: [70, "WAF rule sets. Omitted when empty, for compatibility with older clients."],
            }
        }
    };
}
