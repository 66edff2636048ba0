//! One HTTP request over a Unix socket. It uses HTTP/1.0, where a response simply ends with its
//! connection.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use serde_json::Value;
use zeroize::Zeroizing;

use super::clock::Stopwatch;

/// How often to ask whether the caller still wants the response.
const WAIT_SLICE: Duration = Duration::from_millis(120);

pub(crate) const JSON: &str = "application/json";
pub(crate) const MERGE_PATCH: &str = "application/merge-patch+json";

#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) method: &'static str,
    /// Percent-encoded, and including the query string.
    pub(crate) path: String,
    pub(crate) content_type: &'static str,
    /// JSON, or empty.
    pub(crate) body: String,
}

impl Request {
    pub(crate) fn get(path: impl Into<String>) -> Self {
        Self { method: "GET", path: path.into(), content_type: JSON, body: String::new() }
    }

    pub(crate) fn with_json(method: &'static str, path: &str, body: &Value) -> Self {
        Self { method, body: body.to_string(), ..Self::get(path) }
    }
}

pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) date: Option<Timestamp>,
    pub(crate) retry_after: Option<Duration>,
    /// The texts of the `Warning` headers.
    pub(crate) warnings: Vec<String>,
    /// Truncated if the connection was lost midway.
    pub(crate) body: Zeroizing<Vec<u8>>,
}

/// `gives_up` is polled with the time since the last byte arrived.
///
/// # Errors
/// Nothing is listening, the response has no valid header, or the caller gave up (`TimedOut`).
pub(crate) fn send(
    socket: &Path,
    request: &Request,
    gives_up: &dyn Fn(Duration) -> bool,
) -> io::Result<Response> {
    let Request { method, path, content_type, body } = request;
    let message = format!(
        "{method} {path} HTTP/1.0\r\n\
         Host: localhost\r\n\
         User-Agent: mqctl/{}\r\n\
         Accept: {JSON}\r\n\
         Content-Type: {content_type}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        env!("CARGO_PKG_VERSION"),
        body.len()
    );

    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(WAIT_SLICE))?;
    stream.set_write_timeout(Some(WAIT_SLICE))?;
    write(&mut stream, message.as_bytes(), gives_up)?;

    let mut received = Zeroizing::new(Vec::new());
    let mut silence = Stopwatch::start();
    loop {
        let length = received.len();
        match stream.read_to_end(&mut received) {
            Ok(_) => return parse(received),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }

        if received.len() > length {
            silence = Stopwatch::start();
        }
        if gives_up(silence.elapsed()) {
            return Err(ErrorKind::TimedOut.into());
        }
    }
}

/// A large request blocks until the server takes it.
fn write(
    stream: &mut UnixStream,
    mut unsent: &[u8],
    gives_up: &dyn Fn(Duration) -> bool,
) -> io::Result<()> {
    let mut silence = Stopwatch::start();
    while !unsent.is_empty() {
        match stream.write(unsent) {
            Ok(length) => (unsent, silence) = (&unsent[length..], Stopwatch::start()),
            Err(error)
                if !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) =>
            {
                return Err(error);
            }
            Err(_) if gives_up(silence.elapsed()) => return Err(ErrorKind::TimedOut.into()),
            Err(_) => {}
        }
    }
    Ok(())
}

fn parse(mut bytes: Zeroizing<Vec<u8>>) -> io::Result<Response> {
    let mut headers = [httparse::EMPTY_HEADER; 256];
    let mut head = httparse::Response::new(&mut headers);
    let (Ok(httparse::Status::Complete(length)), Some(status)) = (head.parse(&bytes), head.code)
    else {
        return Err(ErrorKind::UnexpectedEof.into());
    };

    let values = |name: &'static str| {
        let matching = head.headers.iter().filter(move |it| it.name.eq_ignore_ascii_case(name));
        matching.map(|header| String::from_utf8_lossy(header.value))
    };
    let date = values("date").find_map(|it| DateTimeParser::new().parse_timestamp(&*it).ok());
    let retry_after = values("retry-after").find_map(|it| it.parse().ok()).map(Duration::from_secs);
    let warnings = values("warning").filter_map(|it| warning_text(&it)).collect();

    bytes.drain(..length);
    Ok(Response { status, date, retry_after, warnings, body: bytes })
}

/// Reads `299 - "TEXT"`, whose escapes are the same as in JSON.
fn warning_text(header: &str) -> Option<String> {
    serde_json::from_str(&header[header.find('"')?..]).ok()
}
