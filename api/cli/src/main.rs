//! ballastctl: Ballast on the command line.
//!
//! Answers go to standard output, everything else to standard error. Text that came from a server
//! is printed through [`text`], so that it can't drive the terminal.

#![forbid(unsafe_code)]

mod command;
mod connection;
mod contexts;
mod declaration;
mod environment;
mod failure;
mod output;
mod plan;
mod prompt;
mod rule_files;
mod settings;
mod text;
mod times;
mod yaml;

use std::process::ExitCode;

use ballast_features as _;
use clap::Parser;

use crate::command::Cli;
use crate::contexts::Target;
use crate::environment::Environment;
use crate::failure::Failure;

fn main() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            if error.use_stderr() {
                let text = error.to_string();
                let cause = text.trim_start_matches("error: ").split("\n\n").next();
                let words: Vec<_> = cause.unwrap_or_default().split_whitespace().collect();
                let arguments = std::env::args_os().map(|it| it.to_string_lossy().into_owned());
                Cli::error_output_of(arguments.skip(1)).failure(&Failure::Usage(words.join(" ")));
            }
            // Where not even this can be printed, the exit code is all that is left to say.
            let _printed = error.print();
            return exit_code(u8::try_from(error.exit_code()).unwrap_or(failure::USAGE));
        }
    };
    let error_output = cli.error_output();
    let target = cli.selection.target(Environment::of_process());
    let context = match &target {
        Ok(Target::One(environment)) => environment.context.clone(),
        _ => None,
    };
    let result = target.and_then(|target| run(cli, target));
    if ballast_client::tolerant::has_skipped() {
        output::note(
            "note: the server is newer than this ballastctl. Unknown settings are left out or shown with their \
             defaults; `get -o yaml` and `export` show everything",
        );
    }
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) if failure.is_closed_pipe() => ExitCode::SUCCESS,
        Err(Failure::Differs) => ExitCode::from(failure::DIFFERS),
        Err(failure) => {
            error_output.failure(&failure);
            output::note(&failure.render_in(context.as_deref()));
            exit_code(failure.exit_code())
        }
    }
}

/// Where 2 says that something would change, a command line or file that can't be used is a failure like others.
fn exit_code(code: u8) -> ExitCode {
    let is_detailed = std::env::args_os().any(|arg| arg == "--detailed-exitcode");
    ExitCode::from(if is_detailed && code == failure::USAGE { failure::FAILED } else { code })
}

fn run(cli: Cli, target: Target) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|source| Failure::io("cannot start the async runtime", source))?;
    runtime.block_on(cli.run(target))
}
