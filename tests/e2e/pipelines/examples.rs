//! Runs the pipeline examples in a shell without a terminal.

use std::process::Command;

use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::runner::Test;
use crate::harness::running::RunResult;
use crate::harness::world::{NAME, World};
use crate::scripts::{TEMPLATES, example, script};

pub(crate) const SECRETS: [(&str, &str); 2] = [
    ("RABBITMQ_PASSWORD", "a-password-of-the-pipeline"),
    ("RABBITMQ_COOKIE", "ACOOKIEOFTHEPIPELINE"),
];

pub(super) fn tests() -> Vec<Test> {
    vec![Test::new("all examples in a shell", all).long()]
}

/// Makes the profile take its secrets from the variables of the pipeline, and puts mqctl on `PATH`.
pub(crate) fn use_variables(world: &mut World) {
    let sources = serde_json::json!({"password": {"env": SECRETS[0].0}, "erlangCookie": {"env": SECRETS[1].0}});
    world.set_field("/credentials", sources);
    world.link_mqctl();
}

pub(crate) fn kubeconfig_text() -> String {
    let text = std::env::var("KUBECONFIG").ok().and_then(|file| std::fs::read_to_string(file).ok());
    text.expect("KUBECONFIG names a file")
}

/// The first example installs the release, and the others change nothing.
fn all() {
    let mut world = World::new("pipelines", Helm::Four, KHEPRI, 1);
    use_variables(&mut world);
    let shell_script = example("pipeline.sh");
    for script in
        TEMPLATES.map(|template| script(template, "upgrade")).iter().chain([&shell_script])
    {
        let ran = run(&world, script).expect(0);
        assert!(ran.stdout.contains("healthy"), "{script}: {}", ran.summary());
        assert_eq!(world.releases(), [("deployed".to_owned(), "1".to_owned())], "{script}");
    }
    // A change is brought to the cluster by the one that looks for a difference.
    world.set_field("/values/podAnnotations", serde_json::json!({"e2e/changed": "yes"}));
    run(&world, &shell_script).expect(0);
    assert_eq!(world.releases(), [("deployed".to_owned(), "2".to_owned())]);
}

fn run(world: &World, script: &str) -> RunResult {
    let mut shell: Command = world.command("sh");
    // The examples' release is called `prodmq`, this world's `mq`.
    shell.args(["-c", &script.replace("prodmq", NAME)]);
    shell.env("CI", "true").env("KUBECONFIG_TEXT", kubeconfig_text()).envs(SECRETS);
    World::run(shell.env("RUNNER_TEMP", world.root().join("tmp")))
}
