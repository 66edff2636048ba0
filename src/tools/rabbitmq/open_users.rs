//! Finds users that everyone can log in as from outside the broker's pod, because their password is their own name or a
//! well-known default.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use super::one_line;
use crate::tools::kubectl;
use crate::tools::process::{CommandOutput, CommandSpec};
use crate::tools::rabbitmq::well_known_passwords::DEFAULTS as WELL_KNOWN_PASSWORDS;
use crate::tools::target::Target;

/// Lets the broker compare the passwords. Users in `loopback_users` are left out, because the broker accepts them from
/// its own host only.
/// Source: `rabbit_auth_backend_internal`, 3.10 to 4.3.
const SCRIPT: &str = r#"
    Guesses = [GUESSES], Local = case application:get_env(rabbit, loopback_users) of {ok, L} -> L; _ -> [] end,
    Fits = fun(N, P) -> case rabbit_auth_backend_internal:user_login_authentication(N, [{password, P}]) of
    {ok, _} -> true; _ -> false end end,
    All = [proplists:get_value(user, U) || U <- rabbit_auth_backend_internal:list_users()],
    Open = [N || N <- All, not lists:member(N, Local), lists:any(fun(P) -> Fits(N, P) end, [N | Guesses])],
    io:format("mqctl ~s~n", [rabbit_json:encode(#{openUsers => [base64:encode(N) || N <- Open]})]).
"#;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    open_users: Vec<String>,
}

/// Asks one broker about all users of its cluster.
pub(crate) fn question(target: &Target, pod: &str) -> CommandSpec {
    let guesses = WELL_KNOWN_PASSWORDS.map(|guess| format!(r#"<<"{guess}">>"#)).join(", ");
    kubectl::eval_erlang(target, pod, vec![one_line(&SCRIPT.replace("GUESSES", &guesses))])
}

/// Returns the names of these users, or `None` if the broker did not answer.
pub(crate) fn read(reply: &CommandOutput) -> Option<Vec<String>> {
    let answer: Answer = serde_json::from_str(super::marked_line(reply)?).ok()?;
    let name = |word: &String| String::from_utf8(STANDARD.decode(word).ok()?).ok();
    answer.open_users.iter().map(name).collect()
}
