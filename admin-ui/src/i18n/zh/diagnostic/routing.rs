//! BGP, global load balancing and GeoIP databases.

use ballast_model::bgp::RouteReason;
use ballast_model::diagnostic::RoutingProblem;
use ballast_model::gslb::TargetState;

pub(super) fn problem(problem: &RoutingProblem) -> String {
    let list = |nodes: &[String]| nodes.join("、");
    match problem {
        RoutingProblem::AddressUnannounced { group, address, reason } => format!(
            "没有节点通告流量组 {group} 的地址 {address}：{}",
            reason.map_or("该地址族没有已建立的 BGP 会话", route_reason_zh)
        ),
        RoutingProblem::RouteWithdrawn { group, address, nodes, reason } => {
            format!(
                "{} 已撤回流量组 {group} 的地址 {address}：{}",
                list(nodes),
                route_reason_zh(*reason)
            )
        }
        RoutingProblem::SessionDown { peer, nodes, error } => {
            format!("{} 与 BGP 对等体 {peer} 的会话已断开：{error}", list(nodes))
        }
        RoutingProblem::BfdDown { peer, nodes } => format!(
            "{} 与 BGP 对等体 {peer} 的 BFD 会话已断开，节点故障后其路由会保留到保持时间结束；请在路由器上启用 BFD，并放行 UDP 端口 3784（多跳为 4784）",
            list(nodes)
        ),
        RoutingProblem::ZoneNotListening { zone, nodes, error } => {
            format!("{} 无法为 DNS 区域 {zone} 提供服务：{error}", list(nodes))
        }
        RoutingProblem::NameDown { name, nodes } => {
            format!(
                "{} 检测到全局域名 {name} 的所有站点均不可用；响应中返回备用地址或所有站点的地址",
                list(nodes)
            )
        }
        RoutingProblem::TargetDown { name, site, nodes, state } => {
            format!(
                "{} 检测到全局域名 {name} 的站点 {site} 不可用：{}",
                list(nodes),
                target_state_zh(*state)
            )
        }
        RoutingProblem::SiteLinkFailed { site, nodes, error } => {
            format!("{} 与站点 {site} 的连接失败：{error}", list(nodes))
        }
        RoutingProblem::RegionUnresolved { region, nodes } => format!(
            "地区 {region} 在 {} 上不完整，因为其 GeoIP 数据库不包含所需的国家、大洲或 AS 号；请在 node.toml 中设置 geoip.databases 并重新加载",
            list(nodes)
        ),
        RoutingProblem::LocationsMissing { name, nodes } => format!(
            "全局域名 {name} 在 {} 上按顺序而非距离选择站点，因为其 GeoIP 数据库不包含坐标；请在 node.toml 的 geoip.databases 中添加城市数据库并重新加载",
            list(nodes)
        ),
        _ => problem.to_string(),
    }
}

fn route_reason_zh(reason: RouteReason) -> &'static str {
    match reason {
        RouteReason::AddressFailed => "无法将地址添加到环回接口（需要 CAP_NET_ADMIN）",
        RouteReason::DataPlaneFailed => "数据平面无法转发流量",
        RouteReason::HoldDown => "故障恢复后，路由抖动抑制正在延迟通告",
        RouteReason::Maintenance => "节点处于维护状态",
        RouteReason::Offline => "节点已离线或正在停止",
        RouteReason::Starting => "节点正在启动",
        RouteReason::TrackedPoolDown => "被跟踪的服务器池中正常成员过少",
        RouteReason::Unused => "没有已启用的虚拟服务器或 DNS 区域使用该地址",
        RouteReason::VirtualServerDown => "该地址上的虚拟服务器不可用",
    }
}

fn target_state_zh(state: TargetState) -> &'static str {
    match state {
        TargetState::Drained => "站点已排空",
        TargetState::PoolDown => "其服务器池中没有正常且已启用的成员",
        TargetState::ReportedDown => "站点报告该虚拟服务器无法提供服务",
        TargetState::UnknownVirtualServer => "站点上没有该名称的虚拟服务器",
        TargetState::Unreachable => "站点没有报告状态，且其服务器池没有健康检查",
        TargetState::Up => "站点正常",
    }
}
