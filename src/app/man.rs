//! `mqctl man [DIR]`

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use clap::{Args, Command};
use clap_mangen::Man;
use schemars::JsonSchema;
use serde::Serialize;

use crate::app;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::ui::output;

/// Print or install the man pages
///
/// With DIR, writes the main page and one page per command, such as mqctl-install.1. Existing pages
/// are overwritten.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl man | man -l -                  read the manual page
  mqctl man ~/.local/share/man/man1     install a page for each command")]
pub struct ManArgs {
    /// Directory to write to, created if needed (default: print the main page)
    pub dir: Option<PathBuf>,
}

/// The result of `man DIR`.
#[derive(Serialize, JsonSchema)]
pub(super) struct Manual<'a> {
    path: &'a Path,
    /// False in a dry run.
    written: bool,
    pages: Vec<String>,
}

pub(crate) fn run(args: &ManArgs, context: &Context) -> Result<ExitCode> {
    let Some(dir) = &args.dir else {
        output::print_verbatim(render(&page(app::command()))?.trim_end());
        return Ok(ExitCode::Success);
    };

    let pages = all_pages(&app::command());
    let is_written = !context.globals.dry_run;
    if is_written {
        write(&pages, dir)
            .with_context(|| format!("could not write man pages to `{}`", dir.display()))?;
    }

    let names: Vec<String> = pages.iter().map(Man::get_filename).collect();
    let verb = if is_written { "Wrote" } else { "Would write" };
    let line =
        format!("{verb} {} man pages to {}: {}", names.len(), dir.display(), names.join(", "));
    context.print_result(|| Manual { path: dir, written: is_written, pages: names }, || line);
    Ok(ExitCode::Success)
}

/// Returns the pages for this command and all its subcommands.
fn all_pages(command: &Command) -> Vec<Man> {
    let mut pages = vec![page(command.clone())];
    pages.extend(command.get_subcommands().flat_map(all_pages));
    pages
}

/// Creates a page whose footer shows the program name rather than the subcommand.
fn page(command: Command) -> Man {
    Man::new(command).source(concat!("mqctl ", env!("CARGO_PKG_VERSION")))
}

fn render(page: &Man) -> Result<String> {
    let mut text = Vec::new();
    page.render(&mut text)?;
    Ok(String::from_utf8(text)?)
}

#[expect(clippy::disallowed_methods, reason = "I/O boundary: man pages contain no secrets")]
fn write(pages: &[Man], dir: &Path) -> Result<()> {
    fs_err::create_dir_all(dir)?;
    for page in pages {
        fs_err::write(dir.join(page.get_filename()), render(page)?)?;
    }
    Ok(())
}
