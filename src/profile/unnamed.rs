//! Chooses the profile for a command that the user has run without a name.

use std::path::PathBuf;
use std::sync::Once;

use super::{SearchPath, list};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::terminal::output;
use crate::terminal::shell;

/// The commands that use the only profile. All others need its name, because they can delete data or lock clients out:
/// an empty variable in `mqctl delete $NAME --yes` must not select a cluster.
const NAME_IS_OPTIONAL: &[&str] = &[
    "check",
    "connect",
    "credentials show",
    "credentials verify",
    "definitions export",
    "doctor",
    "inspect",
    "install",
    "logs",
    "plan",
    "profile check",
    "start",
    "status",
    "upgrade",
];

/// Returns the path of the only profile, and tells the user about it.
///
/// # Errors
/// No profile exists, several exist, or the command needs the name.
pub(crate) fn only_profile(search_path: &SearchPath, command: &str) -> Result<PathBuf, Failure> {
    // Some commands load their profile twice.
    static NOTICE: Once = Once::new();
    let failure = |reason: &str| Failure::new(ExitCode::Usage, format!("no profile name given, and {reason}"));
    match list(search_path).as_slice() {
        [] => Err(failure("no profile exists").hint("mqctl init prodmq   # creates profiles/prodmq.yaml")),
        [only] if NAME_IS_OPTIONAL.contains(&command) => {
            NOTICE.call_once(|| output::print_status(&format!("using the only profile, {}", only.path.display())));
            Ok(only.path.clone())
        }
        [only] => Err(failure(&format!("`{command}` always needs one"))
            .hint(format!("mqctl {command} {}   # with the same flags", shell::quote(&only.name)))),
        several => {
            let names: Vec<&str> = several.iter().map(|entry| entry.name.as_str()).collect();
            Err(failure(&format!("several exist: {}", names.join(", "))).hint(format!("mqctl {command} NAME")))
        }
    }
}
