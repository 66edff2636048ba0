//! Acts as helm or kubectl, depending on the name it was invoked with.

fn main() -> std::process::ExitCode {
    stand_in::run()
}
