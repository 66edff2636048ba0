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
use crate::ui::document::Document;
use crate::ui::output;

/// Print the manual page, or write all pages to a directory
///
/// With DIR, mqctl writes its own page and one for each command, such as mqctl-install.1. It
/// overwrites existing pages.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mqctl man | man -l -                  read the manual page
  mqctl man ~/.local/share/man/man1     install a page for each command")]
pub struct ManArgs {
    /// Directory for all pages, created if missing (default: print one page)
    #[arg(value_name = "DIR")]
    pub folder: Option<PathBuf>,
}

/// The result of `man FOLDER`.
#[derive(Serialize, JsonSchema)]
pub(super) struct Manual<'a> {
    path: &'a Path,
    /// False in a dry run.
    written: bool,
    pages: Vec<String>,
}

impl Document for Manual<'_> {}

pub(crate) fn run(args: &ManArgs, context: &Context) -> Result<ExitCode> {
    let Some(folder) = &args.folder else {
        output::print_verbatim(render(&page(app::command()))?.trim_end());
        return Ok(ExitCode::Success);
    };

    let pages = all_pages(&app::command());
    let is_written = !context.globals.dry_run;
    if is_written {
        write(&pages, folder)
            .with_context(|| format!("cannot write manual pages into `{}`", folder.display()))?;
    }

    let names: Vec<String> = pages.iter().map(Man::get_filename).collect();
    if context.json() {
        output::print_json(Manual { path: folder, written: is_written, pages: names });
    } else {
        let written = if is_written { "written" } else { "would be written" };
        output::print_result(format!(
            "{} manual pages {written} to {}: {}",
            names.len(),
            folder.display(),
            names.join(", ")
        ));
    }
    Ok(ExitCode::Success)
}

/// Returns the page of this command, and one for each command below it.
fn all_pages(command: &Command) -> Vec<Man> {
    let mut pages = vec![page(command.clone())];
    pages.extend(command.get_subcommands().flat_map(all_pages));
    pages
}

/// Creates a page. Its footer names the program instead of the command.
fn page(command: Command) -> Man {
    Man::new(command).source(concat!("mqctl ", env!("CARGO_PKG_VERSION")))
}

fn render(page: &Man) -> Result<String> {
    let mut text = Vec::new();
    page.render(&mut text)?;
    Ok(String::from_utf8(text)?)
}

#[expect(
    clippy::disallowed_methods,
    reason = "door: writes the manual pages, which hold no secret"
)]
fn write(pages: &[Man], folder: &Path) -> Result<()> {
    fs_err::create_dir_all(folder)?;
    for page in pages {
        fs_err::write(folder.join(page.get_filename()), render(page)?)?;
    }
    Ok(())
}
