//! Resource kinds in the console: their names, the URLs of their pages, and the roles that may change them.

use ballast_model::{Kind, Role};

use crate::i18n::{either, say};

/// A text in English and in Chinese.
type Bilingual = [&'static str; 2];

/// The kind's name within a Chinese sentence.
pub(crate) fn in_chinese(kind: Kind) -> &'static str {
    texts(kind).0[1]
}

/// The singular name for use in a sentence, the plural name for headings, and a description of the kind's purpose.
fn texts(kind: Kind) -> (Bilingual, Bilingual, Bilingual) {
    match kind {
        Kind::AcmeAccount => (
            ["ACME account", "ACME 账户"],
            ["ACME accounts", "ACME 账户"],
            [
                "An ACME account lets the cluster obtain and renew certificates automatically.",
                "ACME 账户让集群可以自动获取证书并为其续期。",
            ],
        ),
        Kind::Certificate => (
            ["certificate", "证书"],
            ["Certificates", "证书"],
            [
                "A certificate and its private key let a virtual server terminate TLS.",
                "虚拟服务器使用证书及其私钥终止 TLS。",
            ],
        ),
        Kind::CredentialSet => (
            ["credential set", "凭据集"],
            ["Credential sets", "凭据集"],
            [
                "A credential set holds the users and API keys for basic authentication and API key authentication.",
                "凭据集保存基本认证和 API 密钥认证所用的用户与 API 密钥。",
            ],
        ),
        Kind::IdentityProvider => (
            ["identity provider", "身份提供方"],
            ["Identity providers", "身份提供方"],
            [
                "An identity provider enables single sign-on (SSO) with LDAP or OpenID Connect.",
                "身份提供方通过 LDAP 或 OpenID Connect 提供单点登录（SSO）。",
            ],
        ),
        Kind::JwtProvider => (
            ["JWT provider", "JWT 签发方"],
            ["JWT providers", "JWT 签发方"],
            [
                "A JWT provider issues the tokens that policies validate.",
                "JWT 签发方负责签发令牌，供策略验证。",
            ],
        ),
        Kind::Monitor => (
            ["monitor", "健康检查"],
            ["Monitors", "健康检查"],
            [
                "A monitor runs health checks against the members of a pool.",
                "健康检查定期探测服务器池的成员是否正常。",
            ],
        ),
        Kind::Node => (
            ["node", "节点"],
            ["Nodes", "节点"],
            ["Nodes are the machines that make up the cluster.", "节点是组成集群的机器。"],
        ),
        Kind::Policy => (
            ["policy", "策略"],
            ["Policies", "策略"],
            [
                "A policy is a list of rules that route, redirect, rate-limit or modify requests.",
                "策略由一组规则组成，用于路由、重定向、限速或修改请求。",
            ],
        ),
        Kind::Pool => (
            ["pool", "服务器池"],
            ["Pools", "服务器池"],
            [
                "A pool is a group of backend servers and the algorithm that balances load across them.",
                "服务器池由一组后端服务器及其负载均衡算法组成。",
            ],
        ),
        Kind::Region => (
            ["region", "地区"],
            ["Regions", "地区"],
            [
                "A region is a named IP list that policies can match.",
                "地区是一组 IP 网段（IP 地址组），供策略匹配。",
            ],
        ),
        Kind::WafRuleSet => (
            ["WAF rule set", "WAF 规则集"],
            ["WAF rule sets", "WAF 规则集"],
            [
                "A WAF rule set holds ModSecurity rules, such as the OWASP Core Rule Set. Virtual servers use it in their WAF filter.",
                "WAF 规则集包含 ModSecurity 规则，例如 OWASP 核心规则集，供虚拟服务器的 WAF 过滤器使用。",
            ],
        ),
        Kind::BgpPeer => (
            ["BGP peer", "BGP 对等体"],
            ["BGP peers", "BGP 对等体"],
            [
                "A BGP peer is a router that the nodes announce addresses to. To use it, turn on BGP in a traffic group.",
                "BGP 对等体是接收节点路由通告的路由器。使用前请在流量组中启用 BGP。",
            ],
        ),
        Kind::DnsZone => (
            ["DNS zone", "DNS 区域"],
            ["DNS zones", "DNS 区域"],
            [
                "A DNS zone is a domain that you delegate to the nodes. It contains global names.",
                "DNS 区域是委派给节点的域，其中包含全局域名。",
            ],
        ),
        Kind::GlobalName => (
            ["global name", "全局域名"],
            ["Global names", "全局域名"],
            [
                "A global name is a DNS name that resolves to the best healthy site.",
                "全局域名会解析到最合适的健康站点。",
            ],
        ),
        Kind::GlobalSite => (
            ["global site", "全局站点"],
            ["Global sites", "全局站点"],
            [
                "A global site is a data center that global names can send clients to.",
                "全局站点是全局域名可以将客户端引导到的数据中心。",
            ],
        ),
        Kind::Mesh => (
            ["mesh", "网格"],
            ["Mesh settings", "网格设置"],
            [
                "A mesh has the certificate authority (CA) that gives workloads their identities.",
                "网格包含为工作负载颁发身份的证书颁发机构（CA）。",
            ],
        ),
        Kind::MeshService => (
            ["mesh service", "网格服务"],
            ["Mesh services", "网格服务"],
            [
                "A mesh service is an identity for workloads, with the rules for who may call them.",
                "网格服务是工作负载的身份，并包含允许哪些调用方访问的规则。",
            ],
        ),
        Kind::Script => (
            ["script", "脚本"],
            ["Scripts", "脚本"],
            [
                "A script is Lua code that inspects, modifies or responds to connections and HTTP requests.",
                "脚本是一段 Lua 代码，用于检查、修改或响应连接和 HTTP 请求。",
            ],
        ),
        Kind::Token => (
            ["token", "令牌"],
            ["Tokens", "令牌"],
            ["A token gives scripts and tools access to the API.", "脚本和工具使用令牌访问 API。"],
        ),
        Kind::TrafficGroup => (
            ["traffic group", "流量组"],
            ["Traffic groups", "流量组"],
            [
                "A traffic group is a set of floating IP addresses (VIPs) that fail over together.",
                "流量组是一组一同进行故障切换的浮动 IP 地址（VIP）。",
            ],
        ),
        Kind::User => (
            ["user", "用户"],
            ["Users", "用户"],
            ["Users sign in with a username and a password.", "用户使用用户名和密码登录。"],
        ),
        Kind::VirtualServer => (
            ["virtual server", "虚拟服务器"],
            ["Virtual servers", "虚拟服务器"],
            [
                "A virtual server is the address and port that clients connect to.",
                "虚拟服务器是客户端所连接的地址和端口。",
            ],
        ),
    }
}

