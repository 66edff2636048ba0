//! Picks the profile when a command is run without a name.

use std::path::PathBuf;
use std::sync::Once;

use super::search::{SearchPath, list};
use crate::error::{ErrorKind, Failure};
use crate::text::{Command, Subcommand, mqctl};
use crate::ui::output;

/// What a command does when NAME is omitted and there is only one candidate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OmittedName {
    /// The command can delete data or lock clients out, so an empty variable in `mqctl delete $NAME
    /// --yes` must not select a cluster.
    #[default]
    Refused,
    MeansOnlyProfileOrRelease,
}

/// Returns the path of the only profile, and tells the user it's being used.
///
/// # Errors
/// Fails unless there is exactly one profile and the command allows omitting its name.
pub(crate) fn only_profile(
    search_path: &SearchPath,
    command: &str,
    omitted: OmittedName,
) -> Result<PathBuf, Failure> {
    // Some commands load their profile twice.
    static NOTICE: Once = Once::new();

    match list(search_path).as_slice() {
        [] => {
            let hint = mqctl!["init", "prodmq"].comment("creates profiles/prodmq.yaml");
            Err(missing_name("no profiles were found").hint(hint))
        }
        [only] if omitted == OmittedName::MeansOnlyProfileOrRelease => {
            NOTICE.call_once(|| {
                output::print_status(format!("Using the only profile, {}", only.path.display()));
            });
            Ok(only.path.clone())
        }
        [only] => {
            let hint = with_name(command, &only.name).comment("with the same flags");
            Err(missing_name(&format!("`{command}` requires one")).hint(hint))
        }
        several => {
            let names: Vec<&str> = several.iter().map(|entry| entry.name.as_str()).collect();
            let reason = format!("there are several: {}", names.join(", "));
            Err(missing_name(&reason).hint(with_name(command, "NAME")))
        }
    }
}

fn missing_name(reason: &str) -> Failure {
    Failure::new(ErrorKind::Usage, format!("no profile name given, and {reason}"))
}

/// `command` can be several words, such as `credentials show`.
fn with_name(command: &str, name: &str) -> Command {
    let needs_no_cluster = Subcommand::of(command) == Some(Subcommand::Inspect);
    let command = Command::mqctl(command.split(' ')).args([name]);
    if needs_no_cluster { command.offline() } else { command }
}
