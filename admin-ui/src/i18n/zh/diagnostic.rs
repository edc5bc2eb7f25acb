//! Problems and reasons in Simplified Chinese, made from their parameters. What systems and other programs said
//! stays as it is.

mod adaptive;
mod audit;
mod check;
mod ha;
mod identity;
mod issuance;
mod mesh;
mod packets;
mod routing;
mod transition;

use std::borrow::Cow;

use ballast_model::Diagnostic;
use ballast_model::diagnostic::{
    CertificateFault, CertificateProblem, Clients, ClusterProblem, Diagnosis, QuorumCause,
    ServingProblem, Shortage, Withheld, short,
};

use super::plane_name;
use crate::i18n::translated;

/// Most virtual servers that a sentence names.
const NAME_MAX_COUNT: usize = 5;

/// The sentence; none where the code is not known here.
pub(crate) fn text(diagnostic: &Diagnostic) -> Option<String> {
    let text = sentence(&with_translated_error(diagnostic))?;
    Some(match diagnostic.monitor() {
        Some(monitor) => format!("健康检查 {monitor}：{text}"),
        None => text,
    })
}

/// Replaces the `error` parameter with its translation, if it has a key that is known here.
fn with_translated_error(diagnostic: &Diagnostic) -> Cow<'_, Diagnostic> {
    let Some(error) = translated(diagnostic.error_key().as_ref()) else {
        return Cow::Borrowed(diagnostic);
    };
    let mut translated = diagnostic.clone();
    translated.parameters.insert("error".to_owned(), short(&error).into());
    Cow::Owned(translated)
}

fn sentence(diagnostic: &Diagnostic) -> Option<String> {
    fn by<D: Diagnosis>(diagnostic: &Diagnostic, text: fn(&D) -> String) -> Option<String> {
        diagnostic.read().as_ref().map(text)
    }
    by(diagnostic, cluster)
        .or_else(|| by(diagnostic, serving))
        .or_else(|| by(diagnostic, shortage))
        .or_else(|| by(diagnostic, packets::problem))
        .or_else(|| certificate(&CertificateProblem::read(diagnostic)?))
        .or_else(|| by(diagnostic, issuance::problem))
        .or_else(|| identity::problem(&diagnostic.read()?))
        .or_else(|| by(diagnostic, audit::problem))
        .or_else(|| by(diagnostic, adaptive::problem))
        .or_else(|| by(diagnostic, mesh::problem))
        .or_else(|| by(diagnostic, routing::problem))
        .or_else(|| Some(check::failure(&diagnostic.read()?, diagnostic.request())))
        .or_else(|| by(diagnostic, check::member))
        .or_else(|| by(diagnostic, ha::problem))
        .or_else(|| by(diagnostic, ha::fault))
        .or_else(|| by(diagnostic, ha::hindrance))
        .or_else(|| by(diagnostic, transition::reason))
        .or_else(|| translated(diagnostic.message_key.as_deref()))
}

/// The sentence of a cause, in English where its code is not known here.
fn cause(diagnostic: &Diagnostic) -> String {
    text(diagnostic).unwrap_or_else(|| diagnostic.message.clone())
}

/// Nodes in brackets; nothing where there are none.
fn on(nodes: &[String]) -> String {
    if nodes.is_empty() { String::new() } else { format!("（节点 {}）", nodes.join("、")) }
}

/// The first names, and how many there are.
fn some_of(names: &[String]) -> String {
    let mut text = names[..names.len().min(NAME_MAX_COUNT)].join("、");
    if names.len() > NAME_MAX_COUNT {
        text += &format!(" 等 {} 个", names.len());
    }
    text
}

fn span(s: i64) -> String {
    match (s / 86_400, s / 3_600) {
        (0, 0) if s < 60 => format!("{s} 秒"),
        (0, 0) => format!("{} 分钟", s / 60),
        (0, hours) => format!("{hours} 小时"),
        (days, _) => format!("{days} 天"),
    }
}