/// The singular name of a kind, for use in a sentence.
pub(crate) fn one(kind: Kind) -> &'static str {
    let [english, chinese] = texts(kind).0;
    either(english, chinese)
}

/// The plural name of a kind, for headings.
pub(crate) fn many(kind: Kind) -> &'static str {
    let [english, chinese] = texts(kind).1;
    either(english, chinese)
}

/// A short description of a kind's purpose.
pub(crate) fn purpose(kind: Kind) -> &'static str {
    let [english, chinese] = texts(kind).2;
    either(english, chinese)
}

/// The label of the button that creates a resource of this kind.
pub(crate) fn new_text(kind: Kind) -> String {
    let one = one(kind);
    crate::format::spaced(&say!("New {one}", "新建{one}"))
}

/// The kind and name of a resource, such as "pool web".
pub(crate) fn title(kind: Kind, name: &str) -> String {
    let one = one(kind);
    format!("{one} {name}")
}

/// The URL path of a kind's list page.
pub(crate) fn list_path(kind: Kind) -> String {
    match kind {
        Kind::TrafficGroup => "/ha".to_owned(),
        _ => format!("/{}", kind.plural()),
    }
}

/// The URL path of a resource's page.
pub(crate) fn path(kind: Kind, name: &str) -> String {
    format!("/{}/{name}", kind.plural())
}

/// The role required to create, change and delete resources of this kind.
pub(crate) fn writer(kind: Kind) -> Role {
    if kind.is_declarable() { Role::Editor } else { Role::Admin }
}

/// Whether the console can create resources of this kind. Nodes are created by joining the cluster.
pub(crate) fn can_be_created(kind: Kind) -> bool {
    kind != Kind::Node
}

#[cfg(test)]
mod tests;
