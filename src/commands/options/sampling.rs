//! The flags and the loop of the commands that show traffic.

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
    /// Keep the page up to date until Ctrl-C
    #[arg(short, long)]
    pub watch: bool,
    /// Measure rates for this time, up to 1m; 0s measures none
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = window)]
    pub sample: Duration,
}

fn window(text: &str) -> Result<Duration, String> {
    let time = units::duration(text).ok().filter(|time| *time <= Duration::from_secs(60));
    time.ok_or_else(|| "expected a time from 0s to 1m".to_owned())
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
