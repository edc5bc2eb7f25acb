//! A compiled revision of a script.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::rc::Rc;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use ballast_model::{OnScriptError, ScriptLimits, ScriptSpec};
use ballast_policy::CompiledRegion;

use crate::api::Scope;
use crate::exchange::Handler;
use crate::stats::Stats;
use crate::vm::{self, CHECK_ALLOWANCE, Vm};
use crate::{names, syntax};
use ballast_policy::ClusterLimiter;
use ballast_shared_table::SharedTable;

/// Why a script is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompileError {
    /// The line, from 1.
    pub line: Option<u32>,
    /// The column in characters, from 1. Only syntax errors have one.
    pub column: Option<u32>,
    /// What is wrong.
    pub message: String,
}

impl fmt::Display for CompileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line}: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

/// What all revisions of a script share.
#[derive(Debug, Default)]
pub(crate) struct Lasting {
    /// The script's uid, which separates its rate limits from others.
    pub(crate) uid: String,
    pub(crate) table: Arc<SharedTable>,
    pub(crate) stats: Stats,
}

/// What a script gets from the node.
#[derive(Default)]
pub(crate) struct Bindings {
    pub(crate) lasting: Arc<Lasting>,
    pub(crate) limiter: Option<ClusterLimiter>,
    pub(crate) secret: Option<Vec<u8>>,
}

/// Everything that a VM needs.
pub(crate) struct Program {
    pub(crate) name: String,
    pub(crate) bytecode: Vec<u8>,
    pub(crate) limits: ScriptLimits,
    pub(crate) parameters: BTreeMap<String, String>,
    pub(crate) pools: Vec<String>,
    pub(crate) regions: ArcSwap<BTreeMap<String, CompiledRegion>>,
    /// Compiled once, and reused by each VM.
    pub(crate) patterns: Mutex<HashMap<String, regex::bytes::Regex>>,
    pub(crate) bindings: Bindings,
}

/// A compiled revision of a script. All threads share it.
pub struct Script {
    pub(crate) program: Arc<Program>,
    handlers: [bool; Handler::ALL.len()],
    fails_open: bool,
}

impl fmt::Debug for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Script").field(&self.program.name).finish()
    }
}

impl Script {
    /// Compiles `spec`, and runs its top level to find its handlers.
    pub(crate) fn compile(
        name: &str,
        spec: &ScriptSpec,
        bindings: Bindings,
        is_strict: bool,
    ) -> Result<Self, CompileError> {
        let program = Arc::new(Program {
            name: name.to_owned(),
            bytecode: syntax::compile(&spec.source)?,
            limits: spec.limits,
            parameters: spec.parameters.clone(),
            pools: spec.pools.clone(),
            regions: ArcSwap::default(),
            patterns: Mutex::default(),
            bindings,
        });
        if is_strict {
            check_names(&program, &spec.source)?;
        }
        let vm = if is_strict { Vm::load(&program, CHECK_ALLOWANCE) } else { Vm::new(&program) };
        let vm =
            vm.map_err(|it| CompileError { line: it.line, column: None, message: it.message })?;
        if let Some(message) = is_strict.then(|| likely_mistake(&vm, &spec.source)).flatten() {
            return Err(CompileError { line: None, column: None, message });
        }
        let handlers = Handler::ALL.map(|handler| vm.defines(handler));
        Ok(Self { program, handlers, fails_open: spec.on_error == OnScriptError::FailOpen })
    }

    /// Its name.
    pub fn name(&self) -> &str {
        &self.program.name
    }

    /// Whether it defines `handler`.
    pub fn defines(&self, handler: Handler) -> bool {
        self.handlers[handler as usize]
    }

    /// Whether requests continue without it when it fails.
    pub fn fails_open(&self) -> bool {
        self.fails_open
    }

    /// The largest body that is buffered for it, in bytes.
    pub fn body_max_bytes(&self) -> usize {
        self.program.limits.body_max_bytes as usize
    }
}

/// Checks a script before it is stored.
///
/// # Errors
/// It has a syntax error, uses a name that does not exist, or has no handler or one that would never run; or its top
/// level fails.
pub fn check(name: &str, spec: &ScriptSpec) -> Result<Needs, CompileError> {
    let script = Script::compile(name, spec, Bindings::default(), true)?;
    let names = names::used(&script.program.bytecode).unwrap_or_default();
    Ok(Needs { secret: names.contains(&("crypto".to_owned(), Some("sign".to_owned()))) })
}

/// The settings without which a script would fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Needs {
    /// It calls `crypto.sign`.
    pub secret: bool,
}

fn check_names(program: &Arc<Program>, source: &str) -> Result<(), CompileError> {
    let find = || {
        let lua = vm::sandbox(&Rc::new(Scope::new(Arc::clone(program))))?;
        mlua::Result::Ok(names::find_unknown(
            &names::used(&program.bytecode)?,
            &lua.globals(),
            source,
        ))
    };
    // Loading the script reports whatever fails here.
    find().ok().flatten().map_or(Ok(()), Err)
}

/// Finds code that would silently never run.
fn likely_mistake(vm: &Vm, source: &str) -> Option<String> {
    let names = Handler::ALL.map(Handler::name).join(", ");
    if let Some(name) = vm.unknown_handler() {
        return Some(format!(
            "{name:.64} is not a handler; define one of these functions: {names}"
        ));
    }
    if !Handler::ALL.into_iter().any(|handler| vm.defines(handler)) {
        return Some(format!(
            "it has no handler; define one of these as a global function: {names}"
        ));
    }
    let bodies =
        [(Handler::RequestBody, Handler::Request), (Handler::ResponseBody, Handler::Response)];
    let (body, head) = bodies.into_iter().find(|(body, head)| {
        vm.defines(*body) && !(vm.defines(*head) && source.contains("buffer_body"))
    })?;
    let module = head.name().trim_start_matches("on_");
    Some(format!("{} runs only if {} calls {module}.buffer_body()", body.name(), head.name()))
}
