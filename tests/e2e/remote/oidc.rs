//! A user with an OIDC `auth-provider`, whose refresh tokens work only once.

use std::fs;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;

use super::kubeconfigs::{PREVIEW, user_kubeconfig};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::kills::STEP;
use crate::harness::runner::Test;
use crate::harness::running::{Running, becomes};
use crate::harness::setup::Setup;
use crate::harness::world::World;

const PROVIDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/remote/oidc.py");

pub(super) fn tests() -> Vec<Test> {
    vec![Setup::builtin(Helm::Four, KHEPRI, 1).test("OIDC refreshes once", refreshes_once)]
}

fn refreshes_once(world: &mut World) {
    let file = world.user().kubeconfig();
    let provider =
        Running::start(Command::new("python3").arg(PROVIDER).arg(file.parent().unwrap()));
    assert!(becomes(STEP, || provider.stdout().ends_with('\n')), "{}", provider.stderr());
    let url = provider.stdout().trim().to_owned();

    let settings = json!({
        "client-id": "kubernetes",
        "idp-issuer-url": url,
        "id-token": format!("e30.{}.x", URL_SAFE_NO_PAD.encode(r#"{"exp":1}"#)),
        "refresh-token": "first",
    });
    let mut expired = user_kubeconfig(world);
    expired["users"][0]["user"] = json!({"auth-provider": {"name": "oidc", "config": settings}});
    fs::write(&file, expired.to_string()).unwrap();

    // kubectl only gets by without another refresh if the new tokens were saved.
    let ran = world.mqctl(&[&PREVIEW[..], &["-vv"]].concat()).expect(0);
    World::run(world.command("kubectl").args(["get", "pods", "-n", &world.namespace.0])).expect(0);
    assert_eq!(provider.stdout(), format!("{url}\nrefreshed\n"));
    assert!(!ran.everything().contains(&world.user().token()), "the token was printed");

    fs::write(&file, expired.to_string()).unwrap();
    world.mqctl(&PREVIEW).expect(77).assert_stderr(&["could not log in", "invalid_grant"]);
}
