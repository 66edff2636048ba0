//! The `users` list, which defines application users.

use schemars::JsonSchema;

use super::credentials::{SecretKey, check_username};
use super::section::{Expected, Section};
use crate::profile::Credentials;
use crate::profile::errors::{Diagnostics, nearest};
use crate::profile::patterns::{DNS_LABEL, DNS_NAME, USERNAME};
use crate::rabbitmq::shovels;
use crate::rabbitmq::users::{ApplicationUser, Binding, GUEST, PasswordSource, VhostPermission};
use crate::system::dns_names::{is_dns_label, is_dns_name, is_name_char};

/// The tags that RabbitMQ recognizes. It accepts any other tag too, so a typo would go unnoticed.
const TAGS: [&str; 5] =
    ["administrator", "monitoring", "policymaker", "management", "impersonator"];

const DEFAULT_VHOST: &str = "/";

/// A regular expression can't start with `*`.
const NAME_PATTERN: &str = "^([^*]|$)";

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
pub(super) struct RawUser {
    /// Username. Can't be `guest` or the same as `credentials.username`.
    #[schemars(required, pattern(USERNAME))]
    #[schemars(extend("not" = {"const": "guest"}, "examples" = ["orders"]))]
    name: Option<String>,

    /// Source of the password: `generate` or `secret`.
    #[schemars(with = "RawPassword", extend("examples" = [{"generate": true}]))]
    password: Option<PasswordSource>,

    /// Secret that mqctl creates for the application, containing the address, the credentials and
    /// the first virtual host in `permissions`.
    #[schemars(extend("examples" = [{"name": "orders-mq", "namespace": "shop"}]))]
    binding: Option<RawBinding>,

    /// One entry for each virtual host the user can access.
    #[schemars(extend("type" = ["array", "null"]))]
    #[schemars(extend("examples" = [[{"vhost": "shop", "write": ".*"}]]))]
    permissions: Vec<RawPermission>,

    /// Tags, such as management, monitoring, policymaker or administrator.
    #[schemars(default, inner(pattern("^[A-Za-z0-9._-]{1,64}$")))]
    #[schemars(extend("examples" = [["monitoring"]]))]
    tags: Vec<String>,
}

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
#[schemars(extend("minProperties" = 1, "maxProperties" = 1))]
struct RawPassword {
    /// Have mqctl generate the password and keep it across installs.
    #[schemars(extend("const" = true, "examples" = [true]))]
    generate: Option<bool>,

    /// A key in a Secret in the release namespace.
    #[schemars(with = "SecretKey", default)]
    #[schemars(extend("examples" = [{"key": "password", "name": "orders-password"}]))]
    secret: Option<SecretKey>,
}

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
struct RawBinding {
    /// The application's namespace, which must already exist.
    #[schemars(pattern(DNS_LABEL), extend("examples" = ["shop"]))]
    namespace: String,

    /// Name of the Secret.
    #[schemars(pattern(DNS_NAME), length(max = 253), extend("examples" = ["orders-mq"]))]
    name: String,
}

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
struct RawPermission {
    /// Virtual host. mqctl creates it if it doesn't exist.
    #[schemars(with = "Option<String>", pattern("^.{1,255}$"))]
    #[schemars(extend("default" = DEFAULT_VHOST, "examples" = ["shop"]))]
    vhost: String,

    /// Regular expression matching the queues and exchanges the user can declare and delete.
    /// Default: none.
    #[schemars(pattern(NAME_PATTERN), extend("examples" = ["^orders-"]))]
    configure: Option<String>,

    /// Regular expression matching the exchanges the user can publish to and the queues it can
    /// bind. Default: none.
    #[schemars(pattern(NAME_PATTERN), extend("examples" = [".*"]))]
    write: Option<String>,

    /// Regular expression matching the queues the user can consume from and the exchanges it can
    /// bind to. Default: none.
    #[schemars(pattern(NAME_PATTERN), extend("examples" = ["^orders-"]))]
    read: Option<String>,
}

/// Skips users without a valid name or password.
pub(super) fn read(top: &Section<'_>, errors: &mut Diagnostics) -> Vec<ApplicationUser> {
    let administrator = top
        .get("credentials")
        .and_then(|credentials| credentials["username"].as_str())
        .unwrap_or(Credentials::USERNAME);

    let mut users: Vec<ApplicationUser> = Vec::new();
    top.each_entry::<RawUser>("users", errors, &mut |entry, errors| {
        let name = read_name(entry, administrator, errors);
        if users.iter().any(|user| Some(&user.name) == name.as_ref()) {
            errors.at_value(&entry.path("name"), "an earlier entry has the same name");
        }

        let user = RawUser {
            name,
            tags: read_tags(entry, errors),
            permissions: read_permissions(entry, errors),
            password: read_password(entry, errors),
            binding: read_binding(entry, errors),
        };
        let Some(user) = user.into_user() else { return };
        if user.binding.is_some() && users.iter().any(|earlier| earlier.binding == user.binding) {
            errors.at_value(&entry.path("binding"), "an earlier entry has the same Secret");
        }
        users.push(user);
    });
    users
}

