//! `vm`: tests under the distribution's own kernel, in QEMU. Each version of Linux accepts other eBPF programs, and the
//! machine that builds may have a much newer one than servers do.
//!
//! Invariant: the virtual machine reaches no network, and can't change this machine's files.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::build::{self, Profile};
use crate::process::{self, Step};
use crate::setup::{self, Purpose, debian};
use crate::workspace;

/// It depends on the distribution's kernel.
const DEFAULT_KERNEL: &str = "linux-image-amd64";
/// What it takes to reach this machine's files.
const MODULES: [&str; 4] = ["virtio_pci", "9pnet_virtio", "9p", "overlay"];
const INIT: &str = include_str!("vm/init.sh");

/// The network cards, each with its hub, which leads nowhere else. `tests/devices/try.sh` names them.
const CARDS: [(&str, u8); 7] =
    [(VIRTIO, 0), (VIRTIO, 0), (VIRTIO, 0), (VIRTIO, 1), (VIRTIO, 1), (VIRTIO, 1), ("e1000", 1)];
const VIRTIO: &str = "virtio-net-pci";

/// A node on real drivers, VLANs, bonds and tunnels, under the kernel of a Debian package.
pub(crate) fn run(package: Option<&str>) -> Result<()> {
    setup::run(Purpose::Lab)?;
    debian::install_programs(&[
        "nginx-light",
        "jq",
        "tcpdump",
        "qemu-system-x86",
        "busybox-static",
        "kmod",
    ])?;
    build::packages(Profile::Dev, &["ballastd", "ballast-cli"])?;
    let mut trial = Command::new(workspace::root().join("tests/devices/try.sh"));
    boot(package, trial.env("BALLAST_BIN_DIR", Profile::Dev.folder()))
}

/// Runs a command under the kernel of a Debian package; an exit other than 0 is an error.
fn boot(package: Option<&str>, job: &Command) -> Result<()> {
    let kernel = Kernel::of(package)?;
    let step = Step::start(format!("Linux {} in a virtual machine", kernel.version));
    let folder = workspace::target_dir().join("vm");
    let (initramfs, outcome) = (initramfs(&kernel, job, &folder)?, folder.join("outcome"));
    let files = "local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap";
    process::run(
        Command::new("qemu-system-x86_64")
            .args(["-accel", "tcg,thread=multi", "-cpu", "max", "-smp", "2", "-m", "4G"])
            .args(["-nodefaults", "-display", "none", "-no-reboot", "-virtfs", files])
            .args(["-serial", "stdio", "-serial", &format!("file:{}", outcome.display())])
            .args(["-append", "console=ttyS0 quiet panic=-1 mitigations=off ballast_vm", "-initrd"])
            .arg(initramfs)
            .arg("-kernel")
            .arg(kernel.folder.join(format!("boot/vmlinuz-{}", kernel.version)))
            .args(cards())
            .stdin(Stdio::null()),
    )?;
    let outcome = fs::read_to_string(outcome)?;
    ensure!(!outcome.is_empty(), "Linux {} stopped before its job had ended", kernel.version);
    ensure!(outcome.trim() == "0", "under Linux {} it failed, as shown above", kernel.version);
    step.done();
    Ok(())
}

fn cards() -> impl Iterator<Item = String> {
    CARDS.iter().enumerate().flat_map(|(number, (kind, hub))| {
        let card = format!("{kind},netdev=cable{number},mac=02:00:00:00:00:{number:02x},romfile=");
        [
            "-netdev".to_owned(),
            format!("hubport,id=cable{number},hubid={hub}"),
            "-device".to_owned(),
            card,
        ]
    })
}

/// A kernel that is unpacked among the tools. It is not installed: this machine keeps its own.
struct Kernel {
    folder: PathBuf,
    version: String,
}

impl Kernel {
    fn of(package: Option<&str>) -> Result<Self> {
        let named = || -> Result<(String, Self)> {
            let package = package.map_or_else(default_package, |name| Ok(name.to_owned()))?;
            let version = package.strip_prefix("linux-image-");
            let version =
                version.context("a kernel's package is named linux-image-VERSION")?.to_owned();
            let folder = workspace::tools_dir()?.join(&package);
            Ok((package, Self { folder, version }))
        };
        if let Ok((_, kernel)) = named()
            && kernel.folder.join(format!("lib/modules/{}/modules.dep", kernel.version)).is_file()
        {
            return Ok(kernel);
        }
        // Mirrors drop the kernels that old lists name.
        debian::update_lists();
        let (package, kernel) = named()?;
        kernel.fetch(&package)?;
        Ok(kernel)
    }

