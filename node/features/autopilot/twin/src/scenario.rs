//! The pool as a question describes it.

use std::sync::Arc;

use ballast_balance::{PersistenceKey, Pool, PoolRegistry};
use ballast_model::simulation::SimulationRequest;
use ballast_model::{AdminState, AnyDraft, Config, Draft, Edit, MemberSpec, PoolSpec};

use crate::setup::{Server, Setup, Signature};

#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    /// The recorded members keep their positions, and added ones follow.
    pub(crate) setup: Setup,
    /// For each member, the recorded member whose behavior it has.
    pub(crate) models: Vec<usize>,
    /// Members that crash once the simulation has warmed up.
    pub(crate) lost: Vec<usize>,
    pub(crate) traffic_factor: f64,
}

impl Scenario {
    /// `typical` is the member that added ones resemble by default.
    pub(crate) fn of(setup: &Setup, request: &SimulationRequest, typical: usize) -> Self {
        let mut next = setup.clone();
        let position = |name: &String| setup.members.iter().position(|it| it.name == *name);
        let mut models: Vec<usize> = (0..setup.members.len()).collect();
        let like = request.add_like.as_ref().and_then(position).unwrap_or(typical);
        for number in 1..=request.add_count {
            let Some(model) = setup.members.get(like) else { break };
            let (name, weight) = (format!("new-{number}"), model.weight.max(1));
            next.members.push(Server {
                name,
                id: 0,
                weight,
                is_available: true,
                is_enabled: true,
                ..model.clone()
            });
            models.push(like);
        }
        let settings = &request.settings;
        settings.apply_to(&mut next.spec);
        next.response_timeout_ms = request.response_timeout_ms.unwrap_or(setup.response_timeout_ms);
        for member in &mut next.members {
            member.weight = settings.weights.get(&member.name).copied().unwrap_or(member.weight);
            member.connection_limit =
                settings.connection_limit.or(member.connection_limit).filter(|limit| *limit > 0);
        }
        request
            .drain
            .iter()
            .filter_map(position)
            .for_each(|index| next.members[index].is_available = false);
        let lost = request
            .lose
            .iter()
            .filter_map(position)
            .filter(|index| next.members[*index].is_available)
            .collect();
        Self { setup: next, models, lost, traffic_factor: request.traffic_factor }
    }

    pub(crate) fn added_count(&self) -> usize {
        self.models.iter().enumerate().filter(|(index, model)| index != *model).count()
    }

    /// Describes the state in which the real pool would end up.
    pub(crate) fn signature(&self) -> Signature {
        let mut end = self.setup.clone();
        self.lost.iter().for_each(|index| end.members[*index].is_available = false);
        let absent = end.members.iter().filter(|it| !it.is_available).map(|it| it.name.clone());
        let mut absent: Vec<_> = absent.collect();
        absent.sort_unstable();
        end.signature(absent, self.added_count() > 0)
    }

    /// Compiles the pool as one node would. None if the settings are invalid.
    pub(crate) fn compile(&self, record_timings: bool) -> Option<Arc<Pool>> {
        let members = self.setup.members.iter().zip(1_u32..).map(|(member, number)| MemberSpec {
            name: Some(format!("m{number}")),
            weight: member.weight,
            priority: member.priority,
            connection_limit: member.connection_limit,
            admin_state: if member.is_available {
                AdminState::Enabled
            } else {
                AdminState::ForcedOffline
            },
            ..MemberSpec::new(((0x0a00_0000 + number).to_be_bytes(), 80).into())
        });
        let mut spec =
            PoolSpec { members: members.collect(), record_timings, ..self.setup.spec.clone() };
        // SRV records have priorities without the setting.
        let has_backups = spec.members.windows(2).any(|two| two[0].priority != two[1].priority);
        spec.priority_min_members = spec.priority_min_members.or(has_backups.then_some(1));
        let edit = Edit::put(AnyDraft::Pool(Draft::new("twin", spec)), "twin");
        let config = Config::default().edited(&[edit], 1, 0).ok()?;
        let mut registry = PoolRegistry::new(1, PersistenceKey::new(&[0; 32]), || 0);
        registry.reconcile(&config, 0);
        registry.pool("twin").cloned()
    }
}
