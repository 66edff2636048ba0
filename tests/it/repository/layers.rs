//! Each source file imports from its own layer and from the layers below it, as `CONTRIBUTING.md`
//! lists them.

use std::path::Path;

use syn::visit::{self, Visit};

use crate::program;

/// Returns the layers from top to bottom, from the first column of the table.
fn layers() -> Vec<String> {
    let page =
        std::fs::read_to_string(Path::new(program::REPOSITORY).join("CONTRIBUTING.md")).unwrap();
    let (_, table) =
        page.split_once("\n| layer | ").expect("CONTRIBUTING.md has the table of layers");
    let rows = table.lines().skip(2).take_while(|line| line.starts_with("| `"));
    rows.map(|row| {
        row.split('`').nth(1).unwrap().trim_end_matches('/').trim_end_matches(".rs").to_owned()
    })
    .collect()
}

/// The top-level modules that a file imports.
#[derive(Default)]
struct Named(Vec<String>);

impl<'ast> Visit<'ast> for Named {
    fn visit_item_mod(&mut self, module: &'ast syn::ItemMod) {
        // Tests may use everything.
        if module.ident != "tests" {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_use_path(&mut self, path: &'ast syn::UsePath) {
        match (&*path.tree, path.ident == "crate") {
            (syn::UseTree::Path(next), true) => self.0.push(next.ident.to_string()),
            (syn::UseTree::Name(next), true) => self.0.push(next.ident.to_string()),
            (syn::UseTree::Group(group), true) => {
                self.0.extend(group.items.iter().filter_map(|item| match item {
                    syn::UseTree::Path(next) => Some(next.ident.to_string()),
                    syn::UseTree::Name(next) => Some(next.ident.to_string()),
                    _ => None,
                }));
            }
            _ => {}
        }
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let mut segments = path.segments.iter().map(|segment| segment.ident.to_string());
        if segments.next().as_deref() == Some("crate") {
            self.0.extend(segments.next());
        }
        visit::visit_path(self, path);
    }
}

/// Checks all files of a layer except tests.
fn upward_imports(path: &Path, layer: usize, layers: &[String], found: &mut Vec<String>) {
    let name = path.file_stem().unwrap().to_str().unwrap();
    if name == "tests" {
        return;
    }
    if path.is_dir() {
        let entries = std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
        entries.for_each(|path| upward_imports(&path, layer, layers, found));
    } else if path.extension().is_some_and(|ending| ending == "rs") {
        let mut named = Named::default();
        named.visit_file(&syn::parse_file(&std::fs::read_to_string(path).unwrap()).unwrap());
        let is_above = |module: &&String| {
            layers.iter().position(|layer| layer == *module).is_some_and(|at| at < layer)
        };
        found.extend(
            named
                .0
                .iter()
                .filter(is_above)
                .map(|module| format!("{}: crate::{module}", path.display())),
        );
    }
}

#[test]
fn files_import_only_from_lower_layers() {
    let (layers, mut found) = (layers(), Vec::new());
    let mut unlisted = Vec::new();
    for entry in std::fs::read_dir(Path::new(program::REPOSITORY).join("src")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        match layers.iter().position(|layer| *layer == name) {
            Some(layer) => upward_imports(&path, layer, &layers, &mut found),
            None => unlisted.push(name),
        }
    }
    assert_eq!(unlisted, [""; 0], "CONTRIBUTING.md has no row for these");
    assert_eq!(found, [""; 0]);
}
