//! What other programs on the user's machine can see.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use crate::fixtures::cluster::read_file;
use crate::harness::objects::{COOKIE, PASSWORD};
use crate::harness::world::{PROFILE, SECRETS_FILE, World};

#[test]
fn sops_does_not_inherit_a_secret_variable() {
    let world = World::installed();
    world.profile("prodmq", &format!("{PROFILE}credentials: {{password: {{env: MQ_PASSWORD}}}}\n"));
    world.write(SECRETS_FILE, "erlangCookie: encrypted\nsops: {mac: encrypted}\n");

    let sops = format!(
        "#!/bin/sh\necho \"${{MQ_PASSWORD:-unset}}\" >\"$HOME/seen\"\necho 'erlangCookie: {COOKIE}'\n"
    );
    world.write("bin/sops", &sops);
    fs::set_permissions(world.path("bin/sops"), fs::Permissions::from_mode(0o755)).unwrap();

    world.run_with(("MQ_PASSWORD", PASSWORD), &["plan", "prodmq"]).assert_exit(0);
    assert_eq!(read_file(&world, "home/seen"), "unset\n");
}
