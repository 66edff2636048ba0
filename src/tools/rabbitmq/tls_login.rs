//! A login over AMQP with TLS. It runs in the broker, because this computer may have no route to the pods.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::{first_words, marked_line, one_line};
use crate::tools::kubectl;
use crate::tools::process::{CommandOutput, CommandSpec, StdinPart};
use crate::tools::secret::SecretKind;
use crate::tools::target::Target;

/// Answers `connection.start` with `connection.start-ok`. A broker sends `connection.tune` only after a valid login. The
/// caller compares the certificate by its fingerprint. An error is printed without its stack, which has the password.
const LOGIN: &str = r#"
    Setting = fun(Key) -> application:get_env(rabbit, Key, []) end,
    Receive = fun(S) -> case ssl:recv(S, 7, 8000) of
        {ok, <<1, 0:16, Size:32>>} -> {ok, <<10:16, Method:16, _/binary>>} = ssl:recv(S, Size + 1, 8000), Method;
        {error, Why} -> Why end end,
    LogIn = fun() ->
        Port = case hd(Setting(ssl_listeners)) of {_, Number} -> Number; Number -> Number end,
        {ok, Socket} = ssl:connect({127, 0, 0, 1}, Port, [binary, {active, false}, {verify, verify_none}], 8000),
        {ok, Certificate} = ssl:peercert(Socket),
        ok = ssl:send(Socket, <<"AMQP", 0, 0, 9, 1>>),
        10 = Receive(Socket),
        Plain = <<0, User/binary, 0, Password/binary>>,
        StartOk = <<10:16, 11:16, 0:32, 5, "PLAIN", (byte_size(Plain)):32, Plain/binary, 5, "en_US">>,
        ok = ssl:send(Socket, <<1, 0:16, (byte_size(StartOk)):32, StartOk/binary, 206>>),
        Answer = Receive(Socket),
        ssl:close(Socket),
        case Answer of
            30 -> ["accepted ", binary:encode_hex(crypto:hash(sha256, Certificate))];
            _ -> "failed the broker refused the password" end end,
    Options = Setting(ssl_options),
    Mounts = ["/mqctl/tls/tls.crt", "/etc/rabbitmq-tls/tls.crt"],
    Obstacles = [Name || {Name, true} <- [
        {"ssl_options.fail_if_no_peer_cert", proplists:get_value(fail_if_no_peer_cert, Options)},
        {"ssl_options.certfile", not lists:member(proplists:get_value(certfile, Options), Mounts)},
        {"proxy_protocol", Setting(proxy_protocol)},
        {"auth_mechanisms", not lists:member('PLAIN', Setting(auth_mechanisms))},
        {"auth_backends", not lists:member(rabbit_auth_backend_internal, Setting(auth_backends))}]],
    io:format("mqctl ~s~n", [case Obstacles of
        [] -> try LogIn() catch _:Error -> io_lib:format("failed ~0p", [Error]) end;
        _ -> ["untested ", hd(Obstacles)] end]).
"#;

pub(crate) enum TlsLogin {
    /// The login has succeeded. The broker has shown the certificate with this fingerprint.
    Accepted(String),
    /// This setting of rabbitmq.conf rules the test out.
    Untested(String),
    Failed(String),
}

pub(crate) fn command(target: &Target, pod: &str, username: &str) -> CommandSpec {
    let user = STANDARD.encode(username);
    let code = vec![
        StdinPart::Text(format!(r#"User = base64:decode("{user}"), Password = base64:decode(""#)),
        StdinPart::Secret(SecretKind::Password),
        one_line(&format!(r#""), {LOGIN}"#)),
    ];
    kubectl::eval_erlang(target, pod, code)
}

pub(crate) fn parse(reply: &CommandOutput) -> TlsLogin {
    match marked_line(reply).and_then(|line| line.split_once(' ')) {
        Some(("accepted", fingerprint)) => TlsLogin::Accepted(fingerprint.to_lowercase()),
        Some(("untested", setting)) => TlsLogin::Untested(setting.to_owned()),
        Some(("failed", reason)) => TlsLogin::Failed(reason.to_owned()),
        _ => TlsLogin::Failed(first_words(&reply.stderr)),
    }
}
