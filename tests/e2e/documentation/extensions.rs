//! Applies the profiles in `docs/single-sign-on.md` and `docs/community-plugins.md`.

use serde_json::Value;

use crate::documentation::tour::shell;
use crate::harness::amqp::Broker;
use crate::harness::application::{self, Application};
use crate::harness::environment::{Helm, KHEPRI};
use crate::harness::outage::eval;
use crate::harness::runner::Test;
use crate::harness::setup::Setup;
use crate::harness::world::{NAME, World, merge};
use crate::shown::Page;

/// Writes the smallest possible plugin: an Erlang application without code.
const MAKE_PLUGIN: &str = r#"
import zipfile
with zipfile.ZipFile("my_plugin-1.0.0.ez", "w") as archive:
    application = '{application, my_plugin, [{vsn, "1.0.0"}, {modules, []}, {applications, [rabbit]}]}.'
    archive.writestr("my_plugin-1.0.0/ebin/my_plugin.app", application)
"#;

pub(super) fn tests() -> Vec<Test> {
    let setup = || Setup::builtin(Helm::Four, KHEPRI, 1);
    vec![setup().test("LDAP", ldap).long(), setup().test("community plugin", plugin).long()]
}

fn ldap(world: &mut World) {
    let namespace = &world.namespace;
    namespace.kubectl(&["create", "namespace", &namespace.0]);
    Application::new("ldap", include_str!("directory.py")).start(namespace);
    namespace.kubectl(&["expose", "deployment/ldap", "--port", "389", "--target-port", "1389"]);

    let page = Page::read("docs/single-sign-on.md");
    install(world, &Page(page.0.replace("ldap.example.com", "ldap")));

    let can_connect = |user: &str, password: &str| {
        let broker = Broker::of(&world.namespace, "mq-0", password).with_user(user);
        broker.try_session(async |_| Ok(())).is_ok()
    };
    assert!(can_connect("alice", "secret") && can_connect("bob", "secret"));
    assert!(!can_connect("eve", "secret") && !can_connect("bob", "wrong"));

    let tags = |user: &str| {
        let login =
            format!(r#"rabbit_access_control:check_user_pass_login(<<"{user}">>, <<"secret">>)"#);
        eval(world, "mq-0", &format!("{{ok, User}} = {login}, element(3, User)."))
    };
    assert!(tags("alice").contains("administrator"));
    assert_eq!(tags("bob").trim(), "[management]");

    application::delete(&world.namespace, "ldap");
    assert!(can_connect("user", world.credentials().password()));
    world.mqctl(&["status", NAME]).expect(0);
}

fn plugin(world: &mut World) {
    let page = Page::read("docs/community-plugins.md");
    world.namespace.kubectl(&["create", "namespace", &world.namespace.0]);
    World::run(world.command("python3").args(["-c", MAKE_PLUGIN])).expect(0);

    let store = page.blocks("text").next().expect("a command");
    let store =
        store.replace("--namespace rabbitmq", &format!("--namespace {}", world.namespace.0));
    World::run(&mut shell(world, &store)).expect(0);
    install(world, &page);

    let active = eval(world, "mq-0", "rabbit_plugins:active().");
    assert!(active.contains("my_plugin") && active.contains("rabbitmq_management"), "{active}");
    world.mqctl(&["plan", NAME, "--detailed-exitcode"]).expect(0);
}

fn install(world: &mut World, page: &Page) {
    let settings = page.blocks("yaml").next().expect("a profile");
    let mut profile = world.profile.clone();
    merge(&mut profile, serde_yaml::from_str::<Value>(settings).expect("YAML"));

    world.add_fields(profile.as_object().expect("a mapping").clone());
    world.install();
}
