//! Erlang code that reads, creates, changes and deletes the users of applications.
//!
//! A tag marks each user that mqctl has created. The broker stores user and tag in one write, so no interruption can
//! separate them, and the mark stays on the volumes when the release is deleted.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::json;
use zeroize::Zeroizing;

use super::connections::{Connections, with_connections};
use super::{first_words, marked_line, one_line};
use crate::error::Failure;
use crate::error::exit_code::ExitCode;
use crate::terminal::printable;
use crate::tools::kubectl;
use crate::tools::process::{CommandOutput, CommandSpec, StdinPart, StdinSource};
use crate::tools::secret::Secret;
use crate::tools::target::Target;

/// The time limit for a change, in seconds. Each new virtual host starts its message stores on every broker.
const CHANGE_LIMIT: u32 = 300;

/// Returns the tag of the users of this release. It names the release, because an import of definitions copies tags to
/// other releases, whose profiles do not list these users.
pub(crate) fn owner_tag(target: &Target) -> String {
    format!("mqctl:{}/{}", target.namespace, target.release)
}

/// An entry of `users` in a profile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ApplicationUser {
    pub name: String,
    /// The Secret with the password.
    pub secret: String,
    /// The key of the password in that Secret.
    pub key: String,
    pub tags: Vec<String>,
    pub permissions: Vec<VhostPermission>,
}

/// The regular expressions for the queues and exchanges that a user may use. An empty one matches no name.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct VhostPermission {
    pub vhost: String,
    pub configure: String,
    pub write: String,
    pub read: String,
}

/// What a broker reports about the users that mqctl has sent.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct UserReport {
    pub(crate) existing: Vec<ExistingUser>,
    pub(crate) vhosts: Vec<String>,
    pub(crate) connections: Connections,
    pub(crate) problem: Option<UserProblem>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ExistingUser {
    pub(crate) name: String,
    pub(crate) tags: Vec<String>,
    pub(crate) permissions: Vec<VhostPermission>,
    /// Whether the broker accepts the password from the Secret.
    pub(crate) login: bool,
}

/// Why a broker cannot have a user as the profile describes it.
#[derive(Debug, Deserialize)]
pub(crate) struct UserProblem {
    user: String,
    kind: String,
    detail: String,
}

impl UserProblem {
    pub(crate) fn message(&self) -> String {
        let (user, detail) = (printable::one_line(&self.user), printable::one_line(&self.detail));
        match self.kind.as_str() {
            "foreign" => format!("`users`: the brokers have a user `{user}` that mqctl did not create"),
            "pattern" => format!("`users`: the permission `{detail}` of `{user}` is not a regular expression"),
            "password" => {
                format!("`users`: the `credential_validator` of the brokers rejects the password of `{user}`")
            }
            _ => format!("`users`: the broker could not write user `{user}`: {detail}"),
        }
    }

    pub(crate) fn hint(&self, target: &Target) -> String {
        let (pod, container) = (first_pod(target), &target.container);
        match self.kind.as_str() {
            "foreign" => {
                let owner = owner_tag(target);
                let mut command = vec!["rabbitmqctl", "set_user_tags", &self.user, &owner];
                command.extend(self.detail.lines());
                format!(
                    "choose another name, or let mqctl change and delete this user: {}",
                    target.exec(&pod, &command)
                )
            }
            "pattern" => "correct it in the profile; `.*` matches all names".to_owned(),
            "password" => "store another password in its Secret".to_owned(),
            _ => target.kubectl(&["logs", &pod, "--container", container]),
        }
    }
}

/// The passwords by user name. Plans and traces print only the name of this source.
#[derive(Debug)]
pub(crate) struct Passwords {
    pub(crate) target: Target,
    pub(crate) by_user: BTreeMap<String, Secret>,
}

