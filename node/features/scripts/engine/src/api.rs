//! The functions that scripts call. `ballast.d.luau` declares their types.

use std::cell::{Cell, RefCell};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::Arc;

use mlua::{Error, FromLuaMulti, IntoLuaMulti, Lua, Result, Table};

use crate::budget::Budget;
use crate::exchange::{Exchange, Handler, Subrequest};
use crate::run::Mode;
use crate::script::Program;

mod client;
mod control;
mod crypto;
mod headers;
mod json;
mod patterns;
mod request;
mod response;
mod state;
mod text;

pub(crate) use control::{describe_reply, reply_values};

/// The handlers in which a function is available.
type Handlers = RangeInclusive<Handler>;

const ALL: Handlers = Handler::Connect..=Handler::Log;
const HTTP: Handlers = Handler::Request..=Handler::Log;
const BEFORE_FORWARDING: Handlers = Handler::Request..=Handler::Upstream;

/// The largest string that a function returns or parses, in bytes.
const TEXT_MAX_BYTES: usize = 1024 * 1024;
/// How many actions are listed for one handler, and the length of each in bytes.
const ACTION_MAX_COUNT: usize = 100;
const ACTION_MAX_BYTES: usize = 300;

/// What the functions of one VM work on.
pub(crate) struct Scope {
    pub(crate) program: Arc<Program>,
    pub(crate) budget: Budget,
    /// The line on which the budget ran out.
    pub(crate) stopped_at: Cell<Option<u32>>,
    /// `None` at the top level.
    pub(crate) handler: Cell<Option<Handler>>,
    pub(crate) mode: Cell<Mode>,
    /// It must not be borrowed while Lua code can run, such as a metamethod.
    pub(crate) exchange: RefCell<Exchange>,
    pub(crate) context: Cell<Option<Table>>,
    pub(crate) subrequest: Cell<Option<Box<Subrequest>>>,
}

impl Scope {
    pub(crate) fn new(program: Arc<Program>) -> Self {
        Self {
            program,
            budget: Budget::new(),
            stopped_at: Cell::default(),
            handler: Cell::default(),
            mode: Cell::default(),
            exchange: RefCell::default(),
            context: Cell::default(),
            subrequest: Cell::default(),
        }
    }

    /// Records an action for `explain` and test runs. Any viewer can run `explain`, so it hides the values of a script
    /// that has a secret or has read a string from the shared table.
    fn note(&self, action: &str, values: impl FnOnce() -> String) {
        if self.mode.get() == Mode::Live {
            return;
        }
        let is_hidden = self.mode.get() == Mode::Explain
            && (self.program.bindings.secret.is_some() || self.exchange.borrow().has_shared_text);
        let values = values();
        let values = if is_hidden && !values.is_empty() { "(hidden)" } else { &values };
        let mut text = format!("{action} {values}");
        text.truncate(text.floor_char_boundary(ACTION_MAX_BYTES));
        if let Some(actions) = &mut self.exchange.borrow_mut().actions
            && actions.len() < ACTION_MAX_COUNT
        {
            actions.push(text.trim_end().to_owned());
        }
    }

    /// Counts a step of a loop in Rust.
    fn step(&self) -> Result<()> {
        require(self.budget.step(), || "the script has exceeded a limit".to_owned())
    }

    fn require_pool(&self, name: &str) -> Result<()> {
        require(self.program.pools.iter().any(|pool| pool == name), || {
            format!("pool {name:.64} is not listed in the script's pools")
        })
    }
}

/// A table of functions that is being built.
struct Module<'a> {
    lua: &'a Lua,
    scope: &'a Rc<Scope>,
    table: Table,
    /// Empty for global functions.
    name: &'static str,
}

impl Module<'_> {
    /// Adds a function that is available in `handlers`.
    fn add<A: FromLuaMulti, R: IntoLuaMulti>(
        &self,
        name: &'static str,
        handlers: Handlers,
        function: impl Fn(&Lua, &Scope, A) -> Result<R> + 'static,
    ) -> Result<()> {
        let module = self.name;
        self.add_anywhere(name, move |lua, scope, arguments| match scope.handler.get() {
            Some(handler) if handlers.contains(&handler) => function(lua, scope, arguments),
            handler => Err(unavailable((module, name), handler, &handlers)),
        })
    }

    /// Adds a function that is also available at the top level.
    fn add_anywhere<A: FromLuaMulti, R: IntoLuaMulti>(
        &self,
        name: &'static str,
        function: impl Fn(&Lua, &Scope, A) -> Result<R> + 'static,
    ) -> Result<()> {
        let scope = Rc::clone(self.scope);
        let function = self.lua.create_function(move |lua, it| function(lua, &scope, it))?;
        self.table.raw_set(name, function)
    }
}

fn unavailable((module, name): (&str, &str), handler: Option<Handler>, all: &Handlers) -> Error {
    let dot = if module.is_empty() { "" } else { "." };
    let place = handler.map_or("the top level", Handler::name);
    let others = Handler::ALL.into_iter().filter(|it| all.contains(it)).map(Handler::name);
    let others = others.collect::<Vec<_>>().join(", ");
    Error::runtime(format!("{module}{dot}{name} is not available in {place}, only in {others}"))
}

fn require(holds: bool, message: impl FnOnce() -> String) -> Result<()> {
    if holds { Ok(()) } else { Err(Error::runtime(message())) }
}

fn require_size(what: &str, bytes: usize, max_bytes: usize) -> Result<()> {
    require(bytes <= max_bytes, || format!("{what} exceeds {max_bytes} bytes"))
}

/// Adds the API to the globals.
pub(crate) fn install(lua: &Lua, scope: &Rc<Scope>) -> Result<()> {
    type Fill = fn(&Module<'_>) -> Result<()>;
    let modules: [(&'static str, Fill); 12] = [
        ("", control::fill),
        ("", state::fill_globals),
        ("base64", text::fill_base64),
        ("client", client::fill),
        ("crypto", crypto::fill),
        ("json", json::fill),
        ("regex", patterns::fill),
        ("request", request::fill),
        ("response", response::fill),
        ("shared", state::fill_shared),
        ("upstream", control::fill_upstream),
        ("url", text::fill_url),
    ];
    let globals = lua.globals();
    for (name, fill) in modules {
        let table = if name.is_empty() { globals.clone() } else { lua.create_table()? };
        if !name.is_empty() {
            globals.raw_set(name, &table)?;
        }
        fill(&Module { lua, scope, table, name })?;
    }
    let parameters = scope.program.parameters.iter().map(|(name, value)| (&**name, &**value));
    globals.raw_set("parameters", lua.create_table_from(parameters)?)
}