fn quorum_cause(cause: &QuorumCause<'_>) -> Option<String> {
    Some(match cause {
        QuorumCause::NoLeader => "尚未选出 Leader".to_owned(),
        QuorumCause::Missing(nodes) => format!("缺少：{}", nodes.join("、")),
        QuorumCause::PeerMissing(peer) => {
            format!(
                "缺少：{peer}。仍可排空成员；若 {peer} 无法恢复，请在“节点”页面选择“以单节点运行”"
            )
        }
        QuorumCause::DiskFull(node) => format!("{node} 的磁盘已满，无法投票"),
        QuorumCause::Advertising(node) => {
            format!("{node} 仍在发送 VRRP 通告：请检查到它的集群链路")
        }
        _ => return None,
    })
}

fn cluster(problem: &ClusterProblem) -> String {
    let called = |node: &Option<String>, id: &u64| match node {
        Some(node) => format!("节点 {node}"),
        None => format!("节点 ID {id}"),
    };
    match problem {
        ClusterProblem::QuorumLost {
            answering_count,
            voter_count,
            missing,
            disk_full,
            advertising,
        } => {
            let needed_count = voter_count / 2 + 1;
            let causes = QuorumCause::all(*voter_count, missing, disk_full, advertising);
            let which = causes.iter().filter_map(quorum_cause).collect::<Vec<_>>().join("；");
            format!(
                "失去多数派，配置只读（流量不受影响）：{voter_count} 个投票节点中有 {answering_count} 个响应，需要 {needed_count} 个；{which}"
            )
        }
        ClusterProblem::NoLeader {} => "正在选举 Leader，配置更改需等待选举完成".to_owned(),
        ClusterProblem::OutsideMajority { writable_nodes } => format!(
            "本节点收不到 Leader 的消息或无法保存更改，但集群具备多数派：请将更改发往 {}",
            writable_nodes.join(" 或 ")
        ),
        ClusterProblem::NodeStale { node, applied_index, missing_index } => format!(
            "节点 {node} 的配置已过时（索引 {applied_index}，已提交 {missing_index}），其流量组将交给配置最新的节点：请检查其磁盘及其与 Leader 之间的链路"
        ),
        ClusterProblem::NodeDropped { node } => format!(
            "集群以单节点运行时已剔除节点 {node}：请在该节点上执行 `ballastd rejoin`，或用 `ballastctl node remove {node}` 将其彻底移除"
        ),
        ClusterProblem::MemberChangePending { node, pool, member, admin_state, actor } => format!(
            "服务器池 {pool}：{actor} 在失去多数派时将成员 {member} 设为“{}”；该更改尚待合并，多数派恢复前仅在 {node} 上生效",
            member_state(admin_state)
        ),
        ClusterProblem::DiskFull { node } => {
            format!(
                "{node} 的磁盘已满，可能无法保存更改或投票：请在其状态目录所在的文件系统上释放至少 16 MiB"
            )
        }
        ClusterProblem::DiskNearlyFull { node, free_bytes } => {
            format!("{node} 的磁盘即将写满：其状态目录仅剩 {} MiB 可用", free_bytes >> 20)
        }
        ClusterProblem::NodeCopied { node, node_id, address, heard_before_s } => format!(
            "{address} 上的进程使用了{} 的状态目录副本，已被拒绝（最近一次出现在 {heard_before_s} 秒前）；请停止该进程并删除副本，以免地址重复或写入冲突",
            called(node, node_id)
        ),
        ClusterProblem::VoterLagging { node, node_id } => format!(
            "{} 已有数秒未收到最新的 Raft 日志条目：其网络或磁盘较慢，或无法连接 Leader",
            called(node, node_id)
        ),
        ClusterProblem::NodeSilent { node, error } => {
            format!("节点 {node} 无响应：{error}")
        }
        ClusterProblem::NodeBehind { node, entry_count } => {
            format!("节点 {node} 的 Raft 日志落后 {entry_count} 条")
        }
        ClusterProblem::PlaneFailed { node, plane, error } => {
            let plane = plane_name(plane);
            format!("节点 {node}：{plane}模块无法应用配置：{error}")
        }
        ClusterProblem::PlaneBehind { node, plane, applied_index, newest_index } => {
            let plane = plane_name(plane);
            format!(
                "节点 {node}：{plane}模块已应用到配置版本 {applied_index}，最新版本为 {newest_index}"
            )
        }
        ClusterProblem::ClocksApart { fast_node, slow_node, apart_ms } => {
            let apart = match apart_ms / 1_000 {
                seconds @ ..120 => format!("{seconds} 秒"),
                seconds => span(seconds),
            };
            format!(
                "节点 {fast_node} 的时钟比节点 {slow_node} 快 {apart}：请用 NTP 校准两者，令牌、证书和日志都依赖时钟"
            )
        }
        ClusterProblem::ChangeUnconfirmed { change, actor, resource_count, left_s } => {
            let left = match *left_s {
                seconds @ ..120 => format!("{seconds} 秒"),
                seconds => span(seconds),
            };
            format!(
                "{actor} 的更改 {change}（{resource_count} 个资源）如未确认，将在 {left}后回滚；确认命令：`ballastctl confirm {change}`"
            )
        }
        ClusterProblem::ChangeNotUndone { change, actor, error } => format!(
            "{actor} 的更改 {change} 未及时确认，且无法回滚：{error}；请排除故障，或确认该更改"
        ),
        ClusterProblem::ChangeUndone {
            change,
            actor,
            undone_index,
            undone_by,
            overwritten,
            left,
        } => {
            let listed = |before: &str, names: &[String]| match names {
                [] => String::new(),
                names => format!("；{before}：{}", names.join("、")),
            };
            format!(
                "{actor} 的更改 {change} 未经确认，已由 {undone_by} 回滚（更改 {undone_index}）{}{}",
                listed("以下资源的后续更改也已回滚", overwritten),
                listed("以下资源因被其他资源引用而保留", left)
            )
        }
        ClusterProblem::KeyExposed { certificate } => format!(
            "证书 {certificate}：其私钥曾对所有可读取配置的用户可见；请更换证书和私钥，并吊销旧证书"
        ),
        ClusterProblem::DirectoryExposed { provider } => format!(
            "身份提供方 {provider}：plain 为 true，密码以明文传输；请在目录服务器上启用 TLS"
        ),
        ClusterProblem::MoreProblems { more_count } => format!("另有 {more_count} 个问题"),
    }
}

