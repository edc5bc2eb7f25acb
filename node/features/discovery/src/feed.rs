//! One running query to a source, and its latest listing: this node's own, or else another node's.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ballast_balance::DiscoveredMember;
use ballast_raft_store::ClusterKey;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use crate::listing::Listing;
use crate::relay::Relayed;
use crate::sources::{Latest, Outlet, Query, Source};

/// A node that can read a source has a new listing more often than this, even if nothing changes.
const RELAYED_MAX_AGE: Duration = Duration::from_secs(15);

/// The name of a source, and a query to it.
pub(crate) type FeedKey = (String, Query);

/// What this node has from a feed.
#[derive(Clone)]
pub(crate) struct FeedState {
    pub(crate) key: FeedKey,
    /// Of the source.
    pub(crate) revision: u64,
    pub(crate) has_failed: bool,
    /// The last listing, and when this node or another has read it.
    pub(crate) last: Option<(Arc<Listing>, Instant)>,
}

pub(crate) struct Feed {
    pub(crate) source: Source,
    pub(crate) latest: watch::Receiver<Latest>,
    /// See [`Outlet::stopped`].
    pub(crate) stopped: watch::Receiver<BTreeSet<String>>,
    /// See [`InUse`](crate::sources::InUse).
    pub(crate) members: watch::Sender<Vec<DiscoveredMember>>,
    has_failed: bool,
    last: Option<(Arc<Listing>, Instant)>,
    /// The node that `last` is from, if it is another, and whether it has been applied.
    relayed: Option<(String, bool)>,
    /// Dropping it ends the feed.
    _task: JoinSet<Infallible>,
}

impl Feed {
    /// Starts to watch `query`, whose `members` are in use already. Each result notifies `wake`.
    pub(crate) fn start(
        source: &Source,
        (query, members): (&Query, Vec<DiscoveredMember>),
        keys: &ClusterKey,
        wake: &Arc<Notify>,
    ) -> Self {
        let ((sender, latest), mut task) = (watch::channel(None), JoinSet::new());
        let outlet =
            Outlet { latest: sender, stopped: watch::Sender::default(), wake: Arc::clone(wake) };
        let stopped = outlet.stopped.subscribe();
        let (members, in_use) = watch::channel(members);
        task.spawn(source.clone().feed((query.clone(), in_use), keys.clone(), outlet));
        Self {
            source: source.clone(),
            latest,
            stopped,
            members,
            has_failed: false,
            last: None,
            relayed: None,
            _task: task,
        }
    }

    /// The latest result, and whether it is new. Logs a failure and a recovery once.
    pub(crate) fn take(&mut self, (source, query): &FeedKey) -> (Latest, bool) {
        let latest = self.latest.borrow_and_update();
        let (service, error) =
            (query.as_ref().map(|it| &it.0), latest.as_ref().and_then(|it| it.as_ref().err()));
        match (std::mem::replace(&mut self.has_failed, error.is_some()), error) {
            (false, Some(error)) => tracing::warn!(
                source,
                service,
                error = error.text,
                "cannot read a discovery source"
            ),
            (true, None) => tracing::info!(source, service, "a discovery source has recovered"),
            _ => {}
        }
        if let Some(Ok(listing)) = latest.as_ref().filter(|_| latest.has_changed()) {
            (self.last, self.relayed) = (Some((Arc::clone(listing), Instant::now())), None);
        }
        match self.last.as_ref().zip(self.relayed.as_mut()) {
            Some(((listing, _), (_, is_applied))) => {
                (Some(Ok(Arc::clone(listing))), !std::mem::replace(is_applied, true))
            }
            None => (latest.clone(), latest.has_changed()),
        }
    }

    /// The listing from before a failure.
    pub(crate) fn last_listing(&self) -> Option<Arc<Listing>> {
        self.last.as_ref().filter(|_| self.has_failed).map(|it| Arc::clone(&it.0))
    }

    pub(crate) fn accept(&mut self, Relayed { revision, node, listing, read_at, .. }: Relayed) {
        if self.has_failed
            && revision == self.source.resource.revision
            && self.last.as_ref().is_none_or(|it| it.1 < read_at)
        {
            (self.last, self.relayed) = (Some((listing, read_at)), Some((node, false)));
        }
    }

    /// The node whose listings it uses, unless that node cannot read the source either.
    pub(crate) fn relaying_node(&self) -> Option<String> {
        let ((_, read_at), (node, _)) = self.last.as_ref().zip(self.relayed.as_ref())?;
        (read_at.elapsed() < RELAYED_MAX_AGE).then(|| node.clone())
    }

    pub(crate) fn state(&self, key: &FeedKey) -> FeedState {
        FeedState {
            key: key.clone(),
            revision: self.source.resource.revision,
            has_failed: self.has_failed,
            last: self.last.clone(),
        }
    }
}