impl RawUser {
    fn into_user(self) -> Option<ApplicationUser> {
        let permissions = self.permissions.into_iter().map(|permission| VhostPermission {
            vhost: permission.vhost,
            configure: permission.configure.unwrap_or_default(),
            write: permission.write.unwrap_or_default(),
            read: permission.read.unwrap_or_default(),
        });
        Some(ApplicationUser {
            name: self.name?,
            password: self.password?,
            binding: self.binding.map(|RawBinding { namespace, name }| Binding { namespace, name }),
            tags: self.tags,
            permissions: permissions.collect(),
        })
    }
}

fn read_name(user: &Section<'_>, administrator: &str, errors: &mut Diagnostics) -> Option<String> {
    if !user.has("name") {
        errors.at_value(&user.path("name"), "missing; for example `name: orders`");
        return None;
    }

    let name = user.text("name", Expected::Text, errors)?;
    let problem = match check_username(name) {
        Err(problem) => problem,
        Ok(()) if name == GUEST => "attackers try this name first; choose another one",
        Ok(()) if name == administrator => {
            "this is the administrator in `credentials`; choose another name"
        }
        Ok(()) if name == shovels::USER => "reserved for `mqctl migrate`; choose another name",
        Ok(()) => return Some(name.to_owned()),
    };
    errors.at_value(&user.path("name"), problem);
    None
}

fn read_password(user: &Section<'_>, errors: &mut Diagnostics) -> Option<PasswordSource> {
    let has = |key: &str| user.get("password").is_some_and(|source| source.get(key).is_some());
    if has("generate") == has("secret") {
        let text = "expected either `{generate: true}` or `{secret: {name: NAME, key: KEY}}`; a \
                    profile must not contain the password itself";
        errors.at_value(&user.path("password"), text);
        return None;
    }

    let source = user.section::<RawPassword>("password", errors);
    let password = RawPassword {
        generate: source.flag("generate", errors),
        secret: SecretKey::read(&source, errors),
    };
    match password.generate {
        Some(true) => Some(PasswordSource::Generated),
        Some(false) => {
            errors.at_value(
                &source.path("generate"),
                "expected true; to supply your own password, use `secret`",
            );
            None
        }
        None => password.secret.map(|SecretKey { name, key }| PasswordSource::Secret { name, key }),
    }
}

fn read_binding(user: &Section<'_>, errors: &mut Diagnostics) -> Option<RawBinding> {
    user.mapping("binding", errors)?;
    let binding = user.section::<RawBinding>("binding", errors);

    let namespace = binding.required_text("namespace", "a namespace name", is_dns_label, errors);
    let name = binding.required_text("name", "a Secret name", is_dns_name, errors)?;
    if name.contains("-mqctl-") {
        let text = "names containing `-mqctl-` are reserved for mqctl; choose another name";
        errors.at_value(&binding.path("name"), text);
    }
    Some(RawBinding { namespace: namespace?, name })
}

fn read_tags(user: &Section<'_>, errors: &mut Diagnostics) -> Vec<String> {
    let tags = user.words("tags", errors).unwrap_or_default();
    for &tag in &tags {
        let suggestion = if tag == "admin" { Some("administrator") } else { nearest(tag, &TAGS) };
        if !(1..=64).contains(&tag.len()) || !tag.chars().all(is_name_char) {
            let text = "expected tags of 1 to 64 letters, digits, `.`, `_` or `-`";
            errors.at_value(&user.path("tags"), text);
        } else if let Some(suggestion) = suggestion
            && suggestion != tag
        {
            let text = format!("RabbitMQ ignores `{tag}`; did you mean `{suggestion}`?");
            errors.at_value(&user.path("tags"), text);
        }
    }
    tags.into_iter().map(str::to_owned).collect()
}

fn read_permissions(user: &Section<'_>, errors: &mut Diagnostics) -> Vec<RawPermission> {
    if !user.has("permissions") {
        let text = "missing; for example \
                    `permissions: [{vhost: /, configure: '.*', write: '.*', read: '.*'}]`";
        errors.at_value(&user.path("permissions"), text);
    }

    let mut permissions: Vec<RawPermission> = Vec::new();
    user.each_entry::<RawPermission>("permissions", errors, &mut |entry, errors| {
        let vhost = entry.text("vhost", Expected::Text, errors).unwrap_or(DEFAULT_VHOST);
        if !(1..=255).contains(&vhost.len()) || vhost.contains(char::is_control) {
            let text = "expected a virtual host name of 1 to 255 bytes";
            errors.at_value(&entry.path("vhost"), text);
        } else if permissions.iter().any(|earlier| earlier.vhost == vhost) {
            errors.at_value(&entry.path("vhost"), "an earlier entry has the same virtual host");
        }

        permissions.push(RawPermission {
            vhost: vhost.to_owned(),
            configure: read_pattern(entry, "configure", errors),
            write: read_pattern(entry, "write", errors),
            read: read_pattern(entry, "read", errors),
        });
    });
    permissions
}

/// Catches only the most common mistake. RabbitMQ uses PCRE, so the rest is left to the broker.
fn read_pattern(permission: &Section<'_>, key: &str, errors: &mut Diagnostics) -> Option<String> {
    let pattern = permission.text(key, Expected::Form("a regular expression"), errors)?;
    if pattern.starts_with('*') || pattern.contains(char::is_control) {
        let text = "expected a single-line regular expression; use '.*' to match everything";
        errors.at_value(&permission.path(key), text);
    }
    Some(pattern.to_owned())
}
