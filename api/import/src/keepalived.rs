//! keepalived: VRRP instances become traffic groups, and LVS virtual servers get a kernel mode.

mod checks;
mod lvs;
mod parse;
mod tracking;
mod vrrp;

use crate::context::Context;
use crate::directive::{Directive, is_in};
use crate::note::{no_equivalent, tuning};
use crate::{Error, Outcome};

const NOTIFICATIONS: &str =
    "notification_email* smtp_* no_email_faults enable_snmp* enable_traps snmp_* enable_dbus";

pub(crate) fn convert(cx: &mut Context<'_>, files: &[String]) -> Result<(), Error> {
    let blocks = parse::files(cx, files)?;
    cx.sections.extend(blocks.iter().map(|it| it.id));
    let top = Directive { id: crate::context::Id(0), words: Vec::new(), block: Some(blocks) };
    for block in top.children() {
        match block.name() {
            "global_defs" => globals(cx, block),
            name if is_in(
                "vrrp_instance vrrp_sync_group vrrp_script vrrp_track_process *track_file virtual_server virtual_server_group include*",
                name,
            ) => {}
            name if is_in(
                "net_namespace* instance use_pid_dir linkbeat_* child_wait_time garp_group",
                name,
            ) =>
            {
                cx.mark_all(block, Outcome::NotNeeded, Some(&tuning()));
            }
            _ => leftover(cx, block),
        }
    }
    vrrp::convert(cx, &top);
    for block in top.all("virtual_server") {
        lvs::convert(cx, &top, block);
    }
    Ok(())
}

fn globals(cx: &mut Context<'_>, block: &Directive) {
    cx.not_needed(block.id, tuning());
    for line in block.children() {
        match line.name() {
            name if is_in(NOTIFICATIONS, name) => leftover(cx, line),
            "lvs_timeouts" => {}
            "vrrp_strict" => cx.differs(line.id, note!("keepalived may drop traffic to local services on the floating addresses. Ballast does not, so use the node's firewall.").visible()),
            "vrrp_mcast_group4" | "vrrp_mcast_group6" => cx.differs(line.id, note!("Advertisements go to VRRP's standard multicast group, where the ID must be unique.")),
            "vrrp_version" | "lvs_sync_daemon" => cx.converted(line.id),
            _ => cx.mark_all(line, Outcome::NotNeeded, Some(&tuning())),
        }
    }
}

/// Reports a directive that no converter handles.
fn leftover(cx: &mut Context<'_>, line: &Directive) {
    let (outcome, why) = match line.name() {
        name if is_in(NOTIFICATIONS, name) => (
            Outcome::NotNeeded,
            note!(
                "Ballast sends no email or traps. Use its Prometheus alerts (docs/monitoring.md)."
            ),
        ),
        name if is_in("static_* virtual_routes virtual_rules", name) => (
            Outcome::Unconverted,
            note!(
                "Ballast manages no routes or fixed addresses. Use the network configuration, or a failover hook (docs/clouds.md)."
            ),
        ),
        name => (Outcome::Unconverted, no_equivalent(name)),
    };
    cx.mark_all(line, outcome, Some(&why));
}

/// A line's arguments as a shell command.
fn command(line: &Directive) -> String {
    // A second argument is the user to run it as, unless the command has no quotes.
    if line.arg(0).contains(' ') { line.arg(0).to_owned() } else { line.args().join(" ") }
}
