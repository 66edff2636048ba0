//! The list `users` of a profile: the users of applications.

use schemars::JsonSchema;

use super::credentials::{SecretKey, check_username};
use super::section::{Expected, Section};
use crate::profile::Credentials;
use crate::profile::errors::{Diagnostics, nearest};
use crate::profile::schema::{DNS_LABEL, DNS_NAME, USERNAME};
use crate::rabbitmq::shovels;
use crate::rabbitmq::users::{ApplicationUser, Binding, PasswordSource, VhostPermission};
use crate::system::units::{is_dns_label, is_dns_name, is_name_char};
use crate::system::yaml::Document;

/// The tags that have a meaning for RabbitMQ. It accepts any other tag, so a typing error would go
/// unnoticed.
const TAGS: [&str; 5] =
    ["administrator", "monitoring", "policymaker", "management", "impersonator"];

const DEFAULT_VHOST: &str = "/";

/// No regular expression begins with `*`.
const NAME_PATTERN: &str = "^([^*]|$)";

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
pub(super) struct RawUser {
    /// Name of the user; not guest, and not the first user.
    #[schemars(required, pattern(USERNAME))]
    #[schemars(extend("not" = {"const": "guest"}, "examples" = ["orders"]))]
    name: Option<String>,

    /// Source of the password: `generate` or `secret`.
    #[schemars(with = "RawPassword", extend("examples" = [{"generate": true}]))]
    password: Option<PasswordSource>,

    /// Secret that mqctl writes for the application, with the address, the login and the first
    /// virtual host of `permissions`.
    #[schemars(extend("examples" = [{"name": "orders-mq", "namespace": "shop"}]))]
    binding: Option<RawBinding>,

    /// One entry for each virtual host that the user may connect to.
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
    /// Let mqctl generate the password, and keep it across installations.
    #[schemars(extend("const" = true, "examples" = [true]))]
    generate: Option<bool>,

    /// Key of a Secret in the namespace of the release.
    #[schemars(with = "SecretKey", default)]
    #[schemars(extend("examples" = [{"key": "password", "name": "orders-password"}]))]
    secret: Option<SecretKey>,
}

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
struct RawBinding {
    /// Namespace of the application. It must exist.
    #[schemars(pattern(DNS_LABEL), extend("examples" = ["shop"]))]
    namespace: String,

    /// Name of the Secret.
    #[schemars(pattern(DNS_NAME), length(max = 253), extend("examples" = ["orders-mq"]))]
    name: String,
}

#[derive(JsonSchema)]
#[schemars(inline, deny_unknown_fields)]
struct RawPermission {
    /// Virtual host. mqctl creates it if it is missing.
    #[schemars(with = "Option<String>", pattern("^.{1,255}$"))]
    #[schemars(extend("default" = DEFAULT_VHOST, "examples" = ["shop"]))]
    vhost: String,

    /// Regular expression for the queues and exchanges that the user may declare and delete.
    /// Default: none.
    #[schemars(pattern(NAME_PATTERN), extend("examples" = ["^orders-"]))]
    configure: Option<String>,

    /// Regular expression for the exchanges that the user may publish to, and the queues that it
    /// may bind. Default: none.
    #[schemars(pattern(NAME_PATTERN), extend("examples" = [".*"]))]
    write: Option<String>,

    /// Regular expression for the queues that the user may consume from, and the exchanges that it
    /// may bind to. Default: none.
    #[schemars(pattern(NAME_PATTERN), extend("examples" = ["^orders-"]))]
    read: Option<String>,
}

pub(crate) fn read_users(document: &Document, errors: &mut Diagnostics) -> Vec<ApplicationUser> {
    read(&Section::top(document, errors), errors)
}

/// Leaves out users without a valid name or password.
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
        Ok(()) if name == administrator => {
            "this is the administrator in `credentials`; choose another name"
        }
        Ok(()) if name == shovels::USER => "`mqctl migrate` needs this user; choose another name",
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
            errors.at_value(&source.path("generate"), "expected true; or write `secret` instead");
            None
        }
        None => password.secret.map(|SecretKey { name, key }| PasswordSource::Secret { name, key }),
    }
}

fn read_binding(user: &Section<'_>, errors: &mut Diagnostics) -> Option<RawBinding> {
    user.mapping("binding", errors)?;
    let binding = user.section::<RawBinding>("binding", errors);

    let namespace =
        binding.required_text("namespace", "the name of a namespace", is_dns_label, errors);
    let name = binding.required_text("name", "the name of a Secret", is_dns_name, errors)?;
    if name.contains("-mqctl-") {
        let text = "`-mqctl-` marks the Secrets of a release; choose another name";
        errors.at_value(&binding.path("name"), text);
    }
    Some(RawBinding { namespace: namespace?, name })
}

fn read_tags(user: &Section<'_>, errors: &mut Diagnostics) -> Vec<String> {
    let tags = user.words("tags", errors).unwrap_or_default();
    for &tag in &tags {
        let meant = if tag == "admin" { Some("administrator") } else { nearest(tag, &TAGS) };
        if !(1..=64).contains(&tag.len()) || !tag.chars().all(is_name_char) {
            let text = "expected tags with 1 to 64 of a-z, A-Z, 0-9, `.`, `_` and `-`";
            errors.at_value(&user.path("tags"), text);
        } else if let Some(meant) = meant
            && meant != tag
        {
            let text = format!("RabbitMQ ignores `{tag}`; did you mean `{meant}`?");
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
            let text = "expected the name of a virtual host, 1 to 255 bytes";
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

/// Finds only the most common mistake. RabbitMQ uses PCRE, so a broker checks the rest.
fn read_pattern(permission: &Section<'_>, key: &str, errors: &mut Diagnostics) -> Option<String> {
    let pattern = permission.text(key, Expected::Form("a regular expression"), errors)?;
    if pattern.starts_with('*') || pattern.contains(char::is_control) {
        let text = "expected a regular expression on one line; '.*' matches all names";
        errors.at_value(&permission.path(key), text);
    }
    Some(pattern.to_owned())
}
