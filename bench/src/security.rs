//! The TLS and SASL settings of a load, which are among its producer and consumer properties.

use millrace_base::text::split_setting;
use millrace_client::{
    admin::Admin,
    config::ClientConfig,
    error::Result,
    security::{ClientSecurity, PROTOCOL, SecuritySettings},
};

/// The security settings in `own`. If those name no protocol, they add to the settings of the
/// `other` kind of client, so that securing one kind never leaves the other in plaintext.
pub(crate) fn among(own: &[String], other: &[String]) -> SecuritySettings {
    let collect = |lists: &[&[String]]| {
        let mut settings = SecuritySettings::default();
        for (name, value) in lists.iter().copied().flatten().filter_map(|it| split_setting(it)) {
            settings.set_if_known(name, value);
        }
        settings
    };
    let settings = collect(&[own]);
    if settings.get(PROTOCOL).is_some() { settings } else { collect(&[other, own]) }
}

/// Connects an admin client.
pub(crate) fn admin(servers: &str, security: &ClientSecurity) -> Result<Admin> {
    Admin::connect_secured(ClientConfig::new(servers), security)
}
