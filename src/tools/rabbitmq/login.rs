//! Erlang code that tests, reads and changes passwords in a broker. It is passed on standard input and never printed.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::{BrokerStatus, one_line};
use crate::tools::process::{CommandOutput, CommandSpec, StdinPart};
use crate::tools::secret::{Secret, SecretKind, SecretStore};
use crate::tools::target::Target;
use crate::tools::{kubectl, rabbitmq};

const INTERNAL: &str = "rabbit_auth_backend_internal";

/// Prints the Erlang cookie and the password of the first user as base64 words after the word `mqctl`. `-` stands for a
/// value that the broker does not know.
///
/// The cookie is the one that the broker runs with. The password is the one that the broker was started with. The
/// broker's database contains only its hash, so the password is read from the configuration, or from the file that the
/// built-in chart creates.
const DISCLOSE: &str = r#"
    T = fun(F) -> try base64:encode(iolist_to_binary(F())) catch _:_ -> <<"-">> end end,
    C = T(fun() -> atom_to_list(erlang:get_cookie()) end),
    P = case T(fun() -> {ok, V} = application:get_env(rabbit, default_pass), V end) of
    <<"-">> -> T(fun() -> {ok, [[H]]} = init:get_argument(home),
    {ok, [[{rabbit, L}]]} = file:consult(filename:join(H, "default-user.config")),
    proplists:get_value(default_pass, L) end); V -> V end,
    io:format("mqctl ~s ~s~n", [C, P]).
"#;

/// Returns the code of the field `login`, which tests the password of a user. It asks only the internal authentication
/// backend, because the profile's user is an internal user. LDAP, OAuth 2 or an HTTP server cannot know its password,
/// so without the internal backend there is nothing to test.
///
/// `rabbitmqctl authenticate_user` cannot be used: it hangs on RabbitMQ 4.x or shows the password.
pub(super) fn check(user: &str) -> Vec<StdinPart> {
    vec![
        StdinPart::Text(format!(
            r"login => T(fun() -> case Backends =:= null orelse lists:member({INTERNAL}, Backends) of false -> null; "
        )),
        StdinPart::Text(format!(
            r#"true -> case {INTERNAL}:user_login_authentication(base64:decode("{user}"), [{{password, base64:decode(""#
        )),
        StdinPart::Secret(SecretKind::Password),
        StdinPart::Text(r#"")}]) of {ok, _} -> true; _ -> false end end end)"#.to_owned()),
    ]
}

impl BrokerStatus {
    /// Returns the authentication backends if the internal one is not among them, so that no login can be tested.
    pub fn external_login(&self) -> Option<String> {
        let backends = self.auth_backends.as_ref().filter(|backends| !backends.is_empty())?;
        (!backends.iter().any(|backend| backend == INTERNAL)).then(|| backends.join(", "))
    }
}

/// Explains to people why no login was tested.
pub fn not_tested(backends: &str) -> String {
    format!("no login was tested: the brokers use other authentication backends ({backends})")
}

/// Reads the Erlang cookie and the password from one broker. The output may only be passed to `from_broker_output`.
pub fn read_secrets(target: &Target, pod: &str) -> CommandSpec {
    kubectl::eval_erlang(target, pod, vec![one_line(DISCLOSE)])
}

/// Changes the password of a user. The password is passed on standard input, because every other way shows it or hangs.
pub fn change_password(username: &str) -> Vec<StdinPart> {
    let user = STANDARD.encode(username);
    vec![
        StdinPart::Text(format!(
            r#"ok = rabbit_auth_backend_internal:change_password(base64:decode("{user}"), base64:decode(""#
        )),
        StdinPart::Secret(SecretKind::NextPassword),
        StdinPart::Text(r#""), <<"mqctl">>)."#.to_owned()),
    ]
}

/// Returns the secrets in the output of `read_secrets`. The rest of the output is never quoted.
pub(crate) fn from_broker_output(reply: &CommandOutput) -> Option<SecretStore> {
    let mut secrets = SecretStore::default();
    for (name, word) in SecretKind::BOTH.into_iter().zip(rabbitmq::marked_line(reply)?.split(' ')) {
        if let Some(secret) = Secret::from_base64(word) {
            secrets.insert(name, secret);
        }
    }
    Some(secrets)
}
