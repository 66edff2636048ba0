//! An application that only knows the old chart's Service and Secret.

use std::time::Duration;

use crate::harness::application::Application;
use crate::harness::world::{NAME, World};

/// With a PEM certificate in the variable `AUTHORITY`, it connects with TLS.
pub(crate) fn start(world: &World, env: &[(&str, &str)]) {
    let shop = Application::new("shop", include_str!("shop.py"));
    Application { secret: Some(NAME), env, ..shop }.start(&world.namespace);
    until_served(world);
}

/// The seconds that the application had to wait for each message so far.
pub(crate) fn pauses(world: &World) -> Vec<f64> {
    let log = world.namespace.kubectl(&["logs", "deployment/shop"]);
    log.lines().filter_map(|line| line.strip_prefix("served after ")?.parse().ok()).collect()
}

/// Waits for the next message.
#[track_caller]
pub(crate) fn until_served(world: &World) {
    let before = pauses(world).len();
    world.namespace.until("the application is served", Duration::from_secs(120), |_| {
        pauses(world).len() > before
    });
}

/// Only a new pod shows that the Secret is still there and valid.
#[track_caller]
pub(super) fn assert_new_pod_is_served(world: &World) {
    world.namespace.kubectl(&["rollout", "restart", "deployment/shop"]);
    world.namespace.kubectl(&["rollout", "status", "deployment/shop", "--timeout=3m"]);
    until_served(world);
}

/// Runs a script in the application's pod, and returns its output.
#[track_caller]
pub(crate) fn python(world: &World, script: &str) -> String {
    world.namespace.kubectl(&["exec", "deployment/shop", "--", "python3", "-c", script])
}
