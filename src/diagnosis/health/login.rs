//! Why the configured user can't log in. The login test and `doctor` give the same answer.
//!
//! Source: RabbitMQ documentation, Definitions, "Definition Import at Node Boot Time".

use crate::diagnosis::finding::{Finding, Fix};
use crate::diagnosis::lookup::NameKind;
use crate::error::code::ErrorCode;
use crate::rabbitmq::BrokerStatus;
use crate::rabbitmq::setup::Accounts;
use crate::text::mqctl;
use crate::text::printable::one_line;

/// Returns an error if the user doesn't exist or has no permissions. `has_profile` means that the
/// profile has its password.
pub(crate) fn missing_user(
    profile: &str,
    has_profile: bool,
    pod: &str,
    status: &BrokerStatus,
) -> Option<Finding> {
    let accounts = status.accounts.as_ref().filter(|it| !it.declared.has_permissions)?;
    let user = &accounts.declared;
    let name = one_line(&user.name);

    let title = if user.exists {
        format!("the configured user `{name}` has no permissions in any virtual host")
    } else {
        format!("the configured user `{name}` doesn't exist")
    };
    let lookup = NameKind::User.look_up(&user.name, status).filter(|it| !it.exists());
    let mut finding = Finding::error(ErrorCode::MissingUser, title)
        .evidence_lines(lookup.map(|it| it.to_string()));

    if accounts.imports_definitions {
        finding = finding.evidence(
            "RabbitMQ doesn't set up the default user when it imports definitions at boot, so \
             they have to include the user and its permissions",
        );
    } else if !user.exists {
        finding = finding.evidence("RabbitMQ only creates the default user on first boot");
    }

    let mut fix = set_up(profile, pod, accounts);
    if !user.exists && has_profile {
        let show = mqctl!["credentials", "show", profile, "--reveal"];
        fix = fix.note(format!("prompts for the profile's password, which `{show}` prints"));
    } else if !user.exists {
        fix = fix.note("prompts for the password that your clients use");
    }
    Some(finding.fix(fix).caution(format!("`{name}` gets full access, like any default user")))
}

/// Does what RabbitMQ would have done on first boot.
fn set_up(profile: &str, pod: &str, accounts: &Accounts) -> Fix {
    let ctl = || mqctl!["ctl", profile, "--broker", pod, "--"];
    let user = &accounts.declared;
    let name = user.name.as_str();

    let mut commands = Vec::new();
    if !user.exists {
        commands.push(ctl().args(["add_user", "--", name]));
        commands.push(ctl().args(["set_user_tags", "--", name, "administrator"]));
    }
    if accounts.vhost.is_none() {
        commands.push(ctl().args(["add_vhost", "/"]));
    }
    let vhost = format!("--vhost={}", accounts.vhost.as_deref().unwrap_or("/"));
    commands.push(ctl().args(["set_permissions", &vhost, "--", name, ".*", ".*", ".*"]));

    commands.into_iter().map(Fix::operation).collect()
}
