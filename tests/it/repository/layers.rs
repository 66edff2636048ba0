//! Import rules: a layer may only use the layers below it, an operation or a part of the
//! diagnosis may only use those listed after it, and commands may not use each other.

use std::path::Path;
use std::sync::LazyLock;

use syn::visit::{self, Visit};

use crate::program;

/// The path of a module or item, from the crate root.
type CratePath = Vec<String>;

fn read(file: &str) -> String {
    std::fs::read_to_string(Path::new(program::REPOSITORY).join(file)).unwrap()
}

/// Collects what one file imports.
struct Imports {
    module: CratePath,
    found: Vec<CratePath>,
}

impl Imports {
    /// Ignores paths into other crates and into the module's own children.
    fn add(&mut self, path: &[String]) {
        let levels_up = path.iter().take_while(|segment| *segment == "super").count();
        if levels_up > 0 {
            let ancestor = &self.module[..self.module.len() - levels_up];
            self.found.push([ancestor, &path[levels_up..]].concat());
        } else if path[0] == "crate" {
            self.found.push(path[1..].to_vec());
        }
    }

    fn add_tree(&mut self, prefix: &[String], tree: &syn::UseTree) {
        let with = |segment: &syn::Ident| [prefix, &[segment.to_string()]].concat();
        match tree {
            syn::UseTree::Path(path) => self.add_tree(&with(&path.ident), &path.tree),
            syn::UseTree::Name(name) => self.add(&with(&name.ident)),
            syn::UseTree::Rename(rename) => self.add(&with(&rename.ident)),
            syn::UseTree::Glob(_) => self.add(prefix),
            syn::UseTree::Group(group) => {
                group.items.iter().for_each(|tree| self.add_tree(prefix, tree));
            }
        }
    }
}

impl<'ast> Visit<'ast> for Imports {
    fn visit_item_mod(&mut self, module: &'ast syn::ItemMod) {
        // Tests may use everything.
        if module.ident != "tests" {
            self.module.push(module.ident.to_string());
            visit::visit_item_mod(self, module);
            self.module.pop();
        }
    }

    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        self.add_tree(&[], &item.tree);
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let segments: CratePath = path.segments.iter().map(|it| it.ident.to_string()).collect();
        self.add(&segments);
        visit::visit_path(self, path);
    }
}

static IMPORTS: LazyLock<Vec<(CratePath, CratePath)>> =
    LazyLock::new(|| imports_in(&Path::new(program::REPOSITORY).join("src"), &[]));

/// Every import under `dir`, as the importing module and the imported path.
fn imports_in(dir: &Path, parent: &[String]) -> Vec<(CratePath, CratePath)> {
    let mut all = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let module = match path.file_stem().unwrap().to_str().unwrap() {
            "tests" => continue,
            "mod" => parent.to_vec(),
            name => [parent, &[name.to_owned()]].concat(),
        };

        if path.is_dir() {
            all.extend(imports_in(&path, &module));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let mut imports = Imports { module: module.clone(), found: Vec::new() };
            imports.visit_file(&syn::parse_file(&std::fs::read_to_string(path).unwrap()).unwrap());
            all.extend(imports.found.into_iter().map(|imported| (module.clone(), imported)));
        }
    }
    all
}

/// The imports between the children of `parent` that `is_allowed(importer, imported)` rejects.
fn violations(parent: &[&str], is_allowed: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let child_of = |path: &CratePath| {
        let (ancestors, rest) = path.split_at_checked(parent.len())?;
        if ancestors == parent { rest.first().cloned() } else { None }
    };

    let mut found = Vec::new();
    let mut checked = 0;
    for (module, imported) in &*IMPORTS {
        let (Some(from), Some(to)) = (child_of(module), child_of(imported)) else { continue };
        checked += 1;
        if from != to && !is_allowed(&from, &to) {
            found.push(format!("{} imports {}", module.join("::"), imported.join("::")));
        }
    }
    assert!(checked > 0, "found no imports in {parent:?}");
    found
}

/// Whether both names are listed, in this order.
fn precedes(list: &[&str], first: &str, second: &str) -> bool {
    list.iter().skip_while(|name| **name != first).any(|name| *name == second)
}

fn first_quoted(line: &str) -> &str {
    line.split('`').nth(1).unwrap().trim_end_matches('/').trim_end_matches(".rs")
}

#[test]
fn layers_import_only_from_lower_layers() {
    let page = read("CONTRIBUTING.md");
    let mut sections = page.split("\n## ");
    let map = sections.find(|it| it.starts_with("The map")).expect("a list of the layers");
    let rows = map.lines().filter(|line| line.starts_with("- `"));
    let layers: Vec<&str> = rows.map(first_quoted).collect();

    assert_eq!(violations(&[], |from, to| precedes(&layers, from, to)), [""; 0]);
}

#[test]
fn each_question_is_answered_where_the_table_says() {
    let page = read("CONTRIBUTING.md");
    let rows: Vec<&str> = page.lines().filter(|line| line.contains("? | `")).collect();
    assert!(rows.len() > 10, "{rows:?}");

    for row in rows {
        let cells: Vec<&str> = row.split('`').collect();
        let function = cells[1].rsplit("::").next().unwrap();
        assert!(read(&format!("src/{}", cells[3])).contains(&format!("fn {function}(")), "{row}");
    }
}

#[test]
fn modules_import_only_from_those_listed_after_them() {
    for directory in ["operations", "diagnosis", "diagnosis/doctor", "diagnosis/doctor/fixes"] {
        let source = read(&format!("src/{directory}/mod.rs"));
        let rows = source.lines().filter(|line| line.starts_with("//! - `"));
        let modules: Vec<&str> = rows.map(first_quoted).collect();

        let parent: Vec<&str> = directory.split('/').collect();
        assert_eq!(violations(&parent, |from, to| precedes(&modules, from, to)), [""; 0]);
    }
}

#[test]
fn no_command_imports_another_command() {
    assert_eq!(violations(&["commands"], |_, to| to == "options"), [""; 0]);
}
