//! Reads and updates SOPS-encrypted YAML files. The plaintext is never written to disk.

use std::path::Path;

use anyhow::{Result, anyhow, ensure};
use serde_json::json;
use zeroize::Zeroizing;

use super::input_file::{self, Kind};
use super::process::{CommandRunner, CommandSpec, PrivateFile, Program, StdinPart};
use super::yaml;
use crate::error::{ErrorKind, Failure};
use crate::text::printable::one_line;

#[expect(
    clippy::disallowed_methods,
    reason = "I/O boundary: skips pipes, which can be read only once"
)]
pub(crate) fn is_encrypted(path: &Path) -> bool {
    if !path.is_file() {
        return false;
    }
    let Ok(text) = input_file::read_text(path, Kind::Secrets) else { return false };
    yaml::parse_lenient(&text).is_ok_and(|fields| fields["sops"]["mac"].is_string())
}

/// # Errors
/// `sops` isn't installed, doesn't have the key, or detects tampering.
pub(super) fn decrypt(path: &Path) -> Result<Zeroizing<String>> {
    run("decrypt", path, &[], Vec::new())
}

/// Returns the file's contents updated with the fields in `plain`, encrypted for the same
/// recipients.
pub(super) fn with_content(path: &Path, plain: &str) -> Result<Zeroizing<String>> {
    let parse = |text: &str| {
        yaml::parse_lenient(text).map_err(|_| anyhow!("`{}` is not valid YAML", path.display()))
    };
    let (old, new) = (parse(&decrypt(path)?)?, parse(plain)?);

    // Work on a copy. SOPS overwrites files in place, so an interruption could destroy the
    // original.
    let copy = PrivateFile::new("secrets", &input_file::read_text(path, Kind::Secrets)?)?;
    for (key, value) in
        new.as_object().into_iter().flatten().filter(|(key, value)| old[key] != **value)
    {
        let input = vec![StdinPart::hidden(key, value.to_string())];
        run("set --value-stdin", copy.path(), &[&json!([key]).to_string()], input)?;
    }

    ensure!(
        parse(&decrypt(copy.path())?)? == new,
        "cannot update `{}`: the re-encrypted file failed verification",
        path.display()
    );
    Ok(input_file::read_text(copy.path(), Kind::Secrets)?)
}

fn run(
    command: &str,
    path: &Path,
    operands: &[&str],
    input: Vec<StdinPart>,
) -> Result<Zeroizing<String>> {
    let file = std::path::absolute(path)?.display().to_string();
    let mut args: Vec<&str> = command.split(' ').collect();
    args.extend(["--input-type=yaml", "--output-type=yaml", &file]);
    args.extend(operands);

    let call = CommandSpec::new(Program::Named("sops".to_owned()), args).with_stdin(input);
    let reason = match CommandRunner::default().run(&call) {
        Ok(reply) if reply.success() => return Ok(reply.stdout),
        Ok(reply) => one_line(reply.stderr.lines().next().unwrap_or("no response")),
        Err(error) => error.to_string(),
    };

    let message =
        format!("`{}` is encrypted with SOPS, but `sops` failed: {reason:.200}", path.display());
    let hint = "install sops 3.11 or later and provide the key, e.g. in SOPS_AGE_KEY_FILE";
    Err(Failure::new(ErrorKind::InvalidProfile, message).hint(hint).into())
}
