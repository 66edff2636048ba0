//! Tests connections to exposed brokers and relays connections from local clients. No other module
//! opens network connections.

use std::io::{self, Read as _, Write as _};
use std::net::{
    IpAddr, Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _, UdpSocket,
};
use std::sync::mpsc;
use std::time::Duration;

/// The first thing an AMQP 0-9-1 client sends.
const PROTOCOL_HEADER: &[u8; 8] = b"AMQP\0\0\x09\x01";
/// The size in bytes of a method frame's leading fields: type, channel, size, class and method.
const FRAME_HEAD: usize = 11;
/// Applies separately to resolving the hostname, connecting, and waiting for the broker's response.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Connects to the host. On an AMQP port, also sends the protocol header and expects
/// `Connection.Start`.
///
/// # Errors
/// The host doesn't respond, or the response isn't from a broker.
pub(crate) fn check_listener(host: &str, port: u16, speaks_amqp: bool) -> Result<(), String> {
    let stream = connect(resolve(host, port)?).map_err(|error| describe(&error))?;
    if speaks_amqp { handshake(stream) } else { Ok(()) }
}

/// Resolves a hostname on a separate thread, because the system resolver can't be given a timeout.
fn resolve(host: &str, port: u16) -> Result<SocketAddr, String> {
    let (sender, receiver) = mpsc::channel();
    let name = host.to_owned();
    std::thread::spawn(move || {
        sender.send((name.as_str(), port).to_socket_addrs().map(|mut addresses| addresses.next()))
    });

    match receiver.recv_timeout(TIMEOUT) {
        Ok(Ok(Some(address))) => Ok(address),
        Ok(Err(error)) => Err(error.to_string()),
        Ok(Ok(None)) | Err(_) => Err("the hostname does not resolve yet".to_owned()),
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "I/O boundary: checks that an exposed broker is reachable"
)]
fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

fn handshake(mut stream: TcpStream) -> Result<(), String> {
    let mut head = [0; FRAME_HEAD];
    let answered = stream.write_all(PROTOCOL_HEADER).and_then(|()| stream.read_exact(&mut head));
    answered
        .map_err(|error| format!("connected, but no broker responded: {}", describe(&error)))?;

    if is_connection_start(&head) {
        Ok(())
    } else {
        Err("connected, but the server does not speak AMQP 0-9-1".to_owned())
    }
}

/// Returns whether a frame is `Connection.Start`: method 10 of class 10, on channel 0.
fn is_connection_start(head: &[u8; FRAME_HEAD]) -> bool {
    head[..3] == [1, 0, 0] && head[7..] == [0, 10, 0, 10]
}

/// Returns the error message without the errno, such as `connection refused`.
fn describe(error: &io::Error) -> String {
    let words = error.to_string();
    words.split(" (os error").next().unwrap_or_default().to_lowercase()
}

/// Returns the source address for connections to the host. Connecting a UDP socket doesn't send any
/// packets.
#[expect(clippy::disallowed_methods, reason = "I/O boundary: looks up a route")]
pub(crate) fn local_address(host: &str, port: u16) -> Option<IpAddr> {
    let remote = resolve(host, port).ok()?;
    let any = if remote.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = UdpSocket::bind(any).ok()?;
    socket.connect(remote).ok()?;
    socket.local_addr().ok().map(|address| address.ip())
}

/// A port on the loopback interface.
pub(crate) struct LocalPort {
    listener: TcpListener,
    pub(crate) number: u16,
}

impl LocalPort {
    /// Opens the preferred port, falling back to any free one.
    pub(crate) fn open(preferred: u16) -> io::Result<Self> {
        const ANY: u16 = 0;
        let bind = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port));

        // On macOS and BSD, the bind would succeed and steal clients from a server listening on all
        // addresses. Connecting comes second, because the port's owner notices it.
        let is_taken = bind(preferred).is_err() || connect_local(preferred).is_ok();
        let listener = if is_taken { bind(ANY) } else { bind(preferred).or_else(|_| bind(ANY)) }?;

        listener.set_nonblocking(true)?;
        Ok(Self { number: listener.local_addr()?.port(), listener })
    }

    /// Returns the clients that have connected since the last call, without waiting for more.
    pub(crate) fn accept_waiting(&self) -> Vec<TcpStream> {
        let clients = self.listener.incoming().map_while(Result::ok);
        clients.filter(|client| client.set_nonblocking(false).is_ok()).collect()
    }
}

#[expect(clippy::disallowed_methods, reason = "I/O boundary: connects to `kubectl port-forward`")]
pub(crate) fn connect_local(port: u16) -> io::Result<TcpStream> {
    TcpStream::connect((Ipv4Addr::LOCALHOST, port))
}

/// Copies bytes in both directions until both sides have closed their connection.
pub(crate) fn relay(client: &TcpStream, server: &TcpStream) {
    std::thread::scope(|scope| {
        scope.spawn(|| copy(client, server));
        copy(server, client);
    });
}

fn copy(mut from: &TcpStream, mut to: &TcpStream) {
    to.set_nodelay(true).ok();
    let is_complete = io::copy(&mut from, &mut to).is_ok();
    to.shutdown(if is_complete { Shutdown::Write } else { Shutdown::Both }).ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts a server that reads the protocol header and sends one response. Returns its port.
    fn serving(answer: &'static [u8]) -> u16 {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        std::thread::spawn(move || {
            let (mut client, _) = listener.accept().unwrap();
            let mut header = [0; 8];
            client.read_exact(&mut header).unwrap();
            assert_eq!(&header, PROTOCOL_HEADER);
            client.write_all(answer).unwrap();
        });
        port
    }

    #[test]
    fn recognizes_a_broker_by_its_answer() {
        // The first bytes from RabbitMQ 4.3: a 527-byte `Connection.Start` method frame on channel
        // 0.
        let start = b"\x01\0\0\0\0\x02\x0f\0\x0a\0\x0a\0\x09";
        assert_eq!(check_listener("127.0.0.1", serving(start), true), Ok(()));
        let other = check_listener("127.0.0.1", serving(b"HTTP/1.1 400 Bad Request\r\n"), true)
            .unwrap_err();
        assert!(other.contains("does not speak AMQP"), "{other}");
        let silent = check_listener("127.0.0.1", serving(b"AMQP\0\0\x09\x01"), true).unwrap_err();
        assert!(silent.starts_with("connected, but no broker responded: "), "{silent}");
    }

    #[test]
    fn reports_a_refused_connection() {
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        assert_eq!(check_listener("127.0.0.1", port, true).unwrap_err(), "connection refused");
        assert_eq!(local_address("127.0.0.1", port), Some("127.0.0.1".parse().unwrap()));
    }
}