fn serving(problem: &ServingProblem) -> String {
    match problem {
        ServingProblem::Unserved {
            virtual_servers,
            clients,
            hosts,
            answers_http,
            nodes,
            cause: why,
        } => {
            let is_total = *clients == Clients::All && hosts.is_empty();
            let (names, clients) = (some_of(virtual_servers), whom(clients));
            let clients = match hosts.as_slice() {
                [] => clients,
                hosts => format!("发往 {} 的请求", some_of(hosts)),
            };
            let turned_away = match answers_http {
                true => format!("对{clients}返回 503"),
                false if is_total => "无法为任何客户端提供服务".to_owned(),
                false => format!("无法为{clients}提供服务"),
            };
            format!("虚拟服务器 {names} {turned_away}{}：{}", on(nodes), cause(why))
        }
        ServingProblem::ServerErrors { virtual_server, error_count, response_count, nodes } => {
            format!(
                "虚拟服务器 {virtual_server}：最近 {response_count} 个响应中有 {error_count} 个是 5xx 错误{}；可用 `ballastctl tail --status 5xx` 查看来源",
                on(nodes)
            )
        }
        ServingProblem::ManyRequestsBlocked { virtual_server, percent } => format!(
            "虚拟服务器 {virtual_server}：WAF、封禁或服务器名称列表正在拒绝 {percent}% 的请求；请在安全报告中检查是否存在误报"
        ),
        ServingProblem::ChallengeActive { virtual_server, node } => {
            format!(
                "虚拟服务器 {virtual_server} 在节点 {node} 上过载，该节点的客户端必须通过浏览器验证"
            )
        }
        ServingProblem::BufferingMemoryShort { virtual_server, node } => format!(
            "虚拟服务器 {virtual_server}：节点 {node} 的缓冲内存已耗尽，请求收到 503；请调高 node.toml 中的 data_plane.buffering_max_bytes，或调低过滤器的正文大小上限"
        ),
        ServingProblem::BufferingMemoryHeld { virtual_server, node, held_bytes } => format!(
            "虚拟服务器 {virtual_server} 在节点 {node} 上占用的缓冲内存最多：{} KiB",
            held_bytes / 1024
        ),
        ServingProblem::ScriptFailing { script, node, fails_open, error } => {
            let effect = if *fails_open { "跳过了该脚本" } else { "被拒绝" };
            format!("脚本 {script} 在节点 {node} 上运行失败，相关请求{effect}：{error}")
        }
        ServingProblem::FileRootUnavailable { kind, name, node, root, cause: why } => {
            use ballast_model::status::RootFault;
            let kind =
                if *kind == ballast_model::Kind::Policy { "策略" } else { "虚拟服务器" };
            let why = match why {
                RootFault::NotAllowed => {
                    "该目录未被允许；请将其加入 node.toml 的 filters.allowed_directories 并重新加载节点"
                }
                RootFault::Missing => "该目录不存在；请创建目录或更正路径",
                RootFault::Unreadable => "该目录无法访问；请允许运行 ballastd 的用户读取它",
            };
            format!("{kind} {name}：节点 {node} 无法从 {root} 提供文件：{why}")
        }
        ServingProblem::NotListening { virtual_server, node, address, error } => {
            format!("虚拟服务器 {virtual_server}：节点 {node} 未监听 {address}：{error}")
        }
        ServingProblem::Http3NotListening { virtual_server, node, address, error } => {
            format!(
                "虚拟服务器 {virtual_server}：节点 {node} 上 {address} 的客户端只能使用 TCP：{error}"
            )
        }
        ServingProblem::RevocationListEnded { virtual_server, date, ended_before_s } => format!(
            "虚拟服务器 {virtual_server}：证书吊销列表（CRL）已于 {date} 过期（{}前）；更新 crl_pem 之前，该 CA 签发的客户端证书都会被拒绝",
            span(*ended_before_s)
        ),
        ServingProblem::RevocationListEnding { virtual_server, date, ends_in_s } => format!(
            "虚拟服务器 {virtual_server}：证书吊销列表（CRL）将于 {date} 过期（还有 {}）；请提前更新 crl_pem，否则该 CA 签发的客户端证书都会被拒绝",
            span(*ends_in_s)
        ),
        ServingProblem::MemberDown { pool, member, address, nodes, cause: why } => {
            let address =
                if member == address { String::new() } else { format!("（{address}）") };
            let (seen_by, why) = (on(nodes), cause(why));
            format!("服务器池 {pool}：成员 {member}{address} 故障{seen_by}：{why}")
        }
        ServingProblem::StandbyActive { pool, member, active } => format!(
            "服务器池 {pool}：成员 {member} 已可用，但已关闭自动回切，流量仍由 {active} 处理。如需回切，请先排空当前活动的成员，再将其重新启用"
        ),
        ServingProblem::MemberFailing { pool, member, failure_count, is_monitored, nodes } => {
            let remedy = match is_monitored {
                true => "请检查该成员，以及健康检查所请求的内容",
                false => "请检查该成员，并为服务器池添加健康检查",
            };
            let nodes = on(nodes);
            format!(
                "服务器池 {pool}：最近发往成员 {member} 的 {failure_count} 个请求和连接全部失败{nodes}；{remedy}"
            )
        }
        ServingProblem::HealthUnknown { pool, monitors } => {
            format!(
                "服务器池 {pool}：首轮健康检查（{}）完成之前，成员的健康状态未知",
                monitors.join("、")
            )
        }
        ServingProblem::JwtKeysNotFetched { provider, node, key_count, error } => {
            let meanwhile = match key_count {
                0 => "请确认该节点能访问其 JWKS 地址",
                _ => "继续使用上次的密钥",
            };
            format!("JWT 签发方 {provider}：节点 {node} 无法获取其密钥：{error}；{meanwhile}")
        }
        ServingProblem::HostNotResolved { pool, node, host, address_count, error } => {
            let stays = match address_count {
                0 => "该主机名目前没有成员".to_owned(),
                count => format!("继续使用上次的 {count} 个地址"),
            };
            format!("服务器池 {pool}：节点 {node} 无法解析主机名 {host}：{error}；{stays}")
        }
        ServingProblem::HostAddressesLeftOut { pool, node, host, left_out_count } => format!(
            "服务器池 {pool}：受 address_max_count 限制，节点 {node} 忽略了主机名 {host} 的 {left_out_count} 个地址"
        ),
    }
}

