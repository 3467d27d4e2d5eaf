# Immediate, scheduled and retried Sidekiq jobs: ruby sidekiq_scenario.rb PORT...
require "sidekiq"

RESULTS, REPORTS = IO.pipe
producer_url, worker_url = ARGV.map { |port| "redis://127.0.0.1:#{port}" }

class Echo
  include Sidekiq::Worker

  def perform(text) = REPORTS.puts(text)
end

class FailOnce
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform
    attempt = Sidekiq.redis { |redis| redis.incr("attempts") }
    raise "the first attempt fails" if attempt == 1

    REPORTS.puts("attempt #{attempt}")
  end
end

def expect(*expected)
  actual = expected.map { RESULTS.readline(chomp: true) }.sort
  raise "got #{actual}, expected #{expected}" unless actual == expected

  warn "completed #{actual}"
end

worker = fork do
  require "sidekiq/cli"
  $LOADED_FEATURES << File.expand_path(__FILE__) # the worker must not run this file again
  Sidekiq.options[:poll_interval_average] = 0.5
  Sidekiq::CLI.instance.parse(["--require", File.expand_path(__FILE__), "--concurrency", "2"])
  Sidekiq.redis = { url: worker_url }
  Sidekiq::CLI.instance.run
end
REPORTS.close

begin
  Sidekiq.redis = { url: producer_url }
  %w[a b c].each { |text| Echo.perform_async(text) }
  expect("a", "b", "c")
  due = Time.now + 1
  Echo.perform_at(due, "scheduled")
  expect("scheduled")
  raise "the scheduled job ran early" if Time.now < due

  FailOnce.perform_async
  expect("attempt 2")
ensure
  Process.kill("KILL", worker)
end
puts "passed"
