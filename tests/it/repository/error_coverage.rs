//! A list of invalid input and cluster problems, with the tests that check the message, the exit code, and that nothing
//! was changed. Each name must be an existing test.

use std::collections::HashSet;
use std::path::Path;

use syn::visit::{self, Visit};

use crate::program;

/// Each problem with its tests.
const LIST: &[(&str, &[&str])] = &[
    ("profile: in a repository whose configuration names a program", &["ignores_programs_in_the_git_configuration"]),
    ("secrets file: no place to write a new secret", &["refuses_a_rotation_without_a_writable_secrets_file"]),
    ("profile: not there (places looked at, names there, did-you-mean)", &["reports_a_missing_profile"]),
    ("profile: a folder, not readable", &["reports_an_unreadable_profile"]),
    (
        "profile: empty, only comments",
        &["rejects_files_that_are_not_utf8_yaml", "explains_how_to_begin_with_an_empty_file"],
    ),
    ("profile: not YAML, another format (TOML, XML)", &["rejects_files_that_are_not_utf8_yaml"]),
    ("profile: JSON, CRLF: read as what they say", &["accepts_json_and_crlf"]),
    ("profile: byte order mark, UTF-16, Latin-1", &["rejects_files_that_are_not_utf8_yaml"]),
    ("profile: tabs", &["rejects_files_that_are_not_utf8_yaml"]),
    ("profile: anchors, aliases, merge keys, tags", &["rejects_yaml_anchors_tags_and_other_formats"]),
    ("profile: `format: 2`", &["rejects_yaml_anchors_tags_and_other_formats"]),
    ("profile: unknown key, duplicate key", &["reports_all_errors_of_a_profile", "reports_other_invalid_profiles"]),
    (
        "profile: missing key",
        &["rejects_names_that_are_too_long_or_invalid", "reports_missing_required_keys_at_the_top"],
    ),
    ("profile: wrong type", &["rejects_names_that_are_too_long_or_invalid", "rejects_wrong_types"]),
    ("profile: impossible value", &["rejects_names_that_are_too_long_or_invalid", "rejects_impossible_values"]),
    ("profile: an even number of nodes is a warning", &["warns_about_an_even_number_of_brokers"]),
    ("profile: names too long for DNS and Erlang's node name", &["rejects_names_that_are_too_long_or_invalid"]),
    (
        "profile: a key of `values` that mqctl sets",
        &["reports_all_errors_of_a_profile", "rejects_values_that_mqctl_sets"],
    ),
    ("profile: all of that, made up at random", &["any_text_is_accepted_or_rejected_without_a_panic"]),
    ("profile: a chart whose reference is none, a range of versions", &["rejects_invalid_references_and_versions"]),
    ("profile: the description of a chart of one's own", &["reports_every_mistake", "rejects_missing_required_keys"]),
    ("chart: helm knows no such repository, chart or version", &["quotes_helm_if_the_chart_is_not_found"]),
    (
        "chart: nobody can tell whose keys it has",
        &["rejects_an_unclear_chart_family_in_a_pipeline", "asks_for_an_unclear_chart_family_at_a_terminal"],
    ),
    ("chart: it is another version than the profile says", &["reads_a_packed_chart_through_helm"]),
    (
        "export: no source of the chart, generated secrets, secrets as values",
        &[
            "refuses_an_export_without_a_usable_source",
            "refuses_to_export_a_chart_that_generates_secrets",
            "refuses_to_export_secrets_as_values",
        ],
    ),
    ("chart: a rotation does not reach secrets in values", &["rejects_a_rotation_if_the_chart_stores_the_secrets"]),
    ("secrets file: readable by others", &["rejects_a_secrets_file_readable_by_other_users"]),
    ("secrets file: tracked by git", &["reports_all_problems"]),
    ("secrets file: mistakes, never shown", &["hides_secrets_in_errors_of_the_secrets_file"]),
    (
        "secret: an empty cookie, one that Erlang or a shell changes",
        &["rejects_cookies_that_erlang_or_a_shell_changes"],
    ),
    ("secret: the same from a source", &["rejects_invalid_cookies_from_a_source"]),
    ("secret: a line break at its end is no part of it", &["ignores_trailing_line_breaks_in_secrets"]),
    (
        "source: fails, is missing, prints nothing",
        &["reports_sources_that_return_no_secret", "rejects_an_empty_secret_file"],
    ),
    ("source: hangs, is killed", &["reports_source_commands_that_hang_or_are_killed"]),
    ("source: a Secret that is not there", &["reports_a_missing_secret_in_the_cluster"]),
    ("source: what `profile check` finds", &["tries_sources_without_showing_secrets"]),
    (
        "chart: not there, another version, keys that nobody knows",
        &[
            "rejects_settings_that_the_chart_does_not_support",
            "requires_the_family_if_it_is_unclear",
            "rejects_unknown_chart_versions",
        ],
    ),
    ("chart: a key that it would take and not read", &["rejects_values_that_the_chart_ignores"]),
    ("chart: a key that mqctl goes by", &["rejects_values_that_rename_required_objects"]),
    ("chart: a new cookie that reaches no node", &["rejects_a_cookie_rotation_that_reaches_no_broker"]),
    ("chart: a force boot of its own that helps nobody", &["rejects_a_force_boot_by_chart_that_cannot_work"]),
    (
        "chart: the StatefulSet is Parallel, the profile does not say so",
        &["rejects_an_upgrade_with_another_pod_management_policy"],
    ),
    ("chart: does not render with these values", &["rejects_a_chart_that_does_not_render"]),
    ("release: the name is taken by another chart", &["rejects_a_release_name_used_by_another_chart"]),
    ("release: another user or version", &["rejects_changes_that_existing_volumes_prevent"]),
    (
        "release of plain helm: not there, uninstalled",
        &["rejects_a_missing_release", "rejects_a_release_without_a_deployed_revision"],
    ),
    (
        "release of plain helm: no RabbitMQ, the operator's",
        &["rejects_a_release_without_rabbitmq", "rejects_a_cluster_of_the_operator"],
    ),
    (
        "release of plain helm: a helm is at work, its last revision has failed",
        &["rejects_a_pending_release", "ignores_values_of_a_failed_revision"],
    ),
    (
        "release of plain helm: another chart, another user, other names",
        &[
            "rejects_a_missing_or_different_chart",
            "rejects_another_user",
            "rejects_a_statefulset_with_an_unexpected_name",
        ],
    ),
    ("release of plain helm: a profile is there", &["keeps_an_existing_profile_with_other_content"]),
    (
        "release of plain helm: its secrets are not what the brokers take, or nobody can prove them",
        &[
            "rejects_unconfirmed_passwords",
            "rejects_a_running_broker_that_does_not_answer",
            "rejects_unknown_credentials_without_running_brokers",
            "reports_credentials_that_no_broker_can_confirm",
        ],
    ),
    ("release of plain helm: other secrets among its values", &["refuses_an_upgrade_without_the_secret_values"]),
    (
        "upgrade of such a release: killed while its own Secret is kept",
        &["next_run_deletes_the_secret_after_an_interrupted_upgrade"],
    ),
    ("volumes: secrets that nobody knows", &["generates_no_new_secrets_for_existing_volumes"]),
    ("volumes: smaller than the profile, after a delete", &["rejects_volumes_smaller_than_the_profile"]),
    ("volumes: larger than the profile, after a delete", &["rejects_volumes_larger_than_the_profile"]),
    ("volumes: another class, after a delete", &["rejects_volumes_of_another_storage_class"]),
    ("volumes: those that fit are used again", &["plan_mentions_reused_volumes"]),
    ("volumes: of a StatefulSet that is there", &["rejects_storage_changes_of_an_existing_statefulset"]),
    (
        "volumes: smaller, or of another class, than a release has",
        &["rejects_impossible_volume_changes_with_alternatives"],
    ),
    (
        "StatefulSet: a field that never changes",
        &["suggests_recreating_the_statefulset", "rejects_changes_of_pod_or_volume_names"],
    ),
    (
        "StatefulSet: killed while it is made anew",
        &["resumes_after_a_kill_at_any_call", "clears_an_interrupted_helm_upgrade"],
    ),
    (
        "helm: a record with an API that is gone",
        &[
            "rejects_a_record_with_a_removed_api",
            "resumes_after_a_kill_at_any_call",
            "keeps_a_record_that_changes_during_the_repair",
        ],
    ),
    (
        "helm: an object that is not its own",
        &["finds_existing_objects_before_running_helm", "rejects_objects_that_the_chart_cannot_update"],
    ),
    (
        "helm: PASSWORDS ERROR",
        &["reports_a_secret_without_the_expected_passwords", "rejects_helm_versions_without_server_dry_run"],
    ),
    ("helm: an API that the new revision names and that is gone", &["rejects_a_removed_api_in_a_new_revision"]),
    ("StorageClass: does not exist", &["rejects_an_unknown_storage_class"]),
    ("migration: no chart to go to, another profile or secrets in its place", &["rejects_impossible_migrations"]),
    (
        "migration: brokers that cannot be counted, before it begins or before a delete",
        &["rejects_a_migration_if_messages_cannot_be_counted", "needs_consent_to_delete_uncounted_messages"],
    ),
    (
        "migration: clients or messages are left",
        &[
            "keeps_the_shovels_while_clients_are_connected",
            "stops_waiting_for_messages_at_the_timeout",
            "rejects_retiring_without_a_completed_migration",
            "refuses_to_delete_a_cluster_with_remaining_messages",
        ],
    ),
    ("migration: something is missing on the new side", &["reports_queues_missing_in_the_new_cluster"]),
    ("migration: killed", &["next_run_completes_a_killed_migration", "resumes_a_killed_retirement"]),
    (
        "any file that a user names: a pipe, a device, too large",
        &["rejects_pipes_and_devices_as_input_files", "rejects_a_password_file_that_is_too_large"],
    ),
    ("a password that was changed by hand in the brokers", &["rejects_a_password_that_the_brokers_do_not_accept"]),
    ("mqctl alone is killed", &["helm_and_kubectl_end_with_mqctl"]),
    ("definitions: no export, not there", &["rejects_an_invalid_file_before_any_change"]),
    (
        "definitions: users that everyone can log in as",
        &["reports_users_with_default_or_unusable_passwords", "refuses_to_expose_users_with_default_passwords"],
    ),
    (
        "definitions: RabbitMQ refuses them",
        &["quotes_the_reason_of_the_broker_and_retries_the_import", "reports_null_values_that_rabbitmq_rejects"],
    ),
    ("definitions: partly imported", &["retries_an_incomplete_import"]),
    ("clocks: disagree", &["ignores_differences_between_clocks"]),
    ("namespace: being deleted", &["rejects_a_terminating_namespace", "init_warns_about_a_terminating_namespace"]),
    ("namespace: deleted in the middle", &["reports_a_namespace_deleted_during_the_install"]),
    ("quota: refuses the chart's objects", &["reports_a_quota_that_rejects_chart_objects"]),
    ("quota: refuses the pods", &["reports_a_quota_that_rejects_pods"]),
    ("policy: refuses the chart's objects", &["reports_all_violations_of_a_policy"]),
    ("policy: refuses the pods", &["prints_the_whole_policy_message_for_rejected_pods"]),
    ("policy: repeats a secret", &["masks_secrets_in_policy_messages"]),
    ("API server: away from the start", &["reports_an_unreachable_cluster"]),
    ("API server: goes away in a wait and comes back", &["keeps_waiting_during_an_api_server_outage"]),
    ("API server: goes away while pods stop", &["handles_an_api_server_outage_while_pods_stop"]),
    ("API server: stays away", &["stops_at_the_timeout_if_the_api_server_stays_down"]),
    (
        "rights: missing",
        &["names_missing_permissions_with_verb_and_resource", "reports_secrets_without_read_permission"],
    ),
    ("flags: a time that cannot be meant", &["rejects_invalid_timeouts"]),
    ("flags: others", &["rejects_contradicting_arguments"]),
    ("variables: values that cannot be meant", &["rejects_invalid_values_in_environment_variables"]),
    ("variables: set to nothing", &["ignores_empty_environment_variables"]),
    ("kubeconfig: missing", &["reports_a_missing_kubeconfig"]),
    ("kubeconfig: broken", &["reports_an_unreadable_kubeconfig"]),
    (
        "kubeconfig: without a context, of another one",
        &["reports_a_kubeconfig_without_a_context", "rejects_an_unknown_context"],
    ),
    ("kube context: not the profile's", &["rejects_a_context_that_the_profile_excludes"]),
    ("helm, kubectl: missing", &["reports_missing_helm_and_kubectl"]),
    ("helm, kubectl: too old", &["rejects_helm_2", "rejects_old_versions_of_helm_and_kubectl", "reports_old_versions"]),
    (
        "consent: nobody to ask, another name typed",
        &["requires_yes_without_a_terminal", "purge_requires_the_release_name"],
    ),
    (
        "recovery: what the evidence speaks against",
        &["rejects_strategies_that_contradict_the_evidence", "rejects_a_force_boot_that_cannot_help"],
    ),
    (
        "recovery: nothing is known, nobody to ask",
        &["recommends_nothing_without_evidence", "lists_strategies_without_a_terminal"],
    ),
    (
        "recovery: killed at each step",
        &[
            "resumes_newest_first_after_each_step",
            "resumes_while_the_statefulset_is_deleted",
            "resumes_after_a_kill_at_each_step",
        ],
    ),
    (
        "recovery: metadata taken away by a refused step to 4.3",
        &["rejects_all_other_strategies", "recognizes_brokers_without_a_failed_upgrade"],
    ),
    (
        "recovery: a person leaves, declines, types another name",
        &["ctrl_c_at_any_prompt_changes_nothing", "quitting_changes_nothing", "a_wrong_name_changes_nothing"],
    ),
    (
        "recovery: a force boot by the chart is killed, helm's revision is cut short",
        &["completes_an_interrupted_force_boot_by_chart", "removes_an_interrupted_revision"],
    ),
    (
        "stop: the data would be lost, a rotation is not finished",
        &["rejects_a_stop_that_loses_data", "rejects_a_stop_during_a_rotation"],
    ),
    (
        "stopped: a command needs a running broker",
        &["all_commands_handle_a_stopped_cluster", "rejects_commands_that_need_a_running_broker"],
    ),
    (
        "stop and start: killed at any call, the brokers do not come up",
        &["stop_and_start_resume_after_a_kill", "suggests_a_fix_if_the_brokers_do_not_start"],
    ),
    ("rebuild: no backup", &["rebuild_without_brokers_imports_the_last_backup_of_this_cluster"]),
    ("rebuild: unusable definitions", &["rebuild_deletes_nothing_unless_it_can_import_the_definitions"]),
    ("rebuild: interrupted, backup lost", &["interrupted_rebuild_blocks_an_installation_until_it_is_abandoned"]),
    ("users: invalid entries, conflicts", &["reports_all_mistakes_of_users", "rejects_users_of_the_definitions_file"]),
    ("users: no usable password, another owner", &["rejects_unusable_passwords", "rejects_a_user_of_another_owner"]),
    (
        "bundle: another file in its place, no cluster",
        &["does_not_replace_other_files", "writes_nothing_without_a_cluster"],
    ),
    ("bundle: damaged, huge, of another format", &["rejects_damaged_archives", "rejects_huge_archives"]),
    ("a killed export: its half is cleared away", &["removes_leftovers_of_a_killed_chart_export"]),
];

