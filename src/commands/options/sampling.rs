//! The flags and refresh loop for commands that show traffic.

use std::time::Duration;

use anyhow::Result;
use clap::Args;

use super::watch::{Frame, watch};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::live::discovery;
use crate::profile::Release;
use crate::system::units;

// A doc comment would replace the help of the commands that flatten these arguments.
#[derive(Debug, Args)]
pub struct SamplingArgs {
    /// Keep refreshing until you press Ctrl-C
    #[arg(short, long)]
    pub watch: bool,
    /// How long to measure rates, up to 1m (0s to skip)
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = window)]
    pub sample: Duration,
}

fn window(text: &str) -> Result<Duration, String> {
    let time = units::duration(text).ok().filter(|time| *time <= Duration::from_secs(60));
    time.ok_or_else(|| "expected a duration between 0s and 1m".to_owned())
}

impl SamplingArgs {
    /// Prints what `read` returns, once or until Ctrl-C.
    pub(crate) fn show(
        &self,
        context: &Context,
        name: Option<&str>,
        read: &dyn Fn(&Release) -> Result<(Frame, ExitCode)>,
    ) -> Result<ExitCode> {
        let release = discovery::load(context, name)?;
        context.require_kubectl()?;
        if self.watch {
            return watch(context, &|| Ok(read(&discovery::renew(context, &release)?)?.0));
        }

        let (frame, exit_code) = read(&release)?;
        frame.print();
        Ok(exit_code)
    }

    /// `None` if no rates were measured.
    pub(crate) fn measured(&self, rate: f64) -> Option<f64> {
        // Adding zero turns the -0.0 of an empty sum into 0.0.
        (!self.sample.is_zero()).then(|| (rate * 10.0).round() / 10.0 + 0.0)
    }
}
