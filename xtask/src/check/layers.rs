//! Checks that the modules of the largest crates import in one direction.

use std::fs;

use anyhow::{Result, ensure};

use crate::workspace;

/// The top-level modules of the HTTP data plane, lowest first. Each may import only from those before it.
const L7: &[&str] =
    &["io", "codec", "upstream", "session", "routing", "exchange", "server", "explain", "handlers"];
/// The same for the API.
const API: &[&str] = &[
    "base",
    "credentials",
    "scope",
    "context",
    "peers",
    "status",
    "changes",
    "accounts",
    "configuration",
    "observation",
    "operations",
    "http",
];
/// The same for the model.
const MODEL: &[&str] = &[
    "base",
    "encoding",
    "spec",
    "diagnostic",
    "config",
    "plan",
    "log",
    "state",
    "report",
    "api",
    "testing",
];

pub(super) fn check() -> Result<()> {
    for (sources, layers) in
        [("node/proxy/l7/src", L7), ("api/server/src", API), ("api/model/src", MODEL)]
    {
        let root = workspace::root().join(sources);
        let mut faults = Vec::new();
        for file in workspace::files(&root, &["rs"]) {
            let name = file.strip_prefix(&root)?.to_string_lossy().into_owned();
            faults.extend(violations(layers, &name, &fs::read_to_string(&file)?));
        }
        let order = layers.join(" < ");
        ensure!(faults.is_empty(), "the layers of {sources} are {order}\n{}", faults.join("\n"));
    }
    Ok(())
}

/// The forbidden imports in the file `name`. Tests may import anything.
fn violations(layers: &[&str], name: &str, text: &str) -> Vec<String> {
    let module = name.split(['/', '.']).next().unwrap_or_default();
    if module == "lib" || name.ends_with("tests.rs") {
        return Vec::new();
    }
    let Some(layer) = layers.iter().position(|it| *it == module) else {
        return vec![format!("{name}: {module} is not a layer")];
    };
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    // An exported macro is at the crate root, and names other items by their public paths.
    let code =
        code.replace("$crate::", "").replace("crate::message;", "").replace("crate::message!", "");
    // This many `super`s reach the crate root.
    let to_root = "super::".repeat(name.split('/').count());
    let mut faults = Vec::new();
    for (number, line) in code.lines().enumerate().filter(|(_, it)| !it.trim().starts_with("//")) {
        for path in ["crate::", &to_root].into_iter().flat_map(|root| line.split(root).skip(1)) {
            let target = path.split(|it: char| !it.is_alphanumeric() && it != '_').next();
            if !target.is_some_and(|target| layers[..=layer].contains(&target)) {
                faults.push(format!("{name}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_imports_from_lower_layers_are_allowed() {
        for (name, text, count) in [
            ("exchange/relay.rs", "use crate::codec::Rule;\nuse super::Exchange;", 0),
            ("codec/http1.rs", "use crate::exchange::Exchange;", 1),
            ("codec/http1.rs", "fn f() { super::super::session::own_scheme(); }", 1),
            ("codec.rs", "use crate::{io, server};", 1),
            ("codec/http1/tests.rs", "use crate::server;", 0),
            ("io.rs", "use crate::message;\nuse crate::message::Message;", 1),
            ("cache.rs", "", 1),
        ] {
            assert_eq!(violations(L7, name, text).len(), count, "{name}: {text}");
        }
    }
}
