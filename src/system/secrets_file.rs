//! Reads and writes the secrets file, `NAME.secrets.yaml`.

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};
use serde_json::Value;
use zeroize::Zeroizing;

use super::atomic_file::{self, Readers};
use super::input_file::{self, Kind};
use super::secret::placeholder::source_instead;
use super::secret::references::{SecretValues, credential_named, is_reference, reference};
use super::secret::{Secret, SecretKind, SecretStore};
use super::{digest, git, sops, yaml};
use crate::error::{ErrorKind, Failure};
use crate::text::Command;
use crate::text::printable::one_line;
use crate::ui::output;

/// The key for the secret values that the profile references.
const VALUES: &str = "values";

/// The key for the passwords generated for the profile's `users`.
const USERS: &str = "users";

/// The first line of a new file.
const HEAD: &str = "# Erlang cookie and password: keep this file, keep it secret, \
                    keep it out of version control.\n";

/// Returns the path of `NAME.secrets.yaml`, next to the profile.
pub fn secrets_file_path(profile: &Path, name: &str) -> PathBuf {
    profile.with_file_name(format!("{name}.secrets.yaml"))
}

/// Returns the file that secrets will be written to, following symlinks.
///
/// # Errors
/// The link is dangling, or its target is in a Git repository and not covered by the ignore rule
/// for secrets files.
pub(crate) fn real_path(path: &Path) -> Result<PathBuf> {
    let real = atomic_file::follow_link(path)?;
    if real.to_string_lossy().ends_with(".secrets.yaml") || git::ancestor_dirs(&real).is_empty() {
        return Ok(real);
    }

    let target = one_line(&real.to_string_lossy());
    let message = format!(
        "`{}` is a symlink to `{target}`, so the secrets could be committed to Git",
        path.display()
    );
    let hint = Command::new(["rm"]).path(path).comment("or link to a file named *.secrets.yaml");
    Err(Failure::new(ErrorKind::InvalidProfile, message).hint(hint).into())
}

/// How a plan refers to the secrets file: by name if it's next to the profile, otherwise by path.
pub(crate) fn title(file: &Path, profile: &Path) -> String {
    match file.file_name() {
        Some(name) if file.parent() == profile.parent() => name.to_string_lossy().into_owned(),
        _ => file.display().to_string(),
    }
}

/// Reads the secrets file. Returns an empty store if the file does not exist.
///
/// # Errors
/// Other users can read the file, it is not YAML, it contains an unknown key, or a value is not a
/// string. The error never contains a value from the file.
pub fn read_file(path: &Path) -> Result<SecretStore> {
    parse_file(&read_private(path)?.unwrap_or_default()).map_err(|why| {
        Failure::new(ErrorKind::InvalidProfile, format!("`{}`: {why}", path.display())).into()
    })
}

/// Refuses to take a secrets file for absent if it only has the wrong extension.
pub(crate) fn require_extension(path: &Path) -> Result<(), Failure> {
    let Some(misnamed) = input_file::misnamed(path) else { return Ok(()) };
    let message =
        format!("mqctl doesn't read `{}`; the name must end in `.yaml`", misnamed.display());
    let rename = Command::new(["mv"]).path(&misnamed).path(path);
    Err(Failure::before_changes(ErrorKind::InvalidProfile, message).hint(rename))
}

/// Reads a file that contains secrets, if it exists, decrypting it with SOPS if needed.
///
/// # Errors
/// The file is unreadable, or readable by other users.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: reads a secrets file")]
pub(crate) fn read_private(path: &Path) -> Result<Option<Zeroizing<String>>> {
    let metadata = match fs_err::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        metadata => metadata?,
    };

    if sops::is_encrypted(path) {
        return sops::decrypt(path).map(Some);
    }
    if metadata.is_file() && metadata.permissions().mode() & 0o077 != 0 {
        let message = format!("`{}` is readable by other users", path.display());
        return Err(Failure::new(ErrorKind::InvalidProfile, message)
            .hint(Command::new(["chmod", "600"]).path(path))
            .into());
    }
    read_content(path).map(Some)
}

/// Creates a Git-ignored secrets file. An existing file is left alone, because it may be the only
/// copy.
pub(crate) fn create_private(path: &Path, text: &str) -> Result<()> {
    if read_private(path)?.is_some() {
        return Ok(());
    }
    write_private(path, text)
}

