//! The states and reasons of BGP and global load balancing, in both languages.

use ballast_model::bgp::RouteReason;
use ballast_model::gslb::{ChoiceReason, TargetState};

use crate::i18n::either;

pub(crate) fn route_reason(reason: RouteReason) -> &'static str {
    either(reason.describe(), route_reason_zh(reason))
}

pub(crate) fn route_reason_zh(reason: RouteReason) -> &'static str {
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

pub(crate) fn target_state(state: TargetState) -> &'static str {
    either(state.describe(), target_state_zh(state))
}

pub(crate) fn target_state_zh(state: TargetState) -> &'static str {
    match state {
        TargetState::Drained => "站点已排空",
        TargetState::PoolDown => "其服务器池中没有正常且已启用的成员",
        TargetState::ReportedDown => "站点报告该虚拟服务器无法提供服务",
        TargetState::UnknownVirtualServer => "站点上没有该名称的虚拟服务器",
        TargetState::Unreachable => "站点没有报告状态，且其服务器池没有健康检查",
        TargetState::Up => "站点正常",
    }
}

pub(crate) fn choice_reason(reason: ChoiceReason) -> &'static str {
    let chinese = match reason {
        ChoiceReason::AllDown => "所有站点均不可用，因此返回备用地址或所有站点的地址",
        ChoiceReason::Distance => "它是距离最近的健康站点",
        ChoiceReason::LastResort => "它已排空，但没有其他可用站点",
        ChoiceReason::Latency => "它到客户端网段的实测往返时间最短",
        ChoiceReason::NoAddress => "没有健康站点具有该地址族的地址",
        ChoiceReason::Order => "它是目标列表中第一个健康站点",
        ChoiceReason::Region => "客户端位于它的某个地区内",
        ChoiceReason::Spillover => "首选站点已接近容量上限",
        ChoiceReason::Weight => "流量按权重分配",
    };
    either(reason.describe(), chinese)
}
