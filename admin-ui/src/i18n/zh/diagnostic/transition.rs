//! Why traffic groups moved, or did not.

use ballast_model::diagnostic::{Heard, TransitionReason};

pub(super) fn reason(reason: &TransitionReason) -> String {
    match reason {
        TransitionReason::Able { own_priority } => {
            format!("节点已就绪并在监听，优先级 {own_priority}")
        }
        TransitionReason::NobodyHeard {} => "在网段上未收到其他节点的通告".to_owned(),
        TransitionReason::Silence { heard } => format!("持有者静默；最近收到通告 {}", who(heard)),
        TransitionReason::Released { heard } => {
            format!("持有者已释放该组；最近收到通告 {}", who(heard))
        }
        TransitionReason::PeerProcessGone { heard } => {
            format!("持有者进程已终止；最近收到通告 {}", who(heard))
        }
        TransitionReason::PeerDegraded { own_priority, heard } => {
            format!("持有者降级，本节点（优先级 {own_priority}）良好：{}", who(heard))
        }
        TransitionReason::PeerLeaving { heard } => {
            format!("持有者正在停止或维护中：{}", who(heard))
        }
        TransitionReason::Failback { own_priority, heard } => {
            format!("本节点为首选，优先级 {own_priority}，高于 {}", who(heard))
        }
        TransitionReason::TakenOver {} => "由操作员迁移至此".to_owned(),
        TransitionReason::Resumed {} => "由前一进程交给本进程".to_owned(),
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
            format!("定时器延迟 {late_ms} 毫秒，其他节点可能已接管")
        }
        TransitionReason::HealthierPeerActive { own_priority, node } => {
            let node =
                node.as_ref().map_or("良好的节点".to_owned(), |node| format!("节点 {node} "));
            format!("自身降级（优先级 {own_priority}），由{node}持有")
        }
        TransitionReason::SteppedDown {} => "由操作员迁走".to_owned(),
        TransitionReason::Starting {} => "节点正在启动".to_owned(),
        TransitionReason::Offline {} => "节点被强制离线".to_owned(),
        TransitionReason::Maintenance {} => "节点在维护中".to_owned(),
        TransitionReason::DataPlaneDead {} => "数据平面不转发".to_owned(),
        TransitionReason::InterfaceMissing {} => "接口不存在".to_owned(),
        TransitionReason::KernelRefused {} => "内核拒绝套接字或地址".to_owned(),
        TransitionReason::LinkDown {} => "接口无链路".to_owned(),
        TransitionReason::NoSource {} => "设备已没有自己的地址".to_owned(),
        TransitionReason::Reconfigured {} => "该组更换了 VRID".to_owned(),
        TransitionReason::Shutdown {} => "进程正在结束".to_owned(),
        TransitionReason::TakeoverVetoed { node } => {
            format!("在网段上听不到节点 {node}，但它报告仍在服务：未接管")
        }
        TransitionReason::ActiveTwice { node } => {
            format!("节点 {node} 也持有它，二者互相听不到")
        }
        TransitionReason::Braked { reason } => {
            format!("一分钟内回到此处的组过多：{reason} 须等待")
        }
        TransitionReason::VridInUse { by } => format!("其 VRID 正被 {by} 使用：本节点不加入"),
        TransitionReason::VridClash { by } => {
            format!("其 VRID 也被 {by} 使用，它不是本集群的节点")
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
