//! The old process after an upgrade: what it hears from the one that is the node now.
//!
//! Invariant: connections that are still here go by the configuration that the node has, not by the one that
//! it had.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;

use anyhow::{Context, Result};
use ballast_model::Snapshot;
use ballast_upgrade::channel::{pack, unpack};
use ballast_upgrade::{Channel, ChannelError, Successor, ToNew, ToOld};
use tokio::time::timeout;

use super::{END_LIMIT, purges};
use crate::assembly::Node;

impl Node {
    /// Applies the changes that the new process sends. Returns when the newest process has died, with its exit
    /// status as text.
    pub(crate) async fn heed(&self, successor: Option<&mut Successor>) -> String {
        if let Some(successor) = successor {
            let (mut is_succeeded, mut exits_on_close, mut sent_purge) = (false, false, None);
            let next_purge = async || self.shared.traffic.as_ref()?.filters.purges.next().await;
            loop {
                // Both are cancel safe.
                let received = tokio::select! {
                    received = successor.channel().receive::<ToOld>() => received,
                    Some(purge) = next_purge(), if sent_purge.is_none() => {
                        sent_purge = purges::send(purge, successor.channel()).await;
                        continue;
                    }
                };
                match received {
                    Ok((ToOld::Purged { result }, _)) => {
                        let _delivered = sent_purge.take().map(|it| it.result.send(result));
                    }
                    Ok((ToOld::Succeeded, _)) => is_succeeded = true,
                    Ok((ToOld::ExitOnClose { is_on }, _)) => exits_on_close = is_on,
                    Ok((ToOld::Changed { index }, parcels)) => {
                        if let Err(error) = self.keep_up(index, parcels).await {
                            tracing::warn!(
                                "cannot apply a configuration change to the old process's \
                                 connections: {error:#}"
                            );
                        }
                    }
                    Ok((ToOld::Cut { addresses }, _)) => {
                        if let Some(traffic) = &self.shared.traffic {
                            traffic.cut_at(addresses).await;
                        }
                    }
                    Ok((ToOld::Count, _)) => {
                        // The request may come from a later process.
                        successor.reap();
                        if let Err(error) = self.report_connections(successor.channel()).await {
                            tracing::debug!("cannot report the remaining connections: {error:#}");
                        }
                    }
                    // The process has it open for as long as it lives.
                    Err(ChannelError::Closed | ChannelError::Io(_)) => break,
                    Ok(_) | Err(_) => {}
                }
            }
            if exits_on_close {
                return "exit status unknown".to_owned();
            }
            // A process that was itself replaced exits with 1 if the newest one has died.
            if let Ok(status) = successor.ended().await
                && !status.success()
                && (!is_succeeded || status.code() == Some(1))
            {
                return status.to_string();
            }
        }
        // No process is left to take purges, so their requests fail at once.
        if let Some(traffic) = &self.shared.traffic {
            while traffic.filters.purges.next().await.is_some() {}
        }
        std::future::pending().await
    }

    async fn keep_up(&self, index: u64, mut parcels: Vec<OwnedFd>) -> Result<()> {
        let packed = parcels.pop().context("the handover message contains no configuration")?;
        let state = tokio::task::spawn_blocking(move || unpack(packed)).await??;
        let snapshot = Arc::new(Snapshot { index, state });
        if let Some(traffic) = &self.shared.traffic {
            traffic.carry_out(&snapshot, &mut traffic.plane.pools()).await;
        }
        if let Some(predecessor) = &self.predecessor {
            // The process that this one replaced may still have connections.
            let _told = timeout(END_LIMIT, predecessor.pass_on(snapshot)).await;
        }
        Ok(())
    }

    async fn report_connections(&self, successor: &Channel) -> Result<()> {
        let traffic = self.shared.traffic.clone();
        let packing = tokio::task::spawn_blocking(move || {
            pack(&traffic.map(|traffic| traffic.carried()).unwrap_or_default())
        });
        // Respond in any case: the next request comes only after that.
        let packed = packing.await.ok().and_then(Result::ok);
        let parcels: Vec<_> = packed.iter().map(AsFd::as_fd).collect();
        Ok(successor.send(&ToNew::Counted, &parcels).await?)
    }
}
