//! Settings under `values:`. mqctl reports conflicts with the rest of the profile by line number,
//! and rejects secrets without printing them.

use serde_json::{Value, json};

use crate::harness::transcript::Transcript;
use crate::harness::world::{PROFILE, World};

const CHECK: [&str; 3] = ["plan", "--offline", "prodmq"];

fn with_values(values: &str) -> World {
    let world = World::new();
    world.profile("prodmq", &format!("{PROFILE}{values}"));
    world
}

/// Returns a profile for a chart of this family with one additional value.
fn of_family(family: &str, path: &[&str], value: &Value) -> World {
    let world = World::new();
    let values = path.iter().rev().fold(value.clone(), |value, key| json!({ *key: value }));
    let chart = match family {
        "builtin" => String::new(),
        family => format!(
            "chart: {{ref: hub/rabbitmq, version: {}, dialect: {family}}}\nimage: {{repository: a, tag: 4.1.0}}\n",
            version(family)
        ),
    };
    world.profile("prodmq", &format!("{PROFILE}{chart}values: {values}\n"));
    world
}

fn version(family: &str) -> &'static str {
    match family {
        "stable" => "6.18.2",
        "bitnami" => "16.0.16",
        "cloudpirates" => "0.21.0",
        _ => "2.3.6",
    }
}

#[track_caller]
fn refuses(run: &Transcript, words: &str) {
    assert_eq!(run.code, Some(65), "{run}");
    run.assert_unchanged();
    assert!(run.stderr.contains(words), "no `{words}` in\n{run}");
    assert!(!run.to_string().contains("CANARY"), "{run}");
}

#[test]
fn rejects_settings_that_contradict_the_profile() {
    let world = with_values(
        "expose: {type: LoadBalancer}
values:
  erlangArguments: \"-setcookie not-a-real-cookie\"
  configuration: |
    default_user = operator
    default_pass = not-a-real-password
    cluster_formation.peer_discovery_backend = classic_config
    cluster_formation.classic_config.nodes.1 = rabbit@machine1.example.com
    cluster_formation.classic_config.nodes.2 = rabbit@machine2.example.com
    proxy_protocol = true
",
    );
    let run = world.run(&CHECK).assert_exit(65);
    for (place, setting) in [
        ("5:", "`-setcookie`: the Erlang cookie comes from"),
        ("7:5 ", "`default_user`: this differs from the profile's user"),
        ("8:5 ", "`default_pass`: the password comes from"),
        ("10:5 ", "`cluster_formation.classic_config.nodes.1`: "),
        ("11:5 ", "`cluster_formation.classic_config.nodes.2`: "),
    ] {
        let named = |line: &str| line.trim_start().starts_with(place) && line.contains(setting);
        assert!(run.stderr.lines().any(named), "{place} {setting}\n{run}");
    }
    assert!(
        run.stderr.contains("has 5 errors")
            && run.stderr.contains("with `proxy_protocol`, the listener only accepts"),
        "{run}"
    );
    for verb in ["plan", "install"] {
        let run = world.run(&[verb, "prodmq", "-o", "json"]).assert_exit(65);
        assert!(run.calls.is_empty() && !run.to_string().contains("not-a-real"), "{run}");
    }
}

