//! Opens the management page. The password goes to the clipboard and not into the URL, because all
//! users of a computer can read the arguments of a browser.

use super::endpoint::{ClientLogin, Endpoint};
use crate::context::Context;
use crate::error::{ErrorKind, Failure};
use crate::profile::Profile;
use crate::system::process::CommandRunner;
use crate::system::secret::Secret;
use crate::text::mqctl;
use crate::ui::output;

/// The command that opens a URL, unless `BROWSER` names another one.
const OPEN: &str = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };

/// The commands that copy their standard input to the clipboard of macOS, Wayland, X11 and WSL.
const COPY: [(&str, &[&str]); 5] = [
    ("pbcopy", &[]),
    ("wl-copy", &[]),
    ("xclip", &["-selection", "clipboard"]),
    ("xsel", &["--clipboard", "--input"]),
    ("clip.exe", &[]),
];

/// Prefers the port without TLS: kubectl encrypts the traffic, and few certificates are valid for
/// this computer.
pub(super) fn management_endpoint(endpoints: &[Endpoint]) -> Result<&Endpoint, Failure> {
    let find = |name: &str| endpoints.iter().find(|endpoint| endpoint.protocol.name() == name);
    find("management").or_else(|| find("management-tls")).ok_or_else(|| {
        Failure::new(ErrorKind::Mismatch, "the Service of the release has no management port")
            .hint("enable the plugin `rabbitmq_management` and its port in the profile")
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
    let browser = context.variable("BROWSER").unwrap_or_else(|| OPEN.to_owned());
    let is_opened = CommandRunner::start_detached(&browser, &[url.as_str()], "");

    let open = if is_opened { "opened" } else { "open" };
    output::print_status(format!(
        "{open} {} in your browser; log in as `{}`",
        *url, login.username
    ));
    if is_copied {
        output::print_status("the password is in the clipboard");
    } else {
        let show = if login.username == profile.credentials.username {
            mqctl!["credentials", "show", profile.name, "--reveal"]
        } else {
            mqctl!["connect", profile.name, "--user", login.username, "--reveal"]
        };
        output::print_hint(show.comment("prints the password"));
    }
}