fn whom(clients: &Clients) -> String {
    match clients {
        Clients::All => "所有客户端".to_owned(),
        Clients::New => "没有会话保持记录的客户端".to_owned(),
        Clients::Policy(policy) => format!("由策略 {policy} 处理的部分请求"),
        Clients::Route(name) => format!("路由 {name} 的客户端"),
        Clients::Region(name) => format!("地区 {name} 的客户端"),
        Clients::Script(name) => format!("由脚本 {name} 处理的部分请求"),
        Clients::Rest => "未匹配任何规则或路由的流量".to_owned(),
    }
}

fn shortage(shortage: &Shortage) -> String {
    match shortage {
        Shortage::PoolEmpty { pool } => format!("服务器池 {pool} 没有成员，请添加"),
        Shortage::PoolWithoutWorkload { pool } => {
            format!("服务器池 {pool} 没有健康的工作负载；请启动 Sidecar，或检查现有的 Sidecar")
        }
        Shortage::PoolUnresolved { pool } => {
            format!("服务器池 {pool} 没有成员：其主机名未解析到地址")
        }
        Shortage::PoolDown { pool } => {
            format!("服务器池 {pool} 中已启用的成员全部故障")
        }
        Shortage::PoolDisabled { pool, states, agent } => {
            let remedy = match states.as_slice() {
                [Withheld::Weightless] => "请为一个成员设置权重",
                _ => "请启用一个成员",
            };
            let states: Vec<_> = states.iter().map(withheld).collect();
            let agent = agent.as_ref().map(|says| format!("（{says}）")).unwrap_or_default();
            format!("服务器池 {pool} 的成员全部{}{agent}；{remedy}", states.join("或"))
        }
        Shortage::JwtKeysMissing { provider } => {
            format!("JWT 签发方 {provider} 没有可用于验证令牌的密钥")
        }
    }
}

