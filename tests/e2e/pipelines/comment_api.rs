//! Serves one pull request's comments on a loopback address, using the GitHub and GitLab API paths.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

pub(crate) const TOKEN: &str = "a-token-for-comments";
const BOT: u64 = 1;
const PAGE: usize = 100;
const LISTS: [&str; 2] =
    ["/repos/ops/brokers/issues/7/comments", "/projects/5/merge_requests/7/notes"];
const CHANGES: [(&str, &str); 2] = [
    ("PATCH", "/repos/ops/brokers/issues/comments/"),
    ("PUT", "/projects/5/merge_requests/7/notes/"),
];

pub(crate) struct CommentApi {
    pub(crate) url: String,
    comments: Arc<Mutex<Vec<Value>>>,
}

impl CommentApi {
    /// Starts the server. The first page is full of another user's comments with this text.
    pub(crate) fn start(foreign_text: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let comments: Vec<Value> =
            (0..PAGE).map(|id| comment(id, BOT + 1, &foreign_text.into())).collect();
        let comments = Arc::new(Mutex::new(comments));
        let shared = Arc::clone(&comments);
        std::thread::spawn(move || {
            listener
                .incoming()
                .flatten()
                .for_each(|stream| serve(&stream, &mut shared.lock().expect("the comments")));
        });
        Self { url, comments }
    }

    /// Returns the pipeline's comment, and checks that it only posted one.
    #[track_caller]
    pub(crate) fn only_comment(&self) -> String {
        let comments = self.comments.lock().expect("the comments");
        assert_eq!(comments.len(), PAGE + 1, "{:#?}", &comments[PAGE..]);
        comments[PAGE]["body"].as_str().expect("a text").to_owned()
    }
}

fn comment(id: usize, author: u64, body: &Value) -> Value {
    let login = if author == BOT { "github-actions[bot]" } else { "stranger" };
    json!({"id": id, "body": body, "user": {"login": login}, "author": {"id": author}})
}

fn serve(mut stream: &TcpStream, comments: &mut Vec<Value>) {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> =
        (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body).expect("the body");
    let request: Vec<&str> = head[0].split(' ').collect();
    let is_authorized = head.contains(&format!("Authorization: Bearer {TOKEN}"));
    let body = serde_json::from_slice(&body).unwrap_or_default();
    let answer = is_authorized.then(|| answer(request[0], request[1], &body, comments)).flatten();
    let (status, text) =
        answer.map_or(("403 Forbidden", String::new()), |answer| ("200 OK", format!("{answer:#}")));
    write!(stream, "HTTP/1.0 {status}\r\nContent-Length: {}\r\n\r\n{text}", text.len())
        .expect("curl reads");
}

fn answer(method: &str, url: &str, body: &Value, comments: &mut Vec<Value>) -> Option<Value> {
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    match method {
        "GET" if path == "/user" => Some(json!({"id": BOT})),
        "GET" if LISTS.contains(&path) => {
            let page: usize = query.strip_prefix("per_page=100&page=")?.parse().ok()?;
            Some(comments.chunks(PAGE).nth(page - 1).unwrap_or_default().into())
        }
        "POST" if LISTS.contains(&path) => {
            comments.push(comment(comments.len(), BOT, &body["body"]));
            comments.last().cloned()
        }
        _ => {
            let (_, prefix) = CHANGES.iter().find(|(known, _)| *known == method)?;
            let id: usize = path.strip_prefix(prefix)?.parse().ok()?;
            let own = comments.get_mut(id).filter(|comment| comment["author"]["id"] == BOT)?;
            own["body"] = body["body"].clone();
            Some(own.clone())
        }
    }
}
