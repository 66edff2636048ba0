//! A child process's standard input. This is the only way secrets reach Helm or kubectl, because
//! any user on the machine can see a process's arguments.

use std::fmt;
use std::io::{self, PipeReader, PipeWriter, Read as _, Write as _};
use std::sync::Arc;
use std::thread::JoinHandle;

use anyhow::Result;
use flate2::Compression;
use flate2::bufread::GzEncoder;
use zeroize::Zeroizing;

use super::guardian::InputHolder;
use super::{CommandOutput, spawn};
use crate::error::Failure;
use crate::system::secret::{SecretKind, SecretStore};

/// Text with placeholders for secrets.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stdin(pub Vec<StdinPart>);

/// A piece of standard input.
#[derive(Clone, Debug, PartialEq)]
pub enum StdinPart {
    Text(String),
    /// A secret as base64, which needs no quotes.
    Secret(SecretKind),
    /// A secret as a JSON string, with its quotes.
    JsonSecret(SecretKind),
    /// Text that a plan must not contain, or that is too large for a plan.
    Source(Arc<dyn StdinSource>),
    /// JSON whose strings contain references to secrets.
    JsonWithReferences(String),
    /// Nested parts, passed through `compress`.
    Compressed(Stdin),
    /// As the last part, keeps stdin open while mqctl waits for the child. EOF then tells a script
    /// in a pod that mqctl timed out, was interrupted or died.
    KeepOpen,
}

impl StdinPart {
    /// Wraps a string that contains secrets. Only its name is printed.
    pub(crate) fn hidden(name: &str, text: String) -> Self {
        Self::Source(Arc::new(HiddenText { name: name.to_owned(), text: Zeroizing::new(text) }))
    }
}

/// Text that is read when the child process starts. Only the source's name is printed.
pub trait StdinSource: fmt::Debug + fmt::Display + Send + Sync {
    fn read(&self) -> Result<Zeroizing<String>>;

    /// Explains why a child process that received this text failed.
    fn explain(&self, _reply: &CommandOutput) -> Option<Failure> {
        None
    }
}

/// Two sources are equal if they have the same name.
impl PartialEq for dyn StdinSource {
    fn eq(&self, other: &Self) -> bool {
        self.to_string() == other.to_string()
    }
}

impl fmt::Display for Stdin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for part in &self.0 {
            match part {
                StdinPart::Text(text) | StdinPart::JsonWithReferences(text) => f.write_str(text)?,
                StdinPart::Secret(secret) | StdinPart::JsonSecret(secret) => {
                    write!(f, "({secret})")?;
                }
                StdinPart::Source(source) => write!(f, "({source})")?,
                StdinPart::Compressed(inner) => inner.fmt(f)?,
                StdinPart::KeepOpen => {}
            }
        }
        Ok(())
    }
}

impl Stdin {
    /// Explains why the child process failed, if one of its sources recognizes the error.
    pub(crate) fn explain(&self, reply: &CommandOutput) -> Option<Failure> {
        self.0.iter().find_map(|part| match part {
            StdinPart::Source(source) => source.explain(reply),
            StdinPart::Compressed(inner) => inner.explain(reply),
            _ => None,
        })
    }

    /// Whether the child gets exactly this, with nothing filled in.
    pub(crate) fn is_plain_text(&self) -> bool {
        self.0.iter().all(|part| matches!(part, StdinPart::Text(_)))
    }

    pub(super) fn stays_open(&self) -> bool {
        self.0.last() == Some(&StdinPart::KeepOpen)
    }

    /// Returns the text for `-vv`. Helm's objects and pod specs are omitted, because a chart can
    /// render a secret into any field. The journal contains a pod spec as escaped JSON.
    pub(super) fn for_trace(&self) -> String {
        let text = self.to_string();
        let markers = ["meta.helm.sh/release-name", r#"containers""#, r#"containers\""#];
        if markers.iter().any(|marker| text.contains(marker)) {
            "(objects that may contain secrets)".to_owned()
        } else {
            text
        }
    }

    /// The bytes for the child process.
    ///
    /// # Errors
    /// A secret is unknown, or a source cannot be read.
    pub fn fill(&self, secrets: &SecretStore) -> Result<Zeroizing<Vec<u8>>> {
        let mut bytes = Zeroizing::new(Vec::new());
        for part in &self.0 {
            let text = match part {
                StdinPart::Text(text) => Zeroizing::new(text.clone()),
                StdinPart::Secret(kind) => secrets.resolve(*kind)?.to_base64(),
                StdinPart::JsonSecret(kind) => secrets.resolve(*kind)?.to_json(),
                StdinPart::Source(source) => source.read()?,
                StdinPart::JsonWithReferences(json) => secrets.fill_json(json)?,
                StdinPart::Compressed(inner) => compress(&inner.fill(secrets)?),
                StdinPart::KeepOpen => continue,
            };
            bytes.extend_from_slice(text.as_bytes());
        }
        Ok(bytes)
    }
}

/// Gzips the bytes and formats them as Erlang binary segments, such as `16#1f8b:16,16#08:8`.
///
/// This costs a broker about 100 bytes of memory per compressed byte. A base64 string took 340
/// through `erl_call` and 700 through `rabbitmqctl` (measured on 4.3.6).
pub(crate) fn compress(bytes: &[u8]) -> Zeroizing<String> {
    let mut packed = Zeroizing::new(Vec::new());
    // In-memory I/O can't fail.
    GzEncoder::new(bytes, Compression::fast()).read_to_end(&mut packed).ok();

    let segments =
        packed.chunks(250).map(|chunk| format!("16#{}:{}", hex::encode(chunk), chunk.len() * 8));
    Zeroizing::new(Zeroizing::new(segments.collect::<Vec<_>>()).join(","))
}

/// The write end of a stdin pipe. It closes once all bytes are written and this is dropped.
pub(super) struct OpenInput {
    _writer: JoinHandle<PipeWriter>,
}

impl OpenInput {
    /// Also returns the child's end of the pipe.
    pub(super) fn new(bytes: Zeroizing<Vec<u8>>) -> io::Result<(PipeReader, Self)> {
        let (reader, mut writer) = spawn::pipe()?;
        let holder = InputHolder::start(&writer)?;

        // Write on a thread, since the bytes may not fit in the pipe buffer. A child that doesn't
        // read them reports its own error.
        let writer = std::thread::spawn(move || {
            writer.write_all(&bytes).ok();
            drop(holder);
            writer
        });
        Ok((reader, Self { _writer: writer }))
    }
}

struct HiddenText {
    name: String,
    text: Zeroizing<String>,
}

impl StdinSource for HiddenText {
    fn read(&self) -> Result<Zeroizing<String>> {
        Ok(self.text.clone())
    }
}

impl fmt::Display for HiddenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Debug for HiddenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HiddenText({})", self.name)
    }
}
