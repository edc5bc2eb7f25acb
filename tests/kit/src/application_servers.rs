//! PHP-FPM, uWSGI, gunicorn and Apache from Debian, for the tests of `node/proxy/l7` and `node/proxy/health`.

use std::fs::{self, File};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(60);

/// Responds with the request's variables as JSON, and with the length of its body as `read`.
const FLASK_APP: &str = r#"
from flask import Flask, request
application = Flask(__name__)

@application.route("/<path:rest>", methods=["GET", "POST"])
def describe(rest):
    variables = {name: value for name, value in request.environ.items() if isinstance(value, str)}
    return {**variables, "read": len(request.get_data()), "url": request.url}
"#;

/// A server and its workers, which are killed when this is dropped.
pub struct Server {
    child: Child,
    _directory: TempDir,
}

/// `listen` is `address:port` or the path of a Unix socket.
impl Server {
    /// PHP-FPM with one worker, and `/ping` as its ping path. It would run a file with any extension.
    pub async fn php_fpm(listen: &str, root: &str, files: &[(&str, &str)]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        for (name, content) in files {
            let path = Path::new(root).join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        let config = format!(
            "[global]\nerror_log = {}/fpm.log\n[www]\nlisten = {listen}\npm = static\n\
             pm.max_children = 1\nping.path = /ping\nsecurity.limit_extensions =\n",
            directory.path().display()
        );
        let path = directory.path().join("fpm.conf");
        fs::write(&path, config).unwrap();
        let mut command = Command::new(php_fpm_program());
        command.args(["--nodaemonize", "--allow-to-run-as-root", "-n", "--fpm-config"]).arg(path);
        Self::start("php-fpm", command, directory, listen).await
    }

    /// uWSGI with a Flask application that describes each request.
    pub async fn uwsgi(listen: &str) -> Self {
        let mut command = Command::new("uwsgi_python3");
        command.args(["--socket", listen, "--wsgi-file", "app.py", "--need-app"]);
        Self::start("uwsgi-plugin-python3 and python3-flask", command, flask_app(), listen).await
    }

    /// gunicorn with the same application, on a Unix socket.
    pub async fn gunicorn(socket: &str) -> Self {
        let mut command = Command::new("gunicorn");
        command.args(["--preload", "--bind", &format!("unix:{socket}"), "app"]);
        Self::start("gunicorn and python3-flask", command, flask_app(), socket).await
    }

    /// Apache with WebDAV on an empty directory. `listen` is `address:port`.
    pub async fn apache_dav(listen: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        // When started as root, Apache switches to another user.
        for (name, mode) in [("", 0o755), ("files", 0o777), ("locks", 0o777)] {
            fs::create_dir_all(root.join(name)).unwrap();
            fs::set_permissions(root.join(name), fs::Permissions::from_mode(mode)).unwrap();
        }
        let modules = ["mpm_event", "authz_core", "dir", "dav", "dav_fs"].map(|name| {
            format!("LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n")
        });
        let config = format!(
            "{}ServerName localhost\nListen {listen}\nUser #65534\nGroup #65534\nPidFile apache.pid\n\
             DefaultRuntimeDir .\nErrorLog output.log\nDocumentRoot files\nDavLockDB locks/db\n\
             <Location />\nDav On\n</Location>\n",
            modules.concat()
        );
        fs::write(root.join("apache.conf"), config).unwrap();
        let mut command = Command::new("/usr/sbin/apache2");
        command.args(["-X", "-f", "apache.conf", "-d"]).arg(root);
        Self::start("apache2-bin", command, directory, listen).await
    }

    async fn start(packages: &str, mut command: Command, directory: TempDir, listen: &str) -> Self {
        let log_path = directory.path().join("output.log");
        let log = File::create(&log_path).unwrap();
        command.current_dir(directory.path()).process_group(0);
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        let child = command.spawn().unwrap_or_else(|error| panic!("{error}; install {packages}"));
        let (mut server, begin) = (Self { child, _directory: directory }, Instant::now());
        let mut ticks = tokio::time::interval(Duration::from_millis(20));
        let is_listening = || match listen.starts_with('/') {
            true => UnixStream::connect(listen).is_ok(),
            false => TcpStream::connect(listen).is_ok(),
        };
        while !is_listening() {
            let is_starting =
                server.child.try_wait().unwrap().is_none() && begin.elapsed() < PATIENCE;
            let output = fs::read_to_string(&log_path).unwrap_or_default();
            assert!(is_starting, "the server from {packages} did not start: {output}");
            ticks.tick().await;
        }
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            let _gone = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
            let _reaped = self.child.wait();
        }
    }
}

fn flask_app() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("app.py"), FLASK_APP).unwrap();
    directory
}

/// Debian puts the PHP version in the program's name.
fn php_fpm_program() -> PathBuf {
    let is_fpm = |path: &Path| path.to_string_lossy().starts_with("/usr/sbin/php-fpm");
    let mut programs = fs::read_dir("/usr/sbin").unwrap().map(|entry| entry.unwrap().path());
    programs.find(|path| is_fpm(path)).expect("install php-fpm")
}
