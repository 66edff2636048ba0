//! Shovels that move the messages of one cluster to the queues of the same names in another cluster. They run on the
//! cluster that receives the messages.
//!
//! Source of the keys: RabbitMQ documentation, Configuring Dynamic Shovels.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use super::inventory::Queue;
use super::one_line;
use crate::tools::process::StdinPart;
use crate::tools::secret::SecretKind;

/// The user with which the shovels log in to the other cluster. It exists only as long as the shovels.
pub const USER: &str = "mqctl-migrate";

/// The prefix in the names of a migration's shovels; the name of the queue follows. RabbitMQ names their connections
/// after them.
pub const PREFIX: &str = "mqctl-migrate-";

/// The plugin that the receiving cluster must run.
pub const PLUGIN: &str = "rabbitmq_shovel";

/// The number of messages of one queue that may be in transit. A shovel acknowledges a message at the source only after
/// the receiving cluster has confirmed it.
const PREFETCH: u32 = 500;

/// A shovel of a migration. Its name is unique only in its virtual host. Both are base64, like the names of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Shovel {
    vhost: String,
    name: String,
}

impl Shovel {
    pub fn for_queue(queue: &Queue) -> Self {
        let name = [PREFIX.as_bytes(), &STANDARD.decode(&queue.name).unwrap_or_default()].concat();
        Self { vhost: queue.vhost.clone(), name: STANDARD.encode(name) }
    }
}

/// Creates the user of the shovels, and checks that it can log in. Its only permission is to read the queues in these
/// virtual hosts. If the user exists already, it gets the new password.
pub fn create_user(queues: &[&Queue]) -> Vec<StdinPart> {
    let mut vhosts: Vec<String> = queues.iter().map(|queue| format!("\"{}\"", queue.vhost)).collect();
    vhosts.sort();
    vhosts.dedup();
    let after = format!(
        r#"
            U = <<"{USER}">>, By = <<"mqctl">>, try
            ok = case rabbit_auth_backend_internal:lookup_user(U) of
            {{ok, _}} -> rabbit_auth_backend_internal:change_password(U, Login, By);
            _ -> rabbit_auth_backend_internal:add_user(U, Login, By) end,
            [ok = rabbit_auth_backend_internal:set_permissions(U, base64:decode(V), <<>>, <<>>, <<".*">>, By) || V <- [{vhosts}]],
            {{ok, _}} = rabbit_access_control:check_user_pass_login(U, Login) of _ -> ok
            catch _:_ -> exit(user_of_the_shovels_refused) end.
        "#,
        vhosts = vhosts.join(",")
    );
    with_login(&after)
}

/// Deletes the user of the shovels.
pub fn delete_user() -> Vec<StdinPart> {
    let code = format!(
        r#"
            case rabbit_auth_backend_internal:lookup_user(<<"{USER}">>) of
            {{ok, _}} -> ok = rabbit_auth_backend_internal:delete_user(<<"{USER}">>, <<"mqctl">>); _ -> ok end.
        "#
    );
    vec![one_line(&code)]
}

/// Returns `code` with the password of the shovels' user in the variable `Login`. Both clusters compute this password
/// from the Erlang cookie and the password of the profile, which are the same in both. So nothing has to be transferred
/// or stored, and the result reveals neither secret.
fn with_login(code: &str) -> Vec<StdinPart> {
    let before = r#"
        Made = fun(Of) -> iolist_to_binary([io_lib:format("~2.16.0b", [C]) || <<C>> <= crypto:hash(sha256, Of)]) end,
        Login = Made([atom_to_binary(erlang:get_cookie(), utf8), 0, base64:decode(""#;
    vec![
        one_line(before),
        StdinPart::Secret(SecretKind::Password),
        one_line(&format!(r#""), 0, <<"{USER}">>]), {}"#, code.trim())),
    ]
}

/// Creates a shovel for each of these queues. An existing shovel stays unchanged: if it were recreated, messages in
/// transit would be delivered twice.
///
/// The local end of a shovel does not connect through the network and needs no user.
pub fn create_shovels(host: &str, queues: &[&Queue]) -> Vec<StdinPart> {
    let list: Vec<String> = queues.iter().map(|q| format!("{{\"{}\",\"{}\"}}", q.vhost, q.name)).collect();
    let code = format!(
        r#"
            H = fun(B) -> lists:append([io_lib:format("%~2.16.0B", [C]) || <<C>> <= B]) end,
            Make = fun(V, Q) -> N = <<"{PREFIX}", Q/binary>>, Z = fun(L) -> iolist_to_binary(L) end,
            case rabbit_runtime_parameters:lookup(V, <<"shovel">>, N) of not_found ->
            rabbit_runtime_parameters:set(V, <<"shovel">>, N, [{{<<"src-protocol">>, <<"amqp091">>}},
            {{<<"src-uri">>, Z(["amqp://{USER}:", Login, "@{host}/", H(V)])}}, {{<<"src-queue">>, Q}},
            {{<<"src-prefetch-count">>, {PREFETCH}}}, {{<<"src-delete-after">>, <<"never">>}},
            {{<<"dest-protocol">>, <<"amqp091">>}}, {{<<"dest-uri">>, Z(["amqp:///", H(V)])}}, {{<<"dest-queue">>, Q}},
            {{<<"ack-mode">>, <<"on-confirm">>}}, {{<<"reconnect-delay">>, 5}}], <<"mqctl">>); _ -> ok end end,
            try [ok = Make(base64:decode(V), base64:decode(Q)) || {{V, Q}} <- [{list}]] of _ -> ok
            catch _:_ -> exit(shovel_refused) end.
        "#,
        list = list.join(",")
    );
    with_login(&code)
}

/// Deletes all shovels of a migration.
pub fn delete_shovels() -> Vec<StdinPart> {
    let code = format!(
        r#"
            [rabbit_runtime_parameters:clear(proplists:get_value(vhost, P), <<"shovel">>, proplists:get_value(name, P), <<"mqctl">>)
            || P <- rabbit_runtime_parameters:list_component(<<"shovel">>),
            binary:match(proplists:get_value(name, P), <<"{PREFIX}">>) =/= nomatch].
        "#
    );
    vec![one_line(&code)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::process::Stdin;

    fn queue(name: &str) -> Queue {
        Queue { vhost: "Lw==".into(), name: name.into(), kind: "quorum".into(), ..Queue::default() }
    }

    #[test]
    fn shovels_have_a_password_placeholder_and_exact_queue_names() {
        let text = Stdin(create_shovels("prodmq-rabbitmq.mq.svc:5672", &[&queue("b3JkZXJz")])).to_string();
        assert!(text.contains(r#"0, base64:decode("(password)"), 0"#), "{text}");
        assert!(text.contains(r#"[{"Lw==","b3JkZXJz"}]"#) && text.contains("@prodmq-rabbitmq.mq.svc:5672/"), "{text}");
    }

    #[test]
    fn both_clusters_compute_the_same_login() {
        let [admit, make] =
            [create_user(&[&queue("YQ=="), &queue("Yg==")]), create_shovels("old.mq.svc:5672", &[&queue("YQ==")])];
        let head = |parts: &[StdinPart]| Stdin(parts.to_vec()).to_string().split_once("]), ").unwrap().0.to_owned();
        assert_eq!(head(&admit), head(&make));
        let text = Stdin(admit).to_string();
        assert!(text.contains(r#"<<>>, <<>>, <<".*">>, By) || V <- ["Lw=="]"#), "it only reads: {text}");
    }
}
