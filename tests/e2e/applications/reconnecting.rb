# A consumer with Bunny, whose automatic recovery is turned off unless the argument begins with "good".
require "bunny"

trap("TERM") { exit!(0) }
name = ARGV[0]
recovers = name.start_with?("good")

connection = Bunny.new(ENV["URL"], automatically_recover: recovers, recover_from_connection_close: recovers, network_recovery_interval: 2)
connection.start
queue = connection.create_channel.queue(name, durable: true, arguments: { "x-queue-type" => "quorum" })
queue.subscribe { |*| }

# Without recovery, Bunny raises its error in the main thread. This application swallows it.
loop do
  sleep
rescue StandardError => error
  warn error
end
