//! Checks `users`, the users of applications.

use super::credentials::check_username;
use super::raw::{Section, Text};
use crate::profile::errors::{Diagnostics, nearest};
use crate::profile::{Credentials, SecretSource};
use crate::tools::rabbitmq::shovels;
use crate::tools::rabbitmq::users::{ApplicationUser, VhostPermission};
use crate::tools::units;

pub(crate) const USER: [&str; 4] = ["name", "password", "permissions", "tags"];
pub(crate) const PERMISSION: [&str; 4] = ["vhost", "configure", "write", "read"];

/// The tags that have a meaning for RabbitMQ. It accepts any other tag, so a typing error would go unnoticed.
const TAGS: [&str; 5] = ["administrator", "monitoring", "policymaker", "management", "impersonator"];

impl Section<'_> {
    pub(super) fn users(&self, errors: &mut Diagnostics) -> Vec<ApplicationUser> {
        let administrator = self.get("credentials").and_then(|section| section["username"].as_str());
        let mut users: Vec<ApplicationUser> = Vec::new();
        self.each_entry("users", &USER, errors, &mut |entry, errors| {
            let name = entry.user_name(administrator.unwrap_or(Credentials::USERNAME), errors);
            if users.iter().any(|user| Some(&user.name) == name.as_ref()) {
                errors.at_value(&entry.path("name"), "an earlier entry has the same name");
            }
            let (tags, permissions) = (entry.tags(errors), entry.permissions(errors));
            if let (Some(name), Some(SecretSource::Secret { name: secret, key })) = (name, entry.password(errors)) {
                users.push(ApplicationUser { name, secret, key, tags, permissions });
            }
        });
        users
    }

    fn user_name(&self, administrator: &str, errors: &mut Diagnostics) -> Option<String> {
        if self.get("name").is_none() {
            errors.at_value(&self.path("name"), "missing; for example `name: orders`");
        }
        let name = self.text("name", Text::Free, errors)?;
        let problem = match check_username(name) {
            Err(problem) => problem,
            Ok(()) if name == administrator => "this is the administrator in `credentials`; choose another name",
            Ok(()) if name == shovels::USER => "`mqctl migrate` needs this user; choose another name",
            Ok(()) => return Some(name.to_owned()),
        };
        errors.at_value(&self.path("name"), problem);
        None
    }

    fn password(&self, errors: &mut Diagnostics) -> Option<SecretSource> {
        if self.get("password").and_then(|source| source.get("secret")).is_none() {
            let text = "expected `{secret: {name: NAME, key: KEY}}`; a profile must not contain the password itself";
            errors.at_value(&self.path("password"), text);
            return None;
        }
        self.section("password", &["secret"], errors).secret(errors)
    }

    fn tags(&self, errors: &mut Diagnostics) -> Vec<String> {
        let tags = self.words("tags", errors).unwrap_or_default();
        for tag in &tags {
            let meant = if *tag == "admin" { Some(TAGS[0]) } else { nearest(tag, &TAGS) };
            if !(1..=64).contains(&tag.len()) || !tag.chars().all(units::is_name_char) {
                errors.at_value(&self.path("tags"), "expected tags with 1 to 64 of a-z, A-Z, 0-9, `.`, `_` and `-`");
            } else if let Some(meant) = meant.filter(|meant| meant != tag) {
                errors.at_value(&self.path("tags"), format!("RabbitMQ ignores `{tag}`; did you mean `{meant}`?"));
            }
        }
        tags.into_iter().map(str::to_owned).collect()
    }

    fn permissions(&self, errors: &mut Diagnostics) -> Vec<VhostPermission> {
        if self.get("permissions").is_none() {
            let text = "missing; for example `permissions: [{vhost: /, configure: '.*', write: '.*', read: '.*'}]`";
            errors.at_value(&self.path("permissions"), text);
        }
        let mut permissions: Vec<VhostPermission> = Vec::new();
        self.each_entry("permissions", &PERMISSION, errors, &mut |entry, errors| {
            let vhost = entry.text("vhost", Text::Free, errors).unwrap_or("/").to_owned();
            if !(1..=255).contains(&vhost.len()) || vhost.contains(char::is_control) {
                errors.at_value(&entry.path("vhost"), "expected the name of a virtual host, 1 to 255 bytes");
            } else if permissions.iter().any(|earlier| earlier.vhost == vhost) {
                errors.at_value(&entry.path("vhost"), "an earlier entry has the same virtual host");
            }
            let [configure, write, read] = ["configure", "write", "read"].map(|key| entry.name_pattern(key, errors));
            permissions.push(VhostPermission { vhost, configure, write, read });
        });
        permissions
    }

    /// Finds only the most common mistake. RabbitMQ uses PCRE, so a broker checks the rest.
    fn name_pattern(&self, key: &str, errors: &mut Diagnostics) -> String {
        let text = self.text(key, Text::Form("a regular expression"), errors).unwrap_or_default();
        if text.starts_with('*') || text.contains(char::is_control) {
            errors.at_value(&self.path(key), "expected a regular expression on one line; '.*' matches all names");
        }
        text.to_owned()
    }
}
