//! Runs the pipeline examples in a shell, as a CI runner would.

use std::os::unix::fs::symlink;
use std::process::Command;

use super::scripts::{TEMPLATES, example, script};
use crate::harness::objects::{COOKIE, PASSWORD};
use crate::harness::world::{PROFILE, World};
use crate::program;

fn repository() -> World {
    let world = World::new();
    symlink(program::mqctl(), world.path("bin/mqctl")).unwrap();
    let credentials =
        "credentials: {password: {env: RABBITMQ_PASSWORD}, erlangCookie: {env: RABBITMQ_COOKIE}}\n";
    world.profile("prodmq", &format!("{PROFILE}{credentials}"));
    world
}

/// Returns a shell in the runner's directory, without a terminal.
fn runner(world: &World, script: &str) -> Command {
    let mut shell = world.shell(&format!("PATH=$PATH:/usr/bin:/bin\n{script}"), &[]);
    shell.env("CI", "true").env("RABBITMQ_PASSWORD", PASSWORD).env("RABBITMQ_COOKIE", COOKIE);
    shell.env("RUNNER_TEMP", world.path("work")).env("GITHUB_OUTPUT", world.path("home/output"));
    shell.env("GITHUB_STEP_SUMMARY", world.path("home/summary"));
    shell.env("KUBECONFIG_TEXT", "apiVersion: v1\nkind: Config\ncurrent-context: test\n");
    shell
}

#[test]
fn shell_example_installs_once() {
    let (world, name) = (repository(), "pipeline.sh");
    let first = world.transcribe(&[name], &mut runner(&world, &example(name))).assert_exit(0);
    assert_eq!(first.changing_verbs(), ["create", "upgrade", "annotate"], "{first}");
    assert!(first.stdout.contains("healthy"), "{first}");
    assert!(!format!("{}{}", first.stdout, first.stderr).contains(PASSWORD), "{first}");
    let again = world.transcribe(&[name], &mut runner(&world, &example(name))).assert_exit(0);
    assert_eq!(again.changing_verbs(), [""; 0], "{again}");
}

/// Runs this shell code, then the `plan` job, and returns the Markdown that the job writes.
fn plan_job(template: &str, before: &str, code: i32) -> String {
    let world = repository();
    let mut shell = runner(&world, &format!("{before}\n{}", script(template, "plan")));
    let run = world.transcribe(&[template], &mut shell).assert_exit(code);
    assert_eq!(run.changing_verbs(), [""; 0], "{run}");
    let markdown = std::fs::read_to_string(world.path("work/plan.md")).unwrap();
    if template.starts_with("github") {
        assert_eq!(std::fs::read_to_string(world.path("home/summary")).unwrap(), markdown);
    }
    markdown
}

#[test]
fn templates_report_changes_and_errors() {
    for template in TEMPLATES {
        let changes = plan_job(template, "", 0);
        assert!(
            changes.contains("the merge changes the cluster")
                && changes.contains("Install the Helm release"),
            "{changes}"
        );
        let error = plan_job(template, "echo 'replicaz: 3' >> profiles/prodmq.yaml", 65);
        assert!(
            error.contains("failed with exit code 65") && error.contains("replicaz"),
            "{error}"
        );
    }
}

#[test]
fn templates_keep_any_output_in_one_code_block_that_fits_a_comment() {
    let noisy = r#"rm ../bin/mqctl; printf '%s\n' '#!/bin/sh' 'printf "\140\140\140\n/merge\r/close\n"; seq 20000' > ../bin/mqctl
        chmod +x ../bin/mqctl"#;
    for template in TEMPLATES {
        let markdown = plan_job(template, noisy, 0);
        let block = markdown.strip_suffix("\nSee the job log for the rest.\n").unwrap();
        assert!(block.contains("```") && markdown.len() < 65536);
        assert!(block.split_terminator(['\n', '\r']).skip(4).all(|line| line.starts_with("    ")));
    }
}
