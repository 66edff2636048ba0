//! Forwards a program's output to the user with control sequences neutralized. RabbitMQ's tools
//! print client-chosen queue and connection names verbatim.

use std::io::{self, Read, Write};
use std::thread::JoinHandle;

use duct::Expression;

use super::spawn;
use crate::text::printable::printable;

/// The threads that copy a program's output. They finish once the program exits and its expression
/// is dropped.
pub(super) struct Filters([JoinHandle<io::Result<()>>; 2]);

impl Filters {
    pub(super) fn attach(expression: &Expression) -> io::Result<(Expression, Self)> {
        let (stdout, stdout_of_child) = spawn::pipe()?;
        let (stderr, stderr_of_child) = spawn::pipe()?;

        let filters = Self([
            std::thread::spawn(|| copy(stdout, io::stdout())),
            std::thread::spawn(|| copy(stderr, io::stderr())),
        ]);
        Ok((expression.stdout_file(stdout_of_child).stderr_file(stderr_of_child), filters))
    }

    /// Waits for the remaining output. Ignores errors, such as a broken pipe after `| head`.
    pub(super) fn finish(self) {
        for thread in self.0 {
            thread.join().ok();
        }
    }
}

/// Doesn't wait for whole lines, because a prompt has no line break.
fn copy(mut from: impl Read, mut to: impl Write) -> io::Result<()> {
    let mut pending = Vec::new();
    let mut buffer = [0; 8192];
    loop {
        let count = from.read(&mut buffer)?;
        pending.extend(&buffer[..count]);
        let end = if count == 0 { pending.len() } else { complete_length(&pending) };

        // While kubectl has the terminal in raw mode, a line needs its carriage return.
        let text = String::from_utf8_lossy(&pending[..end]);
        let lines: Vec<_> = text.split("\r\n").map(printable).collect();
        to.write_all(lines.join("\r\n").as_bytes())?;
        to.flush()?;

        if count == 0 {
            return Ok(());
        }
        pending.drain(..end);
    }
}

/// The length, excluding a trailing partial character or line ending that the next read may
/// complete.
fn complete_length(bytes: &[u8]) -> usize {
    if bytes.ends_with(b"\r") {
        return bytes.len() - 1;
    }
    bytes.len() - bytes.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_characters_and_line_endings_that_span_two_reads() {
        let input = b"caf\xc3".chain(&b"\xa9\r"[..]).chain(&b"\n\x1b]0;title\x07"[..]);
        let mut output = Vec::new();
        copy(input, &mut output).unwrap();
        assert_eq!(String::from_utf8(output).unwrap(), "café\r\n\u{fffd}]0;title\u{fffd}");
    }
}
