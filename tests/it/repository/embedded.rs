//! The binary contains valid patterns and embedded files.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use syn::visit::{self, Visit};

use crate::program;

/// The patterns in the source code, and the number of patterns that are not literals.
#[derive(Debug, Default)]
struct Patterns {
    texts: Vec<String>,
    not_literal: usize,
}

impl<'ast> Visit<'ast> for Patterns {
    fn visit_expr_call(&mut self, call: &'ast syn::ExprCall) {
        if let syn::Expr::Path(called) = &*call.func
            && called.path.segments.last().is_some_and(|last| last.ident == "pattern" || last.ident == "log_pattern")
        {
            match call.args.first() {
                Some(syn::Expr::Lit(syn::ExprLit { lit: syn::Lit::Str(text), .. })) => self.texts.push(text.value()),
                _ => self.not_literal += 1,
            }
        }
        visit::visit_expr_call(self, call);
    }
}

fn patterns_below(folder: &Path, patterns: &mut Patterns) {
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            patterns_below(&path, patterns);
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            patterns.visit_file(&syn::parse_file(&std::fs::read_to_string(&path).unwrap()).unwrap());
        }
    }
}

fn self_test(patterns: &[String]) -> Output {
    let mut binary = Command::new(program::mqctl());
    binary.arg("self-test").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut check = binary.spawn().unwrap();
    check.stdin.take().unwrap().write_all(serde_json::to_string(patterns).unwrap().as_bytes()).unwrap();
    check.wait_with_output().unwrap()
}

#[test]
fn binary_contains_valid_patterns_and_files() {
    let mut patterns = Patterns::default();
    patterns_below(&Path::new(program::REPOSITORY).join("src"), &mut patterns);
    assert!(patterns.texts.len() >= 15 && patterns.not_literal == 0, "{patterns:?}");
    let done = self_test(&patterns.texts);
    let counted = String::from_utf8(done.stdout).unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    assert!(counted.starts_with(&format!("{} patterns, ", patterns.texts.len())), "{counted}");
}

#[test]
fn a_bug_ends_with_exit_code_70() {
    let done = self_test(&[r"\p{Greek}".to_owned()]);
    let error = String::from_utf8(done.stderr).unwrap();
    assert_eq!(done.status.code(), Some(70), "{error}");
    assert!(error.starts_with("error: a bug in mqctl at src/"), "{error}");
}
