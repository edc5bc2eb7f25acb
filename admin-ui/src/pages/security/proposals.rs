//! Proposed WAF exclusions. Applying one is an ordinary change of the virtual server, with an undo.

use std::sync::Arc;

use ballast_model::security::{WafEvent, WafEvidence, WafProposal, WafProposalList};
use ballast_model::{SecuritySettings, WafExclusion};
use leptos::prelude::*;

use super::events::matched;
use super::servers::change_button;
use super::{Page, Query, missing, quiet};
use crate::components::{Badge, Tone};
use crate::i18n::{either, say};

const ROW_MAX_COUNT: usize = 30;

pub(super) fn section(page: Page) -> AnyView {
    let read = move |client: ballast_client::Client, [server, _]: Query| {
        // An undo brings a proposal back.
        page.live.index.track();
        async move { client.waf_proposals(server.as_deref()).await }
    };
    page.load(read, list)
}

fn list(
    page: Page,
    WafProposalList { proposals, large_bodies, unreachable_nodes }: WafProposalList,
) -> AnyView {
    let hint = match proposals.is_empty() {
        true => either(
            "No proposals. They appear when a virtual server's WAF filter detects or blocks requests. Restarting a node clears its matches and counts.",
            "暂无建议。虚拟服务器的 WAF 过滤器检测到或拦截请求后，建议会显示在这里。重启节点会清除其命中记录和计数。",
        ),
        false => either(
            "Real attacks appear here too. Apply an exclusion only if its evidence shows legitimate input, typically from many clients.",
            "真实攻击也会出现在这里。只有当证据表明是正常输入（通常来自多个客户端）时，才应用排除项。",
        ),
    };
    let count = proposals.len().saturating_sub(ROW_MAX_COUNT);
    let more = (count > 0).then(|| {
        quiet(say!(
            "Not shown: {count} with fewer clients",
            "另有 {count} 条客户端较少的建议未显示"
        ))
    });
    let rows = proposals.into_iter().take(ROW_MAX_COUNT).map(|it| row(page, it)).collect_view();
    view! { {missing(&unreachable_nodes)} {quiet(hint)} <div class="security-list">{rows}</div> {more} {too_large(&large_bodies)} }.into_any()
}

fn too_large(events: &[WafEvent]) -> Option<AnyView> {
    let paths = events
        .iter()
        .map(|it| format!("{} {}{}", it.method, it.host, it.path))
        .reduce(|a, b| format!("{a}, {b}"))?;
    let text = say!(
        "These recent requests exceeded the body limits of the WAF filter. Unless you raise the limits, block mode refuses them with 413: {paths}",
        "以下近期请求超过了 WAF 过滤器的请求体上限。如不提高上限，拦截模式会以 413 拒绝它们：{paths}"
    );
    Some(view! { <p><Badge tone=Tone::Warning text=either("Body too large", "请求体过大") /> " " {text}</p> }.into_any())
}

fn row(page: Page, proposal: WafProposal) -> AnyView {
    let WafProposal {
        virtual_server,
        exclusion,
        request_count,
        success_count,
        client_count,
        evidence,
        ..
    } = proposal;
    let title = describe(&exclusion);
    let counts = say!(
        "{virtual_server} · requests: {request_count} · accepted by the application: {success_count}",
        "{virtual_server} · 请求：{request_count} · 后端成功响应：{success_count}"
    );
    let tone = if client_count > 1 { Tone::Accent } else { Tone::Warning };
    let (text, label) = (
        say!("Clients: {client_count}", "客户端：{client_count}"),
        say!("Apply: {title}", "应用：{title}"),
    );
    let is_wide = exclusion.rule_ids.is_empty() || exclusion.target.is_none();
    let wide = is_wide
        .then(|| view! { <Badge tone=Tone::Warning text=either("Broad", "范围较宽") /> " " });
    let sample = evidence.iter().find_map(|it| it.example.excerpt.clone());
    let add = move |it: &mut SecuritySettings| _ = it.add_exclusion(exclusion.clone());
    let button =
        change_button(page, virtual_server, (either("Apply", "应用"), label), Arc::new(add));
    let rule = |WafEvidence { example, request_count, client_count }: WafEvidence| {
        matched(
            example,
            say!(
                "requests: {request_count} · clients: {client_count}",
                "请求：{request_count} · 客户端：{client_count}"
            ),
        )
    };
    view! {
        <div class="security-proposal">
            <details>
                <summary>
                    <Badge tone text /> " " {wide} {title} <span class="quiet small">{counts}</span> <code>{sample}</code>
                </summary>
                <ul>{evidence.into_iter().map(rule).collect_view()}</ul>
            </details>
            {button}
        </div>
    }
    .into_any()
}

pub(super) fn describe(exclusion: &WafExclusion) -> String {
    let ids = exclusion.rule_ids.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
    let place =
        [exclusion.host.as_deref().unwrap_or(""), exclusion.path.as_deref().unwrap_or("/**")]
            .concat();
    match &exclusion.target {
        None => say!("Turn off {ids} at {place}", "在 {place} 停用规则 {ids}"),
        Some(target) if ids.is_empty() => {
            say!("Exclude {target} from all rules at {place}", "在 {place} 让所有规则跳过 {target}")
        }
        Some(target) => {
            say!("Exclude {target} from {ids} at {place}", "在 {place} 让规则 {ids} 跳过 {target}")
        }
    }
}
