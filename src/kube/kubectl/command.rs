//! The flags and the retry policy that all kubectl commands have in common.

use std::path::Path;

use crate::kube::target::Target;
use crate::system::process::{CommandSpec, Program, Retry};

/// Builds a command for the release's namespace. `args` starts with the subcommand.
pub(crate) fn call(target: &Target, args: &[&str]) -> CommandSpec {
    call_with_flags(target, &["--namespace", &target.namespace], args)
}

pub(crate) fn call_without_namespace(target: &Target, args: &[&str]) -> CommandSpec {
    call_with_flags(target, &[], args)
}

fn call_with_flags(target: &Target, global_flags: &[&str], args: &[&str]) -> CommandSpec {
    let mut words = target.cluster_flags("--context");
    words.extend(global_flags.iter().chain(args).map(|&word| word.to_owned()));

    let subcommand = args.first().map(|&word| word.to_owned());
    let retry = match args {
        ["logs" | "version" | "wait", ..] => Retry::Freely,
        _ if args.iter().any(|arg| arg.starts_with("--dry-run")) => Retry::Freely,
        ["create" | "replace", ..] => Retry::UnlessStored,
        ["annotate" | "apply" | "exec" | "label" | "patch" | "scale", ..] => Retry::Idempotent,
        _ => Retry::UnlessSent,
    };
    let remote = Some(target.remote(retry));
    CommandSpec { subcommand, remote, ..CommandSpec::new(Program::Kubectl, words) }
}

/// Forwards the requests on this socket to the API server, as the user.
pub(in crate::kube) fn proxy(target: &Target, socket: &Path) -> CommandSpec {
    call_without_namespace(target, &["proxy", "--unix-socket", &socket.to_string_lossy()])
}

/// Prints the merged kubeconfig with its credentials, and logs the name of each file.
pub(in crate::kube) fn view_config(target: &Target, flags: &[&str]) -> CommandSpec {
    let args = [&["config", "view", "--output", "json", "--v", "6"], flags, &["--raw"]].concat();
    CommandSpec { remote: None, ..call_without_namespace(target, &args) }
}
