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
    stream.write_all(message.as_bytes())?;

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

fn parse(mut bytes: Zeroizing<Vec<u8>>) -> io::Result<Response> {
    let mut headers = [httparse::EMPTY_HEADER; 256];
    let mut head = httparse::Response::new(&mut headers);
    let (Ok(httparse::Status::Complete(length)), Some(status)) = (head.parse(&bytes), head.code)
    else {
        return Err(ErrorKind::UnexpectedEof.into());
    };

    let date = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case("date"));
    let date = date.and_then(|header| DateTimeParser::new().parse_timestamp(header.value).ok());
    bytes.drain(..length);
    Ok(Response { status, date, body: bytes })
}
