//! One script's part in one request or connection.
//!
//! Invariant: all handlers of a request run in the same revision of the script, and none runs after a failure.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use mlua::{IntoLuaMulti, Table, Thread};

use crate::api;
use crate::budget::Allowance;
use crate::exchange::{Exchange, Handler, Reply, Subrequest};
use crate::failure::{Cause, Failure};
use crate::script::Script;
use crate::vm::Vm;

/// How many subrequests one call can make.
const SUBREQUEST_MAX_COUNT: usize = 8;

/// What a run is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// A client. The worker's VM is used.
    #[default]
    Live,
    /// `explain`. It reads the shared table, but changes and counts nothing.
    Explain,
    /// A test run, whose script has its own table and limits.
    Test,
}

/// One script's part in one request or connection.
pub struct Run {
    script: Arc<Script>,
    mode: Mode,
    /// The table that handlers get from `request.context()`.
    context: Option<Table>,
    vm: Option<Rc<Vm>>,
    has_ended: bool,
    /// The time that the last call took.
    pub(crate) time: Duration,
}

impl Run {
    /// A run in which no handler has been called.
    pub fn new(script: &Arc<Script>, mode: Mode) -> Self {
        let (script, time) = (Arc::clone(script), Duration::ZERO);
        Self { script, mode, context: None, vm: None, has_ended: false, time }
    }

    /// The script.
    pub fn script(&self) -> &Script {
        &self.script
    }

    /// Whether `handler` is defined, and the script has neither failed nor been skipped.
    pub fn runs(&self, handler: Handler) -> bool {
        !self.has_ended && self.script.defines(handler)
    }

    /// Calls `handler` if it [runs](Self::runs). `fetch` performs its subrequests.
    ///
    /// # Errors
    /// The script failed, which has been counted. If it fails open, the handler's changes were undone.
    pub async fn call(
        &mut self,
        handler: Handler,
        exchange: &mut Exchange,
        fetch: impl AsyncFnMut(Subrequest) -> Result<Reply, String>,
    ) -> Result<(), Failure> {
        if !self.runs(handler) {
            return Ok(());
        }
        let before = (self.script.fails_open()).then(|| {
            let Exchange { request, response, upstream, variant, .. } = &*exchange;
            (request.clone(), response.clone(), upstream.clone(), variant.clone())
        });
        self.time = Duration::ZERO;
        let result = self.drive(handler, exchange, fetch).await;
        if self.mode == Mode::Live {
            self.script.program.bindings.lasting.stats.count_call(handler, self.time);
        }
        if let (Err(failure), Some(_)) = (&result, &exchange.decision) {
            // Luau cannot suspend a handler inside a callback, and raises an error instead. The decision stands.
            if failure.cause != Cause::Error {
                self.record(failure);
            }
            return Ok(());
        }
        result.inspect_err(|failure| {
            if let Some(before) = before {
                (exchange.request, exchange.response, exchange.upstream, exchange.variant) = before;
            }
            (exchange.new_body, exchange.wants_body) = (None, false);
            self.record(failure);
        })
    }

    /// Like [`call`](Self::call), for the handlers that cannot make subrequests.
    ///
    /// # Errors
    /// The script failed.
    pub fn call_now(&mut self, handler: Handler, exchange: &mut Exchange) -> Result<(), Failure> {
        let fetch = async |_| Err("subrequests are not available here".to_owned());
        self.call(handler, exchange, fetch).now_or_never().unwrap_or(Ok(()))
    }

    /// Runs `on_connect`, and returns whether the connection may continue.
    ///
    /// # Errors
    /// The script failed, and does not fail open.
    pub fn connect(&mut self, address: SocketAddr) -> Result<bool, Failure> {
        let mut exchange = Exchange::default();
        exchange.client.address = address;
        match self.call_now(Handler::Connect, &mut exchange) {
            Err(failure) if !self.script.fails_open() => Err(failure),
            _ => Ok(exchange.decision.is_none()),
        }
    }

    /// Fails the script because the body that it asked for is not available.
    pub fn fail_body(&mut self, why: &str) -> Failure {
        let failure = Failure::new(self.script.name(), Cause::Body, None, why);
        self.record(&failure);
        failure
    }

    fn record(&mut self, failure: &Failure) {
        self.has_ended = true;
        if self.mode == Mode::Live {
            self.script.program.bindings.lasting.stats.count_failure(failure);
            // Whatever fills the memory may be in a variable that outlives the request.
            if failure.cause == Cause::Memory {
                Vm::discard(&self.script);
            }
        }
    }

    async fn drive(
        &mut self,
        handler: Handler,
        exchange: &mut Exchange,
        mut fetch: impl AsyncFnMut(Subrequest) -> Result<Reply, String>,
    ) -> Result<(), Failure> {
        let vm = match (&self.vm, self.mode) {
            (Some(vm), _) => Rc::clone(vm),
            (None, Mode::Live) => Rc::clone(self.vm.insert(Vm::of(&self.script)?)),
            (None, _) => Rc::clone(self.vm.insert(Rc::new(Vm::new(&self.script.program)?))),
        };
        let program = &vm.scope.program;
        let failed = |error: mlua::Error| Failure::of(&program.name, &error);
        let thread = vm.thread(handler).map_err(failed)?;
        let time = Duration::from_micros(program.limits.time_max_us.into());
        let allowance = Allowance { time, step_count: program.limits.step_max_count };
        let mut waiting = self.resume(&vm, (handler, &thread), (), allowance, exchange)?;
        if waiting.is_some() && self.mode == Mode::Explain {
            // An invented response would lead to a wrong prediction.
            let note = "the rest of the script depends on the response, and is skipped";
            exchange.actions.iter_mut().for_each(|actions| actions.push(note.to_owned()));
            self.has_ended = true;
            return Ok(());
        }
        for _ in 0..SUBREQUEST_MAX_COUNT {
            let Some(subrequest) = waiting else { break };
            let rest = vm.scope.budget.rest();
            let result = fetch(*subrequest).await;
            if let Some(actions) = &mut exchange.actions {
                actions.push(api::describe_reply(&result));
            }
            let values = api::reply_values(&vm.lua, result).map_err(failed)?;
            waiting = self.resume(&vm, (handler, &thread), values, rest, exchange)?;
        }
        if waiting.is_some() {
            let message = format!("a handler can make at most {SUBREQUEST_MAX_COUNT} subrequests");
            return Err(Failure::new(&program.name, Cause::Error, None, &message));
        }
        vm.recycle(thread);
        Ok(())
    }

    /// Lends the exchange to the VM while the handler runs. Returns the subrequest that it then waits for.
    fn resume(
        &mut self,
        vm: &Vm,
        (handler, thread): (Handler, &Thread),
        arguments: impl IntoLuaMulti,
        allowance: Allowance,
        exchange: &mut Exchange,
    ) -> Result<Option<Box<Subrequest>>, Failure> {
        let scope = &vm.scope;
        scope.handler.set(Some(handler));
        scope.mode.set(self.mode);
        scope.context.set(self.context.take());
        std::mem::swap(exchange, &mut scope.exchange.borrow_mut());
        let result = vm.resume(thread, arguments, allowance);
        self.time += scope.budget.elapsed();
        std::mem::swap(exchange, &mut scope.exchange.borrow_mut());
        self.context = scope.context.take();
        // A script can catch the error of a `fetch` that could not suspend it.
        let subrequest = scope.subrequest.take().filter(|_| exchange.decision.is_none());
        result.map(|()| subrequest.filter(|_| thread.is_resumable()))
    }
}