#[test]
fn checks_all_values_that_configure_the_broker() {
    for (family, path, value, setting) in [
        (
            "builtin",
            &["advancedConfiguration"][..],
            json!("[{rabbit, [\n  {default_user, <<\"other\">>}]}]."),
            "default_user",
        ),
        (
            "builtin",
            &["advancedConfiguration"],
            json!("[{rabbit, [{cluster_nodes, {['rabbit@a'], disc}}]}]."),
            "cluster_nodes",
        ),
        (
            "builtin",
            &["extraEnv"],
            json!([{"name": "RABBITMQ_NODENAME", "value": "rabbit@a"}]),
            "RABBITMQ_NODENAME",
        ),
        ("builtin", &["erlangArguments"], json!("+S 2:2 -sname rabbit"), "-sname"),
        (
            "stable",
            &["rabbitmq", "extraConfiguration"],
            json!("default_user=other"),
            "default_user",
        ),
        (
            "stable",
            &["rabbitmq", "env"],
            json!({"RABBITMQ_USE_LONGNAME": "false"}),
            "RABBITMQ_USE_LONGNAME",
        ),
        ("bitnami", &["extraConfiguration"], json!("a = 1\ndefault_pass = CANARY"), "default_pass"),
        (
            "bitnami",
            &["extraEnvVars"],
            json!([{"name": "RABBITMQ_ERL_COOKIE", "value": "CANARY"}]),
            "RABBITMQ_ERL_COOKIE",
        ),
        (
            "bitnami",
            &["extraEnvVars"],
            json!([{"name": "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "value": "-setcookie CANARY"}]),
            "-setcookie",
        ),
        (
            "cloudpirates",
            &["config", "extraConfiguration"],
            json!("default_user = other"),
            "default_user",
        ),
        ("groundhog2k", &["customConfig"], json!("raft.data_dir = /tmp"), "raft.data_dir"),
        (
            "groundhog2k",
            &["env"],
            json!([{"name": "RABBITMQ_DEFAULT_PASS", "value": "CANARY"}]),
            "RABBITMQ_DEFAULT_PASS",
        ),
    ] {
        refuses(&of_family(family, path, &value).run(&CHECK), &format!("`{setting}`: "));
    }
}

#[test]
fn accepts_settings_that_match_the_profile() {
    for (family, path, value) in [
        (
            "builtin",
            &["configuration"][..],
            json!(
                "# default_pass\ndefault_user = user\ncluster_formation.peer_discovery_backend = classic_config\ncluster_formation.target_cluster_size_hint = 3\ncluster_formation.classic_config.nodes.1 = rabbit@prodmq-0.prodmq-nodes"
            ),
        ),
        (
            "builtin",
            &["extraEnv"],
            json!([{"name": "LDAP_PASSWORD", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}]),
        ),
        (
            "builtin",
            &["configuration"],
            json!("ssl_options.password = $(TLS_PASSWORD)\ncluster_name = shop"),
        ),
        (
            "bitnami",
            &["configuration"],
            json!(
                "default_user = {{ .Values.auth.username }}\ncluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s\ncluster_formation.k8s.host = kubernetes.default\ncluster_formation.node_cleanup.interval = 10"
            ),
        ),
        (
            "stable",
            &["rabbitmq", "configuration"],
            json!("default_user={{.Values.rabbitmq.username}}\ndefault_pass=CHANGEME"),
        ),
    ] {
        let run = of_family(family, path, &value).run(&CHECK);
        assert_eq!(run.code, Some(0), "{run}");
    }
}

#[test]
fn rejects_secrets_and_suggests_another_place() {
    for (family, path, value, remedy) in [
        (
            "builtin",
            &["configuration"][..],
            json!(
                "auth_backends.1 = rabbit_auth_backend_oauth2\nmanagement.oauth_client_secret = CANARY"
            ),
            "use `management.oauth_client_secret = $(NAME)` and add `{name: NAME, valueFrom: \
             {secretKeyRef: {name: SECRET, key: KEY}}}` to `values.extraEnv`",
        ),
        (
            "bitnami",
            &["extraConfiguration"],
            json!("auth_ldap.dn_lookup_bind.password = CANARY"),
            "to `values.extraEnvVars`",
        ),
        (
            "groundhog2k",
            &["customConfig"],
            json!("ssl_options.password = CANARY"),
            "to `values.env`",
        ),
        (
            "stable",
            &["rabbitmq", "extraConfiguration"],
            json!("ssl_options.password = CANARY"),
            "a file in a Secret",
        ),
        (
            "builtin",
            &["extraEnv"],
            json!([{"name": "LDAP_PASSWORD", "value": "CANARY"}]),
            "instead of `value`",
        ),
        (
            "builtin",
            &["extraEnv"],
            json!([{"name": "UPSTREAM", "value": "amqp://a:CANARY@b"}]),
            "instead of `value`",
        ),
        (
            "builtin",
            &["advancedConfiguration"],
            json!("[{ldap, [{other_bind, {\"cn=a\", \"CANARY\"}}]}]."),
            "use `KEY = $(NAME)` in rabbitmq.conf",
        ),
        (
            "builtin",
            &["advancedConfiguration"],
            json!("[{rabbitmq_auth_backend_http, [{password, % the new one\n <<\"CANARY\">>}]}]."),
            "use `KEY = $(NAME)` in rabbitmq.conf",
        ),
        (
            "builtin",
            &["configuration"],
            json!("auth_http.user_path = https://a/b?code=CANARY"),
            "auth_http.user_path = $(NAME)",
        ),
        (
            "builtin",
            &["extraEnv"],
            json!([{"name": "HOOK", "value": "https://a/b?code=CANARY"}]),
            "instead of `value`",
        ),
        (
            "bitnami",
            &["auth", "tls", "serverKey"],
            json!("-----BEGIN PRIVATE KEY-----\nCANARY"),
            "store it in a Secret",
        ),
        (
            "bitnami",
            &["ldap", "bindpw"],
            json!("ref+vault://team/ldap#/CANARY"),
            "don't expand references",
        ),
    ] {
        let world = of_family(family, path, &value);
        for command in
            [&CHECK[..], &["export", "prodmq", "profile", "-o", "json"], &["plan", "prodmq"]]
        {
            refuses(&world.run(command), remedy);
        }
    }
}

/// mqctl once accepted these settings, which lost messages or gave everyone access.
#[test]
fn rejects_settings_that_move_data_or_disable_security() {
    let variable = |name: &str| json!([{"name": name, "value": "/tmp/x"}]);
    for (path, value, setting) in [
        ("extraEnv", variable("RABBITMQ_QUORUM_DIR"), "RABBITMQ_QUORUM_DIR"),
        ("extraEnv", variable("RABBITMQ_MNESIA_BASE"), "RABBITMQ_MNESIA_BASE"),
        ("configuration", json!("raft.data_dir = /tmp/x"), "raft.data_dir"),
        ("configuration", json!("loopback_users.user = true"), "loopback_users.user"),
        (
            "configuration",
            json!("default_users.eve.password = CHANGEME"),
            "default_users.eve.password",
        ),
        ("advancedConfiguration", json!("[{ra, [{data_dir, \"/tmp/x\"}]}]."), "data_dir"),
        (
            "advancedConfiguration",
            json!("[{rabbit, [{'default_user', <<\"other\">>}]}]."),
            "default_user",
        ),
        ("erlangArguments", json!("-rabbit default_user <<\"admin\">>"), "default_user"),
        ("erlangArguments", json!("-rabbit default_pass <<\"admin\">>"), "default_pass"),
    ] {
        refuses(&of_family("builtin", &[path], &value).run(&CHECK), &format!("`{setting}`: "));
    }
}

/// Pods would never become ready, or the Service would have no endpoint.
#[test]
fn rejects_settings_that_close_chart_ports() {
    let variable = |name: &str| json!([{"name": name, "value": "5673"}]);
    for (family, path, value, setting) in [
        (
            "builtin",
            &["configuration"][..],
            json!("listeners.tcp = none\nlisteners.ssl.default = 5671"),
            "listeners.tcp",
        ),
        (
            "builtin",
            &["configuration"],
            json!("listeners.tcp.default = 5673"),
            "listeners.tcp.default",
        ),
        (
            "builtin",
            &["configuration"],
            json!("listeners.tcp.1 = 127.0.0.1:5672"),
            "listeners.tcp.1",
        ),
        (
            "builtin",
            &["configuration"],
            json!("management.tcp.port = 15673"),
            "management.tcp.port",
        ),
        (
            "builtin",
            &["advancedConfiguration"],
            json!("[{rabbitmq_prometheus, [{tcp_config, [{port, 9419}]}]}]."),
            "tcp_config",
        ),
        (
            "builtin",
            &["configuration"],
            json!("distribution.listener.port_range.min = 35672"),
            "distribution.listener.port_range.min",
        ),
        ("builtin", &["extraEnv"], variable("RABBITMQ_NODE_PORT"), "RABBITMQ_NODE_PORT"),
        (
            "builtin",
            &["advancedConfiguration"],
            json!("[{rabbit, [{tcp_listeners, []}]}]."),
            "tcp_listeners",
        ),
        (
            "builtin",
            &["advancedConfiguration"],
            json!("[{rabbitmq_management, [{tcp_config, [{port, % ours\n 15673}]}]}]."),
            "tcp_config",
        ),
        ("builtin", &["erlangArguments"], json!("-rabbit tcp_listeners [5673]"), "tcp_listeners"),
        (
            "bitnami",
            &["extraConfiguration"],
            json!("listeners.tcp.default = 5673"),
            "listeners.tcp.default",
        ),
        ("bitnami", &["extraConfiguration"], json!("listeners.tcp = none"), "listeners.tcp"),
        (
            "groundhog2k",
            &["customConfig"],
            json!("listeners.tcp.default = 5673"),
            "listeners.tcp.default",
        ),
    ] {
        let run = of_family(family, path, &value).run(&CHECK);
        refuses(&run, &format!("`{setting}`: "));
        let is_offered = run.stderr.contains(&format!("`{setting}` opens"));
        assert!(run.stderr.contains("has 1 error\n") && !is_offered, "{run}");
    }
}

#[test]
fn accepts_additional_listeners() {
    for (family, values) in [
        (
            "builtin",
            json!({
                "configuration": "listeners.tcp.1 = 5672\nlisteners.tcp.2 = 5673\nmanagement.tcp.port = 15672",
                "advancedConfiguration": "[{rabbitmq_mqtt, [{tcp_listeners, [1883]}]}].",
                "service": {"extraPorts": [{"name": "other", "port": 5673}, {"name": "mqtt", "port": 1883}]},
            }),
        ),
        (
            "bitnami",
            json!({"extraConfiguration": "listeners.tcp.default = 5673", "containerPorts": {"amqp": 5673}}),
        ),
        (
            "groundhog2k",
            json!({"customConfig": "listeners.tcp.other = 5673", "extraServices": [{"port": 5673}]}),
        ),
    ] {
        let run = of_family(family, &[], &values).run(&CHECK).assert_exit(0);
        assert!(!run.stderr.contains("listeners."), "{run}");
    }
    let tls =
        json!({"auth": {"tls": {"enabled": true}}, "extraConfiguration": "listeners.tcp = none"});
    let run = of_family("bitnami", &[], &tls).run(&CHECK).assert_exit(0);
    assert!(
        run.stderr.contains(
            "plaintext AMQP is disabled (`listeners.tcp = none`), so `mqctl migrate` cannot move"
        ),
        "{run}"
    );
}

#[test]
fn suggests_the_chart_value_for_another_port() {
    let lines = json!({"extraConfiguration": "listeners.tcp.default = 5673"});
    refuses(
        &of_family("bitnami", &[], &lines).run(&CHECK),
        "set the client port with `values.service.ports.amqp`",
    );
}

/// Helm would refuse to render the chart.
#[test]
fn rejects_variables_that_the_chart_sets() {
    let world = with_values(
        "values:
  extraEnv:
    - {name: HOME, value: /tmp}
    - {name: TZ, value: UTC}
    - name: RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS
      value: +S 2:2
    - {name: RABBITMQ_USE_LONGNAME, value: \"true\"}
    - {name: RABBITMQ_DEFAULT_USER, value: user}
    - {name: TZ, value: CET}
",
    );
    let run = world.run(&CHECK).assert_exit(65);
    for (place, why) in [
        ("5:", "`HOME`: the chart sets this variable itself; remove it"),
        (
            "7:",
            "`RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS`: the chart sets this variable itself; put \
             Erlang arguments in `values.erlangArguments`",
        ),
        ("9:", "`RABBITMQ_USE_LONGNAME`: the chart sets this variable itself; remove it"),
        ("10:", "`RABBITMQ_DEFAULT_USER`: the chart sets this variable itself; remove it"),
        ("11:", "`TZ`: this variable is listed twice; remove one"),
    ] {
        let named = |line: &str| line.trim_start().starts_with(place) && line.contains(why);
        assert!(run.stderr.lines().any(named), "{place} {why}\n{run}");
    }
    assert!(run.stderr.contains("has 5 errors"), "{run}");
}
