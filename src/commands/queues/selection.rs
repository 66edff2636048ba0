//! Resolves the queue specified on the command line.

use clap::error::ErrorKind::MissingRequiredArgument;
use clap::{Arg, ArgMatches, Args, FromArgMatches};

use crate::error::{ErrorKind, Failure};
use crate::profile::errors::nearest;
use crate::rabbitmq::queues::QueueName;
use crate::text::plurals::named;
use crate::text::printable::one_line;

/// `[NAME] QUEUE [--vhost VHOST]`. A command that changes the queue adds [`require_name`].
#[derive(Debug)]
pub struct QueueArgs {
    pub name: Option<String>,
    pub queue: String,
    pub vhost: Option<String>,
}

// A lone argument is parsed as NAME. clap's `allow_missing_positional` would reject `NAME --flag
// QUEUE`.
#[derive(Args)]
struct Words {
    /// Profile or release name
    name: Option<String>,
    /// Queue name (required)
    queue: Option<String>,
    /// Look in this virtual host (default: the only one that contains the queue)
    #[arg(long)]
    vhost: Option<String>,
}

impl Args for QueueArgs {
    fn augment_args(command: clap::Command) -> clap::Command {
        Words::augment_args(command)
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Words::augment_args_for_update(command)
    }
}

impl FromArgMatches for QueueArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let Words { mut name, queue, vhost } = Words::from_arg_matches(matches)?;
        let missing = || clap::Error::raw(MissingRequiredArgument, "a queue name is required");
        let queue = queue.or_else(|| name.take()).ok_or_else(missing)?;
        Ok(Self { name, queue, vhost })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Makes both NAME and QUEUE required. Use it as `#[command(mut_args = require_name)]`.
pub(super) fn require_name(argument: Arg) -> Arg {
    if argument.is_positional() { argument.required(true) } else { argument }
}

/// Selects one of `queues`, given as (virtual host, name) pairs.
///
/// # Errors
/// No queue has that name, or several do and `vhost` doesn't narrow it down.
pub(super) fn select<'a>(
    queues: impl IntoIterator<Item = (&'a str, &'a str)>,
    name: &str,
    vhost: Option<&str>,
) -> Result<QueueName, Failure> {
    let (candidates, elsewhere): (Vec<_>, Vec<_>) =
        queues.into_iter().partition(|(own, _)| vhost.is_none_or(|vhost| vhost == *own));

    match vhosts_with(&candidates, name).as_slice() {
        [vhost] => Ok(QueueName { vhost: (*vhost).to_owned(), name: name.to_owned() }),
        [] => Err(not_found(name, vhost, &candidates, &vhosts_with(&elsewhere, name))),
        several => {
            let message = format!(
                "queue `{}` exists in several virtual hosts: {}",
                one_line(name),
                quoted(several)
            );
            Err(Failure::new(ErrorKind::Usage, message).hint("select one with --vhost"))
        }
    }
}

fn vhosts_with<'a>(queues: &[(&'a str, &str)], name: &str) -> Vec<&'a str> {
    queues.iter().filter(|(_, own)| *own == name).map(|(vhost, _)| *vhost).collect()
}

fn not_found(
    name: &str,
    vhost: Option<&str>,
    candidates: &[(&str, &str)],
    other_vhosts: &[&str],
) -> Failure {
    let mut message = format!("queue `{}` not found", one_line(name));
    if let Some(vhost) = vhost {
        message += &format!(" in virtual host `{}`", one_line(vhost));
    }
    let failure = Failure::new(ErrorKind::Usage, message);

    if !other_vhosts.is_empty() {
        return failure.hint(format!("a queue with that name exists in {}", quoted(other_vhosts)));
    }
    let names: Vec<&str> = candidates.iter().map(|(_, name)| *name).collect();
    match nearest(name, &names) {
        Some(similar) => failure.hint(format!("did you mean `{}`?", one_line(similar))),
        None => failure,
    }
}

fn quoted(names: &[&str]) -> String {
    let names: Vec<String> = names.iter().map(|name| format!("`{}`", one_line(name))).collect();
    named(&names)
}
