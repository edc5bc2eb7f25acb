//! Problems with automatic certificates (ACME).

use ballast_model::diagnostic::IssuanceProblem;

use super::span;

pub(super) fn problem(problem: &IssuanceProblem) -> String {
    match problem {
        IssuanceProblem::NotObtained { certificate, error, next_try_in_s } => {
            format!("证书 {certificate} 签发失败：{error}；{}", remedy(certificate, *next_try_in_s))
        }
        IssuanceProblem::NotRenewed { certificate, ends_in_s, error, next_try_in_s } => {
            let end = match ends_in_s {
                ..=0 => format!("已过期 {}", span(-ends_in_s)),
                _ => format!("将在 {}后过期", span(*ends_in_s)),
            };
            let remedy = remedy(certificate, *next_try_in_s);
            format!("证书 {certificate} 未能续期，{end}：{error}；{remedy}")
        }
        IssuanceProblem::Awaited { certificate } => {
            format!("证书 {certificate} 正在申请中，CA 签发之前无法使用")
        }
    }
}

fn remedy(certificate: &str, next_try_in_s: i64) -> String {
    format!(
        "{}后将自动重试；排除故障后，也可在证书 {certificate} 的页面点击“立即续期”",
        span(next_try_in_s)
    )
}
