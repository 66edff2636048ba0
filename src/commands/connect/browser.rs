//! Opens the management UI. The password goes on the clipboard rather than in the URL, because
//! every user on the machine can see the browser's arguments.

use super::endpoint::{ClientLogin, Endpoint};
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::profile::Profile;
use crate::system::process::{CommandRunner, Program};
use crate::system::secret::Secret;
use crate::text::mqctl;
use crate::ui::output;

/// Commands that copy stdin to the clipboard on macOS, Wayland, X11 and WSL.
const COPY: [(&str, &[&str]); 5] = [
    ("pbcopy", &[]),
    ("wl-copy", &[]),
    ("xclip", &["-selection", "clipboard"]),
    ("xsel", &["--clipboard", "--input"]),
    ("clip.exe", &[]),
];

/// Prefers the non-TLS port: kubectl already encrypts the traffic, and few certificates are valid
/// for localhost.
pub(super) fn management_endpoint(endpoints: &[Endpoint]) -> Result<&Endpoint, Failure> {
    let find = |name: &str| endpoints.iter().find(|endpoint| endpoint.protocol.name() == name);
    find("management").or_else(|| find("management-tls")).ok_or_else(|| {
        Failure::new(ErrorKind::Mismatch, "the release's Service has no management port")
            .hint("enable the `rabbitmq_management` plugin and its port in the profile")
    })
}

pub(super) fn open(
    context: &Context,
    profile: &Profile,
    management: &Endpoint,
    login: ClientLogin<'_>,
) {
    let password = login.password.map_or("", Secret::reveal);
    let is_copied =
        COPY.iter().any(|(program, args)| CommandRunner::start_detached(program, args, password));

    let url = management.url(login.without_password());
    let browser = context.variable("BROWSER").unwrap_or_else(|| default_opener(context));
    let is_opened = CommandRunner::start_detached(&browser, &[url.as_str()], "");

    let open = if is_opened { "Opened" } else { "Open" };
    output::print_status(format!(
        "{open} {} in your browser. Log in as `{}`.",
        *url, login.username
    ));
    if is_copied {
        output::print_status("Copied the password to the clipboard.");
    } else {
        let show = if login.username == profile.credentials.username {
            mqctl!["credentials", "show", profile.name, "--reveal"]
        } else {
            mqctl!["connect", profile.name, "--user", login.username, "--reveal"]
        };
        output::print_hint(show.comment("prints the password"));
    }
}

/// Linux desktops have `xdg-open`, and macOS has `open`.
fn default_opener(context: &Context) -> String {
    let has_xdg = context.tools.require_installed(&Program::Named("xdg-open".to_owned())).is_ok();
    if has_xdg { "xdg-open" } else { "open" }.to_owned()
}
