//! An OpenLDAP server with a few users and groups. It runs in its own directory, and never uses the system service.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::certificates::TestCa;
use crate::lab::Lab;
use crate::process::Process;

/// Where Debian's package puts the programs.
const PROGRAMS: &str = "/usr/sbin";

/// Ann is an administrator, Bob is in no group. Their passwords are `ann-secret` and `bob-secret`.
const PEOPLE: &str = "\
dn: dc=example,dc=com
objectClass: domain
dc: example

dn: cn=reader,dc=example,dc=com
objectClass: organizationalRole
objectClass: simpleSecurityObject
cn: reader
userPassword: reader-secret

dn: ou=people,dc=example,dc=com
objectClass: organizationalUnit
ou: people

dn: ou=groups,dc=example,dc=com
objectClass: organizationalUnit
ou: groups

dn: uid=ann,ou=people,dc=example,dc=com
objectClass: inetOrgPerson
uid: ann
cn: Ann
sn: Ann
mail: a.smith@example.com
userPassword: ann-secret

dn: uid=bob,ou=people,dc=example,dc=com
objectClass: inetOrgPerson
uid: bob
cn: Bob
sn: Bob
userPassword: bob-secret

dn: cn=lb-admins,ou=groups,dc=example,dc=com
objectClass: groupOfNames
cn: lb-admins
member: uid=ann,ou=people,dc=example,dc=com

dn: cn=R\\, D,ou=groups,dc=example,dc=com
objectClass: posixGroup
cn: R, D
gidNumber: 2000
memberUid: ann
";

/// A running LDAP server. `cn=reader,dc=example,dc=com` may search it with the password `reader-secret`.
#[derive(Debug)]
pub struct Slapd {
    /// The plain LDAP address, which supports StartTLS.
    pub plain: SocketAddr,
    /// The LDAPS address.
    pub tls: SocketAddr,
    process: Process,
}

impl Slapd {
    /// Starts a server with a certificate issued by `authority`.
    ///
    /// # Errors
    /// If slapd is not installed, or does not start.
    pub fn start(lab: &Lab, authority: &TestCa) -> Result<Self> {
        let host = lab.host("directory", 41)?;
        let (plain, tls) = (host.socket(host.free_port()?), host.socket(host.free_port()?));
        let folder = lab.dir().join("slapd");
        fs::create_dir_all(folder.join("data"))?;
        let certificate = authority.issue(&[&host.ip().to_string()])?;
        fs::write(folder.join("certificate.pem"), certificate.chain_pem)?;
        fs::write(folder.join("key.pem"), certificate.key_pem)?;
        fs::write(folder.join("people.ldif"), PEOPLE)?;
        let config = folder.join("slapd.conf");
        fs::write(&config, settings(&folder))?;
        let loaded = Command::new(format!("{PROGRAMS}/slapadd"))
            .arg("-f")
            .arg(&config)
            .arg("-l")
            .arg(folder.join("people.ldif"))
            .output()
            .context("starting slapadd: install Debian's package slapd")?;
        ensure!(loaded.status.success(), "{}", String::from_utf8_lossy(&loaded.stderr));
        let mut command = Command::new(format!("{PROGRAMS}/slapd"));
        // Setting a debug level keeps slapd in the foreground.
        command
            .args(["-d", "0", "-h", &format!("ldap://{plain} ldaps://{tls}"), "-f"])
            .arg(&config);
        let process = Process::start("slapd", command, &folder.join("log"))?;
        Ok(Self { plain, tls, process })
    }

    /// Kills the server.
    ///
    /// # Errors
    /// If waiting for the process fails.
    pub fn kill(&mut self) -> Result<()> {
        self.process.kill()
    }
}

fn settings(folder: &Path) -> String {
    let folder = folder.display();
    format!(
        "include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
include /etc/ldap/schema/nis.schema
modulepath /usr/lib/ldap
moduleload back_mdb
TLSCertificateFile {folder}/certificate.pem
TLSCertificateKeyFile {folder}/key.pem
database mdb
suffix \"dc=example,dc=com\"
directory {folder}/data
maxsize 10485760
access to attrs=userPassword by anonymous auth by * none
access to * by dn.exact=\"cn=reader,dc=example,dc=com\" read by * none
"
    )
}
