//! Links the packaged programs against glibc 2.28, with a static C++ runtime, so that they run on RHEL 8 and later.

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::process;
use crate::setup::conda;

const GLIBC_MINOR: u32 = 28;
/// The libraries that every supported distribution has.
const LIBRARIES: [&str; 8] =
    ["ld-linux", "libc.", "libdl.", "libgcc_s.", "libm.", "libpthread.", "librt.", "libutil."];

/// GCC 12, as in Debian 12, with the old C library as its sysroot.
pub(crate) struct Toolchain(PathBuf);

impl Toolchain {
    pub(crate) fn install() -> Result<Self> {
        let platform = if ARCH == "x86_64" { "64" } else { ARCH };
        let (compiler, sysroot) = (
            format!("gxx_impl_linux-{platform}=12"),
            format!("sysroot_linux-{platform}=2.{GLIBC_MINOR}"),
        );
        let toolchain =
            Self(conda::install(&format!("{ARCH}-conda-linux-gnu-gcc"), &[&compiler, &sysroot])?);
        let folder = toolchain.static_libraries();
        if !folder.join("libstdc++.a").is_file() {
            // This file only adds the toolchain's directory to the library search path of each program.
            let specs = toolchain.file("specs")?;
            if specs.is_absolute() {
                fs::remove_file(specs)?;
            }
            fs::create_dir_all(&folder)?;
            fs::hard_link(toolchain.file("libstdc++.a")?, folder.join("libstdc++.a"))?;
        }
        Ok(toolchain)
    }

    /// Makes `cargo` compile C and C++ with it, and returns the flags for rustc.
    pub(crate) fn select(&self, cargo: &mut Command) -> [String; 2] {
        cargo
            .env("CC", &self.0)
            .env("CXX", self.0.with_file_name(format!("{ARCH}-conda-linux-gnu-g++")));
        // Crates ask for libstdc++ by name, and the linker takes it from the first directory that has it in any form.
        [
            format!("-Clinker={}", self.0.display()),
            format!("-Lnative={}", self.static_libraries().display()),
        ]
    }

    /// The files of the old C library.
    pub(crate) fn sysroot(&self) -> Result<PathBuf> {
        Ok(process::output(Command::new(&self.0).arg("-print-sysroot"))?.trim().into())
    }

    pub(crate) fn file(&self, name: &str) -> Result<PathBuf> {
        Ok(process::output(Command::new(&self.0).arg(format!("-print-file-name={name}")))?
            .trim()
            .into())
    }

    fn static_libraries(&self) -> PathBuf {
        self.0.with_file_name("../static")
    }
}

/// Fails if `program` needs anything that the oldest supported distribution lacks.
pub(crate) fn check(program: &Path) -> Result<()> {
    let headers = process::output(Command::new("objdump").arg("--private-headers").arg(program));
    let headers = headers.context("objdump is in the Debian package binutils")?;
    let found = obstacles(&headers);
    ensure!(
        found.is_empty(),
        "{} is not portable, because it needs {}",
        program.display(),
        found.join(", ")
    );
    Ok(())
}

fn obstacles(headers: &str) -> Vec<&str> {
    let lines = headers.lines().filter_map(|line| line.trim().rsplit_once(' '));
    let found = lines.filter(|(key, value)| match (key.trim(), value.strip_prefix("GLIBC_")) {
        ("NEEDED", _) => !LIBRARIES.iter().any(|it| value.starts_with(it)),
        ("RPATH" | "RUNPATH", _) => true,
        (_, Some(version)) => version
            .split('.')
            .nth(1)
            .and_then(|it| it.parse().ok())
            .is_none_or(|it: u32| it > GLIBC_MINOR),
        _ => false,
    });
    found.map(|(_, value)| value).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn newer_symbols_other_libraries_and_search_paths_are_obstacles() {
        let headers = "  NEEDED   libc.so.6\n  NEEDED   libstdc++.so.6\n  RUNPATH  /opt/lib\n 0x1 0x00 02 GLIBC_2.3.4\n \
                       0x1 0x00 03 GLIBC_2.28\n 0x1 0x00 04 GLIBC_2.34\n 0x1 0x00 05 GLIBC_ABI_DT_RELR\n";
        assert_eq!(
            super::obstacles(headers),
            ["libstdc++.so.6", "/opt/lib", "GLIBC_2.34", "GLIBC_ABI_DT_RELR"]
        );
    }
}