/// An encrypted file stays encrypted, and may stay in Git.
fn write_private(path: &Path, text: &str) -> Result<()> {
    if sops::is_encrypted(path) {
        return atomic_file::write(path, &sops::with_content(path, text)?, Readers::OwnerOnly);
    }
    ignore_in_git(&real_path(path)?)?;
    atomic_file::write(path, text, Readers::OwnerOnly)
}

fn read_content(path: &Path) -> Result<Zeroizing<String>> {
    input_file::read_text(path, Kind::Secrets).map_err(|error| {
        Failure::new(ErrorKind::InvalidProfile, input_file::named(path, &error).to_string()).into()
    })
}

fn parse_file(text: &str) -> Result<SecretStore, String> {
    let mut secrets = SecretStore::default();
    if text.trim().is_empty() {
        return Ok(secrets);
    }

    let document = yaml::read(text).map_err(|errors| match errors.first() {
        Some(first) => format!("{}{}", position_prefix(first.position), first.message),
        None => String::new(),
    })?;
    let Value::Object(map) = &document.value else {
        return Err("expected the keys `erlangCookie` and `password`".to_owned());
    };
    reject_references(&document)?;

    for (key, value) in map {
        let place = position_prefix(document.place(&[key.as_str()]));
        if key == VALUES {
            let expected =
                "expected a mapping of names (letters, digits and `._-`) to quoted strings";
            secrets.values =
                parse_values(value).ok_or_else(|| format!("{place}`{VALUES}`: {expected}"))?;
            continue;
        }
        if key == USERS {
            let expected = "expected a mapping of usernames to quoted strings";
            secrets.users =
                parse_users(value).ok_or_else(|| format!("{place}`{USERS}`: {expected}"))?;
            continue;
        }

        let Some(kind) = credential_named(key) else {
            return Err(format!(
                "{place}unknown key; expected `erlangCookie`, `password`, `{VALUES}` or `{USERS}`"
            ));
        };
        let Some(secret) = value.as_str().and_then(Secret::new) else {
            return Err(format!("{place}`{key}`: expected a non-empty string in quotes"));
        };
        if document.is_folded(&[key]) && secret.reveal().contains(' ') {
            return Err(format!(
                "{place}`{key}`: YAML joins the next line to it; write it on one line"
            ));
        }
        if let Some(problem) = secret.validation_error(kind) {
            return Err(format!("{place}`{key}`: {problem}"));
        }
        secrets.insert(kind, secret);
    }
    Ok(secrets)
}

fn parse_values(entries: &Value) -> Option<SecretValues> {
    let mut values = SecretValues::default();
    for (name, text) in entries.as_object()? {
        if !is_reference(&reference(name)) || credential_named(name).is_some() {
            return None;
        }
        values.insert(name, text.as_str()?);
    }
    Some(values)
}

fn parse_users(entries: &Value) -> Option<SecretValues> {
    let mut passwords = SecretValues::default();
    for (name, password) in entries.as_object()? {
        passwords.insert(name, password.as_str()?);
    }
    Some(passwords)
}

/// Rejects references that another tool should have resolved, because the brokers would use the
/// reference itself as the secret.
fn reject_references(document: &yaml::Document) -> Result<(), String> {
    let mut refused = Vec::new();
    for key in SecretKind::BOTH.map(SecretKind::key) {
        if let Some(source) = document.value[key].as_str().and_then(source_instead)
            && !document.is_literal(key)
        {
            let place = position_prefix(document.place(&[key]));
            refused.push(format!(
                "{place}`{key}`: mqctl does not expand references or variables here; delete \
                 the line and add `credentials: {{{key}: {source}}}` to the profile, or end it \
                 with `{}` if that's the real value",
                yaml::literal_mark(key)
            ));
        }
    }
    if refused.is_empty() { Ok(()) } else { Err(refused.join("\n")) }
}

fn position_prefix(place: Option<yaml::Position>) -> String {
    place.map_or_else(String::new, |(line, column)| format!("{line}:{column} "))
}

/// Adds `*.secrets.yaml` to the `.gitignore` next to the file, if it's in a Git repository that
/// doesn't have the rule yet.
///
/// # Errors
/// `.gitignore` can't be read or written.
fn ignore_in_git(path: &Path) -> Result<()> {
    let Some((rules, text)) = missing_rule(path)? else { return Ok(()) };
    atomic_file::write(&rules, &text, Readers::Umask)?;
    output::print_status(format!(
        "Added `*.secrets.yaml` to {} to keep secrets out of Git",
        rules.display()
    ));
    Ok(())
}

