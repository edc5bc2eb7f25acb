//! What `SELECTIONS` has of a pool: the identity of its persistence table, the candidates for least connections, and the
//! members by QUIC server ID.
//!
//! Invariant: the candidates are the members that have slots in the lookup table.

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_balance::{Pool, hash_bytes};
use ballast_l4_packet::layout::{CANDIDATES_PER_PAGE, Candidate, Selection};
use ballast_model::Algorithm;

use super::{Pools, Reach, table_name};

impl Pools {
    /// A pool, and the identity of its entries in `CLIENTS`. That is the same on every node, and changes with `forget-clients`.
    pub(crate) fn persistence_table(
        &self,
        uid: &str,
        reach: Reach,
    ) -> Option<(&Arc<Pool>, [u32; 2])> {
        let pool = &self.entries.get(uid)?.pool;
        let settings = pool.spec().persistence_table.as_ref();
        let forgotten_ms = settings.and_then(|it| it.forgotten_until_ms).unwrap_or(0);
        let name =
            hash_bytes(&[table_name(uid, reach), forgotten_ms].map(u64::to_be_bytes).concat());
        Some((pool, [((name >> 32) as u32).to_be(), (name as u32).to_be()]))
    }

    /// A pool's elements of `SELECTIONS`, by key.
    pub(crate) fn selections(&self, uid: &str, reach: Reach) -> Option<Vec<(u32, Selection)>> {
        let (entry, (pool, id)) = (self.entries.get(uid)?, self.persistence_table(uid, reach)?);
        let table = entry.table(reach)?;
        let members = pool.members().iter().zip(&entry.members).zip(&table.shares.parts);
        let candidates = members.map(|((member, placed), part)| Candidate {
            member: placed.index,
            weight: u32::from(member.weight) * u32::from(*part),
        });
        let is_used = pool.spec().algorithm == Algorithm::LeastConnections;
        let candidates: Vec<_> = candidates.filter(|it| is_used && it.weight > 0).collect();
        let page_count = candidates.len().div_ceil(CANDIDATES_PER_PAGE);
        let pages = (0..page_count.max(1)).map(|page| {
            // Dealt in turn, so that pages are equally full.
            let mut own = candidates.iter().copied().skip(page).step_by(page_count.max(1));
            let candidates = std::array::from_fn(|_| own.next().unwrap_or_default());
            let selection = Selection { table: id, page_count: page_count as u32, candidates };
            (Selection::key(table.index, page as u32), selection)
        });
        let mut by_server_id = BTreeMap::new();
        for (member, placed) in pool.members().iter().zip(&entry.members) {
            let Some(server_id) = member.quic_server_id else { continue };
            let (key, index) = Selection::of_server_id(table.index, server_id);
            let candidates = [Candidate::default(); CANDIDATES_PER_PAGE];
            let empty = Selection { table: id, page_count: 0, candidates };
            let page = by_server_id.entry(key).or_insert(empty);
            page.candidates[index] = Candidate { member: placed.index, weight: 1 };
        }
        Some(pages.chain(by_server_id).collect())
    }
}
