//! The choice of a pool, and what happens while that pool is down.

use serde_json::json;

use super::cases::{arms, assign, excluding, is_disjoint};
use super::irule::Flow;
use super::pools;
use super::values::POOL;
use crate::context::{Context, Id};
use crate::directive::Directive;
use crate::note::{Converted, code, only_while_down};
use crate::policy::{Cond, Expr, Step};

impl<'a> Flow<'_, 'a> {
    /// Selects the pool with this name.
    pub(super) fn select(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        from: &Directive,
        name: &Expr,
    ) -> Converted {
        for (cond, name) in name
            .cases(1_000)
            .ok_or_else(code)?
            .into_iter()
            .rev()
            .filter(|it| !it.1.parts().is_empty())
        {
            let pool = self.objects.find("pool", name.constant().ok_or_else(code)?, from)?;
            let selected = self.request.variables.entry(POOL.to_owned()).or_default();
            assign("pool", selected, &step.when.and(&cond).assuming(false), pool.arg(1).into());
            let pool = pools::add(cx, self.objects, pool, self.usage);
            self.selections.push((Step { name: pool.clone(), ..step.and(&cond) }, pool));
        }
        Ok(())
    }

    /// Selects a copy of each pool without TLS for the requests that need one.
    pub(super) fn select_unencrypted(&mut self, cx: &mut Context<'_>, owner: &Directive) {
        let mut usage = self.usage.clone();
        let has_tls = usage.fields.as_object_mut().and_then(|it| it.remove("tls")).is_some();
        let selected = self.request.variables.get(POOL).filter(|_| has_tls);
        let mut earlier = Vec::new();
        for (cond, name) in selected.map(arms).unwrap_or_default() {
            let when = excluding(cx, &cond.and(&self.unencrypted), &earlier);
            let found = self.objects.find("pool", name.start(), owner).ok();
            if let Some(pool) = found.filter(|_| !is_disjoint(&cond, &self.unencrypted)) {
                let pool = pools::add(cx, self.objects, pool, &usage);
                self.selections.push((Step::new(owner.id, &pool, &when), pool));
            }
            earlier.push(cond);
        }
    }

    /// Sends the traffic to the pool of another virtual server, if that does nothing else.
    pub(super) fn hand_over(
        &mut self,
        cx: &mut Context<'_>,
        step: &Step,
        from: &Directive,
        name: &Expr,
    ) -> Converted {
        let other = self.objects.find("virtual", name.constant().ok_or_else(code)?, from)?;
        let pool = super::virtuals::only_pool(other).ok_or_else(|| {
            note!("`{}` does more than select a pool. Add its settings and rules to this virtual server.", super::label(other))
        })?;
        self.select(cx, step, other, &pool.into())
    }

    /// Runs `LB_FAILED` and the profile's `fallback-host`, for the requests whose pool is down.
    pub(super) fn outage(
        &mut self,
        cx: &mut Context<'_>,
        (owner, rules): (&'a Directive, &[&'a Directive]),
        fallback: Option<&(Id, String)>,
    ) {
        let events =
            rules.iter().flat_map(|it| it.all("when")).filter(|it| it.arg(0) == "LB_FAILED");
        let ids: Vec<_> = events.map(|it| it.id).chain(fallback.map(|it| it.0)).collect();
        if ids.is_empty() {
            return;
        }
        let pool = self.request.variables.get(POOL).cloned().unwrap_or_default();
        let count = self.evaluator_of(owner).active_members(cx, &pool);
        let is_down = count.map_or_else(Cond::from, |it| it.equals("0"));
        self.events(cx, rules, "LB_FAILED", &is_down);
        if let Some((id, url)) = fallback {
            let target = self.expand(cx, owner, url);
            let step = Step::new(*id, "fallback", &is_down);
            let result = self.rules.redirect(cx, &step, (&self.request, 302), &target, &json!({}));
            cx.settle(*id, result);
        }
        ids.into_iter().for_each(|id| cx.differs(id, only_while_down()));
    }
}
