//! An invalid regex doesn't fail the build. It fails when mqctl first uses it, which may be during
//! an outage.

use syn::punctuated::Punctuated;
use syn::visit::{self, Visit};
use syn::{Expr, ExprLit, Lit, LitStr, Token};

use crate::harness::repository_files::files_with_extension;

/// The literal arguments to `pattern`. A pattern that's built at runtime or taken from a table
/// needs its own unit test.
#[derive(Default)]
struct Patterns(Vec<String>);

impl<'ast> Visit<'ast> for Patterns {
    fn visit_expr_call(&mut self, call: &'ast syn::ExprCall) {
        if let Expr::Path(function) = &*call.func
            && let Some(name) = function.path.segments.last()
            && name.ident == "pattern"
        {
            self.0.extend(call.args.first().and_then(literal));
        }
        visit::visit_expr_call(self, call);
    }
}

fn literal(argument: &Expr) -> Option<String> {
    match argument {
        Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Some(text.value()),
        Expr::Macro(call) if call.mac.path.is_ident("concat") => {
            let parts = call.mac.parse_body_with(Punctuated::<LitStr, Token![,]>::parse_terminated);
            Some(parts.ok()?.iter().map(LitStr::value).collect())
        }
        _ => None,
    }
}

#[test]
fn all_patterns_compile() {
    let mut patterns = Patterns::default();
    for file in files_with_extension("src", "rs") {
        patterns.visit_file(&syn::parse_file(&std::fs::read_to_string(file).unwrap()).unwrap());
    }

    assert!(patterns.0.len() >= 15, "{:?}", patterns.0);
    for pattern in &patterns.0 {
        regex::Regex::new(pattern).unwrap();
    }
}
