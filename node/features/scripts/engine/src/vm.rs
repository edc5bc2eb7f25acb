//! A sandboxed Luau state with one script loaded.
//!
//! Invariant: Lua code runs only through [`Vm::resume`], within a budget.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;

use ballast_model::limits::SCRIPT_TIME_MAX_US;
use mlua::chunk::{ChunkMode, Compiler};
use mlua::{Function, IntoLuaMulti, Lua, LuaOptions, StdLib, Table, Thread, Value, VmState};

use crate::api::{self, Scope};
use crate::budget::Allowance;
use crate::exchange::Handler;
use crate::failure::{Cause, Failure, PRELUDE};
use crate::script::{Program, Script};

/// Globals that reach outside the sandbox, or past its limits.
const REMOVED: [&str; 8] = [
    "collectgarbage",
    "coroutine",
    "gcinfo",
    "getfenv",
    "loadstring",
    "newproxy",
    "require",
    "setfenv",
];

/// For the top level of a script when it is checked.
pub(crate) const CHECK_ALLOWANCE: Allowance =
    Allowance { time: Duration::from_micros(SCRIPT_TIME_MAX_US as u64), step_count: 1_000_000 };
/// For the top level on a worker. It is higher, so that a script that passed the check also loads on a slower node.
const LOAD_ALLOWANCE: Allowance =
    Allowance { time: CHECK_ALLOWANCE.time.saturating_mul(4), step_count: 1_000_000 };

static PRELUDE_CODE: LazyLock<Result<Vec<u8>, String>> = LazyLock::new(|| {
    Compiler::new().compile(include_str!("prelude.luau")).map_err(|error| error.to_string())
});

/// A VM, and the script that it is kept for.
type Loaded = (Weak<Script>, Rc<Vm>);

thread_local! {
    /// By the script's address, which the weak reference keeps from being reused.
    static LOADED: RefCell<BTreeMap<*const Script, Loaded>> = RefCell::default();
}

pub(crate) struct Vm {
    pub(crate) scope: Rc<Scope>,
    handlers: [Option<Function>; Handler::ALL.len()],
    /// A coroutine for the next call.
    spare: Cell<Option<Thread>>,
    pub(crate) lua: Lua,
}

impl Vm {
    /// This thread's VM for `script`.
    pub(crate) fn of(script: &Arc<Script>) -> Result<Rc<Self>, Failure> {
        LOADED.with_borrow_mut(|loaded| {
            if let Some((_, vm)) = loaded.get(&Arc::as_ptr(script)) {
                return Ok(Rc::clone(vm));
            }
            loaded.retain(|_, (script, _)| script.strong_count() > 0);
            let vm = Rc::new(Self::new(&script.program)?);
            loaded.insert(Arc::as_ptr(script), (Arc::downgrade(script), Rc::clone(&vm)));
            Ok(vm)
        })
    }

    /// Makes this thread's next request start with a new VM.
    pub(crate) fn discard(script: &Arc<Script>) {
        LOADED.with_borrow_mut(|loaded| loaded.remove(&Arc::as_ptr(script)));
    }

    pub(crate) fn new(program: &Arc<Program>) -> Result<Self, Failure> {
        Self::load(program, LOAD_ALLOWANCE)
    }

    /// Runs the top level of `program` in a new state.
    pub(crate) fn load(program: &Arc<Program>, allowance: Allowance) -> Result<Self, Failure> {
        let failed = |error: mlua::Error| Failure::of(&program.name, &error);
        let scope = Rc::new(Scope::new(Arc::clone(program)));
        let lua = sandbox(&scope).map_err(failed)?;
        let mut vm = Self { scope, handlers: Default::default(), spare: Cell::new(None), lua };
        let chunk = vm.lua.load(&program.bytecode).set_mode(ChunkMode::Binary);
        let main = chunk.set_name(format!("={}", program.name)).into_function().map_err(failed)?;
        let thread = vm.lua.create_thread(main).map_err(failed)?;
        vm.resume(&thread, (), allowance)?;
        let globals = vm.lua.globals();
        // A global that a handler assigns would leak from one request into the next.
        globals.set_readonly(true);
        for handler in Handler::ALL {
            vm.handlers[handler as usize] = globals.raw_get(handler.name()).ok().flatten();
        }
        Ok(vm)
    }

