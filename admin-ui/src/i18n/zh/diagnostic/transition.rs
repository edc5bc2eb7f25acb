//! Why traffic groups moved, or did not.

use ballast_model::diagnostic::{Heard, TransitionReason};

pub(super) fn reason(reason: &TransitionReason) -> String {
    match reason {
        TransitionReason::Able { own_priority } => {
            format!("节点已就绪，处于备用状态，优先级 {own_priority}")
        }
        TransitionReason::NobodyHeard {} => "未收到其他节点的 VRRP 通告".to_owned(),
        TransitionReason::Silence { heard } => {
            format!("原持有者停止发送通告；最近一次通告：{}", who(heard))
        }
        TransitionReason::Released { heard } => {
            format!("原持有者已释放该组；最近一次通告：{}", who(heard))
        }
        TransitionReason::PeerProcessGone { heard } => {
            format!("原持有者的进程已退出；最近一次通告：{}", who(heard))
        }
        TransitionReason::PeerDegraded { own_priority, heard } => {
            format!(
                "原持有者已降级，而本节点（优先级 {own_priority}）正常；最近一次通告：{}",
                who(heard)
            )
        }
        TransitionReason::PeerLeaving { heard } => {
            format!("原持有者正在停止或处于维护状态；最近一次通告：{}", who(heard))
        }
        TransitionReason::Failback { own_priority, heard } => {
            format!("回切到首选节点（本节点，优先级 {own_priority}）；最近一次通告：{}", who(heard))
        }
        TransitionReason::TakenOver {} => "操作员将该组切换到本节点".to_owned(),
        TransitionReason::Resumed {} => "上一个进程已将该组交给本进程".to_owned(),
        TransitionReason::HigherPriority { own_priority, heard } => {
            format!("另一路由器的优先级高于 {own_priority}：{}", who(heard))
        }
        TransitionReason::TieLost { own_priority, heard } => {
            format!("另一路由器的优先级同为 {own_priority}，但地址更高：{}", who(heard))
        }
        TransitionReason::CutOff { heard } => {
            format!("本节点曾与集群失去联系，现由另一节点持有：{}", who(heard))
        }
        TransitionReason::LateTick { late_ms } => {
            format!("本节点停顿了 {late_ms} 毫秒，其他节点可能已接管")
        }
        TransitionReason::HealthierPeerActive { own_priority, node } => {
            let node =
                node.as_ref().map_or("正常的节点".to_owned(), |node| format!("节点 {node} "));
            format!("本节点已降级（优先级 {own_priority}），该组由{node}持有")
        }
        TransitionReason::SteppedDown {} => "操作员将该组从本节点切走".to_owned(),
        TransitionReason::Starting {} => "节点正在启动".to_owned(),
        TransitionReason::Offline {} => "节点被强制离线".to_owned(),
        TransitionReason::Maintenance {} => "节点在维护中".to_owned(),
        TransitionReason::DataPlaneDead {} => "数据平面未在转发流量".to_owned(),
        TransitionReason::InterfaceMissing {} => "接口不存在".to_owned(),
        TransitionReason::KernelRefused {} => "内核拒绝了对套接字或地址的操作".to_owned(),
        TransitionReason::LinkDown {} => "接口无链路".to_owned(),
        TransitionReason::NoSource {} => "接口已没有自己的 IP 地址".to_owned(),
        TransitionReason::Reconfigured {} => "该组的 VRID 或地址族已更改".to_owned(),
        TransitionReason::Shutdown {} => "进程正在退出".to_owned(),
        TransitionReason::TakeoverVetoed { node } => {
            format!("未接管：收不到节点 {node} 的 VRRP 通告，但它报告仍在提供服务")
        }
        TransitionReason::ActiveTwice { node } => {
            format!("节点 {node} 也持有该组（脑裂），二者收不到彼此的通告")
        }
        TransitionReason::Braked { reason } => {
            format!("为防止抖动已暂停接管（{reason}）：一分钟内切回本节点的流量组过多")
        }
        TransitionReason::VridInUse { by } => {
            format!("该组的 VRID 已被 {by} 占用，本节点不加入该组")
        }
        TransitionReason::VridClash { by } => {
            format!("该组的 VRID 也被 {by} 使用，而它不是本集群的节点")
        }
    }
}

fn who(heard: &Option<Heard>) -> String {
    let Some(Heard { address, node, priority, before_ms }) = heard else {
        return "无".to_owned();
    };
    let node = node.as_ref().map(|node| format!("节点 {node}，")).unwrap_or_default();
    format!("{address}（{node}优先级 {priority}，{before_ms} 毫秒前）")
}