/// Checks in advance that a secrets file at this path would be the only one, and could be kept out
/// of Git.
pub(crate) fn require_ignorable(path: &Path) -> Result<()> {
    require_extension(path)?;
    if !sops::is_encrypted(path) {
        missing_rule(&real_path(path)?)?;
    }
    Ok(())
}

/// The `.gitignore` that needs the rule, and its new contents.
fn missing_rule(path: &Path) -> Result<Option<(PathBuf, String)>> {
    let dirs = git::ancestor_dirs(path);

    // The rule may be in any directory between the repository root and the file.
    let mut new_text = None;
    for dir in dirs.iter().rev() {
        let rules = dir.join(".gitignore");
        // Git doesn't follow a symlinked `.gitignore`, so its rules have no effect.
        if rules.is_symlink() {
            if Some(dir) == dirs.first() {
                let message = format!(
                    "`{}` is a symlink, so Git would not ignore the secrets",
                    rules.display()
                );
                let hint = Command::new(["rm"]).path(&rules).comment("mqctl will write a new one");
                return Err(Failure::new(ErrorKind::InvalidProfile, message).hint(hint).into());
            }
            continue;
        }
        new_text = git::missing_gitignore_rule(&rules)?;
        if new_text.is_none() {
            return Ok(None);
        }
    }

    Ok(dirs.first().map(|dir| dir.join(".gitignore")).zip(new_text))
}

/// Returns a backup path next to the secrets file, with a content hash in its name. Returns `None`
/// if the file can't be read.
pub fn backup_path(path: &Path) -> Option<PathBuf> {
    let text = input_file::read(path, Kind::Secrets).ok()?;
    let name = path.file_name()?.to_string_lossy();
    Some(path.with_file_name(format!("old-{}.{name}", digest::sha256_prefix([&text[..]], 12))))
}

/// Copies the secrets file to `copy`, readable only by its owner. An existing copy is kept, since
/// the hash in its name means it's identical.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: copies the secrets file")]
pub fn back_up(path: &Path, copy: &Path) -> Result<()> {
    if copy.is_file() {
        return Ok(());
    }
    atomic_file::write(copy, &read_content(path)?, Readers::OwnerOnly)
}

/// Writes these secrets to the file, preserving all other lines.
pub fn write_secrets(path: &Path, secrets: &SecretStore, kinds: &[SecretKind]) -> Result<()> {
    // Fail if an existing file is unreadable, because overwriting it would lose the other secret.
    let old = match input_file::read_text(path, Kind::Secrets) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Zeroizing::default(),
        Ok(_) if sops::is_encrypted(path) => sops::decrypt(path)?,
        text => text.map_err(|error| input_file::named(path, &error))?,
    };

    // Reserve room for all secrets, because growing the buffer would leave a copy in freed memory.
    let mut new = Zeroizing::new(String::with_capacity(2 * old.len() + 4096));
    if old.is_empty() {
        new.push_str(HEAD);
    }
    let keys: Vec<&str> = kinds.iter().map(|kind| kind.key()).collect();
    copy_other_keys(&old, &keys, &mut new);
    for &kind in kinds {
        let secret = secrets.get(kind).ok_or_else(|| anyhow!("no {kind} to write"))?;
        new.extend([kind.key(), ": ", &Zeroizing::new(yaml::quoted(secret.reveal()))]);

        // New input has been checked by now, so such a secret is one that brokers already use.
        if source_instead(secret.reveal()).is_some() {
            new.extend([" ", &yaml::literal_mark(kind.key())]);
        }
        new.push('\n');
    }

    parse_file(&new).map_err(|reason| cannot_change(path, &reason))?;
    write_private(path, &new)
}

/// Adds these secret values to the file, preserving everything else.
pub fn write_values(path: &Path, values: &SecretValues) -> Result<()> {
    write_block(path, VALUES, values, |file| file.values)
}

/// Writes these users' passwords to the file, preserving everything else.
pub(crate) fn write_users(path: &Path, passwords: &SecretValues) -> Result<()> {
    write_block(path, USERS, passwords, |file| file.users)
}