    pub(crate) fn defines(&self, handler: Handler) -> bool {
        self.handlers[handler as usize].is_some()
    }

    /// A global that looks like a handler but is none.
    pub(crate) fn unknown_handler(&self) -> Option<String> {
        let globals = self.lua.globals();
        let mut names = globals.pairs::<String, Value>().flatten().map(|(name, _)| name);
        names.find(|name| {
            let is_handler = |it: Handler| it.name() == name && self.defines(it);
            name.starts_with("on_") && !Handler::ALL.into_iter().any(is_handler)
        })
    }

    /// A coroutine that calls `handler`.
    pub(crate) fn thread(&self, handler: Handler) -> mlua::Result<Thread> {
        let function = self.handlers[handler as usize].clone();
        let function =
            function.ok_or_else(|| mlua::Error::runtime("the handler is not defined"))?;
        match self.spare.take() {
            Some(thread) => thread.reset(function).map(|()| thread),
            None => self.lua.create_thread(function),
        }
    }

    pub(crate) fn recycle(&self, thread: Thread) {
        self.spare.set(Some(thread));
    }

    /// Runs `thread` until it ends, is suspended or fails.
    pub(crate) fn resume(
        &self,
        thread: &Thread,
        arguments: impl IntoLuaMulti,
        allowance: Allowance,
    ) -> Result<(), Failure> {
        let Scope { budget, program, stopped_at, .. } = &*self.scope;
        stopped_at.set(None);
        budget.start(allowance);
        let result = thread.resume::<()>(arguments);
        let Some(cause) = budget.exceeded() else {
            return result.map_err(|error| Failure::of(&program.name, &error));
        };
        let message = match (self.scope.handler.get(), cause) {
            (None, _) => "the top level runs for too long",
            (_, Cause::Steps) => "exceeded limits.step_max_count",
            _ => "exceeded limits.time_max_us",
        };
        // If the budget ran out inside an API function, only its error has the line.
        let line = stopped_at.get().or_else(|| Failure::of(&program.name, &result.err()?).line);
        Err(Failure::new(&program.name, cause, line, message))
    }
}

/// A state with the API, and without a script.
pub(crate) fn sandbox(scope: &Rc<Scope>) -> mlua::Result<Lua> {
    let libraries = StdLib::COROUTINE
        | StdLib::TABLE
        | StdLib::STRING
        | StdLib::UTF8
        | StdLib::BIT
        | StdLib::MATH
        // In Luau, it has only clocks and dates.
        | StdLib::OS;
    let lua = Lua::new_with(libraries, LuaOptions::default())?;
    api::install(&lua, scope)?;
    let globals = lua.globals();
    let suspend: Function = globals.get::<Table>("coroutine")?.get("yield")?;
    let code = PRELUDE_CODE.as_ref().map_err(mlua::Error::runtime)?;
    lua.load(code)
        .set_mode(ChunkMode::Binary)
        .set_name(format!("={PRELUDE}"))
        .call::<()>(suspend)?;
    for name in REMOVED {
        globals.raw_set(name, Value::Nil)?;
    }
    lua.sandbox(true)?;
    lua.set_memory_limit(scope.program.limits.memory_max_bytes as usize)?;
    let (scope, should_yield) = (Rc::clone(scope), Cell::new(true));
    lua.set_interrupt(move |lua| {
        if scope.budget.step() {
            return Ok(VmState::Continue);
        }
        if scope.stopped_at.get().is_none() {
            scope.stopped_at.set(current_line(lua, &scope.program.name));
        }
        // `pcall` can catch an error, and a metamethod or callback cannot yield. One of the two always gets out.
        match should_yield.replace(!should_yield.get()) {
            true => Ok(VmState::Yield),
            false => Err(mlua::Error::runtime("the script has exceeded a limit")),
        }
    });
    Ok(lua)
}

/// The innermost line of the script that is running.
fn current_line(lua: &Lua, script: &str) -> Option<u32> {
    let line = |frame: &mlua::debug::Debug<'_>| {
        let is_own = frame.source().source.is_some_and(|it| it.strip_prefix('=') == Some(script));
        frame.current_line().filter(|_| is_own)
    };
    (0..8).find_map(|level| lua.inspect_stack(level, line)?)?.try_into().ok()
}
