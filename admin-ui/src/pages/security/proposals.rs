//! Proposed WAF exclusions. Applying one is an ordinary change of the virtual server, with an undo.

use ballast_model::security::{WafEvidence, WafProposal, WafProposalList};
use ballast_model::{Kind, Problem, SecuritySettings, WafExclusion};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::json;

use super::events::matched;
use super::{Page, Query, missing, quiet};
use crate::components::{Badge, Button, Tone};
use crate::editor::Editor;
use crate::i18n::{either, say};
use crate::session::{explain, unusable};
use crate::writing::Writer;

const ROW_MAX_COUNT: usize = 30;

pub(super) fn section(page: Page) -> AnyView {
    let read = move |client: ballast_client::Client, [server, _]: Query| {
        // An undo brings a proposal back.
        page.live.index.track();
        async move { client.waf_proposals(server.as_deref()).await }
    };
    page.load(read, list)
}

fn list(page: Page, WafProposalList { proposals, unreachable_nodes }: WafProposalList) -> AnyView {
    let hint = match proposals.is_empty() {
        true => either(
            "No proposals. They appear when a virtual server's WAF filter detects or blocks requests.",
            "暂无建议。虚拟服务器的 WAF 过滤器检测到或拦截请求后，建议会显示在这里。",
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
    view! { {missing(&unreachable_nodes)} {quiet(hint)} <div class="security-list">{rows}</div> {more} }.into_any()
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
    let (writer, editor, busy, title) =
        (Writer::here(), Editor::here(), RwSignal::new(false), describe(&exclusion));
    let counts = say!(
        "{virtual_server} · requests: {request_count} · accepted by the application: {success_count}",
        "{virtual_server} · 请求：{request_count} · 应用已接受：{success_count}"
    );
    let tone = if client_count > 1 { Tone::Accent } else { Tone::Warning };
    let (text, label) = (
        say!("Clients: {client_count}", "客户端：{client_count}"),
        say!("Apply: {title}", "应用：{title}"),
    );
    let name = virtual_server.clone();
    let disabled = Signal::derive(move || !editor.may_change(Kind::VirtualServer, &name));
    let press = move || {
        busy.set(true);
        let (name, exclusion) = (virtual_server.clone(), exclusion.clone());
        spawn_local(async move {
            if let Err(problem) = apply(page, writer, &name, exclusion).await {
                page.toasts
                    .bad(either("Could not apply the exclusion", "无法应用排除项"), &problem);
            }
            busy.try_set(false);
            page.refresh();
        });
    };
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
                <summary><Badge tone text /> " " {title} <span class="quiet small">{counts}</span></summary>
                <ul>{evidence.into_iter().map(rule).collect_view()}</ul>
            </details>
            <Button text=either("Apply", "应用") label busy disabled press />
        </div>
    }
    .into_any()
}

fn describe(exclusion: &WafExclusion) -> String {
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

async fn apply(
    page: Page,
    writer: Writer,
    name: &str,
    exclusion: WafExclusion,
) -> Result<(), Problem> {
    let mut server = page
        .session
        .client()
        .get_value(Kind::VirtualServer, name)
        .await
        .map_err(|it| explain(&it))?;
    let stored =
        serde_json::from_value::<Option<SecuritySettings>>(server["spec"]["security"].take());
    let mut security = stored.map_err(|error| unusable(&error))?.unwrap_or_default();
    security.add_exclusion(exclusion);
    server["spec"]["security"] = json!(security);
    writer.put(Kind::VirtualServer, &server, server["revision"].as_u64()).await.map(drop)
}
