//! Problems with packet forwarding in the kernel.

use ballast_model::Mode;
use ballast_model::diagnostic::PacketProblem;

use super::{on, some_of};

pub(super) fn problem(problem: &PacketProblem) -> String {
    match problem {
        PacketProblem::NotForwarded { virtual_servers, nodes, error } => {
            format!("虚拟服务器 {} 无法访问{}：{error}", some_of(virtual_servers), on(nodes))
        }
        PacketProblem::AtConnectionLimit { virtual_server, nodes } => format!(
            "虚拟服务器 {virtual_server} 正在丢弃新连接{}：它或其服务器池的所有可用成员已达到 connection_limit；请提高上限或添加成员",
            on(nodes)
        ),
        PacketProblem::PortsUsedUp { virtual_server, nodes } => format!(
            "虚拟服务器 {virtual_server} 无法接受新客户端{}：source_addresses 的 SNAT 端口已耗尽；请添加地址",
            on(nodes)
        ),
        PacketProblem::HandshakesFailing {
            virtual_server,
            pool,
            members,
            mode,
            uses_snat,
            is_whole_pool,
            are_ejected,
            nodes,
        } => {
            let effect = match (is_whole_pool, are_ejected) {
                (true, _) => "该服务器池没有可用成员",
                (false, true) => "被剔除的成员会定期重试，重试期间分配到它的客户端会超时",
                (false, false) => "分配到该处的客户端会超时",
            };
            let cause = match mode {
                Mode::Dr => {
                    "成员的 lo 上缺少虚拟服务器的地址，或服务未监听该地址；如果成员的网关是节点，IPv4 还需要在该节点的接口上设置 accept_local=1"
                }
                Mode::Tunnel => {
                    "成员缺少隧道设备、隧道设备设置了 rp_filter=1，或成员缺少虚拟服务器的地址；如果成员的网关是节点，IPv4 还需要在该节点的接口上设置 accept_local=1"
                }
                Mode::Nat | Mode::Proxy if *uses_snat => {
                    "source_addresses 不在流量组中，或成员屏蔽了这些地址、没有通往它们的路由"
                }
                Mode::Nat | Mode::Proxy => "成员的网关不是流量组的地址，响应绕过了节点",
            };
            format!(
                "虚拟服务器 {virtual_server}：服务器池 {pool} 的成员 {} 无法完成 TCP 握手{}；{effect}。可能的原因：{cause}",
                some_of(members),
                on(nodes)
            )
        }
        PacketProblem::ForwardingOff { node, sysctl, error: Some(error) } => format!(
            "节点 {node} 无法转发数据包：{sysctl} 为 0，且恢复失败：{error}；请运行 `sysctl -w {sysctl}=1`"
        ),
        PacketProblem::ForwardingOff { node, sysctl, error: None } => format!(
            "节点 {node} 不为 nat 模式的成员转发流量：{sysctl} 被设为 0；请运行 `sysctl -w {sysctl}=1` 并检查 /etc/sysctl.d"
        ),
        PacketProblem::ForwardingDiffers { node, sysctl } => format!(
            "节点 {node} 不为 nat 模式的成员转发流量，而其他节点会转发：{sysctl} 为 0；请运行 `sysctl -w {sysctl}=1` 并检查 /etc/sysctl.d"
        ),
        PacketProblem::DeviceLosesPackets { node, error } => {
            format!("节点 {node} 正在丢包：{error}")
        }
        PacketProblem::ServedByWorkers { virtual_servers, nodes, error } => format!(
            "虚拟服务器 {} 在用户态而非内核中处理{}，会占用更多 CPU，且成员看不到客户端地址：{error}",
            some_of(virtual_servers),
            on(nodes)
        ),
        PacketProblem::MemberOffLink { pool, member, nodes } => format!(
            "服务器池 {pool}：成员 {member} 收不到流量{}：它位于路由器之后，而 dr 模式要求处于同一二层网络；请使用 tunnel 模式",
            on(nodes)
        ),
        PacketProblem::MemberIsNode { pool, member, node } => format!(
            "服务器池 {pool}：成员 {member} 是节点 {node} 自己的地址，而节点不会把数据包转发给自己；请将该服务迁到其他主机，或使用模式 proxy"
        ),
        PacketProblem::FlowsNearlyFull { node, flow_count, flow_max_count } => format!(
            "节点 {node} 的流表即将占满（{flow_count}/{flow_max_count}），占满后空闲的流会被淘汰；请在 node.toml 中调高 flow_max_count"
        ),
        PacketProblem::FlowsNotReceived { node, from } => {
            format!("节点 {node} 尚未从 {from} 同步全部的流，此时发生故障切换会中断部分连接")
        }
        PacketProblem::CookiesOn { virtual_server, nodes } => format!(
            "虚拟服务器 {virtual_server}：大量客户端未完成 TCP 握手，已启用 SYN cookie{}；这些客户端不会到达成员",
            on(nodes)
        ),
    }
}
