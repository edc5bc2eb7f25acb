//! Monitors against real servers from Debian, through the prober as the node runs it.

#[path = "servers/applications.rs"]
mod applications;
#[path = "servers/encryption.rs"]
mod encryption;
#[path = "servers/external.rs"]
mod external;
#[path = "servers/harness.rs"]
mod harness;
#[path = "servers/icmp.rs"]
mod icmp;
#[path = "servers/ldap.rs"]
mod ldap;
#[path = "servers/mysql.rs"]
mod mysql;
#[path = "servers/postgresql.rs"]
mod postgresql;
#[path = "servers/redis.rs"]
mod redis;
#[path = "servers/script.rs"]
mod script;
#[path = "servers/smtp.rs"]
mod smtp;
