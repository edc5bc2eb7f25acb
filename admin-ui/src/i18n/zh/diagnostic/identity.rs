//! Identity providers.

use ballast_model::diagnostic::IdentityProblem;

use super::some_of;

pub(super) fn problem(problem: &IdentityProblem) -> Option<String> {
    Some(match problem {
        IdentityProblem::GroupsUnanchored { provider, groups } => format!(
            "身份提供方 {provider}：组的短名称 {} 会匹配任意 OU 中的组；请设置 group_base，或使用完整 DN",
            some_of(groups)
        ),
        IdentityProblem::IssuerExposed { provider } => format!(
            "身份提供方 {provider}：issuer 使用 http://，网络路径上的任何人都能读取客户端密钥并伪造登录；请使用 https://"
        ),
        IdentityProblem::OpenToAnyAccount { provider } => format!(
            "身份提供方 {provider}：default_role 可能允许任意 Google 账户登录；请将其删除，把 groups_claim 设为 hd，并为您的域名分配角色"
        ),
        IdentityProblem::SecondFactorNotEnforced { provider } => format!(
            "身份提供方 {provider}：双因素认证要求仅适用于本地用户，此目录的用户仅凭密码即可登录；请降低其角色，或使用启用 MFA 的 OpenID Connect"
        ),
        IdentityProblem::SecondFactorDelegated { provider } => {
            format!("身份提供方 {provider}：双因素认证要求仅适用于本地用户；请在提供方处要求 MFA")
        }
        _ => return None,
    })
}