impl Passwords {
    /// Returns why a command that received the passwords gave no report. It leaves out the rest of the error, in which
    /// `rabbitmqctl` may quote its input.
    pub(crate) fn failure_reason(&self, reply: &CommandOutput) -> String {
        let mut line = first_words(&reply.stderr);
        for password in self.by_user.values() {
            for form in [password.to_base64().trim_end_matches('='), password.reveal()] {
                line = line.replace(form, "(password)");
            }
        }
        line
    }
}

impl fmt::Display for Passwords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("passwords of the users")
    }
}

impl StdinSource for Passwords {
    /// Returns the entries of an Erlang map. User names in a profile need no quoting.
    fn read(&self) -> anyhow::Result<Zeroizing<String>> {
        let mut entries = Zeroizing::new(Vec::new());
        for (name, password) in &self.by_user {
            entries.push(format!(r#"<<"{name}">> => "{}""#, *password.to_base64()));
        }
        Ok(Zeroizing::new(entries.join(", ")))
    }

    fn explain(&self, reply: &CommandOutput) -> Option<Failure> {
        Some(match read_report(reply).and_then(|report| report.problem) {
            Some(problem) => Failure::new(ExitCode::Mismatch, problem.message()).hint(problem.hint(&self.target)),
            None => Failure::new(kubectl::outcome_of(&reply.stderr), self.failure_reason(reply))
                .hint("run the same command again to continue"),
        })
    }
}

/// Defines the functions that `REPORT` and `WRITE` share, and finds the problems of all users before the first change.
/// The answer is base64, because versions of the CLI differ in how they print text beyond ASCII.
const CHECK: &str = r#"
    Auth = rabbit_auth_backend_internal,
    Print = fun(Report) -> io:format("mqctl ~s~n", [base64:encode(iolist_to_binary(rabbit_json:encode(Report)))]) end,
    Password = fun(Name) -> base64:decode(maps:get(Name, Passwords)) end,
    Exists = fun(Name) -> Auth:lookup_user(Name) =/= {error, not_found} end,
    Login = fun(Name) -> element(1, Auth:user_login_authentication(Name, [{password, Password(Name)}])) =:= ok end,
    Tags = fun(Name) -> {ok, User} = Auth:lookup_user(Name),
        [rabbit_data_coercion:to_binary(Tag) || Tag <- internal_user:get_tags(User)] end,
    Permissions = fun(Name) -> [maps:from_list(Row) || Row <- Auth:list_user_permissions(Name)] end,
    Problem = fun(Name, Kind, Detail) -> #{user => Name, kind => Kind, detail => iolist_to_binary(Detail)} end,
    Names = [Name || #{<<"name">> := Name} <- Desired],
    Problems = [Problem(Name, foreign, lists:join("\n", Tags(Name))) || Name <- Names,
            Exists(Name), [] =:= [Tag || <<"mqctl:", _/binary>> = Tag <- Tags(Name)]]
        ++ [Problem(Name, pattern, Pattern) || #{<<"name">> := Name, <<"permissions">> := Rows} <- Desired, Row <- Rows,
            Pattern <- maps:values(maps:remove(<<"vhost">>, Row)), element(1, re:compile(Pattern)) =/= ok]
        ++ [Problem(Name, password, "") || Name <- Names,
            not Login(Name), rabbit_credential_validation:validate(Name, Password(Name)) =/= ok],
"#;

const REPORT: &str = r"
    Print(#{problem => hd(Problems ++ [null]), vhosts => rabbit_vhost:list_names(),
        connections => lists:usort(Connections()), existing => [
        #{name => Name, tags => Tags(Name), permissions => Permissions(Name), login => Login(Name)}
        || Name <- Names, Exists(Name)]})
";

/// Can run any number of times. Of an error it reports only the first atom, because other terms may contain a password.
const WRITE: &str = r#"
    By = <<"mqctl">>,
    Fail = fun(First) -> Print(#{problem => First}), exit(refused) end,
    Cause = fun Atom({Wrapper, Inner}) when Wrapper =:= error; Wrapper =:= badmatch -> Atom(Inner);
        Atom(Term) when is_tuple(Term) -> Atom(element(1, Term));
        Atom(Term) when is_atom(Term) -> atom_to_list(Term); Atom(_) -> "unknown reason" end,
    Write = fun(#{<<"name">> := Name, <<"tags">> := Words, <<"permissions">> := Rows}) -> try
        Atoms = [binary_to_atom(Word, utf8) || Word <- Words ++ [Owner]],
        Vhosts = [Vhost || #{<<"vhost">> := Vhost} <- Rows],
        [ok = rabbit_vhost:add(Vhost, By) || Vhost <- Vhosts, not rabbit_vhost:exists(Vhost)],
        Exists(Name) orelse (ok = Auth:add_user(Name, Password(Name), By, Atoms)),
        Login(Name) orelse (ok = Auth:change_password(Name, Password(Name), By)),
        ok = Auth:set_tags(Name, Atoms, By),
        [ok = Auth:clear_permissions(Name, Vhost, By) || #{vhost := Vhost} <- Permissions(Name), not lists:member(Vhost, Vhosts)],
        [ok = Auth:set_permissions(Name, Vhost, C, W, R, By)
            || #{<<"vhost">> := Vhost, <<"configure">> := C, <<"write">> := W, <<"read">> := R} <- Rows],
        Login(Name) orelse exit(login_refused)
        catch _:Reason -> Fail(Problem(Name, failed, Cause(Reason))) end end,
    lists:foreach(Fail, Problems),
    lists:foreach(Write, Desired)
"#;

/// Asks the broker in this pod about these users, and changes nothing.
pub(crate) fn question(pod: &str, users: &[ApplicationUser], passwords: &Arc<Passwords>) -> CommandSpec {
    kubectl::eval_erlang(&passwords.target, pod, script(&with_connections(REPORT), users, passwords))
}

/// Creates or changes these users, and creates their virtual hosts.
pub(crate) fn write(users: &[ApplicationUser], passwords: &Arc<Passwords>) -> CommandSpec {
    let target = &passwords.target;
    kubectl::eval_erlang_with_timeout(CHANGE_LIMIT, target, &first_pod(target), script(WRITE, users, passwords))
}

/// Catches every error, because a stack trace would contain the passwords.
fn script(body: &str, users: &[ApplicationUser], passwords: &Arc<Passwords>) -> Vec<StdinPart> {
    let (desired, owner) = (STANDARD.encode(json!(users).to_string()), owner_tag(&passwords.target));
    let rest = format!(
        r#"}}, Owner = <<"{owner}">>, Desired = rabbit_json:decode(base64:decode("{desired}")),
        {CHECK} {body} catch _:_ -> exit(users_not_accessible) end."#
    );
    vec![one_line("try Passwords = #{"), StdinPart::Source(passwords.clone()), one_line(&rest)]
}

/// Deletes those of these users that still have the tag of the release.
pub(crate) fn delete(target: &Target, names: &[&str]) -> CommandSpec {
    let (names, owner) = (STANDARD.encode(json!(names).to_string()), owner_tag(target));
    let code = format!(
        r#"Auth = rabbit_auth_backend_internal,
        [ok = Auth:delete_user(Name, <<"mqctl">>) || Name <- rabbit_json:decode(base64:decode("{names}")),
        {{ok, User}} <- [Auth:lookup_user(Name)], lists:member('{owner}', internal_user:get_tags(User))]."#
    );
    kubectl::eval_erlang_with_timeout(CHANGE_LIMIT, target, &first_pod(target), vec![one_line(&code)])
}

pub(crate) fn read_report(reply: &CommandOutput) -> Option<UserReport> {
    let json = STANDARD.decode(marked_line(reply)?).ok()?;
    serde_json::from_str(std::str::from_utf8(&json).ok()?).ok()
}

fn first_pod(target: &Target) -> String {
    format!("{}-0", target.stateful_set)
}