/// The names of the tests in a file.
#[derive(Default)]
pub struct Tests(pub HashSet<String>);

impl<'ast> Visit<'ast> for Tests {
    fn visit_item_fn(&mut self, item: &'ast syn::ItemFn) {
        if item.attrs.iter().any(|attribute| attribute.path().is_ident("test")) {
            self.0.insert(item.sig.ident.to_string());
        }
        visit::visit_item_fn(self, item);
    }

    /// Finds the tests inside a proptest macro.
    fn visit_macro(&mut self, makes: &'ast syn::Macro) {
        let words: Vec<String> = makes.tokens.clone().into_iter().map(|token| token.to_string()).collect();
        let functions = words.windows(2).filter(|two| two[0] == "fn").map(|two| two[1].clone());
        self.0.extend(functions.filter(|_| makes.path.is_ident("proptest")));
    }
}

pub fn tests_below(folder: &Path, tests: &mut Tests) {
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            tests_below(&path, tests);
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            tests.visit_file(&syn::parse_file(&std::fs::read_to_string(&path).unwrap()).unwrap());
        }
    }
}

#[test]
fn each_entry_of_the_list_names_existing_tests() {
    let mut tests = Tests::default();
    ["src", "tests/it"].iter().for_each(|folder| {
        tests_below(&Path::new(program::REPOSITORY).join(folder), &mut tests);
    });
    for (point, names) in LIST {
        let missing: Vec<_> = names.iter().filter(|name| !tests.0.contains(**name)).collect();
        assert!(!names.is_empty() && missing.is_empty(), "{point}: there is no test {missing:?}");
    }
    let points: HashSet<&str> = LIST.iter().map(|(point, _)| *point).collect();
    assert_eq!(points.len(), LIST.len(), "a point stands here twice");
}