    fn fetch(&self, package: &str) -> Result<()> {
        let step = Step::start(format!("{package} (unpacked, not installed)"));
        fs::create_dir_all(&self.folder)?;
        let mut download = Command::new("apt-get");
        download.args(["download", package]).current_dir(&self.folder);
        process::run_logged(&mut download, &self.folder.join("download.log"))?;
        for file in workspace::files(&self.folder, &["deb"]) {
            process::run(Command::new("dpkg-deb").arg("--extract").arg(&file).arg(&self.folder))?;
            fs::remove_file(file)?;
        }
        if !self.folder.join("lib").exists() {
            // Debian 13 has its modules there.
            std::os::unix::fs::symlink("usr/lib", self.folder.join("lib"))?;
        }
        process::run(tool("depmod")?.arg("--basedir").arg(&self.folder).arg(&self.version))?;
        step.done();
        Ok(())
    }

    /// The files of [`MODULES`], each behind those that it needs.
    fn modules(&self) -> Result<Vec<PathBuf>> {
        let mut modprobe = tool("modprobe")?;
        modprobe.args(["--show-depends", "--all", "--set-version", &self.version, "--dirname"]);
        let listed = process::output(modprobe.arg(&self.folder).args(MODULES))?;
        let mut files = Vec::new();
        for file in listed.lines().filter_map(|line| line.strip_prefix("insmod ")) {
            let file = PathBuf::from(file.trim_end());
            if !files.contains(&file) {
                files.push(file);
            }
        }
        Ok(files)
    }
}

fn default_package() -> Result<String> {
    let listed = process::output(
        Command::new("apt-cache").args(["depends", DEFAULT_KERNEL]).env("LC_ALL", "C"),
    )?;
    let package = listed.lines().find_map(|line| line.trim().strip_prefix("Depends: "));
    Ok(package.with_context(|| format!("apt knows no {DEFAULT_KERNEL}"))?.to_owned())
}

fn tool(name: &str) -> Result<Command> {
    Ok(Command::new(process::find(name).with_context(|| format!("{name} is missing"))?))
}

/// Packs what the kernel starts with.
fn initramfs(kernel: &Kernel, job: &Command, folder: &Path) -> Result<PathBuf> {
    let root = folder.join("initramfs");
    if root.exists() {
        fs::remove_dir_all(&root)?;
    }
    fs::create_dir_all(root.join("bin"))?;
    fs::create_dir_all(root.join("modules"))?;
    fs::copy("/bin/busybox", root.join("bin/busybox"))?;
    for (number, module) in kernel.modules()?.iter().enumerate() {
        let name = module.file_name().unwrap_or_default().display();
        fs::copy(module, root.join(format!("modules/{number:02}-{name}")))?;
    }
    fs::write(
        root.join("module-folder"),
        kernel.folder.join("lib/modules").as_os_str().as_encoded_bytes(),
    )?;
    fs::write(root.join("job"), script(job))?;
    fs::write(root.join("init"), INIT)?;
    fs::set_permissions(root.join("init"), fs::Permissions::from_mode(0o755))?;
    let pack = "find . | bin/busybox cpio -o -H newc >../initramfs.cpio";
    process::output(Command::new("sh").args(["-c", pack]).current_dir(root))?;
    Ok(folder.join("initramfs.cpio"))
}

/// A command for the shell, with its folder, its variables and this process's `PATH`.
fn script(command: &Command) -> String {
    let quoted = |word: &OsStr| format!("'{}'", word.to_string_lossy().replace('\'', r"'\''"));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let variables = command.get_envs().filter_map(|(name, value)| Some((name, value?)));
    let variables = [(OsStr::new("PATH"), path.as_os_str())].into_iter().chain(variables);
    let variables = variables.map(|(name, value)| format!("{}={}", name.display(), quoted(value)));
    let words = [command.get_program()].into_iter().chain(command.get_args()).map(quoted);
    let folder = command.get_current_dir().unwrap_or(Path::new("/"));
    let line: Vec<_> = variables.chain(words).collect();
    format!("cd {} && {}\n", quoted(folder.as_os_str()), line.join(" "))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use crate::process;

    #[test]
    fn a_script_keeps_words_and_variables_as_they_are() {
        let odd = "it's $HOME, \"a\" `b` (c)";
        let mut command = Command::new("sh");
        command.args(["-c", r#"echo "$PWD|$ODD|$0""#, odd]).env("ODD", odd).current_dir("/usr");
        let said = process::output(Command::new("sh").args(["-c", &super::script(&command)]));
        assert_eq!(said.unwrap(), format!("/usr|{odd}|{odd}\n"));
    }
}
