//! What is wrong with traffic groups and with the nodes that may own them.

use ballast_model::diagnostic::{HaFault, HaProblem, Hindrance, Loss};
use ballast_model::ha::TrackedKind;

use super::cause;

pub(super) fn problem(problem: &HaProblem) -> String {
    match problem {
        HaProblem::GroupUnowned { group, nodes } => {
            let reasons: Vec<_> =
                nodes.iter().map(|it| format!("{}：{}", it.node, cause(&it.cause))).collect();
            let reasons = match reasons.as_slice() {
                [] => "可接管的节点尚未接管".to_owned(),
                some => some.join("；"),
            };
            format!("流量组 {group} 无持有者：{reasons}")
        }
        HaProblem::OwnerSilent { group, owner } => {
            format!("流量组 {group}：持有者 {owner} 仍在发送 VRRP 通告，但不响应集群请求")
        }
        HaProblem::GroupOwnedTwice { group, owners, hear_each_other } => {
            let why = if *hear_each_other { "" } else { "：它们收不到彼此的 VRRP 通告" };
            format!("流量组 {group} 同时被 {} 持有（脑裂）{why}", owners.join("、"))
        }
        HaProblem::NoStandby { group, owner, excluded_nodes } if !excluded_nodes.is_empty() => {
            let others = excluded_nodes.join(" 或 ");
            format!(
                "流量组 {group} 没有备用节点：只有 {owner} 可以持有它；请将 {others} 加入该组的 `nodes`"
            )
        }
        HaProblem::NoStandby { group, owner, .. } => {
            format!("流量组 {group} 没有备用节点：若 {owner} 故障，其浮动地址将无法访问")
        }
        HaProblem::StandbyUnable { group, node, cause: why } => {
            format!("流量组 {group}：{node} 无法接管：{}", cause(why))
        }
        HaProblem::VridClash { group, node, cause: why } => {
            format!("流量组 {group}，节点 {node}：{}", cause(why))
        }
        HaProblem::TakeoverWaits { group, node, cause: why } => {
            format!("流量组 {group}：{node} 暂不接管：{}", cause(why))
        }
        HaProblem::OtherOwnerNotHeard { group, node, other } => {
            format!(
                "流量组 {group}：{node} 和 {other} 都报告持有该组（脑裂）；二者收不到彼此的 VRRP 通告"
            )
        }
        HaProblem::NodeDegraded { group, node, causes } => {
            let causes: Vec<_> = causes.iter().map(cause).collect();
            format!("流量组 {group}：{node} 已降级：{}", causes.join("；"))
        }
        HaProblem::NodeHeldDown { node, awaited } => {
            format!("节点 {node} 正在启动，暂不能持有流量组：{awaited}")
        }
        HaProblem::HeartbeatLost { node, other } => format!("节点 {node} 收不到 {other} 的心跳"),
        HaProblem::NodeFault { node, cause: why } => format!("节点 {node}：{}", cause(why)),
        HaProblem::GainedHookFailed { group, node, hook, attempt_count, error } => format!(
            "流量组 {group}：流量可能无法到达其持有者 {node}：{hook} 失败（第 {attempt_count} 次尝试）：{error}"
        ),
        HaProblem::LostHookFailed { group, node, hook, attempt_count, error } => format!(
            "流量组 {group}：{node} 失去该组后 {hook} 失败（第 {attempt_count} 次尝试）：{error}"
        ),
        HaProblem::ApiOnFloatingAddresses { node } => format!(
            "节点 {node} 在浮动地址上提供 API 和控制台：请在其 node.toml 中将 api.on_floating_addresses 设为 false；如确有需要则设为 true"
        ),
    }
}

pub(super) fn fault(fault: &HaFault) -> String {
    match fault {
        HaFault::ThreadDown { error } => format!("VRRP 线程未运行，正在重新启动：{error}"),
        HaFault::ThreadRestarted { failure_count, error } => {
            format!("VRRP 线程发生故障后已重新启动（共 {failure_count} 次）：{error}")
        }
        HaFault::NotRealtime { error } => format!(
            "VRRP 线程没有实时优先级（{error}）；请授予进程 CAP_SYS_NICE，否则 CPU 负载过高时可能误触发故障切换"
        ),
        HaFault::GatewayNotWatched { gateway, error } => {
            format!("无法探测网关 {gateway}：{error}")
        }
        HaFault::GatewaysNotWatched { gateway_count, watched_count } => {
            format!("本节点跟踪 {gateway_count} 个网关，但只探测前 {watched_count} 个")
        }
        HaFault::KernelRefused { error } => format!("内核拒绝了操作：{error}"),
    }
}

pub(super) fn hindrance(hindrance: &Hindrance) -> String {
    match hindrance {
        Hindrance::NodeOffline {} => "节点被强制离线".to_owned(),
        Hindrance::NotForwarding { error } => format!("数据平面工作异常：{error}"),
        Hindrance::NodeStarting { awaited } => format!("节点正在启动：{awaited}"),
        Hindrance::NodeStopping {} => "节点正在停止".to_owned(),
        Hindrance::NotRunnable { error } => format!("无法在此节点运行：{error}"),
        Hindrance::NoInterface { address, error } => format!("{address} 没有可用的接口：{error}"),
        Hindrance::NoLink { device } => format!("{device} 无链路"),
        Hindrance::NoAddress { device } => format!("{device} 没有自己的 IP 地址"),
        Hindrance::TrackedLost { kind, name, loss } => {
            let kind = match kind {
                TrackedKind::Gateway => "网关",
                TrackedKind::Network => "网络",
                TrackedKind::Pool => "服务器池",
            };
            format!("{kind} {name}：{}", lost(loss))
        }
        Hindrance::ConfigurationOld {} => "节点启动后尚未连接到集群，配置可能已过时".to_owned(),
        Hindrance::InMaintenance {} => "节点在维护中".to_owned(),
        Hindrance::VridTaken { by } => format!("该组的 VRID 已被 {by} 占用"),
        Hindrance::TakeoverPaused { takeover_count } => {
            format!("为防止抖动已暂停接管：一分钟内已有 {takeover_count} 个流量组切回本节点")
        }
        Hindrance::OwnerNotHeard { owner } => {
            format!("收不到节点 {owner} 的 VRRP 通告，但它报告仍在提供服务，因此由它继续持有")
        }
        Hindrance::NotInOrder {} => "不在该组的节点顺序中".to_owned(),
        Hindrance::DeclaredOffline {} => "已离线".to_owned(),
        Hindrance::NotAnswering {} => "无响应".to_owned(),
        Hindrance::GroupNotKnown {} => "尚未收到该组的配置".to_owned(),
        Hindrance::HeldDown { awaited } => format!("正在等待：{awaited}"),
    }
}

fn lost(loss: &Loss) -> String {
    match loss {
        Loss::NoAnswer { device, is_ipv6 } => {
            let question = if *is_ipv6 { "邻居发现" } else { "ARP" };
            format!("在 {device} 上未响应 {question}")
        }
        Loss::NoLink { device } => format!("{device} 无链路"),
        Loss::NoDevice => "节点未配置该网络的接口".to_owned(),
        Loss::MembersDown { up_percent, wanted_percent } => {
            format!("{up_percent}% 的成员正常，低于要求的 {wanted_percent}%")
        }
        Loss::Recovering => "已恢复，但稳定时间还不够长".to_owned(),
    }
}
