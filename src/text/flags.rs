//! The allowlist of flags that mqctl passes to other programs or prints in suggested commands.
//!
//! Quoting protects a name from the shell, but kubectl would still read `--server=URL` as a flag.
//! Names are validated where they're read. In case one slips through, mqctl never runs or prints a
//! flag that isn't listed here, so add new flags below.

struct Flags {
    /// `--flag`
    switches: &'static str,
    /// `--flag VALUE`
    before_value: &'static str,
    /// `--flag=VALUE`. An attacker needs only one word for this form, so never list a flag that
    /// specifies a file, server or namespace.
    joined: &'static str,
}

const KUBECTL: Flags = Flags {
    switches: "--all-namespaces --attach --client --flatten --follow --force --force-conflicts \
               --ignore-errors --ignore-not-found --list --minify --overwrite --prefix --previous \
               --rm --server-side --show-labels --show-managed-fields --stdin --timestamps --tty",
    before_value: "--address --cert --container --context --field-manager --field-selector \
                   --filename --for --from-file --from-literal --grace-period --image --key \
                   --kubeconfig --max-unavailable --namespace --output --overrides --patch \
                   --patch-file --raw --replicas --resource --restart --role \
                   --selector --serviceaccount --sort-by \
                   --tail --timeout --to-revision --type --unix-socket --v --verb",
    joined: "--cascade --dry-run --for --force-conflicts --from-env-file \
             --from-file --interactive --name --output --patch --port --replicas --selector \
             --since --since-time --tail --timeout --type --validate --wait",
};

const HELM: Flags = Flags {
    switches: "--all --all-namespaces --deployed --disable-openapi-validation --dry-run \
               --failed --force-conflicts \
               --include-crds --install --is-upgrade --keep-history --no-hooks --pending \
               --replace --reuse-values --short --superseded --uninstalled --uninstalling \
               --untar --versions",
    before_value: "--api-versions --filter --history-max --kube-context --kube-version \
                   --kubeconfig --max --namespace --output --revision --set --set-file \
                   --set-json --show-only --timeout --untardir --values --version",
    joined: "--dry-run --server-side",
};

const RESTIC: Flags = Flags {
    switches: "--json --no-lock --prune --quiet --stdin",
    before_value: "--repo",
    joined: "--host --retry-lock --stdin-filename --tag",
};

/// `rabbitmqctl` and its siblings, when run through `kubectl exec`.
const RABBITMQ: Flags = Flags { switches: "-q", before_value: "", joined: "--vhost" };

/// Returns the position of the first argument that looks like a flag but isn't on the allowlist.
/// Programs that never receive untrusted names aren't checked.
pub(crate) fn first_unknown(program: &str, args: &[&str]) -> Option<usize> {
    let flags = match program {
        "kubectl" => KUBECTL,
        "helm" => HELM,
        "restic" => RESTIC,
        _ => return None,
    };
    flags.first_unknown(args, 0)
}

impl Flags {
    fn first_unknown(&self, args: &[&str], start: usize) -> Option<usize> {
        let lists = |list: &str, flag: &str| list.split(' ').any(|known| known == flag);

        let mut words = args.iter().copied().enumerate().skip(start);
        while let Some((position, word)) = words.next() {
            if word == "--" {
                return first_unknown_in_pod(args, position + 1);
            }
            if !word.starts_with('-') || lists(self.switches, word) {
                continue;
            }

            if lists(self.before_value, word) {
                // The value may look like a flag, as in `--tail -1`.
                words.next();
            } else if !word.split_once('=').is_some_and(|(flag, _)| lists(self.joined, flag)) {
                return Some(position);
            }
        }
        None
    }
}

/// Checks the command that `kubectl exec` runs, which begins at `start`.
fn first_unknown_in_pod(args: &[&str], start: usize) -> Option<usize> {
    let program = match args[start..] {
        ["timeout", "-k", _, _, ..] => start + 4,
        _ => start,
    };
    if !args.get(program)?.starts_with("rabbitmq") {
        return None;
    }
    RABBITMQ.first_unknown(args, program + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unknown(line: &str) -> Option<&str> {
        let words: Vec<&str> = line.split(' ').collect();
        first_unknown(words[0], &words[1..]).map(|position| words[position + 1])
    }

    #[test]
    fn finds_names_that_would_be_read_as_flags() {
        for (line, flag) in [
            ("kubectl exec --filename=http://x --container c -- true", "--filename=http://x"),
            ("kubectl delete pod q-0 --all", "--all"),
            ("kubectl logs -shttps://x", "-shttps://x"),
            ("helm status --post-renderer=sh", "--post-renderer=sh"),
            ("restic --repo r dump --password-command=sh", "--password-command=sh"),
            ("kubectl exec q-0 -- timeout -k 2 60 rabbitmq-queues grow -n@x all", "-n@x"),
        ] {
            assert_eq!(unknown(line), Some(flag));
        }
    }

    #[test]
    fn accepts_values_and_the_flags_of_programs_in_a_pod() {
        for line in [
            "kubectl --context -eu logs q-0 --tail -1 --since=5s",
            "kubectl apply --filename -",
            "kubectl exec q-0 -- sh -c true",
            "kubectl exec q-0 --",
        ] {
            assert_eq!(unknown(line), None, "{line}");
        }
    }
}