/// A member's `admin_state`; the API's word where it is of a later version.
fn member_state(state: &str) -> &str {
    match state {
        "disabled" => "已停用",
        "draining" => "排空中",
        "enabled" => "已启用",
        "forced_offline" => "强制离线",
        other => other,
    }
}

fn withheld(state: &Withheld) -> &'static str {
    match state {
        Withheld::Disabled => "已停用",
        Withheld::Draining => "正在排空",
        Withheld::ForcedOffline => "被强制离线",
        Withheld::Weightless => "权重为 0",
    }
}

fn certificate(problem: &CertificateProblem) -> Option<String> {
    let fault = match problem.fault.read()? {
        CertificateFault::Expired { expired_before_s } => {
            format!("已过期 {}", span(expired_before_s))
        }
        CertificateFault::NotYetValid { valid_in_s } => {
            format!("尚未生效，还有 {}", span(valid_in_s))
        }
        CertificateFault::Expiring { expires_in_s } => {
            format!("将在 {}后过期", span(expires_in_s))
        }
        CertificateFault::ChainIncomplete {} => {
            "的证书链不完整：缺少中间证书，部分客户端无法验证".to_owned()
        }
        CertificateFault::ChainUnordered { error } => format!("的证书链顺序有误：{error}"),
        CertificateFault::StapleMissing {} => {
            "要求 OCSP 装订（Must-Staple），但没有可用的 OCSP 响应".to_owned()
        }
        CertificateFault::OcspFailed { error } => format!("的 OCSP 装订出错：{error}"),
    };
    Some(format!("证书 {} {fault}{}", problem.certificate, on(&problem.nodes)))
}