/// `select` extracts the entries under `key` from the parsed file.
fn write_block(
    path: &Path,
    key: &str,
    values: &SecretValues,
    select: fn(SecretStore) -> SecretValues,
) -> Result<()> {
    let parse =
        |text: &str| parse_file(text).map(select).map_err(|reason| cannot_change(path, &reason));
    let old = read_private(path)?.unwrap_or_else(|| Zeroizing::new(HEAD.to_owned()));

    let mut all = values.clone();
    if *old != HEAD {
        all.add_missing(&parse(&old)?);
    }

    let mut new = Zeroizing::new(String::new());
    copy_other_keys(&old, &[key], &mut new);

    let entries =
        all.reveal_all().map(|(name, text)| (name.to_owned(), Value::from(text))).collect();
    new.extend([key, ":\n", &Zeroizing::new(yaml::block(&entries, 2))]);

    if parse(&new)? != all {
        return Err(cannot_change(path, "a value would be corrupted when saved"));
    }
    write_private(path, &new)
}

/// Copies the file without these top-level keys. The lines that continue a value go with it, since
/// YAML would join them to the value before.
fn copy_other_keys(old: &str, keys: &[&str], new: &mut String) {
    let mut is_dropped = false;
    for line in old.lines() {
        let is_comment = line.starts_with('#');
        if !(is_comment || line.is_empty() || line.starts_with([' ', '\t'])) {
            let key = line.split(':').next().unwrap_or_default();
            is_dropped = keys.contains(&key.trim_matches([' ', '"', '\'']));
        }
        if is_comment || !is_dropped {
            new.extend([line, "\n"]);
        }
    }
}

/// `reason` must not contain a secret. The errors of `parse_file` never do.
fn cannot_change(path: &Path, reason: &str) -> anyhow::Error {
    anyhow!("cannot update `{}`: {reason}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_existing_secrets_in_a_private_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("q.secrets.yaml");
        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::Password, Secret::new("with \"quotes\" # and: signs").unwrap());
        write_secrets(&path, &secrets, &[SecretKind::Password]).unwrap();
        secrets.insert(SecretKind::ErlangCookie, Secret::generate().unwrap());
        write_secrets(&path, &secrets, &[SecretKind::ErlangCookie]).unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        let read = read_file(&path).unwrap();
        for name in SecretKind::BOTH {
            assert_eq!(
                read.get(name).unwrap().fingerprint(),
                secrets.get(name).unwrap().fingerprint()
            );
        }
    }

    #[test]
    fn keeps_a_password_that_only_looks_like_a_variable() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("q.secrets.yaml");
        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::Password, Secret::new("$ECRET_2020").unwrap());

        write_secrets(&path, &secrets, &[SecretKind::Password]).unwrap();
        let read = read_file(&path).unwrap();
        assert_eq!(read.get(SecretKind::Password).unwrap().reveal(), "$ECRET_2020");
        assert!(parse_file("password: $ECRET_2020\n").is_err());
    }

    #[test]
    fn errors_never_contain_secrets() {
        for text in [
            "passwort: canary\n",
            "password: [canary]\n",
            "password: 7\n",
            "canary\n",
            "password: \"\"\n",
            "password: \"canary\n",
            "password: canary\n  erlangCookie:canary\n",
        ] {
            let why = parse_file(text).unwrap_err();
            assert!(!why.contains("canary") && !why.is_empty(), "{why}");
        }
    }

    #[test]
    fn rejects_a_file_readable_by_other_users() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("q.secrets.yaml");
        let mut secrets = SecretStore::default();
        secrets.insert(SecretKind::Password, Secret::new("x").unwrap());
        write_secrets(&path, &secrets, &[SecretKind::Password]).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        assert!(read_file(&path).unwrap_err().to_string().contains("is readable by other users"));
    }

    #[test]
    fn replaces_a_rotated_secret() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("q.secrets.yaml");
        let mut secrets = SecretStore::default();
        for name in SecretKind::BOTH {
            secrets.insert(name, Secret::generate().unwrap());
        }
        write_secrets(&path, &secrets, &SecretKind::BOTH).unwrap();
        let old = secrets.get(SecretKind::Password).unwrap().fingerprint();
        secrets.insert(SecretKind::NextPassword, Secret::generate().unwrap());
        secrets.activate_next(SecretKind::Password);
        write_secrets(&path, &secrets, &[SecretKind::Password]).unwrap();
        let read = read_file(&path).unwrap();
        for name in SecretKind::BOTH {
            assert_eq!(
                read.get(name).unwrap().fingerprint(),
                secrets.get(name).unwrap().fingerprint()
            );
        }
        assert_ne!(read.get(SecretKind::Password).unwrap().fingerprint(), old);
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(dir.path().read_dir().unwrap().count(), 1, "no temporary file is left behind");
    }
}
